import Glibc
import PatinaCore

/// The SQL and the limits of the table that holds the cluster records.
enum ClusterRecordTable {
    typealias Usage = (count: Int, bytes: Int)

    private static let table = ClusterRecord.table

    /// No column can ever be added, because older releases would then defer every record. A value is NULL while the version that wrote it
    /// last has not arrived.
    static let definition =
        "CREATE TABLE \(table) (kind TEXT NOT NULL, key TEXT NOT NULL, value BLOB, PRIMARY KEY (kind, key)) WITHOUT ROWID"

    /// Nodes that write concurrently can exceed a kind's limits together, so reading allows this multiple of them.
    private static let readFactor = 4

    /// A limit on these kinds would let a host or a join token stay in. They grow only by an operator's command for one that exists, and
    /// the removals that are not permanent have a limit of their own.
    private static let revokingKinds = ["revocation", "removal", "join-token-revocation"].map(ClusterRecord.Kind.init)

    /// Whether the limits of its kind can refuse a record. Each API token is revoked once, so `readFactor` leaves room for that.
    private static func isLimited(_ record: ClusterRecord) -> Bool {
        !revokingKinds.contains(record.kind) && !(record.kind.name == "token" && record.key.hasPrefix("revoked/"))
    }

    /// The kinds whose growth these changes must check.
    static func limitedKinds(of changes: [ClusterRecordChange]) -> [ClusterRecord.Kind] {
        var kinds: [ClusterRecord.Kind] = []
        for case .put(let record) in changes where isLimited(record) && !kinds.contains(record.kind) { kinds.append(record.kind) }
        return kinds
    }

    /// Skips rows that no release writes.
    ///
    /// - Parameter known: an earlier result. The records that are still the same are not allocated again.
    static func read(_ kind: ClusterRecord.Kind, _ connection: Connection, reusing known: [ClusterRecord] = []) throws(StoreError)
        -> [ClusterRecord]
    {
        let limit: Usage = revokingKinds.contains(kind) ? (.max, .max) : (readFactor * kind.countLimit, readFactor * kind.byteLimit)
        let statement = try connection.statement(
            "SELECT key, value FROM \(table) WHERE kind = ?1 AND length(value) <= \(ClusterRecord.valueByteLimit) ORDER BY key")
        defer { statement.reset() }
        try statement.bind(1, Value.text(kind.name))
        // The result so far is `records`, followed by `known[start..<next]`.
        var (records, start, next) = ([ClusterRecord](), 0, 0)
        var total: Usage = (0, 0)
        while total.count < limit.count, total.bytes < limit.bytes, try statement.step() {
            guard case .text(let key) = statement.cell(0), key.count <= ClusterRecord.keyByteLimit,
                case .blob(let value) = statement.cell(1)
            else { continue }
            total = (total.count + 1, total.bytes + value.count)
            if next < known.count, known[next].has(key: key, value: value) {
                next += 1
                continue
            }
            records += known[start..<next]
            while next < known.count, known[next].key.utf8.lexicographicallyPrecedes(key) { next += 1 }
            start = next
            if next < known.count, known[next].has(key: key, value: value) {
                next += 1
            } else {
                records.append(ClusterRecord(kind: kind, key: String(decoding: key, as: UTF8.self), value: Array(value)))
            }
        }
        return records.isEmpty && next - start == known.count ? known : records + known[start..<next]
    }

    /// The stored value for the kind and key of a record.
    static func value(of record: ClusterRecord, _ connection: Connection) throws(StoreError) -> [UInt8]? {
        let statement = try connection.statement("SELECT value FROM \(table) WHERE kind = ?1 AND key = ?2")
        defer { statement.reset() }
        try statement.bind(1, Value.text(record.kind.name))
        try statement.bind(2, Value.text(record.key))
        return try statement.step() ? statement.blob(0) : nil
    }

    static func statement(for change: ClusterRecordChange) throws(StoreError) -> (sql: String, values: [Value]) {
        switch change {
        case .delete(let kind, let key): return ("DELETE FROM \(table) WHERE kind = ?1 AND key = ?2", [.text(kind.name), .text(key)])
        case .put(let record):
            guard max(record.kind.name.utf8.count, record.key.utf8.count) <= ClusterRecord.keyByteLimit,
                record.value.count <= ClusterRecord.valueByteLimit
            else {
                throw .statementRefused(
                    message: "a cluster record may have a key of \(ClusterRecord.keyByteLimit) bytes and a value of "
                        + "\(ClusterRecord.valueByteLimit) bytes at most", sql: "")
            }
            return (
                "INSERT INTO \(table) VALUES (?1, ?2, ?3) ON CONFLICT (kind, key) DO UPDATE SET value = ?3 WHERE value IS NOT ?3",
                [.text(record.kind.name), .text(record.key), .blob(record.value)]
            )
        }
    }

    static func usage(of kind: ClusterRecord.Kind, _ connection: Connection) throws(StoreError) -> Usage {
        let statement = try connection.statement("SELECT count(*), coalesce(sum(length(value)), 0) FROM \(table) WHERE kind = ?1")
        defer { statement.reset() }
        try statement.bind(1, Value.text(kind.name))
        return try statement.step() ? (Int(statement.integer(0)), Int(statement.integer(1))) : (0, 0)
    }

    /// Throws if a kind has grown beyond a limit. One that is already beyond it may still be changed.
    static func checkGrowth(of kind: ClusterRecord.Kind, from before: Usage, _ connection: Connection, remedy: String = "")
        throws(StoreError)
    {
        let now = try usage(of: kind, connection)
        if now.count <= max(before.count, kind.countLimit), now.bytes <= max(before.bytes, kind.byteLimit) {
            return
        }
        throw .statementRefused(
            message: "the cluster may have at most \(kind.countLimit) records of the kind '\(kind.name)', with "
                + "\(kind.byteLimit) bytes in total\(remedy)", sql: "")
    }
}

extension ClusterRecord {
    fileprivate func has(key otherKey: UnsafeRawBufferPointer, value otherValue: UnsafeRawBufferPointer) -> Bool {
        func areEqual(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
            guard left.count == right.count, let one = left.baseAddress, let other = right.baseAddress else {
                return left.count == right.count
            }
            return memcmp(one, other, left.count) == 0
        }
        var key = key
        return key.withUTF8 { areEqual(UnsafeRawBufferPointer($0), otherKey) } && value.withUnsafeBytes { areEqual($0, otherValue) }
    }
}
