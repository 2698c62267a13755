import PatinaCore
import PatinaSQLite

/// A snapshot of `sqlite_schema` from which `TableShape`s are built. It is valid until the schema changes.
///
/// The list is read once, because SQLite scans all of it for each lookup by name.
package final class SchemaListing {
    private struct Entry {
        let name: String
        let sql: String
        var isWithoutRowid = false
        var isStrict = false
        var triggers: [String] = []
    }

    private var tables: BytewiseDictionary<Entry> = [:]
    /// The statements of CREATE INDEX, by name.
    private var indexes: BytewiseDictionary<String> = [:]
    private let columns: PreparedStatement
    private let indexesOfTable: PreparedStatement
    private let foreignKeys: PreparedStatement

    /// - Parameter only: the one table that will be looked up; nil for all.
    package init(_ connection: Connection, only: String? = nil) throws(StoreError) {
        columns = try connection.prepareUncached("SELECT cid, name, type, \"notnull\", dflt_value, pk, hidden FROM pragma_table_xinfo(?1)")
        indexesOfTable = try connection.prepareUncached(
            """
            SELECT name, "unique", origin, (SELECT group_concat(coll) FROM pragma_index_xinfo(l.name) WHERE key = 1),
                (SELECT group_concat(lower(name) || ' ' || coll || ' ' || "desc") FROM pragma_index_xinfo(l.name) WHERE key = 1)
            FROM pragma_index_list(?1) AS l WHERE origin <> 'c' OR instr(name, '\(ReservedNames.infix)') = 0 ORDER BY name
            """)
        foreignKeys = try connection.prepareUncached("SELECT count(*) FROM pragma_foreign_key_list(?1)")
        let entries = try connection.prepareUncached(
            """
            SELECT type, name, tbl_name, sql FROM sqlite_schema
            WHERE \(only == nil ? "" : "tbl_name = ?1 COLLATE NOCASE AND") type <> 'view' AND sql IS NOT NULL
                AND (type <> 'trigger' OR instr(name, '\(ReservedNames.infix)') = 0) ORDER BY type = 'trigger'
            """)
        if let only { try entries.bind(1, text: only) }
        while try entries.step() {
            let name = entries.text(1)
            switch entries.text(0) {
            case "table": tables[folded(name)] = Entry(name: name, sql: entries.text(3))
            case "index": indexes[name] = entries.text(3)
            default: tables[folded(entries.text(2))]?.triggers.append(name)
            }
        }
        // Without an argument, all tables.
        let kinds = try connection.prepareUncached("SELECT name, wr, strict FROM pragma_table_list(?1) WHERE schema = 'main'")
        if let only { try kinds.bind(1, text: only) }
        while try kinds.step() {
            let name = folded(kinds.text(0))
            tables[name]?.isWithoutRowid = kinds.integer(1) != 0
            tables[name]?.isStrict = kinds.integer(2) != 0
        }
    }

    /// The stored name and CREATE TABLE statement of a table; nil if it does not exist.
    package func definition(of table: String) -> (name: String, sql: String)? { tables[folded(table)].map { ($0.name, $0.sql) } }

    /// The shape of a table, with its stored name; nil if it does not exist.
    package func shape(of table: String) throws(StoreError) -> TableShape? {
        guard let entry = tables[folded(table)] else { return nil }
        try foreignKeys.bind(1, text: entry.name)
        let hasForeignKey = try foreignKeys.step() && foreignKeys.integer(0) > 0
        foreignKeys.reset()
        var shape = TableShape(
            name: entry.name, sql: entry.sql, isWithoutRowid: entry.isWithoutRowid, isStrict: entry.isStrict, columns: [], indexes: [],
            hasForeignKey: hasForeignKey, triggers: entry.triggers)
        try columns.bind(1, text: entry.name)
        while try columns.step() {
            shape.columns.append(
                ColumnShape(
                    number: columns.integer(0), name: columns.text(1), type: columns.text(2), isNotNull: columns.integer(3) != 0,
                    defaultText: columns.isNull(4) ? nil : columns.text(4), keyPosition: columns.integer(5),
                    kind: ColumnShape.Kind(rawValue: columns.integer(6)) ?? .hidden))
        }
        try indexesOfTable.bind(1, text: entry.name)
        while try indexesOfTable.step() {
            let name = indexesOfTable.text(0)
            shape.indexes.append(
                IndexShape(
                    name: name, isUnique: indexesOfTable.integer(1) != 0,
                    origin: IndexShape.Origin(rawValue: indexesOfTable.text(2)) ?? .created,
                    collations: indexesOfTable.text(3).split(separator: ",").map(String.init), entries: indexesOfTable.text(4),
                    sql: indexes[name]))
        }
        return shape
    }
}

extension Connection {
    /// The shape of one table of the main database; nil if it does not exist. Use a `SchemaListing` for many tables.
    package func shape(of table: String) throws(StoreError) -> TableShape? { try SchemaListing(self, only: table).shape(of: table) }
}
