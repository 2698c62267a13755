import PatinaDiscovery
import PatinaHost
import PatinaProtocol
import PatinaSimMeasures

/// Checks the two invariants of service discovery at every host (`docs/guides/availability.md`). It knows only what the faults and the
/// clients have done, and what a host answers.
///
/// - An instance is served if it is healthy and its host has been reachable for the bound.
/// - It is not served once it has been unhealthy, or its host has been unreachable, for the bound. The exception is a last known instance
///   of a doubted host, for a limited time, in an answer that has no other.
final class ServiceChecker {
    static let bound = Duration.seconds(15)
    /// The bound does not end before a host has been in contact with the others, and has caught up, for this long.
    private static let recoveryBound = Duration.seconds(10)
    /// How much later a returning host may be served if its peers cannot tell its skipped version numbers from missing versions.
    private static let skippedNumbersTime = Duration.seconds(8)
    /// The time in which all hosts learn that another one has returned.
    private static let noticeTime = Duration.seconds(3)

    var disturbances: Disturbances
    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private let services: [HostServices]
    /// A host may miss deletions, because it is away for longer than tombstones are kept.
    private let mayDiffer: Bool
    private var allowed: Set<HostCheck> = []
    /// Since when each observer has served each instance only by the exception. Never iterated.
    private var excused: [[String]: Instant] = [:]
    /// The highest version that each observer had of each host when it last had to serve that host. Never iterated.
    private var servedHeads: [[ActorID]: UInt64] = [:]

    init(_ findings: AgentFindings, hosts: [SimulatedHost], services: [HostServices], mayDiffer: Bool) {
        (self.findings, self.hosts, self.services, self.mayDiffer) = (findings, hosts, services, mayDiffer)
        disturbances = Disturbances(hostCount: hosts.count)
    }

    private var now: Instant { findings.clock.now }
    private func isPast(_ time: Instant, by extra: Duration = .zero) -> Bool { now - time >= Self.bound + extra }

    /// The names of the hosts whose instances DNS would return; nil for an error.
    static func answer(of catalogue: ServiceCatalogue, for service: String) -> [String]? {
        guard catalogue.isServing else { return nil }
        return catalogue.instances(of: catalogue.service(service), upTo: .warning) { _ in true }?
            .filter { $0.health <= .warning }.map(\.node.name)
    }

    func check(_ catalogue: ServiceCatalogue, of observer: SimulatedHost, services names: [String]) {
        // A host that has just started serves what it last knew.
        guard isPast(observer.upSince), isPast(disturbances.hosts[observer.index].troubledAt) else { return }
        for service in names {
            let answer = Self.answer(of: catalogue, for: service)
            let required = hosts.filter { isLive(service, on: $0, for: observer) }
            let certain = required.filter { isPast(disturbances.hosts[$0.index].awayAt) }
            if let missing = certain.first(where: { answer?.contains($0.name) != true })
                ?? (answer?.isEmpty == false ? nil : required.first)
            {
                let what = answer == nil ? "gives an error for" : "does not serve"
                violated(
                    .liveInstances, by: observer, about: missing, "\(what) the healthy instance of \(service) on node:\(missing.index)")
            }
            for host in certain { servedHeads[[observer.identity, host.identity]] = observer.ledger?[host.identity]?.head }
            findings.outcome.liveInstances += UInt64(required.count)
            if certain.isEmpty, !required.isEmpty { findings.outcome.bridgedRestarts += 1 }
            for host in hosts {
                let key = [observer.name, host.name, service]
                guard let reason = deathReason(of: service, on: host, for: observer) else { continue }
                findings.outcome.deadInstances += 1
                guard answer?.contains(host.name) == true else {
                    excused[key] = nil
                    continue
                }
                let since = excused[key] ?? now
                excused[key] = since
                if certain.isEmpty, mayDoubt(host, at: observer), !isPast(since, by: observer.settings.availability.lastKnownTime) {
                    continue
                }
                violated(.deadInstances, by: observer, about: host, "serves the instance of \(service) on node:\(host.index), \(reason)")
            }
        }
    }

    private func violated(_ check: HostCheck, by observer: SimulatedHost, about host: SimulatedHost, _ what: String) {
        let detail = "node:\(observer.index) \(what)"
        let sql = "SELECT id FROM consul_services WHERE node = ?1 UNION SELECT id FROM consul_checks WHERE node = ?1 ORDER BY 1"
        func rows(at reader: SimulatedHost) -> [[Value]]? { try? reader.process?.rows(of: Statement(sql, .positional([.text(host.name)]))) }
        guard mayDiffer, rows(at: observer) != rows(at: host) else { return findings.violated(check, detail) }
        guard allowed.insert(check).inserted else { return }
        findings.allow(check, ifReported: .differingRows, since: now, "the rows differ, although at \(now) \(detail)")
    }

