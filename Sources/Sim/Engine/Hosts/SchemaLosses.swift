/// What machines have lost by their schema files. A table or column that is dropped takes along what it held, at that machine. One that is
/// made again under the same name is another one, and starts empty there, also where others have kept theirs. So checks about rows have to
/// know where a table is as it always was.
///
/// Tables are named as they are, and columns as `table.column`; compared as SQLite does, whatever their case.
package struct SchemaLosses {
    /// What is known of one database. It goes wherever its files are copied.
    struct Database {
        /// What it has, and what it has had without a break since it was empty.
        var present: [String] = []
        var kept: Set<String> = []
    }

    /// What some machine has had and has dropped, each name once.
    private var dropped: [String] = []
    /// By machine.
    var databases: [Int: Database] = [:]

    package init() {}

    /// Nothing was dropped.
    package var isEmpty: Bool { dropped.isEmpty }

    /// Notes which tables and columns the database of a machine has from now on.
    ///
    /// - Parameters:
    ///   - forgone: what it does not have and leaves out of what others write, because its files say that it is dropped.
    ///   - isNew: it knows of no version yet.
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

    /// Whether some machine has dropped the table, or the column of it.
    package func wasDropped(_ table: String, column: String? = nil) -> Bool { dropped.contains(Self.name(table, column)) }

    /// Whether a machine must hold what was written to a table, or to a column of it: nobody has dropped it, so that all are given whole
    /// versions, or this machine has had it all the time, and takes no version for whole that lacks something of it.
    package func isWhole(_ table: String, column: String? = nil, at machine: Int) -> Bool {
        let name = Self.name(table, column)
        return !dropped.contains(name) || databases[machine]?.kept.contains(name) == true
    }

    /// Whether another machine has kept all that this one has.
    func isCovered(_ machine: Int, by other: Int) -> Bool {
        dropped.allSatisfy { databases[machine]?.kept.contains($0) != true || databases[other]?.kept.contains($0) == true }
    }

    private static func name(_ table: String, _ column: String?) -> String { (column.map { "\(table).\($0)" } ?? table).lowercased() }
}
