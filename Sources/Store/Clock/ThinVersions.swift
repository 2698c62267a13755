import PatinaCore

/// The dropped tables and columns whose cells a stored version may lack. Such a version is called *thin*. The name was dropped either here
/// or on the node that sent the version.
struct ThinVersions {
    private let names: [(name: DroppedName, table: Int64)]

    /// A version that lacks nothing.
    static let none = ThinVersions(names: [])

    private init(names: [(name: DroppedName, table: Int64)]) { self.names = names }

    /// False when the database has no thin version at all.
    static func areThere(_ connection: Connection) throws(StoreError) -> Bool {
        let statement = try connection.statement(.anyThinVersion)
        defer { statement.reset() }
        return try statement.step()
    }

    init(_ connection: Connection, site: Int, _ version: UInt64) throws(StoreError) {
        let statement = try connection.statement(
            """
            SELECT d.table_name, d.column_name, t.table_id FROM __patina_dropped AS d CROSS JOIN __patina_thin AS t
            ON t.dropped = d.id AND t.site = ?1 AND t.first <= ?2 AND t.last >= ?2
            ORDER BY 1 COLLATE NOCASE, 2 COLLATE NOCASE, 3
            """)
        try statement.bind(1, site)
        try statement.bind(2, version)
        var names: [(name: DroppedName, table: Int64)] = []
        while try statement.step() {
            let table = statement.integer(2)
            names.append(
                (
                    DroppedName(table: statement.text(0), column: statement.text(1)),
                    table < SchemaBookkeeping.lackingFromOthers ? SchemaBookkeeping.lackingByAccident(table) : table
                ))
        }
        self.names = names
    }

    /// The names in the form that a chunk carries: each table with its dropped columns, or with none if the whole table is dropped.
    func omitted(_ version: StoredVersion, in catalog: Catalog) throws(MalformedInput) -> [Changeset.Table] {
        guard !names.isEmpty else { return [] }
        let listed = try KeyList.tables(version.keys, in: catalog)
        var result: [Changeset.Table] = []
        for (name, table) in names where table <= 0 || listed.contains(table) {
            if result.last.map({ folded($0.name) }) !== folded(name.table) {
                result.append(Changeset.Table(name: name.table, columns: name.column.isEmpty ? [] : [name.column]))
            } else if let last = result.last, !last.columns.isEmpty, last.columns.last !== name.column {
                result[result.count - 1].columns.append(name.column)
            }
        }
        return result
    }
}

extension Changeset {
    /// The tables and columns whose cells the chunk may lack.
    var omittedNames: [DroppedName] {
        omitted.flatMap { table in
            table.columns.isEmpty ? [DroppedName(table: table.name)] : table.columns.map { DroppedName(table: table.name, column: $0) }
        }
    }
}
