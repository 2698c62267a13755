import PatinaAccess
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// Collects the data for a `ClusterOverview` from a node.
struct ClusterStatusCollector: Sendable {
    enum Limits {
        /// The maximum number of groups (table, column, reason) of unapplied rows.
        static let unappliedGroups = 50
        /// The timeout for parts that need the database. An overloaded node reports the rest without them.
        static let timeout = Duration.seconds(3)
    }

    let backend: any ClientAccess
    var certificates: @Sendable () -> [CertificateExpiry] = { [] }

    /// Nil once the node was shut down.
    ///
    /// - Parameter withLags: see `TelemetrySections.peerLags`.
    func overview(withLags: Bool) async -> ClusterOverview? {
        // The database section is requested separately, so that an overloaded node still reports everything else.
        async let database = Self.withTimeLimit { await backend.snapshot(including: .database)?.database }
        guard var status = await backend.snapshot(including: withLags ? [.hosts, .peerLags] : .hosts) else { return nil }
        let time = unixMilliseconds()
        let lastAudit = status.audit.lastPass.map { time - (Instant.now - $0).milliseconds }
        let unapplied = status.heldValues + status.waitingVersions == 0 ? [] : await Self.withTimeLimit { await unappliedGroups() }
        status.database = await database
        return ClusterOverview(time: time, status: status, unapplied: unapplied, certificates: certificates(), lastAudit: lastAudit)
    }

    /// Returns only the members, without touching the database.
    func hosts() async -> [OverviewHost] {
        await backend.snapshot(including: .hosts).map { OverviewHost.all($0.hosts, ownProblems: $0.healthProblems) } ?? []
    }

    private func unappliedGroups() async -> [JSONValue]? {
        let statement = Statement(
            """
            SELECT table_name AS "table", column_name AS "column", substr(reason, 1, 500) AS reason, count(*) AS count,
                sum(bytes) AS bytes, substr(min(key), 1, 200) AS first_key
            FROM __patina_unapplied GROUP BY 1, 2, 3 ORDER BY 4 DESC, 1, 2, 3 LIMIT \(Limits.unappliedGroups)
            """)
        return await records(of: statement)
    }

    /// The rows of a query as objects, or nil if it fails.
    func records(of statement: Statement) async -> [JSONValue]? {
        do throws(StoreError) {
            let rows = try await backend.sql(for: .anonymous).query(statement, timeout: Limits.timeout)
            var records: [JSONValue] = []
            while let batch = try await rows.next() {
                records += batch.map { row in .object(zip(rows.columns, row).map { JSONValue.Member($0, Self.json($1)) }) }
            }
            return records
        } catch {
            return nil
        }
    }

    private static func json(_ value: Value) -> JSONValue {
        switch value {
        case .integer(let number): .integer(number)
        case .text(let bytes): .string(String(decoding: bytes, as: UTF8.self))
        case .null, .real, .blob: .null
        }
    }

    static func withTimeLimit<Found: Sendable>(_ work: @escaping @Sendable () async -> Found?) async -> Found? {
        let found = OneShot<Found?>()
        let task = Task { found.complete(await work()) }
        defer { task.cancel() }
        return await found.wait(atMost: Limits.timeout) ?? nil
    }
}
