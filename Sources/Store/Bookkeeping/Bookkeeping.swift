import CSQLite
import PatinaCore

/// The SQL for Patina's own tables that record every actor's versions, the stored chunks, the metadata and the known members. They are
/// updated in the same transaction as the rows.
enum Bookkeeping {
    /// A version's rowid is `site << 44 | version`. That allows 1,000 versions a second for 500 years, and half a million actors.
    static let versionBits: UInt64 = 44
    static let siteLimit = 1 << 19
    static let lastVersion: UInt64 = (1 << versionBits) - 1
    /// The key in `__patina_meta` that marks a backup. Such a database gets its own actor when it is opened.
    static let copyKey = "copy"
    /// The key in `__patina_meta` whose value is not 0 between a restore from a backup and the next opening.
    static let restoredKey = "restored"
    /// The key in `__patina_meta` of `CatchUpRecord.Stored.catchUpAt`.
    static let catchUpKey = "catch-up-at"
    /// The table of the `WriteLog`, which exists only where that log is enabled.
    static let writeLogTable = "__patina_writes"

    static func versionID(_ site: Int, _ version: UInt64) -> Int64 { Int64(site) << Int64(versionBits) | Int64(version) }
    static func version(ofID id: Int64) -> UInt64 { UInt64(id) & lastVersion }

    static let tables = [
        "CREATE TABLE __patina_meta (key TEXT NOT NULL PRIMARY KEY, value NOT NULL) WITHOUT ROWID",
        "CREATE TABLE __patina_sites (ordinal INTEGER PRIMARY KEY, actor BLOB NOT NULL UNIQUE)",
        "CREATE TABLE __patina_tables (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, keying INTEGER NOT NULL)",
        """
        CREATE TABLE __patina_versions (id INTEGER PRIMARY KEY, timestamp INTEGER NOT NULL, last_sequence INTEGER NOT NULL,
            keys BLOB NOT NULL, clocks BLOB)
        """,
        """
        CREATE TABLE __patina_key_pages (id INTEGER NOT NULL, first INTEGER NOT NULL, keys BLOB NOT NULL,
            PRIMARY KEY (id, first)) WITHOUT ROWID
        """,
        """
        CREATE TABLE __patina_ledger (site INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER NOT NULL,
            PRIMARY KEY (site, first)) WITHOUT ROWID
        """,
        """
        CREATE TABLE __patina_chunks (site INTEGER NOT NULL, version INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER NOT NULL,
            last_sequence INTEGER NOT NULL, timestamp INTEGER NOT NULL, body BLOB NOT NULL, claimed BLOB,
            PRIMARY KEY (site, version, first, last)) WITHOUT ROWID
        """,
        contacts, MembersTable.definition,
    ]

    /// The members that the node contacts to rejoin the cluster after a restart.
    static let contacts = """
        CREATE TABLE __patina_contacts (actor BLOB NOT NULL PRIMARY KEY, address TEXT NOT NULL, generation INTEGER NOT NULL) WITHOUT ROWID
        """

    // MARK: Versions

    static func insertVersion(
        _ connection: Connection, site: Int, version: UInt64, timestamp: HybridTimestamp, lastSequence: UInt64, keys: [UInt8],
        clocks: [UInt8]? = nil
    ) throws(StoreError) {
        // A version has no row before it is complete, except in a damaged database. OR REPLACE is slower, so it is only the fallback.
        for kind in [FrequentStatement.insertVersion, .replaceVersion] {
            let statement = try connection.statement(kind)
            try statement.bind(1, versionID(site, version))
            try statement.bind(2, timestamp.ntp64)
            try statement.bind(3, lastSequence)
            try keys.withBytes { (keys) throws(StoreError) in
                try statement.bindBorrowed(4, blob: keys)
                guard let clocks else {
                    try statement.bind(5, .null)
                    return try statement.run()
                }
                try clocks.withBytes { (clocks) throws(StoreError) in
                    try statement.bindBorrowed(5, blob: clocks)
                    try statement.run()
                }
            }
            if sqlite3_changes(connection.handle) > 0 { return }
        }
    }

    /// The row of a version; nil when it has none.
    static func readVersion(
        _ connection: Connection, site: Int, _ version: UInt64, actor: ActorID
    ) throws(StoreError) -> StoredVersion? {
        let statement = try connection.statement("SELECT timestamp, last_sequence, keys FROM __patina_versions WHERE id = ?1")
        try statement.bind(1, versionID(site, version))
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return StoredVersion(
            actor: actor, site: site, version: version, timestamp: HybridTimestamp(ntp64: statement.unsigned(0)),
            lastSequence: statement.unsigned(1), keys: statement.blob(2))
    }

    // MARK: Complete versions

