import PatinaProtocol
import PatinaSimScenario

/// What the faults have done to each host and to the network, as far as the bounds of service discovery depend on it.
struct Disturbances {
    struct Host {
        /// The last time at which it was paused or slow, lost data, shared its actor ID, or could not apply what it had received.
        var troubledAt = Instant.distantPast
        /// The last time at which its disk had a fault.
        var faultyDiskAt = Instant.distantPast
        /// The last time at which it was not running, unless it had left gracefully.
        var crashedAt = Instant.distantPast
        /// The same if it had, and when it began to leave.
        var awayAt = Instant.distantPast
        var leftAt = Instant.distantPast
        /// When its last two processes started, the earlier one first.
        var starts = [Instant.distantPast, .distantPast]
        /// The last time at which each other host could reach it on some path.
        var reachedAt: [Instant]
        var isLeaving = false
        /// The last time at which it had not yet found the other hosts and caught up after a start or a fault.
        var recoveringAt = Instant.distantPast
        /// That time as of `leftAt`.
        var wasRecoveringAt = Instant.distantPast
    }

    /// A recovery has ended once there has been no sign of it for this long.
    private static let recoveryPause = Duration.seconds(3)
    /// A host that lacks more versions than this is still catching up. Gossip is always ahead by a few.
    private static let backlog: UInt64 = 8

    var hosts: [Host]
    /// The last time at which a fault affected a link.
    private(set) var networkAt = Instant.distantPast
    private var networkFaults = 0

    init(hostCount: Int) { hosts = Array(repeating: Host(reachedAt: Array(repeating: .zero, count: hostCount)), count: hostCount) }

    mutating func note(_ action: any FaultAction, isStart: Bool, now: Instant) {
        switch action {
        case is LinkAction, is PartitionAction, is ResetAction, is CertificateAction, is SecondClusterAction:
            (networkFaults, networkAt) = (networkFaults + (isStart ? 1 : -1), now)
        case let pause as PauseAction: for node in pause.nodes { hosts[node].troubledAt = now }
        case let slowdown as SlowAction: for node in slowdown.nodes { hosts[node].troubledAt = now }
        case let disk as DiskAction: for node in disk.nodes { hosts[node].faultyDiskAt = now }
        default: break
        }
    }

    /// Call once a second, and before anything that a fault changes.
    mutating func sample(_ machines: [SimulatedHost], _ network: Network, now: Instant) {
        if networkFaults > 0 { networkAt = now }
        func runs(_ machine: SimulatedHost) -> Bool { machine.isUp && machine.pausedBy == 0 }
        var parts = Array(machines.indices)
        for left in machines where runs(left) {
            for right in machines[..<left.index] where runs(right) && parts[left.index] != parts[right.index] {
                if network.isCut(from: left.index, to: right.index), network.isCut(from: right.index, to: left.index) { continue }
                parts = parts.map { $0 == parts[left.index] ? parts[right.index] : $0 }
            }
        }
        for machine in machines {
            let index = machine.index
            let isClone = machines.contains { $0 !== machine && $0.identity == machine.identity }
            if machine.isStalled || machine.isRemoved || isClone || machine.holdsBackVersions { hosts[index].troubledAt = now }
            if !machine.diskFaults.isEmpty { hosts[index].faultyDiskAt = now }
            if hosts[index].isLeaving { hosts[index].awayAt = now } else if !machine.isUp { hosts[index].crashedAt = now }
            if !isSettled(index, now: now), isRecovering(machine, among: machines) { hosts[index].recoveringAt = now }
            for other in machines.indices where runs(machine) && parts[other] == parts[index] { hosts[index].reachedAt[other] = now }
        }
    }

    /// Whether a host has recovered from its start and from all faults.
    func isSettled(_ index: Int, now: Instant) -> Bool {
        let host = hosts[index]
        return now - max(networkAt, host.troubledAt, host.faultyDiskAt, host.starts[1], host.recoveringAt) > Self.recoveryPause
    }

    /// Other checks limit how long this may take.
    private func isRecovering(_ machine: SimulatedHost, among machines: [SimulatedHost]) -> Bool {
        guard let process = machine.process else { return false }
        guard process.core.controllers?.readiness.isReady == true, process.node.lack.versions <= Self.backlog else { return true }
        return machines.contains { other in
            other !== machine && other.isUp && !other.isRemoved && !hosts[other.index].isLeaving
                && process.node.member(other.identity)?.state.isPresent != true
        }
    }
}

extension Instant {
    static let distantPast = Instant.zero - .seconds(86_400)
}

extension SimulatedHost {
    /// A paused table, a schema change or a refusal keeps it from applying versions, which may delay those of any table.
    fileprivate var holdsBackVersions: Bool {
        guard let process, let store = process.store else { return false }
        return store.waitingVersions > 0 || !process.node.withheldVersions.isEmpty || !process.node.refusedWrites.isEmpty
    }
}
