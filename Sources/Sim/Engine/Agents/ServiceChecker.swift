import PatinaDiscovery
import PatinaHost
import PatinaProtocol
import PatinaSimMeasures

/// Checks the two invariants of service discovery at every host (`docs/guides/availability.md`). It knows only what the faults and the
/// clients have done, and what a host answers.
///
/// - An instance is served if it is healthy and its host has been reachable for the bound.
/// - It is not served once it has been unhealthy, or its host has been unreachable, for the bound. The exceptions are those of an agent
///   that may be restarting, and the last known ones of an isolated host, for a limited time, in an answer that has no other.
final class ServiceChecker {
    /// How long hosts stay doubted after an isolation has ended.
    private static let returnTime = Duration.seconds(20)
    /// How long a host that has started can keep a member that it has not heard of.
    private static let unheardTime = Duration.seconds(35)
    /// The time in which the hosts learn that an agent has stopped.
    private static let noticeTime = Duration.seconds(3)

    private enum Expectation {
        case served
        /// Its host is restarting, which must not take it out.
        case bridged
        case omitted(reason: String)
        /// A fault allows either answer.
        case exempt(HostCheck)
    }

    private let findings: AgentFindings
    private let history: FaultHistory
    private let hosts: [SimulatedHost]
    private let services: [HostServices]
    /// A host may miss deletions, because it is away for longer than tombstones are kept.
    private let mayDiffer: Bool
    private var allowed: Set<HostCheck> = []
    /// Since when each observer has served each instance only by the exception. Never iterated.
    private var excused: [[Int]: Instant] = [:]

    init(_ findings: AgentFindings, hosts: [SimulatedHost], services: [HostServices], mayDiffer: Bool) {
        (self.findings, history, self.hosts, self.services, self.mayDiffer) = (findings, findings.history, hosts, services, mayDiffer)
    }

    private var now: Instant { findings.clock.now }

    /// The names of the hosts whose instances DNS would return; nil for an error.
    static func answer(of catalogue: ServiceCatalogue, for service: String) -> [String]? {
        guard catalogue.isServing else { return nil }
        return catalogue.instances(of: catalogue.service(service), upTo: .warning) { _ in true }?
            .filter { $0.health <= .warning }.map(\.node.name)
    }

    /// Returns a service for which the host gives an error, if there is one.
    ///
    /// - Parameter isSample: this is the check that happens once a second.
    @discardableResult
    func check(_ catalogue: ServiceCatalogue, of observer: SimulatedHost, services names: [String], isSample: Bool) -> String? {
        var failing: String?
        for (number, service) in names.enumerated() {
            let answer = Self.answer(of: catalogue, for: service)
            if answer == nil { failing = service }
            let expected = hosts.compactMap { host in expectation(of: service, on: host, for: observer).map { (host, $0) } }
            let hasCertain = expected.contains { if case .served = $0.1 { true } else { false } }
            for (host, expectation) in expected {
                let isServed = answer?.contains(host.name) == true
                switch expectation {
                case .exempt(let check): if isSample { findings.count(check, isInForce: false) }
                case .served, .bridged:
                    if isSample { findings.count(.liveInstances, isInForce: true) }
                    findings.outcome.liveInstances += 1
                    if case .bridged = expectation { findings.outcome.bridgedRestarts += 1 }
                    guard !isServed else { continue }
                    let what = answer == nil ? "gives an error for" : "does not serve"
                    violated(.liveInstances, by: observer, about: host, "\(what) the healthy instance of \(service) on node:\(host.index)")
                case .omitted(let reason):
                    findings.outcome.deadInstances += 1
                    let key = [observer.index, host.index, number]
                    if isServed { excused[key] = excused[key] ?? now } else if !excused.isEmpty { excused[key] = nil }
                    let isDoubted =
                        isServed
                        && (mayBeRestarting(host, at: observer)
                            || !hasCertain && mayBeIsolated(observer)
                                && !history.isPast(excused[key] ?? now, by: observer.settings.availability.lastKnownTime))
                    if isSample { findings.count(.deadInstances, isInForce: !isDoubted) }
                    guard isServed, !isDoubted else { continue }
                    violated(
                        .deadInstances, by: observer, about: host, "serves the instance of \(service) on node:\(host.index), \(reason)")
                }
            }
        }
        return failing
    }