    /// Writes a range of complete versions, replacing the ranges that it contains.
    static func writeRange(_ connection: Connection, site: Int, _ range: ClosedRange<UInt64>) throws(StoreError) {
        let delete = try connection.statement(.dropRanges)
        try delete.bind(1, site)
        try delete.bind(2, range.lowerBound)
        try delete.bind(3, range.upperBound)
        try delete.run()
        let insert = try connection.statement(.putRange)
        try insert.bind(1, site)
        try insert.bind(2, range.lowerBound)
        try insert.bind(3, range.upperBound)
        try insert.run()
    }

    /// Reads the complete versions of a site. Ranges are written only occasionally, so a version above the last written range counts as
    /// complete if it has a row.
    ///
    /// - Parameter versions: restricts the result, and the cost, to this range.
    static func readComplete(
        _ connection: Connection, site: Int, within versions: ClosedRange<UInt64> = 1...lastVersion
    ) throws(StoreError) -> IntervalSet {
        var complete = IntervalSet()
        let ranges = try connection.statement(.completeRanges)
        try ranges.bind(1, site)
        try ranges.bind(2, versions.lowerBound)
        try ranges.bind(3, versions.upperBound)
        while try ranges.step() {
            guard ranges.integer(0) >= 1, ranges.integer(0) <= ranges.integer(1) else {
                ranges.reset()
                throw .corrupt(message: "\(connection.name): site \(site) has a range of versions that ends before it begins")
            }
            complete.insert(ranges.unsigned(0)...ranges.unsigned(1))
        }
        let tail = try connection.statement(.versionsBehind)
        try tail.bind(1, versionID(site, max(try lastWritten(connection, site: site), versions.lowerBound - 1)))
        try tail.bind(2, versionID(site, versions.upperBound))
        while try tail.step() { complete.insert(version(ofID: tail.integer(0))) }
        return complete.intersection(IntervalSet(versions))
    }

    /// The end of the last written range of complete versions.
    private static func lastWritten(_ connection: Connection, site: Int) throws(StoreError) -> UInt64 {
        let last = try connection.statement(.lastRange)
        try last.bind(1, site)
        guard try last.step() else { return 0 }
        defer { last.reset() }
        return last.unsigned(0)
    }

    /// The end of the last written range of every site; 0 where there is none.
    static func readWrittenEnds(_ connection: Connection, sites: Int) throws(StoreError) -> [UInt64] {
        var ends = [UInt64](repeating: 0, count: sites)
        let statement = try connection.statement("SELECT site, max(last) FROM __patina_ledger GROUP BY site")
        while try statement.step() {
            // `DatabaseCheck` reports a site that does not exist.
            if let site = Int(exactly: statement.integer(0)), ends.indices.contains(site) { ends[site] = statement.unsigned(1) }
        }
        return ends
    }

    /// The highest complete version of a site that is on disk; 0 when there is none.
    static func readHighestComplete(_ connection: Connection, site: Int) throws(StoreError) -> UInt64 {
        let newest = try connection.statement("SELECT id FROM __patina_versions WHERE id BETWEEN ?1 AND ?2 ORDER BY id DESC LIMIT 1")
        try newest.bind(1, versionID(site, 1))
        try newest.bind(2, versionID(site, lastVersion))
        defer { newest.reset() }
        return max(try lastWritten(connection, site: site), try newest.step() ? version(ofID: newest.integer(0)) : 0)
    }

    /// The highest version of a site that is stored completely or in part; 0 when there is none.
    static func readHead(_ connection: Connection, site: Int) throws(StoreError) -> UInt64 {
        let statement = try connection.statement("SELECT coalesce(max(version), 0) FROM __patina_chunks WHERE site = ?1")
        try statement.bind(1, site)
        let buffered = try statement.step() ? statement.unsigned(0) : 0
        statement.reset()
        return max(buffered, try readComplete(connection, site: site).max ?? 0)
    }

    /// The timestamp of a site's highest version that has a row and is not postdated; nil when there is none.
    static func readNewestTimestamp(_ connection: Connection, site: Int) throws(StoreError) -> HybridTimestamp? {
        let statement = try connection.statement(
            "SELECT timestamp FROM __patina_versions WHERE id BETWEEN ?1 AND ?2 AND timestamp & ?3 <> ?3 ORDER BY id DESC LIMIT 1")
        try statement.bind(3, HybridTimestamp.zero.postdated.ntp64)
        try statement.bind(1, versionID(site, 1))
        try statement.bind(2, versionID(site, lastVersion))
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return HybridTimestamp(ntp64: statement.unsigned(0))
    }

    static func readTimestamp(_ connection: Connection, id: Int64) throws(StoreError) -> HybridTimestamp? {
        let statement = try connection.statement("SELECT timestamp FROM __patina_versions WHERE id = ?1")
        try statement.bind(1, id)
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return HybridTimestamp(ntp64: statement.unsigned(0))
    }

