import PatinaCore

/// A kind of write that a guard trigger blocks. Guards keep other programs from changing replicated tables without capture.
enum GuardedEvent: String, CaseIterable {
    case insert, update, delete

    func guardName(of table: String) -> String { "\(table)\(Table.guardInfix)_\(rawValue)" }
}

extension Connection {
    /// Creates a table's guard triggers. They call a function that only Patina defines, so another program's write fails to compile.
    func makeGuards(_ table: String) throws(StoreError) {
        guard makesGuards else { return }
        guard unguarded == nil else {
            unguarded?.append(table)
            return
        }
        for event in GuardedEvent.allCases { try execute(Self.guardText(event, table)) }
    }

    /// The triggers that other programs have created on a table.
    func foreignTriggers(on table: String) throws(StoreError) -> [(name: String, sql: String)] {
        let rows = try prepareUncached(
            """
            SELECT name, sql FROM sqlite_schema
            WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE AND instr(name, '\(Table.reservedInfix)') = 0 ORDER BY rowid
            """)
        try rows.bind(1, text: table)
        var triggers: [(name: String, sql: String)] = []
        while try rows.step() { triggers.append((rows.text(0), rows.text(1))) }
        return triggers
    }

    private static func guardText(_ event: GuardedEvent, _ table: String) -> String {
        """
        CREATE TRIGGER \(quoted(event.guardName(of: table))) BEFORE \(event.rawValue.uppercased()) ON \(quoted(table))
        WHEN \(guardFunction)() BEGIN SELECT 1; END
        """
    }

    /// Two replicated tables, with their clock tables and tombstone tables.
    private static let singlyGuardedTables = 6

    /// Defers the guards that `body` creates, and writes them all at its end, inside the open transaction.
    ///
    /// Each CREATE TRIGGER scans the whole schema, so creating them one by one takes time quadratic in the number of tables. They are
    /// inserted into `sqlite_schema` directly instead, unless they are so few that parsing the schema again would take longer.
    func guardingLater(_ body: () throws(StoreError) -> Void) throws(StoreError) {
        unguarded = []
        defer { unguarded = nil }
        try body()
        guard let tables = unguarded, !tables.isEmpty else { return }
        guard tables.count > Self.singlyGuardedTables else {
            for table in tables { for event in GuardedEvent.allCases { try execute(Self.guardText(event, table)) } }
            return
        }
        try editSchema { () throws(StoreError) in
            let insert = try prepareUncached(
                "INSERT INTO sqlite_schema (type, name, tbl_name, rootpage, sql) VALUES ('trigger', ?1, ?2, 0, ?3)")
            for table in tables {
                for event in GuardedEvent.allCases {
                    try insert.bind(1, text: event.guardName(of: table))
                    try insert.bind(2, text: table)
                    try insert.bind(3, text: Self.guardText(event, table))
                    try insert.run()
                }
            }
        }
    }
}

extension Connection {
    /// The current name of a table that another program has renamed, found through its guard triggers. Nil when the table was dropped.
    func presentName(of table: String) throws(StoreError) -> String? {
        let statement = try prepareUncached("SELECT tbl_name FROM sqlite_schema WHERE type = 'trigger' AND name = ?1")
        try statement.bind(1, text: GuardedEvent.insert.guardName(of: table))
        return try statement.step() ? statement.text(0) : nil
    }
}