    private func hasRecovered(_ host: SimulatedHost, before time: Instant) -> Bool {
        time - disturbances.hosts[host.index].recoveringAt >= Self.recoveryBound
    }

    /// Whether no fault has touched the two hosts or the network for the bound, apart from their disks and the host's processes.
    private func areInTouch(_ host: SimulatedHost, _ observer: SimulatedHost) -> Bool {
        guard isPast(disturbances.hosts[host.index].troubledAt) else { return false }
        return host === observer || isPast(disturbances.networkAt) && hasRecovered(observer, before: now)
    }

    /// A host whose disk has recovered gets what it could not store with its next sync, which may be a whole interval away.
    private func isUpToDate(_ observer: SimulatedHost) -> Bool {
        guard let process = observer.process, process.core.controllers?.readiness.isReady == true, hasRecovered(observer, before: now)
        else { return false }
        return isPast(disturbances.hosts[observer.index].faultyDiskAt, by: process.node.configuration.sync.maximumInterval)
    }

    /// True also during a graceful restart, which must not leave an answer empty.
    private func isLive(_ service: String, on host: SimulatedHost, for observer: SimulatedHost) -> Bool {
        let state = disturbances.hosts[host.index]
        guard let truth = services[host.index].instance(of: service).truth, truth.isHealthy, isPast(truth.since) else { return false }
        guard areInTouch(host, observer), isPast(disturbances.networkAt), isPast(state.crashedAt), isPast(state.faultyDiskAt),
            isUpToDate(observer)
        else { return false }
        guard !isPast(state.awayAt) else {
            return hasRecovered(host, before: hasNewSkips(host, for: observer) ? now - Self.skippedNumbersTime : now)
        }
        // The instance must have been served when the restart began.
        let before = state.leftAt - Self.bound
        let limit = observer.settings.availability.restartTime
        let isQuick = state.awayAt - state.leftAt < limit / 2 && state.recoveringAt - state.leftAt < limit - Self.noticeTime
        let start = state.isLeaving ? state.starts[1] : state.starts[0]
        return isQuick && state.wasRecoveringAt <= state.leftAt - Self.recoveryBound && hasRecovered(observer, before: state.leftAt)
            && max(truth.since, start, observer.upSince, disturbances.networkAt, state.troubledAt, state.faultyDiskAt) < before
    }

    /// Whether the host has skipped numbers since the observer last had to serve it, apart from those that its process advertises.
    private func hasNewSkips(_ host: SimulatedHost, for observer: SimulatedHost) -> Bool {
        guard host !== observer, var gaps = host.ledger?[host.identity]?.gaps, let life = host.process?.store?.life else { return false }
        if life.head < life.floor { gaps.remove((life.head + 1)...life.floor) }
        return gaps.max ?? 0 > servedHeads[[observer.identity, host.identity]] ?? 0
    }

    /// Why an instance must not be served; nil if it may be.
    private func deathReason(of service: String, on host: SimulatedHost, for observer: SimulatedHost) -> String? {
        let state = disturbances.hosts[host.index]
        if host !== observer, isPast(state.reachedAt[observer.index]), isPast(state.troubledAt) || !host.isUp, !hasClone(host) {
            return "which it has not been able to reach since \(state.reachedAt[observer.index])"
        }
        guard let truth = services[host.index].instance(of: service).truth, !truth.isHealthy, isPast(truth.since),
            areInTouch(host, observer),
            isPast(state.starts[0]), now - services[host.index].lackedOwnRowsAt >= Self.recoveryBound
        else { return nil }
        return "which has been unhealthy or absent since \(truth.since - SimulatedInstance.checkTime)"
    }

    private func hasClone(_ host: SimulatedHost) -> Bool { hosts.contains { $0 !== host && $0.identity == host.identity } }

    /// Whether the host may be restarting, may have a full disk, or may be lost in an isolation, or the observer may be out of date.
    private func mayDoubt(_ host: SimulatedHost, at observer: SimulatedHost) -> Bool {
        let (state, settings) = (disturbances.hosts[host.index], observer.settings.availability)
        if !isPast(state.leftAt, by: settings.restartTime) || !isPast(state.faultyDiskAt) { return true }
        if !isUpToDate(observer) { return true }
        // A doubt lasts while the members return, and one that is only suspected adds to it.
        let lost = hosts.count { $0 !== observer && now - disturbances.hosts[$0.index].reachedAt[observer.index] > .seconds(2) }
        let lastLoss = hosts.filter { $0 !== host }.flatMap { other in
            let state = disturbances.hosts[other.index]
            return [state.crashedAt, state.troubledAt]
        }.max()
        return lost >= 2 || !isPast(max(disturbances.networkAt, lastLoss ?? .zero), by: .seconds(20))
    }
}
