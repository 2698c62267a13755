import PatinaCore

/// How much was written somewhere that no table here takes. In memory, and equal to what is on disk.
struct HeldTotals: Hashable {
    /// Values that wait; conversions, which are bounded by the rows, do not count.
    var values = 0
    var rows = 0
    /// Of both.
    var bytes = 0

    /// Values and rows that wait, and their bytes, at most. What comes beyond is refused with its version, and sync brings it later.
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

    /// Looks again at what tables do not take or show otherwise.
    func readHeld(_ connection: Connection) throws(StoreError) {
        held = try HeldTotals.read(connection)
        mayHaveHashedKeys = try Bookkeeping.readMeta(connection, HashedKey.metaKey) != nil
        try readWhatIsHeld(connection)
    }

    /// The part of it that serving needs.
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
