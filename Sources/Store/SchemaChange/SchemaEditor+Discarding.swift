import PatinaCore

/// A row of `sqlite_schema`. That table has no index, so work on many tables reads it once and addresses its rows by rowid.
struct StoredObject {
    let rowid: Int64
    let type: String
    var name: String
    var table: String
    /// Nil for the automatic index of a constraint.
    var sql: String?

    /// All objects in the order of their creation, by the folded name of their table.
    static func byTable(_ connection: Connection) throws(StoreError) -> BytewiseDictionary<[StoredObject]> {
        let rows = try connection.prepareUncached("SELECT rowid, type, name, tbl_name, sql FROM sqlite_schema ORDER BY rowid")
        var objects: BytewiseDictionary<[StoredObject]> = [:]
        while try rows.step() {
            let object = StoredObject(
                rowid: rows.integer(0), type: rows.text(1), name: rows.text(2), table: rows.text(3),
                sql: rows.isNull(4) ? nil : rows.text(4))
            objects[folded(object.table), default: []].append(object)
        }
        return objects
    }

    /// It must run inside `Connection.editSchema`.
    func update(_ connection: Connection) throws(StoreError) {
        let update = try connection.prepareUncached("UPDATE sqlite_schema SET name = ?, tbl_name = ?, sql = ? WHERE rowid = \(rowid)")
        try update.bind([name, table, sql].map { text in text.map { .text(Array($0.utf8)) } ?? .null })
        try update.run()
    }
}

/// A table that has a reserved name, and that `SchemaCleanup` will remove.
struct DiscardedTable {
    let name: String
    /// The dropped triggers that other programs had created on it.
    let foreignTriggers: [(name: String, sql: String)]
}

/// Puts tables aside without touching their rows.
extension SchemaEditor {
    /// Discards one table, and returns its new name.
    func discard(_ name: String) throws(StoreError) -> String { try discard([name])[0].name }

    /// Renames tables to reserved names and schedules their removal. Their indexes and triggers are dropped.
    ///
    /// It edits `sqlite_schema`, because each ALTER TABLE would parse the whole schema, and would rewrite other programs' views.
    func discard(_ names: [String]) throws(StoreError) -> [DiscardedTable] {
        guard !names.isEmpty else { return [] }
        let objects = try StoredObject.byTable(connection)
        var (discarded, renamed, triggers): ([DiscardedTable], [StoredObject], [StoredObject]) = ([], [], [])
        for name in names {
            let (own, aside) = (objects[folded(name)] ?? [], "\(Table.discardedPrefix)\(try nextCleanupNumber())")
            guard let table = own.first(where: { $0.type == "table" }) else {
                throw .statementRefused(message: "no such table: \(name)", sql: "")
            }
            for var object in own {
                object.table = aside
                switch (object.type, object.sql) {
                case ("table", let sql?): (object.name, object.sql) = (aside, Self.definition(sql, renamedTo: aside))
                // SQLite finds the index of a constraint by the table's name and a number.
                case ("index", nil): object.name = "sqlite_autoindex_\(aside)_\(object.name.split(separator: "_").last ?? "")"
                case ("index", _):
                    try connection.execute("DROP INDEX \(quoted(object.name))")
                    continue
                default:
                    triggers.append(object)
                    continue
                }
                renamed.append(object)
            }
            try connection.execute("UPDATE sqlite_sequence SET name = \(quotedText(aside)) WHERE name = \(quotedText(table.name))")
            try SchemaBookkeeping.addCleanup(connection, kind: .emptyTable, name: aside)
            let foreign = own.filter { $0.type == "trigger" && !$0.name.containsBytes(of: Table.reservedInfix) }
            discarded.append(DiscardedTable(name: aside, foreignTriggers: foreign.map { ($0.name, $0.sql ?? "") }))
        }
        try connection.editSchema { () throws(StoreError) in
            for object in renamed { try object.update(connection) }
            for trigger in triggers { try connection.execute("DELETE FROM sqlite_schema WHERE rowid = \(trigger.rowid)") }
        }
        return discarded
    }

    private static func definition(_ sql: String, renamedTo name: String) -> String {
        var editor = TableEditor(Array(sql.utf8))
        editor.replace(editor.syntax.nameRange, by: quoted(name))
        // A CHECK may name its table.
        for clause in editor.syntax.definitions.flatMap(\.clauses) where clause.kind == .check {
            editor.replace(clause.keyword.lowerBound..<clause.range.upperBound, by: "CHECK (1)")
        }
        return String(decoding: editor.result(), as: UTF8.self)
    }
}
