import PatinaAccess
import PatinaIO
import PatinaProtocol

/// What the node's loop knows of how this host is.
struct OwnCondition {
    /// What is found out elsewhere, because it may take a while.
    struct Findings: Equatable, Sendable {
        var healthProblems: [HealthProblem] = []
        var freeBytes: UInt64?
    }

    /// So many looks after the start follow each other more closely, so that a new member is known soon.
    static let earlyLooks = 4

    /// Nil before the first have come.
    var findings: Findings?
    var isFinding = false
    var arrears = Arrears()
    var missingVersions: UInt64 = 0
    var lookedAt: Instant?

    /// The missing versions that are worth telling. A busy node lacks some at most looks, and what it has told stands for minutes in a
    /// large cluster.
    func lacking(hasCaughtUp: Bool) -> UInt64 { hasCaughtUp && arrears.behind == .zero ? 0 : missingVersions }
}

/// Tells the node how this host is, and operators how all are.
extension NodeDriver {
    /// Looks at this host now, and again and again until the driver stops. Findings that take long hold nothing up.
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
        // Who is down, every node sees for itself; told by all, one death would change the conditions of the whole cluster.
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

    /// In ascending order of actor; from memory.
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
                // It was gone before this process came; others remember it.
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
