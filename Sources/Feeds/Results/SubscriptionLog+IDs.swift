import PatinaCore
import PatinaStore

/// Stores `SubscriptionIDs`, by a subscription's first id. NULL stands for the end of the log, which is known only at the next start.
extension SubscriptionLog {
    private static let nextUse = "(SELECT coalesce(max(used), 0) + 1 FROM ids WHERE first_id = ?1)"

    /// Ends the previous run's ids at the last logged change.
    func closeIDs() throws(StoreError) {
        try connection.execute("DELETE FROM ids WHERE first_id NOT IN (SELECT id FROM queries)")
        try connection.execute("INSERT INTO ids SELECT id, id, NULL, NULL, 0 FROM queries WHERE id NOT IN (SELECT first_id FROM ids)")
        try connection.execute(
            """
            UPDATE ids SET run_end = coalesce(run_end, logged), reach = logged FROM (
                SELECT id AS owner, max(last_change, coalesce((SELECT max(last) FROM changes WHERE number = q.number), 0)) AS logged
                FROM queries AS q)
            WHERE first_id = owner AND reach IS NULL
            """)
    }

    /// The ids of earlier runs, most recently used first. Those beyond the limit are forgotten.
    func formerIDs(of first: SubscriptionID) throws(StoreError) -> [SubscriptionIDs.Former] {
        let statement = try connection.statement("SELECT id, run_end, reach FROM ids WHERE first_id = ?1 ORDER BY used DESC")
        try statement.bind(1, blob: first.bits.bytes)
        defer { statement.reset() }
        var former: [SubscriptionIDs.Former] = []
        while try statement.step() {
            guard let id = ActorID(bytes: statement.blob(0)) else { continue }
            let (end, reach) = (UInt64(bitPattern: statement.integer(1)), UInt64(bitPattern: statement.integer(2)))
            former.append(SubscriptionIDs.Former(id: SubscriptionID(id), end: end, reach: reach))
        }
        for old in former.dropFirst(SubscriptionIDs.limit) { try run("DELETE FROM ids WHERE first_id = ?1 AND id = ?2", first, old.id) }
        return Array(former.prefix(SubscriptionIDs.limit))
    }

    func save(current id: SubscriptionID, of first: SubscriptionID) throws(StoreError) {
        try run("INSERT OR REPLACE INTO ids VALUES (?1, ?2, NULL, NULL, \(Self.nextUse))", first, id)
    }

    func save(_ former: SubscriptionIDs.Former, of first: SubscriptionID) throws(StoreError) {
        let reach = former.clients > 0 ? Value.null : .integer(Int64(bitPattern: former.reach))
        try run("UPDATE ids SET reach = ?3, used = \(Self.nextUse) WHERE first_id = ?1 AND id = ?2", first, former.id, reach)
    }

    private func run(_ sql: String, _ first: SubscriptionID, _ id: SubscriptionID, _ value: Value? = nil) throws(StoreError) {
        let statement = try connection.statement(sql)
        try statement.bind(1, blob: first.bits.bytes)
        try statement.bind(2, blob: id.bits.bytes)
        if let value { try statement.bind(3, value) }
        try statement.run()
    }
}
