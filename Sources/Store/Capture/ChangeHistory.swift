import PatinaCore

/// A durable log of recent changes, written in the commits themselves. Clients of the change stream resume from it after a disconnection or
/// a restart of the node.
///
/// It starts with the first request, and is dropped after a week without a client. A change number names its history. Its upper half is
/// the database's generation, which increases with every opening. A rollback, a restore or a wipe repeats generations, so the lower half
/// starts at a random number: a position from a lost history then lies in a gap of this one.
struct ChangeHistory {
    /// The number before the oldest change that is kept. Nil while there is no history.
    private(set) var floor: UInt64?
    private var next: UInt64
    private var bytes = 0
    /// When a client last used the history, in seconds since 1970.
    private var used: Int64 = 0
    /// The random distance between the numbers of two openings.
    private let gap: UInt64
    /// How long the history is kept without a client, in seconds.
    private let timeout: Int64

    fileprivate static let floorKey = "feed_floor"
    private static let usedKey = "feed_used"
    private static let generationKey = "feed_generation"

    static let table = "__patina_feed"

    init(generation: UInt64, random: UInt64, timeout: Int64) {
        self.timeout = timeout
        gap = 1 + random >> 33
        next = generation << 32 + gap
    }

    /// The precision of `used`, which is not worth a write with every commit.
    private var renewalInterval: Int64 { timeout / 168 }

    /// Reads the history's bounds from the database.
    mutating func reload(_ connection: Connection, now: Int64) throws(StoreError) {
        floor = try Bookkeeping.readMeta(connection, Self.floorKey).map { UInt64(bitPattern: $0) }
        // Clients that were connected until the restart need time to return.
        used = max(try Bookkeeping.readMeta(connection, Self.usedKey) ?? 0, now - timeout + renewalInterval)
        bytes = 0
        guard let floor else { return }
        bytes = Int(try connection.integer("SELECT coalesce(sum(length(changes)), 0) FROM \(Self.table)"))
        // A long run may have counted into the next generation.
        let last = max(floor, UInt64(bitPattern: try connection.integer("SELECT coalesce(max(last), 0) FROM \(Self.table)")))
        if last >= next { next = last + 1 + gap }
    }

    /// Continues the history in a new generation. If a release that did not maintain it has run in between, it has a gap and is dropped.
    static func advance(on connection: Connection, from previous: Int64, to generation: UInt64) throws(StoreError) {
        guard try Bookkeeping.readMeta(connection, floorKey) != nil else { return }
        if try Bookkeeping.readMeta(connection, generationKey) == previous {
            try Bookkeeping.writeMeta(connection, generationKey, Int64(generation))
        } else {
            try end(connection)
        }
    }

    /// Drops the history. A backup does so too, because the change numbers belong to the original.
    static func end(_ connection: Connection) throws(StoreError) {
        try connection.execute("DROP TABLE IF EXISTS \(table)")
        try forgetBounds(connection)
    }

    private static func forgetBounds(_ connection: Connection) throws(StoreError) {
        try connection.execute("DELETE FROM __patina_meta WHERE key IN ('\(floorKey)', '\(usedKey)', '\(generationKey)')")
    }

    /// Starts the history, or extends its life by another week.
    ///
    /// - Parameter leavesGap: false only for a mutant.
    mutating func keep(_ connection: Connection, generation: UInt64, now: Int64, leavesGap: Bool = true) throws(StoreError) {
        if floor == nil {
            // The last position of an earlier history must not be the start of this one.
            if leavesGap { next += 1 }
            try connection.execute(
                "CREATE TABLE IF NOT EXISTS \(Self.table) (first INTEGER PRIMARY KEY, last INTEGER NOT NULL, changes BLOB NOT NULL)")
            try Bookkeeping.writeMeta(connection, Self.generationKey, Int64(generation))
            try Bookkeeping.writeMeta(connection, Self.floorKey, Int64(bitPattern: next - 1))
            floor = next - 1
        }
        try Bookkeeping.writeMeta(connection, Self.usedKey, now)
        used = now
    }

    /// True when `keep` should be called again on behalf of connected clients.
    func isAgeing(_ now: Int64) -> Bool { floor != nil && now - used > renewalInterval }

