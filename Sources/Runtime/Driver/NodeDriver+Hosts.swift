import PatinaAccess
import PatinaIO
import PatinaProtocol

/// The inputs of this node's health report, as kept on the node's loop.
struct OwnHealth {
    /// The inputs that are collected off the loop, because they may be slow.
    struct Findings: Equatable, Sendable {
        var healthProblems: [HealthProblem] = []
        var freeBytes: UInt64?
    }

    /// The first checks after startup run more often, so that a new member's health is known soon.
    static let earlySamples = 4

    /// Nil until the first collection has finished.
    var findings: Findings?
    var isFinding = false
    var sampledAt: Instant?
}

/// Reports this node's health to the cluster, and the health of all hosts to operators.
extension NodeDriver {
    /// Samples this host now and then periodically, until the driver stops. A slow `find` does not delay the reports.
    func keepReporting(checks: Int = 0, find: @escaping @Sendable () async -> OwnHealth.Findings?) {
        loop.preconditionCurrent()
        guard let lack = running?.node.lack else { return }
        let now = Instant.now
        controllers?.health.measureLag(lack, now: now)
        ownHealth.sampledAt = now
        noteObservedKeys()
        if checks > 0 { report() }
        if !ownHealth.isFinding {
            ownHealth.isFinding = true
            Task {
                let findings = await find()
                loop.execute { self.found(findings) }
            }
        }
        let period = min(configuration.healthReportPeriod, configuration.healthSettings.period) / (checks < OwnHealth.earlySamples ? 3 : 1)
        _ = loop.schedule(after: period) { [weak self] in self?.keepReporting(checks: checks + 1, find: find) }
    }

    private func found(_ findings: OwnHealth.Findings?) {
        ownHealth.isFinding = false
        guard let findings else { return }
        let hasChanged = findings.healthProblems.map(\.kind) != ownHealth.findings?.healthProblems.map(\.kind)
        ownHealth.findings = findings
        if hasChanged { report() }
    }

    func report() {
        var published = condition(now: .now)
        // Every node detects failed members itself. If all reported them, one failure would change the health report of the whole cluster.
        published.healthProblems.removeAll { $0.kind == .cutOff }
        let lags = monitor?.origins.lags(now: .now) ?? []
        send(.report(published, lags: lags))
    }

    func leave() {
        if controllers?.isReportDue == true { report() }
        deliver(.commanded(.leave))
    }

    private func condition(now: Instant) -> NodeHealth {
        var condition = NodeHealth()
        condition.build = configuration.build
        controllers?.describe(in: &condition)
        if let meter = controllers?.health.lagMeter {
            (condition.behind, condition.missingVersions) = (meter.behind, meter.lacking(hasCaughtUp: condition.hasCaughtUp))
            condition.lag99 = meter.reported(beside: monitor?.lag99(now: now))
        }
        condition.freeBytes = ownHealth.findings?.freeBytes
        condition.healthProblems = ownHealth.findings?.healthProblems ?? []
        return condition
    }

    /// All known hosts, ordered by actor ID. No peer is queried.
    func hosts() -> [HostReport] {
        loop.preconditionCurrent()
        guard let actor else { return [] }
        let (now, wall) = (Instant.now, configuration.store.wallClock() / 1_000_000)
        func time(of instant: Instant) -> Int64 { wall - (now - instant).milliseconds }

        var hosts = Dictionary(uniqueKeysWithValues: (controllers?.hostStates(now: now) ?? []).map { ($0.member.member.record.actor, $0) })
        for known in running?.node.memberHealth ?? [] where known.record.actor != actor {
            hosts[known.record.actor]?.condition = known.health
            hosts[known.record.actor]?.reportedAt = time(of: known.publishedAt)
            hosts[known.record.actor]?.lags = known.lags
        }
        hosts[actor]?.isSelf = true
        hosts[actor]?.condition = condition(now: now)
        hosts[actor]?.reportedAt = time(of: ownHealth.sampledAt ?? now)
        var obstacles = monitor?.obstacles(among: members, isAlone: isAlone) ?? []
        if let alone = observation?.isolationProblem { obstacles.append(alone) }
        obstacles += controllers?.obstacles ?? []
        let removal = controllers?.view.removal
        hosts[actor]?.obstacles = removal.map { [$0] } ?? obstacles
        hosts[actor]?.isRemoved = removal != nil
        hosts[actor]?.lags = monitor?.origins.lags(now: now) ?? []
        hosts[actor]?.lagTotals = monitor?.origins.totals ?? [:]
        return hosts.values.sorted { $0.member.member.record.actor < $1.member.member.record.actor }
    }
}