    private func violated(_ check: HostCheck, by observer: SimulatedHost, about host: SimulatedHost, _ what: String) {
        let detail = "node:\(observer.index) \(what)"
        func differ(_ checkColumns: String) -> Bool {
            let sql =
                "SELECT id FROM consul_services WHERE node = ?1 UNION SELECT \(checkColumns) FROM consul_checks WHERE node = ?1 ORDER BY 1"
            let query = Statement(sql, .positional([.text(host.name)]))
            return (try? observer.process?.rows(of: query)) != (try? host.process?.rows(of: query))
        }
        // The versions that a host refuses make it withhold later ones, which may change only a status.
        let withholds = observer.process?.node.withheldWrites(at: now) != nil && observer.process?.node.refusedWrites.isEmpty == false
        guard mayDiffer, differ(withholds ? "id || status" : "id") else { return findings.violated(check, detail) }
        guard allowed.insert(check).inserted else { return }
        findings.allow(check, ifReported: .differingRows, since: now, "the rows differ, although at \(now) \(detail)")
    }

    /// Nil if the instance was never registered, or its state has changed within the bound.
    private func expectation(of service: String, on host: SimulatedHost, for observer: SimulatedHost) -> Expectation? {
        let (instance, state) = (services[host.index].instance(of: service), history[host])
        // A host that has just started or resumed serves what it last knew.
        let isAwake =
            history.isPast(observer.upSince)
            && history.isPast(host === observer ? state.trouble.lastAt : history[observer].trouble.retriedAt)
        let reachedAt = history[observer, host].reachedAt
        if instance.wasRegistered, host !== observer, history.isPast(reachedAt) {
            guard isAwake, history.isPast(state.trouble.lastAt) || !host.isUp, !history.hasClone(host) else {
                return .exempt(.deadInstances)
            }
            return .omitted(reason: "which it has not been able to reach since \(reachedAt)")
        }
        guard instance.wasRegistered, let truth = instance.truth, history.isPast(truth.since) else { return nil }
        let isInTouch = isAwake && (host === observer || history.isPast(history.inTouchSince(observer, host)))
        guard truth.isHealthy else {
            guard isInTouch, history.isPast(state.starts[0]), !services[host.index].lacksOwnRows else { return .exempt(.deadInstances) }
            return .omitted(reason: "which has been unhealthy or absent since \(truth.since - SimulatedInstance.checkTime)")
        }
        // A faulty disk keeps an instance from recovering, but takes none away that was served.
        let wasServed = max(truth.since, host.upSince + FaultHistory.catchUpTime) + FaultHistory.bound < state.faultyDisk.start
        guard isInTouch, isUpToDate(observer), history.isPast(state.faultyDiskAt) || wasServed && state.awayAt < host.upSince,
            history.isPast(state.crashedAt, by: FaultHistory.catchUpTime), history.isPast(state.disputedAt)
        else { return .exempt(.liveInstances) }
        if history.isPast(state.awayAt, by: FaultHistory.catchUpTime) { return .served }
        // The instance must have been served when the restart began.
        let start = max(state.isLeaving ? state.starts[1] : state.starts[0], observer.upSince) + FaultHistory.catchUpTime
        let servedSince = max(truth.since, start, history.inTouchSince(observer, host), state.faultyDiskAt) + FaultHistory.bound
        let isQuick = state.awayAt - state.leftAt < observer.settings.availability.restartTime / 2
        return isQuick && max(servedSince, state.failsToStartAt, state.forgottenAt) < state.leftAt ? .bridged : .exempt(.liveInstances)
    }

    /// A host that says that it is not ready may give errors while a peer is away, or while it refuses outdated versions.
    ///
    /// A host whose disk has recovered gets what it could not store with its next sync, which may be a whole interval away.
    private func isUpToDate(_ observer: SimulatedHost) -> Bool {
        let canCatchUp = !history.hasExpiredTombstones && history.isPast(history.peersWorkSince(of: observer), by: FaultHistory.catchUpTime)
        return history.isPast(observer.upSince, by: FaultHistory.catchUpTime) && (observer.isReady || canCatchUp)
            && history.isPast(history[observer].faultyDiskAt, by: observer.settings.sync.maximumInterval)
    }

    private func mayBeRestarting(_ host: SimulatedHost, at observer: SimulatedHost) -> Bool {
        let state = history[host]
        return state.stoppedAt < state.leftAt || now - state.stoppedAt < observer.settings.availability.restartTime + Self.noticeTime
    }

    /// A doubt lasts while the members return, and one that is only suspected adds to it.
    private func mayBeIsolated(_ observer: SimulatedHost) -> Bool {
        let lost = hosts.count { other in
            guard other !== observer else { return false }
            return !history.isPast(
                max(history[other].crashedAt, history[other].awayAt, history.inTouchSince(observer, other)), by: Self.returnTime)
        }
        return !isUpToDate(observer) || lost >= 2 || now - observer.upSince < Self.unheardTime
    }
}
