import PatinaCore

/// The number and size of the held values and rows, which the local tables reject. It is kept in memory, and equals what is on disk.
struct HeldTotals: Hashable {
    /// Rejected values. Converted values are not counted, because the number of rows bounds them.
    var values = 0
    var rows = 0
    /// The size of the values and the rows together.
    var bytes = 0

    /// The limits on held values and rows. A version that would exceed them is refused, and sync fetches it again later.
    static let limit = 65_536
    static let byteLimit = 64 << 20

    mutating func add(_ other: HeldTotals) {
        values += other.values
        rows += other.rows
        bytes += other.bytes
    }

    mutating func subtract(_ other: HeldTotals) {
        values -= other.values
        rows -= other.rows
        bytes -= other.bytes
    }

    static func read(_ connection: Connection) throws(StoreError) -> HeldTotals {
        let counts = try connection.statement(
            """
            SELECT count(*), coalesce(sum(bytes), 0), (SELECT count(*) FROM __patina_held_rows),
                (SELECT coalesce(sum(bytes), 0) FROM __patina_held_rows) FROM __patina_held WHERE reason IS NOT NULL
            """)
        defer { counts.reset() }
        guard try counts.step() else { return HeldTotals() }
        return HeldTotals(
            values: Int(counts.integer(0)), rows: Int(counts.integer(2)), bytes: Int(counts.integer(1) + counts.integer(3)))
    }
}

extension Catalog {
    /// False when every table shows everything as it was written.
    var mayHaveHeld: Bool { mayHaveHeldRows || tables.contains { $0.mayHaveHeld } }

    /// Reloads the totals and flags of held values from the database.
    func readHeld(_ connection: Connection) throws(StoreError) {
        held = try HeldTotals.read(connection)
        mayHaveHashedKeys = try Bookkeeping.readMeta(connection, HashedKey.metaKey) != nil
        try readWhatIsHeld(connection)
    }

    /// Reloads only the flags, which is all that serving versions needs.
    func readWhatIsHeld(_ connection: Connection) throws(StoreError) {
        let any = try connection.statement(
            "SELECT EXISTS (SELECT 1 FROM __patina_held), EXISTS (SELECT 1 FROM __patina_held_rows)")
        defer { any.reset() }
        guard try any.step() else { return }
        mayHaveHeldRows = any.integer(1) != 0
        guard any.integer(0) != 0 else { return }
        let ofTable = try connection.statement("SELECT 1 FROM __patina_held WHERE table_id = ?1 LIMIT 1")
        for table in tables where !table.mayHaveHeld {
            try ofTable.bind(1, table.id)
            table.mayHaveHeld = try ofTable.step()
            ofTable.reset()
        }
    }
}
