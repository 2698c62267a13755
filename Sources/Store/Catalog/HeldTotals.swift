import PatinaCore

/// The number and size of the held values and rows, which the local tables reject. It is kept in memory, and equals what is on disk.
struct HeldTotals: Hashable {
    /// Rejected values. Converted values are not counted, because the number of rows bounds them.
    var values = 0
    var rows = 0
    /// The size of the values and the rows together.
    var bytes = 0
    /// The changes that wait for their rows' inserts, which have limits of their own and are not counted above.
    var waiting = 0
    var waitingBytes = 0

    /// The reason that is stored with a waiting change.
    static let waitingReason = "it updates a row whose insert has not been applied"

    /// The limits on held values and rows. A version that would exceed them is refused, and sync fetches it again later.
    static let limit = 65_536
    static let byteLimit = 64 << 20

    /// Adds a held row, or removes one if `sign` is -1.
    mutating func countRow(bytes size: Int, isWaiting: Bool, sign: Int) {
        if isWaiting {
            (waiting, waitingBytes) = (waiting + sign, waitingBytes + sign * size)
        } else {
            (rows, bytes) = (rows + sign, bytes + sign * size)
        }
    }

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
            SELECT * FROM (SELECT count(*), coalesce(sum(bytes), 0) FROM __patina_held WHERE reason IS NOT NULL),
                (SELECT count(*), coalesce(sum(bytes), 0), coalesce(sum(reason = ?1), 0), coalesce(sum(bytes * (reason = ?1)), 0)
                FROM __patina_held_rows)
            """)
        defer { counts.reset() }
        try counts.bind(1, text: waitingReason)
        guard try counts.step() else { return HeldTotals() }
        let (waiting, waitingBytes) = (Int(counts.integer(4)), Int(counts.integer(5)))
        return HeldTotals(
            values: Int(counts.integer(0)), rows: Int(counts.integer(2)) - waiting,
            bytes: Int(counts.integer(1) + counts.integer(3)) - waitingBytes, waiting: waiting, waitingBytes: waitingBytes)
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
