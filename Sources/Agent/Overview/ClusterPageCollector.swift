import PatinaAccess
import PatinaIO
import PatinaProtocol

/// Collects the `ClusterOverview` of the cluster page, which has sections that are too expensive for `patina status`.
struct ClusterPageCollector: Sendable {
    private let status: ClusterStatusCollector
    private let schema: any SchemaAccess
    /// Reading the schema takes a turn on the writer, so it is read again only after this host's report about it has changed.
    private let cached = Monitor<(report: SchemaHealth, state: SchemaState)?>(nil)

    init(_ status: ClusterStatusCollector, schema: any SchemaAccess) { (self.status, self.schema) = (status, schema) }

    /// Nil once the node was shut down.
    func overview() async -> ClusterOverview? {
        async let services = ClusterStatusCollector.withTimeLimit { await status.records(of: ServiceSummary.query) }
        async let rollout = ClusterStatusCollector.withTimeLimit { await currentRollout() }
        guard var overview = await status.overview(withLags: true) else { return nil }
        overview.services = await services.map { ServiceSummary(records: $0) }
        overview.rollout = await rollout
        return overview
    }

    private func currentRollout() async -> RolloutSummary? {
        let hosts = await status.hosts()
        guard let report = hosts.first(where: \.report.isSelf)?.report.condition?.schema, let state = await state(matching: report)
        else { return nil }
        return RolloutSummary(SchemaRollout(state, hosts: hosts))
    }

    private func state(matching report: SchemaHealth) async -> SchemaState? {
        if let known = cached.withLock({ $0 }), known.report == report { return known.state }
        guard let state = try? await schema.schemaState() else { return nil }
        cached.withLock { $0 = (report, state) }
        return state
    }
}
