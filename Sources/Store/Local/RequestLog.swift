import PatinaCore

/// Stores the results of transactions that have a `RequestKey`, in the same commit. A retry gets the same response, even after a crash. The
/// table is not replicated.
///
/// The table is created with the first key. An entry expires after a day, or after a million newer ones.
struct RequestLog {
    static let table = "__patina_requests"
    static let entryLimit: Int64 = 1_000_000
    static let lifetime: Duration = .seconds(86_400)
    /// The maximum size of an entry. Returned rows are stored only if they fit.
    static let answerLimit = 64 << 10

    let connection: Connection

    /// Returns the stored outcome, or nil for an unused key. Throws when the key was used for other statements.
    func find(_ key: RequestKey, _ digest: RequestDigest) throws(StoreError) -> TransactionOutcome? {
        guard try exists else { return nil }
        let query = try connection.statement("SELECT digest, answer FROM \(Self.table) WHERE key = ?1")
        try key.bind(1, of: query)
        defer { query.clear() }
        guard try query.step() else { return nil }
        guard digest.matches(query.blob(0)) else { throw .keyOfAnotherTransaction }
        do throws(MalformedInput) { return try Self.decode(query.blob(1)) } catch {
            throw .corrupt(message: "the answer under the idempotency key \"\(key.text)\" cannot be read: \(error.reason)")
        }
    }

    /// - Parameter now: nanoseconds since 1970.
    func record(_ key: RequestKey, _ digest: RequestDigest, _ outcome: TransactionOutcome, now: Int64) throws(StoreError) {
        var answer = Self.encode(outcome)
        if answer.count > Self.answerLimit {
            var outcome = outcome
            for index in outcome.results.indices where outcome.results[index].rows != nil {
                outcome.results[index].rows = nil
                outcome.results[index].areRowsLost = true
            }
            answer = Self.encode(outcome)
        }
        if try !exists {
            try connection.execute(
                """
                CREATE TABLE \(Self.table) (
                    id INTEGER PRIMARY KEY, key TEXT NOT NULL UNIQUE, digest BLOB NOT NULL, at INTEGER NOT NULL, answer BLOB NOT NULL)
                """)
            try connection.makeGuards(Self.table)
        }
        let insert = try connection.statement("INSERT INTO \(Self.table) (key, digest, at, answer) VALUES (?1, ?2, ?3, ?4)")
        try key.bind(1, of: insert)
        try insert.bind(2, blob: digest.bytes)
        try insert.bind(3, now / 1_000_000)
        try insert.bind(4, blob: answer)
        try insert.run()
        insert.clear()
        // Each new entry expires up to two old ones, so that a backlog shrinks.
        let expiry = try connection.statement(
            "DELETE FROM \(Self.table) WHERE id IN (SELECT id FROM \(Self.table) ORDER BY id LIMIT 2) "
                + "AND (at < ?1 OR id <= (SELECT max(id) FROM \(Self.table)) - ?2)")
        try expiry.bind(1, now / 1_000_000 - Self.lifetime.nanoseconds / 1_000_000)
        try expiry.bind(2, Self.entryLimit)
        try expiry.run()
        expiry.clear()
    }

    /// Empties the log in a backup, which another node will open.
    static func empty(_ connection: Connection) throws(StoreError) {
        if try RequestLog(connection: connection).exists { try connection.execute("DELETE FROM \(table)") }
    }

    private var exists: Bool {
        get throws(StoreError) {
            let query = try connection.statement("SELECT 1 FROM pragma_table_info('\(Self.table)')")
            defer { query.clear() }
            return try query.step()
        }
    }

    // MARK: Bytes

    /// The encoding: the version plus one (or zero), the timestamp, and each result. A result is the number of affected rows, then 0 for no
    /// rows, 1 followed by the rows, or 2 for rows that were too large to store.
    private static func encode(_ outcome: TransactionOutcome) -> [UInt8] {
        var writer = ByteWriter()
        writer.writeVarint(outcome.version.map { $0 + 1 } ?? 0)
        writer.write(outcome.timestamp.ntp64)
        writer.writeVarint(UInt64(outcome.results.count))
        for result in outcome.results {
            writer.writeVarint(UInt64(result.rowsAffected))
            writer.write(UInt8(result.areRowsLost ? 2 : result.rows == nil ? 0 : 1))
            guard let returned = result.rows else { continue }
            writer.writeVarint(UInt64(returned.columns.count))
            for column in returned.columns { writer.writeString(column) }
            writer.writeVarint(UInt64(returned.rows.count))
            var values: [UInt8] = []
            for value in returned.rows.joined() { ValueCodec.append(value, to: &values) }
            writer.write(contentsOf: values)
        }
        return writer.bytes
    }

    private static func decode(_ bytes: [UInt8]) throws(MalformedInput) -> TransactionOutcome {
        var reader = ByteReader(bytes)
        let version = try reader.readVarint()
        let timestamp = HybridTimestamp(ntp64: try reader.readUInt64())
        var results: [StatementResult] = []
        for _ in 0..<(try reader.readCount(limit: bytes.count, of: "results")) {
            var result = StatementResult(rowsAffected: Int(clamping: try reader.readVarint()), duration: .zero)
            let kind = try reader.readByte()
            result.areRowsLost = kind == 2
            if kind == 1 {
                var returned = ReturnedRows(columns: [], rows: [])
                for _ in 0..<(try reader.readCount(limit: answerLimit, of: "columns")) { returned.columns.append(try reader.readString()) }
                for _ in 0..<(try reader.readCount(limit: answerLimit, of: "rows")) {
                    var row: [Value] = []
                    for _ in returned.columns { row.append(try ValueCodec.read(from: &reader)) }
                    returned.rows.append(row)
                }
                result.rows = returned
            }
            results.append(result)
        }
        var outcome = TransactionOutcome(results: results, version: version == 0 ? nil : version - 1, timestamp: timestamp, chunks: [])
        outcome.isRepeated = true
        return outcome
    }
}
