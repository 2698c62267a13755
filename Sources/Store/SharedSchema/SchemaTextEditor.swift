import CSQLite
import PatinaCore

/// Gives existing tables new names and definitions by editing `sqlite_schema`, as section 7 of sqlite.org/lang_altertable.html describes.
///
/// All tables change in one edit. Names can therefore be swapped, and SQLite reloads the schema once. The caller must know that the stored
/// rows fit the new definitions.
struct SchemaTextEditor {
    struct Object {
        let rowid: Int64
        let type: String
        let name: String
        let table: String
        /// SQLite made it for a PRIMARY KEY or UNIQUE clause.
        let isAutomatic: Bool
    }

    struct Edit {
        let shape: TableShape
        let from: DeclaredTable
        let to: DeclaredTable

        var isRenamed: Bool { !shape.name.utf8.elementsEqual(to.physicalName.utf8) }
    }

    private let connection: Connection
    /// By lower-case name. Triggers have a namespace of their own, and are left out.
    private var byName: BytewiseDictionary<Object> = [:]
    /// The guard triggers are left out, because they are most of a schema.
    private var byTable: BytewiseDictionary<[Object]> = [:]

    private static let isGuard = "(type = 'trigger' AND instr(name, '\(Table.guardInfix)') > 0)"

    /// The tables that list other tables by name.
    private static let (lists, statistics) = (["sqlite_sequence", "__patina_cleanup"], "sqlite_stat1")

    /// Looks up the tables, indexes and views with these names; all of them if nil.
    init(_ connection: Connection, names: [String]?) throws(StoreError) {
        try self.init(connection, where: "type <> 'trigger'" + (names.map { " AND " + Self.condition("name", in: $0) } ?? ""))
    }

    private static func condition(_ column: String, in names: [String]) -> String {
        "\(column) COLLATE NOCASE IN (\(names.map { quotedText($0) }.joined(separator: ", ")))"
    }

    private init(_ connection: Connection, where condition: String) throws(StoreError) {
        self.connection = connection
        let rows = try connection.prepareUncached("SELECT rowid, type, name, tbl_name, sql IS NULL FROM sqlite_schema WHERE \(condition)")
        while try rows.step() {
            let object = Object(
                rowid: rows.integer(0), type: rows.text(1), name: rows.text(2), table: rows.text(3), isAutomatic: rows.integer(4) != 0)
            if object.type != "trigger" { byName[folded(object.name)] = object }
            byTable[folded(object.table), default: []].append(object)
        }
    }

    /// The table, index or view with this lower-case name.
    func object(named name: String) -> Object? { byName[name] }

    /// Applies the edits inside the open transaction. It drops the indexes that the new declarations lack, and creates none. A renamed
    /// table's guards are created with `Connection.makeGuards`.
    static func apply(_ edits: [Edit], _ connection: Connection) throws(StoreError) {
        guard !edits.isEmpty else { return }
        let tables = edits.flatMap { parts(of: $0.shape.name) } + lists + [statistics]
        try Self(connection, where: "\(condition("tbl_name", in: tables)) AND NOT \(isGuard)").apply(edits)
    }

    private func apply(_ edits: [Edit]) throws(StoreError) {
        for edit in edits {
            try checkForeignObjects(edit)
            for index in edit.from.physicalIndexes where edit.to.physicalIndex(like: index) == nil {
                guard let object = object(of: index, edit) else { continue }
                try connection.execute("DROP INDEX \(quoted(object.name))")
            }
        }
        var obsolete: [String] = []
        var changed: [Row] = []
        for edit in edits { for row in try rows(of: edit, &obsolete) where try !isStored(row) { changed.append(row) } }
        // A new or dropped index changes no text, and then SQLite need not parse the whole schema again.
        guard !changed.isEmpty else { return }
        let renamed = edits.filter(\.isRenamed)
        try connection.editSchema { () throws(StoreError) in
            let update = try connection.prepareUncached(
                "UPDATE sqlite_schema SET name = ?2, tbl_name = ?3, sql = coalesce(?4, sql) WHERE rowid = ?1")
            for row in changed {
                try update.bind(1, row.object.rowid)
                try update.bind(2, text: row.name)
                try update.bind(3, text: row.table)
                try update.bind(4, row.sql.map { Value.text($0) } ?? .null)
                try update.run()
            }
            guard !renamed.isEmpty else { return }
            let tables = renamed.flatMap { Self.parts(of: $0.shape.name) }
            try connection.execute("DELETE FROM sqlite_schema WHERE \(Self.isGuard) AND \(Self.condition("tbl_name", in: tables))")
        }
        try checkSchemaLoads()
        for name in obsolete { try connection.execute("DROP INDEX \(quoted(name))") }
        for edit in renamed { for table in Self.parts(of: edit.to.physicalName) { try connection.makeGuards(table) } }
        for list in Self.lists where byName[list] != nil { try rename(renamed, in: list) }
        for edit in renamed where byName[Self.statistics] != nil {
            try connection.execute("DELETE FROM sqlite_stat1 WHERE tbl = \(quotedText(edit.shape.name))")
        }
    }

