import PatinaCore

/// Stores the results of transactions that have a `RequestKey`, in the same commit. A retry gets the same response, even after a crash. The
/// table is not replicated.
///
/// The table is created with the first key. An entry expires after a day, or after a million newer ones.
struct RequestLog {
    static let table = "__patina_requests"
    static let entryLimit: Int64 = 1_000_000
    static let lifetime: Duration = .seconds(86_400)

    let connection: Connection

    /// Returns the stored outcome, or nil for an unused key. Throws when the key was used for other statements, and when its transaction
    /// was committed before a restore and has not come back.
    func find(_ key: RequestKey, _ digest: RequestDigest, _ replica: ReplicaState) throws(StoreError) -> TransactionOutcome? {
        guard try exists else { return nil }
        let query = try connection.statement("SELECT digest, answer FROM \(Self.table) WHERE key = ?1")
        try key.bind(1, of: query)
        defer { query.clear() }
        guard try query.step() else { return nil }
        var answer: StoredAnswer
        do throws(MalformedInput) { answer = try StoredAnswer(bytes: query.blob(1)) } catch {
            throw .corrupt(message: "the answer under the idempotency key \"\(key.text)\" cannot be read: \(error.reason)")
        }
        guard digest.matches(query.blob(0), sorted: answer.sortedDigest) else { throw .keyOfAnotherTransaction }
        if let writer = answer.writer, let version = answer.outcome.version {
            guard replica.ledger[writer]?.complete.contains(version) == true else { throw .keyOfMissingTransaction }
            // Callers take a version for one of the current actor's.
            if writer != replica.actor { answer.outcome.version = nil }
        }
        return answer.outcome
    }

    func record(_ key: RequestKey, _ digest: RequestDigest, _ outcome: TransactionOutcome, _ replica: ReplicaState) throws(StoreError) {
        let insert = try prepareInsertion()
        try key.bind(1, of: insert)
        try insert.bind(2, blob: digest.bytes)
        try insert.bind(3, replica.options.wallClock() / 1_000_000)
        try insert.bind(4, blob: StoredAnswer(outcome, sortedDigest: digest.sorted == digest.bytes ? nil : digest.sorted).bytes)
        try insert.run()
        insert.clear()
        try expire(now: replica.trustedTime(for: Self.lifetime))
        // A key that a slow clock has dated is safe only if the next run sees the correction as a jump.
        if replica.clockWatch?.doubt.needsSaving == true { try replica.saveClockDoubt() }
    }

    /// Called for each new entry. It removes up to two old ones, so that a backlog shrinks.
    ///
    /// - Parameter now: nanoseconds since 1970; nil while the clock is in doubt, so that only `entryLimit` applies.
    private func expire(now: Int64?) throws(StoreError) {
        let expiry = try connection.statement(
            "DELETE FROM \(Self.table) WHERE id IN (SELECT id FROM \(Self.table) ORDER BY id LIMIT 2) "
                + "AND (at < ?1 OR id <= (SELECT max(id) FROM \(Self.table)) - ?2)")
        try expiry.bind(1, now.map { $0 / 1_000_000 - Self.lifetime.nanoseconds / 1_000_000 } ?? Int64.min)
        try expiry.bind(2, Self.entryLimit)
        try expiry.run()
        expiry.clear()
    }

    /// Empties the log in a backup, which another node will open.
    static func empty(_ connection: Connection) throws(StoreError) {
        if try RequestLog(connection: connection).exists { try connection.execute("DELETE FROM \(table)") }
    }

    /// Adds the entries of a database that this one is about to replace, within the open transaction.
    ///
    /// - Returns: the error that kept some entries from being read. It is not thrown, because a restore is the remedy for a damaged
    ///   database.
    func takeEntries(of replaced: RequestLog, writtenBy actor: ActorID) throws(StoreError) -> StoreError? {
        let entries: PreparedStatement
        do throws(StoreError) {
            guard try replaced.exists else { return nil }
            entries = try replaced.connection.prepareUncached("SELECT key, digest, at, answer FROM \(Self.table) ORDER BY id")
        } catch {
            return error
        }
        let insert = try prepareInsertion()
        var damage: StoreError?
        while true {
            do throws(StoreError) { guard try entries.step() else { return damage } } catch { return error }
            guard var answer = try? StoredAnswer(bytes: entries.blob(3)), !entries.isNull(0) else {
                damage = .corrupt(message: "an entry of \(Self.table) cannot be read")
                continue
            }
            answer.writer = answer.writer ?? actor
            try insert.bind(1, entries.value(0))
            try insert.bind(2, blob: entries.blob(1))
            try insert.bind(3, entries.integer(2))
            try insert.bind(4, blob: answer.bytes)
            try insert.run()
            insert.clear()
        }
    }

    private func prepareInsertion() throws(StoreError) -> PreparedStatement {
        if try !exists {
            try connection.execute(
                """
                CREATE TABLE \(Self.table) (
                    id INTEGER PRIMARY KEY, key TEXT NOT NULL UNIQUE, digest BLOB NOT NULL, at INTEGER NOT NULL, answer BLOB NOT NULL)
                """)
            try connection.makeGuards(Self.table)
        }
        // Only a damaged log can repeat a key.
        return try connection.statement("INSERT OR IGNORE INTO \(Self.table) (key, digest, at, answer) VALUES (?1, ?2, ?3, ?4)")
    }

    private var exists: Bool {
        get throws(StoreError) {
            let query = try connection.statement("SELECT 1 FROM pragma_table_info('\(Self.table)')")
            defer { query.clear() }
            return try query.step()
        }
    }
}
