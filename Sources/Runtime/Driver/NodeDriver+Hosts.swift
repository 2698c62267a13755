import PatinaAccess
import PatinaIO
import PatinaProtocol

/// The inputs of this node's health report, as kept on the node's loop.
struct OwnCondition {
    /// The inputs that are collected off the loop, because they may be slow.
    struct Findings: Equatable, Sendable {
        var healthProblems: [HealthProblem] = []
        var freeBytes: UInt64?
    }

    /// The first checks after startup run more often, so that a new member's health is known soon.
    static let earlyLooks = 4

    /// Nil until the first collection has finished.
    var findings: Findings?
    var isFinding = false
    var arrears = Arrears()
    var missingVersions: UInt64 = 0
    var lookedAt: Instant?

    /// The number of missing versions to report. A busy node nearly always lacks a few, and in a large cluster a report stays current for
    /// minutes, so transient gaps are reported as zero.
    func lacking(hasCaughtUp: Bool) -> UInt64 { hasCaughtUp && arrears.behind == .zero ? 0 : missingVersions }
}

/// Reports this node's health to the cluster, and the health of all hosts to operators.
extension NodeDriver {
    /// Samples this host now and then periodically, until the driver stops. A slow `find` does not delay the reports.
    func keepReporting(looks: Int = 0, find: @escaping @Sendable () async -> OwnCondition.Findings?) {
        loop.preconditionCurrent()
        guard let lack = running?.node.lack else { return }
        let now = Instant.now
        ownCondition.arrears.look(at: lack, now: now)
        (ownCondition.missingVersions, ownCondition.lookedAt) = (lack.versions, now)
        reportProgressToStore()
        if looks > 0 { report() }
        if !ownCondition.isFinding {
            ownCondition.isFinding = true
            Task {
                let findings = await find()
                loop.execute { self.found(findings) }
            }
        }
        let period = min(configuration.conditionPeriod, configuration.healthSettings.period) / (looks < OwnCondition.earlyLooks ? 3 : 1)
        _ = loop.schedule(after: period) { [weak self] in self?.keepReporting(looks: looks + 1, find: find) }
    }

    private func found(_ findings: OwnCondition.Findings?) {
        ownCondition.isFinding = false
        guard let findings else { return }
        let isNews = findings.healthProblems.map(\.kind) != ownCondition.findings?.healthProblems.map(\.kind)
        ownCondition.findings = findings
        if isNews { report() }
    }

    private func report() {
        var told = condition(now: .now)
        // Every node detects failed members itself. If all reported them, one failure would change the health report of the whole cluster.
        told.healthProblems.removeAll { $0.kind == .cutOff }
        let lags = watch?.origins.lags(now: .now) ?? []
        send(.report(told, lags: lags))
    }

    private func condition(now: Instant) -> MemberCondition {
        var condition = MemberCondition()
        condition.build = configuration.build
        condition.hasCaughtUp = watch?.company == .caughtUp
        condition.behind = ownCondition.arrears.behind
        condition.missingVersions = ownCondition.lacking(hasCaughtUp: condition.hasCaughtUp)
        condition.lag99 = watch?.lag99(now: now)
        condition.freeBytes = ownCondition.findings?.freeBytes
        condition.healthProblems = ownCondition.findings?.healthProblems ?? []
        return condition
    }

    /// All known hosts, ordered by actor ID. No peer is queried.
    func hosts() -> [HostReport] {
        loop.preconditionCurrent()
        guard let actor, let history else { return [] }
        let (now, wall) = (Instant.now, configuration.store.wallClock() / 1_000_000)
        func time(of instant: Instant) -> Int64 { wall - (now - instant).milliseconds }

        var hosts: [ActorID: HostReport] = [:]
        for report in history.reports(of: members, now: now) where report.standing == .remembered {
            var host = HostReport(report)
            host.lastHeard = report.member.state == .alive ? wall : history.lastAlive(report.member.record.actor) ?? report.since
            hosts[report.member.record.actor] = host
        }
        for known in running?.node.knownConditions ?? [] where known.record.actor != actor {
            if hosts[known.record.actor] == nil, let departure = known.departure {
                // The member departed before this process started, and is known only from its gossiped health report.
                let attributes = MemberAttributes(host: known.host, region: known.region)
                var host = HostReport(
                    MemberReport(Member(record: known.record, incarnation: 0, state: departure.state, attributes: attributes)))
                (host.member.since, host.lastHeard) = (time(of: departure.since), time(of: departure.since))
                hosts[known.record.actor] = host
            }
            hosts[known.record.actor]?.condition = known.condition
            hosts[known.record.actor]?.toldAt = time(of: known.said)
            hosts[known.record.actor]?.lags = known.lags
        }
        for record in running?.node.unheardMembers ?? [] where hosts[record.actor] == nil {
            hosts[record.actor] = HostReport(MemberReport(Member(record: record, incarnation: 0, state: .down), standing: .unheard))
        }
        hosts[actor]?.isSelf = true
        hosts[actor]?.condition = condition(now: now)
        hosts[actor]?.toldAt = time(of: ownCondition.lookedAt ?? now)
        hosts[actor]?.obstacles = watch?.obstacles(sight).map(\.text) ?? []
        hosts[actor]?.lags = watch?.origins.lags(now: now) ?? []
        hosts[actor]?.lagTotals = watch?.origins.totals ?? [:]
        return hosts.values.sorted { $0.member.member.record.actor < $1.member.member.record.actor }
    }
}