    // MARK: Buffered chunks

    /// - Parameter claimed: the sequence numbers that the chunk accounts for, when they are not all of its range.
    static func bufferChunk(_ connection: Connection, site: Int, _ chunk: Chunk, claimed: IntervalSet? = nil) throws(StoreError) {
        let statement = try connection.statement("INSERT OR REPLACE INTO __patina_chunks VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")
        try statement.bind(1, site)
        try statement.bind(2, chunk.id.version)
        try statement.bind(3, chunk.id.sequences.lowerBound)
        try statement.bind(4, chunk.id.sequences.upperBound)
        try statement.bind(5, chunk.id.lastSequence)
        try statement.bind(6, chunk.timestamp.ntp64)
        if let claimed { try statement.bind(8, blob: encode(claimed)) } else { try statement.bind(8, .null) }
        defer { statement.clearBindings() }
        try chunk.body.withBytes { (body) throws(StoreError) in
            try statement.bindBorrowed(7, blob: body)
            try statement.run()
        }
    }

    static func deleteChunks(_ connection: Connection, site: Int, _ versions: ClosedRange<UInt64>) throws(StoreError) {
        let statement = try connection.statement("DELETE FROM __patina_chunks WHERE site = ?1 AND version BETWEEN ?2 AND ?3")
        try statement.bind(1, site)
        try statement.bind(2, versions.lowerBound)
        try statement.bind(3, versions.upperBound)
        try statement.run()
    }

    /// The buffered chunks of a version in ascending order, with or without their bodies.
    static func readChunks(
        _ connection: Connection, site: Int, actor: ActorID, _ versions: ClosedRange<UInt64>, withBodies: Bool
    ) throws(StoreError) -> [Chunk] {
        try readBuffered(connection, site: site, actor: actor, versions, withBodies: withBodies).map(\.chunk)
    }

    private static func encode(_ intervals: IntervalSet) -> [UInt8] {
        var bytes: [UInt8] = []
        for range in intervals.ranges {
            appendVarint(range.lowerBound, to: &bytes)
            appendVarint(range.upperBound - range.lowerBound, to: &bytes)
        }
        return bytes
    }

    private static func decodeIntervals(_ bytes: [UInt8]) throws(MalformedInput) -> IntervalSet {
        var reader = ByteReader(bytes)
        var intervals = IntervalSet()
        while !reader.isAtEnd {
            let first = try CellRun.readCounter(&reader)
            intervals.insert(first...(first + (try CellRun.readCounter(&reader))))
        }
        return intervals
    }

    /// Like `readChunks`, and includes the sequence numbers that each chunk accounts for.
    /// - Parameter range: selects the one chunk with this range; nil selects all.
    static func readBuffered(
        _ connection: Connection, site: Int, actor: ActorID, _ versions: ClosedRange<UInt64>, range: ClosedRange<UInt64>? = nil,
        withBodies: Bool
    ) throws(StoreError) -> [BufferedChunk] {
        let body = withBodies ? "body" : "x''"
        let statement = try connection.statement(
            """
            SELECT version, first, last, last_sequence, timestamp, \(body), claimed, length(body) FROM __patina_chunks
            WHERE site = ?1 AND version BETWEEN ?2 AND ?3\(range == nil ? "" : " AND first = ?4 AND last = ?5")
            ORDER BY version, first, last
            """)
        try statement.bind(1, site)
        try statement.bind(2, Int64(clamping: versions.lowerBound))
        try statement.bind(3, Int64(clamping: versions.upperBound))
        if let range {
            try statement.bind(4, range.lowerBound)
            try statement.bind(5, range.upperBound)
        }
        var chunks: [BufferedChunk] = []
        while try statement.step() {
            guard statement.integer(1) >= 0, statement.integer(1) <= statement.integer(2),
                let id = ChunkID(
                    actor: actor, version: statement.unsigned(0), sequences: statement.unsigned(1)...statement.unsigned(2),
                    lastSequence: statement.unsigned(3))
            else {
                statement.reset()
                throw .corrupt(message: "\(connection.name): a buffered chunk of \(actor) lies outside its version")
            }
            var buffered = BufferedChunk(
                chunk: Chunk(id: id, timestamp: HybridTimestamp(ntp64: statement.unsigned(4)), body: statement.blob(5)),
                bytes: Int(statement.integer(7)), claimed: nil)
            if !statement.isNull(6) {
                do { buffered.claimed = try decodeIntervals(statement.blob(6)) } catch {
                    statement.reset()
                    throw .corrupt(message: "\(connection.name): the sequence numbers of a buffered chunk of \(actor) are damaged")
                }
            }
            chunks.append(buffered)
        }
        return chunks
    }

