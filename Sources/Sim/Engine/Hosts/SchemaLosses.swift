/// Tracks which tables and columns each host has dropped, so that the row checks know which data a host must still have.
///
/// Dropping a table or column discards its data on that host. If it is created again under the same name it starts empty there, even though
/// other hosts may have kept theirs. Columns are named `table.column`, and names are case-insensitive, as in SQLite.
package struct SchemaLosses {
    /// The state of one database. It moves with the files in a backup or clone.
    struct Database {
        /// The current tables and columns, and those that have existed continuously since the database was empty.
        var present: [String] = []
        var kept: Set<String> = []
    }

    /// The names that any host has dropped, without duplicates.
    private var dropped: [String] = []
    /// The state of each host's database, by host number.
    var databases: [Int: Database] = [:]

    package init() {}

    /// Nothing was dropped.
    package var isEmpty: Bool { dropped.isEmpty }

    /// Records the tables and columns that a host's database now has.
    ///
    /// - Parameters:
    ///   - forgone: names that the schema declares as dropped, whose remote changes the host discards.
    ///   - isNew: true if the database has no versions yet.
    package mutating func note(_ names: [String], forgone: [String] = [], at machine: Int, isNew: Bool) {
        dropped += forgone.map { $0.lowercased() }.filter { !dropped.contains($0) }
        let names = names.map { $0.lowercased() }
        let now = Set(names)
        var database = databases[machine] ?? Database()
        if isNew {
            database.kept = now
        } else {
            dropped += database.present.filter { !now.contains($0) && !dropped.contains($0) }
            database.kept.formIntersection(now)
        }
        database.present = names
        databases[machine] = database
    }

    /// True if any host has dropped the table or column.
    package func wasDropped(_ table: String, column: String? = nil) -> Bool { dropped.contains(Self.name(table, column)) }

    /// True if a host must have everything written to a table or column. That is so if no host has dropped it, or if this host has always
    /// had it and therefore accepts no version that lacks its cells.
    package func isWhole(_ table: String, column: String? = nil, at machine: Int) -> Bool {
        let name = Self.name(table, column)
        return !dropped.contains(name) || databases[machine]?.kept.contains(name) == true
    }

    /// True if the other host has kept every table and column that this one has kept.
    func isCovered(_ machine: Int, by other: Int) -> Bool {
        dropped.allSatisfy { databases[machine]?.kept.contains($0) != true || databases[other]?.kept.contains($0) == true }
    }

    private static func name(_ table: String, _ column: String?) -> String { (column.map { "\(table).\($0)" } ?? table).lowercased() }
}
