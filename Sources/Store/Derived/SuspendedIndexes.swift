import PatinaCore

/// Indexes that were dropped because they could not be rebuilt. A stale index gives wrong answers, and SQLite cannot delete a row whose
/// index entry raises an error. Their definitions wait in `__patina_meta` until they can be created again.
struct SuspendedIndexes {
    /// Keys are this prefix, the quoted name of the index and the quoted name of its table.
    private static let prefix = "suspended-index"

    let connection: Connection

    /// All suspended indexes, in order of name.
    func all() throws(StoreError) -> [StoredIndex] {
        let rows = try connection.prepareUncached("SELECT key, value FROM __patina_meta WHERE key GLOB '\(Self.prefix) *' ORDER BY key")
        var indexes: [StoredIndex] = []
        while try rows.step() {
            let key = Array(rows.text(0).utf8)
            let names = SQLScanner.tokens(of: key).filter { $0.kind == .quotedName }.map { SQLScanner(key).name(of: $0) }
            if names.count == 2 { indexes.append(StoredIndex(name: names[0], table: names[1], definition: rows.text(1))) }
        }
        return indexes
    }

    /// Drops an index that CREATE INDEX made and keeps its definition. Runs within the open transaction.
    func suspend(_ index: StoredIndex) throws(StoreError) {
        try connection.execute("DROP INDEX main.\(quoted(index.name))")
        try connection.execute("INSERT OR REPLACE INTO __patina_meta VALUES (\(key(of: index)), \(quotedText(index.definition)))")
    }

    func forget(_ index: StoredIndex) throws(StoreError) {
        try connection.execute("DELETE FROM __patina_meta WHERE key = \(key(of: index))")
    }

    private func key(of index: StoredIndex) -> String { quotedText("\(Self.prefix) \(quoted(index.name)) \(quoted(index.table))") }
}

extension Connection {
    /// Replaces the UNIQUE constraints of a table by equivalent unique indexes, which can be dropped. Returns those indexes, which the
    /// caller has to rebuild or suspend. Runs within the open transaction.
    ///
    /// All constraints are converted, because SQLite matches them with their indexes by position.
    func convertUniqueConstraints(of table: String) throws(StoreError) -> [StoredIndex] {
        guard let shape = try shape(of: table) else { return [] }
        var editor = TableEditor(Array(shape.sql.utf8))
        for (place, definition) in editor.syntax.definitions.enumerated() {
            for (number, clause) in definition.clauses.enumerated() where clause.kind == .unique {
                editor.remove(clause: number, ofDefinition: place)
            }
        }
        let text = String(decoding: editor.result(), as: UTF8.self)
        let indexes = try StoredIndex.all(self).filter { $0.table === table && $0.origin != .created }
        let converted = indexes.filter { $0.origin == .unique }
        try editSchema { () throws(StoreError) in
            func update(_ assignments: String, type: String, name: String) throws(StoreError) {
                try execute("UPDATE sqlite_schema SET \(assignments) WHERE type = '\(type)' AND name = \(quotedText(name))")
            }
            try update("sql = \(quotedText(text))", type: "table", name: shape.name)
            for index in converted {
                try update(
                    "name = \(quotedText(index.convertedName)), sql = \(quotedText(index.definition))", type: "index", name: index.name)
            }
            for index in indexes where index.origin == .primaryKey {
                try update("name = \(quotedText("sqlite_\(StoredIndex.constraintPrefix)\(shape.name)_1"))", type: "index", name: index.name)
            }
        }
        return converted.map { StoredIndex(name: $0.convertedName, table: table, definition: $0.definition) }
    }
}
