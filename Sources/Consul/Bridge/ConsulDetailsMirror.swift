import PatinaClient
import PatinaCore
import PatinaIO
import PatinaServices

/// Reconciles one host's rows in `consul_details` with the state of its Consul agent, in transactions of their own.
///
/// A token that predates this table has no right to it. Its services are still synced, without their details.
final class ConsulDetailsMirror: Sendable {
    /// The interval between attempts while the agent refuses the writes.
    static let refusalPause: Duration = .seconds(300)

    /// What a poll has found out about the rows that the sync owns.
    struct Rows {
        /// The `updated_at` of the services that have a row.
        var times: NameTable<Int64> = [:]
        /// The services whose row is about to be written.
        var written: BytewiseSet = []
        /// The rows that belong to another writer, and those that are about to be deleted.
        var foreign: Set<RecordDetails.Key> = []
        var deleted: [RecordDetails.Key] = []
    }

    private let client: AgentClient
    private let node: String
    /// False while the host is known to have no details, which saves a query in each poll.
    private let mayHaveRows = Monitor(true)
    private let refusal = Monitor<(reason: String, at: Instant)?>(nil)

    init(client: AgentClient, node: String) {
        self.client = client
        self.node = node
    }

    /// Why the details are not synced, for the log.
    var problem: String? {
        refusal.withLock { $0?.reason }.map { "weights, tagged addresses and check notes are not synced to consul_details: \($0)" }
    }

    /// The statements to run before and after the main rows are written at `now`.
    ///
    /// - Parameter hasOlderMembers: see `ServiceRegistry.hasOlderMembers`.
    func changes(
        to consul: ConsulServices, _ rows: Rows, now: Int64, hasOlderMembers: () async -> Bool
    ) async throws(AgentClientError) -> (before: [Statement], after: [Statement]) {
        if let at = refusal.withLock({ $0?.at }), .now - at < Self.refusalPause { return ([], []) }
        var updates = consul.services.map { service in
            DetailsUpdate(
                .init(node: node, kind: .service, id: service.id), service.details,
                next: rows.written.contains(service.id) ? .integer(now) : nil, present: rows.times[service.id].map { .integer($0) })
        }
        updates += consul.checks.map {
            DetailsUpdate(.init(node: node, kind: .check, id: $0.id), $0.details, next: .string($0.name), present: nil)
        }
        updates += rows.deleted.map { DetailsUpdate($0, DetailFields(), next: nil, present: nil) }
        guard mayHaveRows.withLock({ $0 }) || updates.contains(where: { !$0.fields.isEmpty }) else { return ([], []) }
        let stored = try await stored()
        mayHaveRows.withLock { $0 = !stored.isEmpty || updates.contains { !$0.fields.isEmpty } }
        var (before, after): ([Statement], [Statement]) = ([], [])
        var holdsBack: Bool?
        for update in updates where !rows.foreign.contains(update.key) {
            guard let statement = update.statement(replacing: stored[update.key]) else { continue }
            if update.fields.isOnlyDescriptive, stored[update.key] == nil {
                if holdsBack == nil { holdsBack = await hasOlderMembers() }
                if holdsBack == true { continue }
            }
            if update.isUrgent { before.append(statement) } else { after.append(statement) }
        }
        return (before, after)
    }

    /// - Returns: how many rows were written.
    func write(_ statements: [Statement]) async throws(AgentClientError) -> Int {
        guard !statements.isEmpty else { return 0 }
        do throws(AgentClientError) { try await client.execute(statements) } catch {
            guard case .refused(_, _, let reason) = error, !error.isTemporary else { throw error }
            refusal.withLock { $0 = (reason, .now) }
            return 0
        }
        refusal.withLock { $0 = nil }
        return statements.count
    }

    /// The table does not exist before its first write. If the token may not read it, the write reports that.
    private func stored() async throws(AgentClientError) -> [RecordDetails.Key: RecordDetails] {
        var found: [RecordDetails.Key: RecordDetails] = [:]
        do throws(AgentClientError) {
            let sql = "SELECT node, kind, id, details FROM consul_details WHERE node = ?"
            for try await row in client.query(sql, .positional([.text(node)])) {
                if let key = RecordDetails.Key(row.values) { found[key] = RecordDetails(row.values[3], of: key.kind) }
            }
        } catch {
            guard case .refused = error, !error.isTemporary else { throw error }
        }
        return found
    }
}
