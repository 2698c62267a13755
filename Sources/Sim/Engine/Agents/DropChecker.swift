import PatinaProtocol
import PatinaStore

/// Checks that no host purges a table whose drop another host has reverted within the retention.
///
/// The manual allows it if the revert has not reached a majority after twice the retention, or if an operator has had every
/// host that knows of it forgotten. A status must report that.
final class DropChecker {
    private struct Revert {
        let table: String
        let drop: String
        /// The times are in milliseconds since 1970.
        let droppedAt: Int64
        let revertedAt: Int64
        let version: ActorVersion
        let host: Int
        /// It reached a majority within twice the retention.
        var hasSpread = false
    }

    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private var reverts: [Revert] = []
    private var losses: [(revert: Revert, isAllowed: Bool, at: Instant, detail: String)] = []

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) { (self.findings, self.hosts) = (findings, hosts) }

    func reverted(_ drop: SchemaHistoryEntry, of table: String, _ outcome: TransactionOutcome, at host: SimulatedHost) {
        guard let version = outcome.version else { return }
        findings.outcome.reverts += 1
        let wall = host.wall.nanoseconds / 1_000_000
        guard wall - drop.milliseconds < host.settings.dropRetention.milliseconds else { return }
        let id = ActorVersion(host.identity, version)
        reverts.append(Revert(table: table, drop: drop.id, droppedAt: drop.milliseconds, revertedAt: wall, version: id, host: host.index))
    }

    func checkPeriodically() {
        for (index, revert) in reverts.enumerated() where !revert.hasSpread && !hasWaited(hosts[revert.host], since: revert.droppedAt) {
            reverts[index].hasSpread = isWithMajority(revert)
        }
    }

    private func hasWaited(_ host: SimulatedHost, since droppedAt: Int64) -> Bool {
        host.wall.nanoseconds / 1_000_000 - droppedAt >= 2 * host.settings.dropRetention.milliseconds
    }

    private func isWithMajority(_ revert: Revert) -> Bool { 2 * hosts.count { !$0.isRemoved && $0.has(revert.version) } > hosts.count }

    /// Runs a step of a store's upkeep, and looks at the tables that it purges.
    func upkeep(_ store: Store, at host: SimulatedHost) throws(StoreError) -> StoreUpkeep {
        guard store.isSchemaShared else { return try store.upkeep() }
        let before = try store.declaredSchema().tables
        let isAtRisk = before.contains { table in table.isHidden && reverts.contains { $0.table == table.id } }
        let declarations = SchemaDeclarations(records: isAtRisk ? try store.clusterRecords(of: .schema) : [])
        let done = try store.upkeep()
        guard !done.written.isEmpty, let after = try? store.declaredSchema() else { return done }
        for table in before.map(\.id) where after.table(id: table) == nil {
            purged(table, droppedAt: declarations.droppedAt(table: table) ?? 0, at: host)
        }
        return done
    }

    private func purged(_ table: String, droppedAt: Int64, at host: SimulatedHost) {
        findings.outcome.purgedTables += 1
        // A later drop, or a later revert of another drop, supersedes a revert.
        guard let revert = reverts.last(where: { $0.table == table }), revert.revertedAt > droppedAt,
            !reverts.contains(where: { $0.drop == revert.drop && host.has($0.version) })
        else { return }
        let detail =
            "node:\(host.index) purged the table \(table) at \(findings.clock.now), whose drop node:\(revert.host) had reverted in time"
        let isLate = hasWaited(host, since: droppedAt) && !(revert.hasSpread && isWithMajority(revert))
        let isAllowed = isLate || isWrittenOff(revert, at: host)
        losses.append((revert, isAllowed, findings.clock.now, detail))
    }

    /// Whether `force-leave` or a removal has made a host forget all hosts that have the revert.
    private func isWrittenOff(_ revert: Revert, at host: SimulatedHost) -> Bool {
        guard let process = host.process, let records = try? process.store?.clusterRecords(of: .removal) else { return false }
        let named = records.compactMap { HostRemoval($0)?.actor }
        let holders = hosts.filter { $0.has(revert.version) }
        return !holders.isEmpty && holders.allSatisfy { named.contains($0.identity) && process.node.member($0.identity) == nil }
    }

    /// The purging host may not have known of that drop, but no rows are missing that should be there.
    private func hasDroppedAgain(_ revert: Revert, _ host: SimulatedHost) -> Bool {
        ((try? host.process?.store?.schemaHistory())?.entries ?? []).contains { entry in
            entry.milliseconds > revert.revertedAt && entry.drops(table: revert.table)
        }
    }

    /// A revert that never reaches a member, because its host was removed or is gone, does not count.
    func finish(members: [SimulatedHost]) {
        for loss in losses where members.contains(where: { $0.has(loss.revert.version) }) {
            if loss.isAllowed, members.contains(where: { hasDroppedAgain(loss.revert, $0) }) { continue }
            guard loss.isAllowed else { return findings.violated(.reverts, loss.detail) }
            findings.allow(.reverts, ifReported: .lostSchemaChange, since: loss.at, loss.detail)
        }
    }
}