    static func parts(of table: String) -> [String] { [table, Table.clockTable(of: table), Table.tombstoneTable(of: table)] }

    private func object(of index: DeclaredIndex, _ edit: Edit) -> Object? {
        byName[folded(edit.from.physicalName(of: index))].flatMap {
            $0.type == "index" && folded($0.table) === folded(edit.shape.name) ? $0 : nil
        }
    }

    /// The text of another program's index or trigger would keep the old names.
    private func checkForeignObjects(_ edit: Edit) throws(StoreError) {
        guard edit.isRenamed || edit.from.columns.contains(where: { edit.to.column(id: $0.id)?.name !== $0.name }) else { return }
        let own = BytewiseSet(edit.from.occupiedNames)
        for object in byTable[folded(edit.shape.name)] ?? [] where object.type != "table" && !object.isAutomatic {
            guard !object.name.containsBytes(of: Table.guardInfix), object.type == "trigger" || !own.contains(folded(object.name)) else {
                continue
            }
            throw StoreError(
                StoreErrorDetail(.dependentObjects, table: edit.from.name),
                "another program has created the \(object.type) \(object.name) on table \(edit.from.name): drop it with sqlite3")
        }
    }

    private typealias Row = (object: Object, name: String, table: String, sql: String?)

    /// - Parameter obsolete: collects the indexes of UNIQUE clauses, which the new text lacks. They become plain ones, to be dropped.
    private func rows(of edit: Edit, _ obsolete: inout [String]) throws(StoreError) -> [Row] {
        let name = edit.to.physicalName
        var rows: [Row] = []
        let texts = [edit.to.physicalText, Table.clockDefinition(of: name, edit.shape.keying), Table.tombstoneDefinition(of: name)]
        for (old, (new, text)) in zip(Self.parts(of: edit.shape.name), zip(Self.parts(of: name), texts)) {
            guard let object = byName[folded(old)] else {
                throw .statementRefused(message: "another program has dropped the internal table \(old)", sql: "")
            }
            rows.append((object, new, new, text))
        }
        for index in edit.to.physicalIndexes {
            guard let old = edit.from.physicalIndex(like: index), let object = object(of: old, edit) else { continue }
            rows.append((object, edit.to.physicalName(of: index), name, edit.to.physicalText(of: index)))
        }
        for index in edit.shape.indexes where index.origin != .created {
            guard let object = byName[folded(index.name)] else { continue }
            if index.origin == .primaryKey {
                rows.append((object, "sqlite_autoindex_\(name)_1", name, nil))
            } else {
                let aside = "\(Table.reservedInfix)_obsolete_\(object.rowid)"
                rows.append((object, aside, name, "CREATE INDEX \(aside) ON \(quoted(name)) (\(quoted(edit.to.columns[0].name)))"))
                obsolete.append(aside)
            }
        }
        return rows
    }

    private func isStored(_ row: Row) throws(StoreError) -> Bool {
        guard row.name === row.object.name, row.table === row.object.table else { return false }
        guard let sql = row.sql else { return true }
        let stored = try connection.prepareUncached("SELECT sql FROM sqlite_schema WHERE rowid = \(row.object.rowid)")
        return try stored.step() && stored.text(0) === sql
    }

    /// SQLite reports a schema that it cannot load as corruption, which would stop the store although a rollback repairs it.
    private func checkSchemaLoads() throws(StoreError) {
        do throws(StoreError) { _ = try connection.integer("SELECT count(*) FROM __patina_meta") } catch {
            guard case .sqlite(let code, let message, _) = error, code & 0xFF == SQLITE_CORRUPT else { throw error }
            throw StoreError(StoreErrorDetail(.invalidDefinition), "SQLite rejects the new definitions: \(message)")
        }
    }

    /// Renames tables in a list that has a column `name`. The rows are found first, because names may be swapped.
    private func rename(_ edits: [Edit], in list: String) throws(StoreError) {
        guard !edits.isEmpty else { return }
        let names = BytewiseDictionary(edits.map { (folded($0.shape.name), $0.to.physicalName) })
        var found: [(rowid: Int64, name: String)] = []
        let rows = try connection.prepareUncached("SELECT rowid, name FROM \(list)")
        while try rows.step() { if let name = names[folded(rows.text(1))] { found.append((rows.integer(0), name)) } }
        for row in found { try connection.execute("UPDATE \(list) SET name = \(quotedText(row.name)) WHERE rowid = \(row.rowid)") }
    }
}