    /// One buffered chunk; nil when it is not there.
    static func readChunk(_ connection: Connection, site: Int, _ id: ChunkID) throws(StoreError) -> Chunk? {
        let statement = try connection.statement(
            "SELECT timestamp, body FROM __patina_chunks WHERE site = ?1 AND version = ?2 AND first = ?3 AND last = ?4")
        try statement.bind(1, site)
        try statement.bind(2, id.version)
        try statement.bind(3, id.sequences.lowerBound)
        try statement.bind(4, id.sequences.upperBound)
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return Chunk(id: id, timestamp: HybridTimestamp(ntp64: statement.unsigned(0)), body: statement.blob(1))
    }

    // MARK: Meta

    static func readMeta(_ connection: Connection, _ key: String) throws(StoreError) -> Int64? {
        let statement = try connection.statement("SELECT value FROM __patina_meta WHERE key = ?1")
        try statement.bind(1, text: key)
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return statement.integer(0)
    }

    static func writeMeta(_ connection: Connection, _ key: String, _ value: Int64) throws(StoreError) {
        let statement = try connection.statement("INSERT OR REPLACE INTO __patina_meta VALUES (?1, ?2)")
        try statement.bind(1, text: key)
        try statement.bind(2, value)
        try statement.run()
    }

    // MARK: Members

    static func readMembers(_ connection: Connection) throws(StoreError) -> [MemberRecord] {
        let statement = try connection.statement("SELECT actor, address, generation FROM __patina_contacts ORDER BY actor")
        var members: [MemberRecord] = []
        while try statement.step() {
            guard let actor = ActorID(bytes: statement.bytes(0)), let address = Address(statement.text(1)) else {
                statement.reset()
                throw .corrupt(message: "\(connection.name): a persisted member has no valid actor or address")
            }
            members.append(MemberRecord(actor: actor, address: address, generation: statement.unsigned(2)))
        }
        return members
    }

    /// An actor's generation in the persisted members; 0 if it is not among them.
    static func readAdvertisedGeneration(_ connection: Connection, of actor: ActorID) throws(StoreError) -> UInt64 {
        let statement = try connection.statement("SELECT generation FROM __patina_contacts WHERE actor = ?1")
        defer { statement.reset() }
        try statement.bind(1, blob: actor.bytes)
        return try statement.step() ? statement.unsigned(0) : 0
    }

    /// Replaces the persisted members.
    ///
    /// - Parameter written: the members known to be persisted, so that only differences are written; nil when they are unknown. Both lists
    ///   are sorted by actor.
    static func writeMembers(_ connection: Connection, _ members: [MemberRecord], over written: [MemberRecord]?) throws(StoreError) {
        if written == nil { try connection.statement("DELETE FROM __patina_contacts").run() }
        var previous = (written ?? [])[...]
        let insert = try connection.statement("INSERT OR REPLACE INTO __patina_contacts VALUES (?1, ?2, ?3)")
        for member in members {
            while let first = previous.first, first.actor < member.actor { try deleteMember(connection, previous.removeFirst().actor) }
            if previous.first?.actor == member.actor, previous.removeFirst() == member { continue }
            var address = member.address.description
            // Both parameters are bound again before the statement's next run.
            try withUnsafeBytes(of: (member.actor.high.bigEndian, member.actor.low.bigEndian)) { (actor) throws(StoreError) in
                try insert.bindBorrowed(1, blob: actor)
                try insert.bind(3, member.generation)
                let result = address.withUTF8 { text in
                    Result { () throws(StoreError) in
                        try insert.bindBorrowed(2, text: UnsafeRawBufferPointer(text))
                        try insert.run()
                    }
                }
                try result.get()
            }
        }
        for member in previous { try deleteMember(connection, member.actor) }
    }

    private static func deleteMember(_ connection: Connection, _ actor: ActorID) throws(StoreError) {
        let statement = try connection.statement("DELETE FROM __patina_contacts WHERE actor = ?1")
        try statement.bind(1, blob: actor.bytes)
        try statement.run()
    }
}

/// A stored chunk of a partial or deferred version.
struct BufferedChunk {
    var chunk: Chunk
    /// The size of its body, even if the body was not read.
    var bytes: Int
    /// The sequence numbers that the chunk accounts for; nil: all of its range.
    var claimed: IntervalSet?

    /// The ledger changes that record it.
    var changes: [LedgerChange] { chunk.id.changes(claiming: claimed) }
}

extension ChunkID {
    /// The ledger changes for a stored chunk that accounts for `claimed`, or for its whole range if that is nil.
    func changes(claiming claimed: IntervalSet?) -> [LedgerChange] {
        guard let claimed else { return [.buffered(self)] }
        return claimed.ranges.compactMap { range in
            ChunkID(actor: actor, version: version, sequences: range, lastSequence: lastSequence).map { .buffered($0) }
        }
    }
}
