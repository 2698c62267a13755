import PatinaAccess
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// Asks a node for all that `ClusterOverview` shows. What a backend cannot tell is left out.
struct Overseer: Sendable {
    enum Limits {
        /// Tables, columns and reasons for which rows that no table takes are counted.
        static let unappliedGroups = 50
        /// For what needs the database: who looks at a node that is flooded gets the rest without it.
        static let patience = Duration.seconds(3)
    }

    let backend: any AgentBackend
    var certificates: @Sendable () -> [ClusterOverview.Certificate] = { [] }

    /// Nil once the node was shut down.
    ///
    /// - Parameter withLags: see `HostSource.hosts(withLags:)`.
    func overview(withLags: Bool) async -> ClusterOverview? {
        guard let status = await backend.status() else { return nil }
        var overview = ClusterOverview(time: unixMilliseconds(), status: status)
        async let reading = Self.patiently { await (backend as? any ReadingSource)?.reading() }
        async let unapplied = status.heldValues + status.waitingVersions == 0 ? [] : Self.patiently { await unappliedGroups() }
        overview.healthProblems =
            await (backend as? any HealthProblemSource)?.healthProblems() ?? status.problems.map { HealthProblem(.other, $0) }
        overview.reports = await reports(withLags: withLags)
        overview.certificates = certificates()
        overview.lastAudit = status.audit.lastPass.map { overview.time - (Instant.now - $0).milliseconds }
        (overview.reading, overview.unapplied) = await (reading, unapplied)
        return overview
    }

    /// The members alone, for which the database is not asked.
    func hosts() async -> [OverviewHost] {
        let healthProblems = await (backend as? any HealthProblemSource)?.healthProblems()
        return OverviewHost.all(await reports(withLags: false), ownProblems: healthProblems)
    }

    private func reports(withLags: Bool) async -> [HostReport] {
        if let source = backend as? any HostSource { return await source.hosts(withLags: withLags) }
        var members = await (backend as? any NodeAdministration)?.memberReports()
        if members == nil { members = await backend.members().map { MemberReport($0) } }
        return (members ?? []).map { member in
            var report = HostReport(member)
            report.isSelf = member.member.record.actor == backend.actor
            return report
        }
    }

    private func unappliedGroups() async -> [JSONValue]? {
        let statement = Statement(
            """
            SELECT table_name AS "table", column_name AS "column", substr(reason, 1, 500) AS reason, count(*) AS count,
                sum(bytes) AS bytes, substr(min(key), 1, 200) AS first_key
            FROM __patina_unapplied GROUP BY 1, 2, 3 ORDER BY 4 DESC, 1, 2, 3 LIMIT \(Limits.unappliedGroups)
            """)
        do throws(StoreError) {
            let rows = try await backend.query(statement, timeout: Limits.patience)
            var groups: [JSONValue] = []
            while let batch = try await rows.next() {
                groups += batch.map { row in .object(zip(rows.columns, row).map { JSONValue.Member($0, Self.json($1)) }) }
            }
            return groups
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

    private static func patiently<Found: Sendable>(_ work: @escaping @Sendable () async -> Found?) async -> Found? {
        let found = OneShot<Found?>()
        let task = Task { found.complete(await work()) }
        defer { task.cancel() }
        return await found.wait(atMost: Limits.patience) ?? nil
    }
}