    /// Adds the changes of the open transaction.
    mutating func append(_ changes: CommittedChanges, limit: Int, now: Int64, _ connection: Connection) throws(StoreError) {
        guard floor != nil, changes.historyCount > 0 else { return }
        guard now - used < timeout else {
            // The table stays, because an ordinary commit must not change the schema.
            try connection.execute("DELETE FROM \(Self.table)")
            try Self.forgetBounds(connection)
            (floor, bytes) = (nil, 0)
            return
        }
        let body = changes.encoded
        let insert = try connection.statement("INSERT INTO \(Self.table) VALUES (?1, ?2, ?3)")
        try insert.bind(1, next)
        try insert.bind(2, next + UInt64(changes.historyCount) - 1)
        try insert.bind(3, blob: body)
        try insert.run()
        next += UInt64(changes.historyCount)
        bytes += body.count
        if bytes > limit { try shorten(to: limit - limit / 8, connection) }
    }

    private mutating func shorten(to size: Int, _ connection: Connection) throws(StoreError) {
        let oldest = try connection.statement("SELECT last, length(changes) FROM \(Self.table) ORDER BY first")
        while bytes > size, try oldest.step() {
            floor = oldest.unsigned(0)
            bytes -= Int(oldest.integer(1))
        }
        oldest.reset()
        let delete = try connection.statement("DELETE FROM \(Self.table) WHERE first <= ?1")
        try delete.bind(1, floor ?? 0)
        try delete.run()
        try Bookkeeping.writeMeta(connection, Self.floorKey, Int64(bitPattern: floor ?? 0))
    }
}

extension Connection {
    /// The number before the first change of the history; nil when there is none.
    package func historyFloor() throws(StoreError) -> UInt64? {
        try Bookkeeping.readMeta(self, ChangeHistory.floorKey).map { UInt64(bitPattern: $0) }
    }
}

extension CommittedChanges {
    /// How many change numbers the changes use in the history.
    var historyCount: Int { entries.count + (incomplete.isEmpty ? 0 : 1) }

    /// The stored form: the tables, the incomplete tables, the originating versions and the changes.
    var encoded: [UInt8] {
        var result: [UInt8] = []
        func append(_ text: String) {
            appendVarint(UInt64(text.utf8.count), to: &result)
            result += text.utf8
        }
        func append(_ count: Int) { appendVarint(UInt64(count), to: &result) }
        append(tables.count)
        for table in tables {
            append(table.name)
            append(table.columns.count)
            for column in table.columns { append(column) }
            append(table.key.count)
            for place in table.key { append(place) }
        }
        append(incomplete.count)
        for name in incomplete { append(name) }
        append(origins.count)
        for origin in origins {
            append(origin.end)
            result += origin.actor.bytes
            appendVarint(origin.version, to: &result)
        }
        append(entries.count)
        for entry in entries { append(entry.table << 2 | (entry.hasBefore ? 1 : 0) | (entry.hasAfter ? 2 : 0)) }
        return result + bytes
    }

    /// Decodes `encoded`.
    package init(encoded: [UInt8]) throws(MalformedInput) {
        var reader = ByteReader(encoded)
        let limit = encoded.count
        for _ in 0..<(try reader.readCount(limit: limit, of: "tables")) {
            var table = Table(name: try reader.readString(), columns: [], key: [])
            for _ in 0..<(try reader.readCount(limit: limit, of: "columns")) { table.columns.append(try reader.readString()) }
            for _ in 0..<(try reader.readCount(limit: limit, of: "key columns")) {
                table.key.append(try reader.readCount(limit: max(0, table.columns.count - 1), of: "a key column"))
            }
            tables.append(table)
        }
        for _ in 0..<(try reader.readCount(limit: limit, of: "incomplete tables")) { incomplete.append(try reader.readString()) }
        for _ in 0..<(try reader.readCount(limit: limit, of: "origins")) {
            let end = try reader.readCount(limit: limit, of: "changes of a version")
            origins.append(Origin(end: end, actor: try reader.readActor(), version: try reader.readVarint()))
        }
        let count = try reader.readCount(limit: limit, of: "changes")
        for _ in 0..<count {
            let word = try reader.readCount(limit: tables.count << 2 | 3, of: "a change's table")
            guard word >> 2 < tables.count else { throw MalformedInput("a change of an unknown table") }
            entries.append(Entry(table: word >> 2, hasBefore: word & 1 != 0, hasAfter: word & 2 != 0, start: 0))
        }
        bytes = Array(reader.rest)
        // The offset of each entry follows from the lengths of the values.
        var values = ByteReader(bytes)
        for index in entries.indices {
            entries[index].start = bytes.count - values.remaining
            let images = (entries[index].hasBefore ? 1 : 0) + (entries[index].hasAfter ? 1 : 0)
            for _ in 0..<(images * tables[entries[index].table].columns.count) { _ = try ValueCodec.read(from: &values) }
        }
    }
}
