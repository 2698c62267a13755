import PatinaProtocol
import PatinaSimScenario

/// What the injected faults have done to each host and link. The checks take their premises from it, and not from the hosts' own state.
final class FaultHistory {
    /// The periods in which a fault kept a host from its peers.
    struct Outage {
        /// Hosts retry with a backoff that doubles up to this.
        static let longestBackoff = Duration.seconds(30)

        private(set) var start = Instant.distantPast
        private(set) var lastAt = Instant.distantPast
        /// When the hosts have certainly tried again.
        private(set) var retriedAt = Instant.distantPast

        mutating func extend(to now: Instant, longestBackoff: Duration = longestBackoff) {
            if now - lastAt > Referee.checkInterval { start = now }
            (lastAt, retriedAt) = (now, max(retriedAt, now + min(now - start, longestBackoff)))
        }
    }

    /// Each time is the last one at which something was so.
    struct Host {
        /// It was paused, slow or removed, its links were bad, its database was replaced, or it shared its actor ID.
        var trouble = Outage()
        var faultyDisk = Outage()
        var thinLinkAt = Instant.distantPast
        var pausedTableAt = Instant.distantPast
        /// It had other schema files than a peer.
        var rolloutAt = Instant.distantPast
        var failsToStartAt = Instant.distantPast
        /// Some member had no path to it but through several others, so it declared it down, and the rest heard of that.
        var disputedAt = Instant.distantPast
        var cloggedAt = Instant.distantPast
        /// It was not running, and had not left gracefully.
        var crashedAt = Instant.distantPast
        /// It was not running after it had left gracefully.
        var awayAt = Instant.distantPast
        /// When it began to leave.
        var leftAt = Instant.distantPast
        /// When the process ended that began to leave then. Later ones may have failed to start.
        var stoppedAt = Instant.distantPast
        var isLeaving = false
        /// It had not been removed.
        var memberAt = Instant.distantPast
        /// An operator had it forgotten.
        var forgottenAt = Instant.distantPast
        /// When its last two processes started, the earlier one first.
        var starts = [Instant.distantPast, .distantPast]
        /// The fault that has replaced its database since it was last ready.
        var replacement: DiskFault?
        /// The last fault that replaced its database was a rollback.
        var wasRolledBack = false
        /// A fault may have changed or lost parts of its database.
        var isCorrupted = false

        var faultyDiskAt: Instant { faultyDisk.lastAt }
        /// It could not apply the transactions of some table.
        var holdsTablesAt: Instant { max(pausedTableAt, rolloutAt) }
    }

    /// What one host had of another.
    struct Link {
        /// No working host could relay around a cut.
        var severed = Outage()
        /// The other host ran, and some path led to it.
        var reachedAt = Instant.zero
    }

    /// The time in which a change reaches every host that no fault affects (`docs/guides/availability.md`).
    static let bound = Duration.seconds(15)
    /// The slowest link on which the bounds hold, in bits per second (`docs/guides/slow-links.md`).
    private static let slowestLink: UInt64 = 256_000
    /// A faster link builds up no backlog under a scenario's load.
    private static let fastestThinLink: UInt64 = 8_000_000
    /// What any network may add, with the loss in millionths.
    private static let harmless = (latency: Duration.milliseconds(50), loss: UInt32(10_000))
    /// The time in which a host that has started or resumed catches up, and its peers stop waiting for version numbers that it skipped.
    static let catchUpTime = Duration.seconds(8)

    private(set) var hosts: [Host]
    /// By observer, and then by the other host.
    private(set) var links: [[Link]]
    /// The versions of which no other host had a copy when a fault changed a disk.
    private(set) var endangered = VersionSets()
    /// The version numbers that hosts used while they shared an actor ID.
    private(set) var ambiguous = VersionSets()
    /// The versions whose writes a clone or its original has issued again. Some were written after the other had taken a new actor ID.
    private(set) var reissued = VersionSets()
    private var active: [(firing: Int, action: any FaultAction)] = []
    private let machines: [SimulatedHost]
    private let transport: SimulatedTransport
    /// When the first absence ends that is longer than the retention of tombstones.
    private let expiry: Instant?

    init(hosts: [SimulatedHost], transport: SimulatedTransport, expiry: Instant?) {
        (machines, self.transport, self.expiry) = (hosts, transport, expiry)
        self.hosts = hosts.map { _ in Host() }
        links = Array(repeating: hosts.map { _ in Link() }, count: hosts.count)
    }

    var now: Instant { transport.clock.now }

    subscript(host: SimulatedHost) -> Host { hosts[host.index] }
    subscript(observer: SimulatedHost, host: SimulatedHost) -> Link { links[observer.index][host.index] }

    // MARK: Questions

    func isPast(_ time: Instant, by extra: Duration = .zero) -> Bool { now - time >= Self.bound + extra }

    /// Since when no fault has affected two hosts or the path between them, apart from their disks and processes.
    func inTouchSince(_ left: SimulatedHost, _ right: SimulatedHost) -> Instant {
        max(self[left].trouble.retriedAt, self[right].trouble.retriedAt, self[left, right].severed.retriedAt)
    }

    /// Since when a host has run on a working disk.
    func runsSince(_ host: SimulatedHost) -> Instant {
        host.isUp ? max(self[host].crashedAt, self[host].awayAt, self[host].faultyDiskAt, self[host].failsToStartAt) : now
    }

    /// Since when a peer has run, and a host could reach it.
    func worksSince(_ peer: SimulatedHost, for host: SimulatedHost) -> Instant {
        max(runsSince(peer), self[peer].trouble.retriedAt, self[host, peer].severed.retriedAt)
    }

    /// The same for all its peers.
    func peersWorkSince(of host: SimulatedHost) -> Instant {
        machines.filter { $0 !== host && !$0.isRemoved }.map { worksSince($0, for: host) }.max() ?? .distantPast
    }

    /// The latest value of a time on any host.
    func latest(_ time: KeyPath<Host, Instant>) -> Instant { hosts.map { $0[keyPath: time] }.max() ?? .distantPast }

    /// Hosts may refuse each other's transactions for good.
    var hasExpiredTombstones: Bool { expiry.map { $0 <= now } ?? false }

    func hasClone(_ host: SimulatedHost) -> Bool { machines.contains { $0 !== host && $0.identity == host.identity } }

    // MARK: Events

    func begins(_ action: any FaultAction, firing: Int) {
        guard !(action is ServiceAction || action is ContainerAction || action is CommandAction || action is MigrationAction) else {
            return
        }
        active.append((firing, action))
        // Hosts need a moment to find their way around a cut.
        if let partition = (action as? PartitionAction)?.partition {
            for (left, right) in pairs where partition.cuts(from: left, to: right) || partition.cuts(from: right, to: left) {
                links[left][right].severed.extend(to: now)
            }
        }
        sample()
    }

    /// - Parameter end: ends the fault.
    func ends(firing: Int, _ end: () -> Void) {
        guard active.contains(where: { $0.firing == firing }) else { return end() }
        sample()
        active.removeAll { $0.firing == firing }
        end()
        sampleLinks()
    }

    func started(_ host: SimulatedHost) {
        noteAbsence(of: host)
        hosts[host.index].starts = [self[host].starts[1], now]
        if host.listenerFailures == 0 { hosts[host.index].isLeaving = false }
        sample()
    }

    func leaves(_ host: SimulatedHost) {
        guard !self[host].isLeaving else { return }
        (hosts[host.index].isLeaving, hosts[host.index].leftAt) = (true, now)
        sample()
    }

    /// A fault has taken a host for good without which this one cannot catch up.
    func awaitsOperator(_ host: SimulatedHost) { hosts[host.index].trouble.extend(to: now) }

    func forgotten(_ host: SimulatedHost) { hosts[host.index].forgottenAt = now }

    func processEnds(at host: SimulatedHost) {
        if self[host].stoppedAt < self[host].leftAt { hosts[host.index].stoppedAt = now }
        sample()
        noteAbsence(of: host)
    }

    /// Call after the process has ended.
    func diskChanges(at host: SimulatedHost, by fault: DiskFault) {
        switch fault {
        case .powerLoss where host.settings.machine.synchronous == .full, .bitFlip(.reservation, _):
            // Other hosts' versions are merged without a sync.
            host.lastLedger = nil
            return
        case .powerLoss, .bitFlip: hosts[host.index].isCorrupted = true
        default: (hosts[host.index].replacement, hosts[host.index].wasRolledBack) = (fault, fault == .restoreBackup(.old))
        }
        hosts[host.index].trouble.extend(to: now)
        endanger(versionsOf: host)
    }

    func wrote(_ version: UInt64, at host: SimulatedHost) {
        if hasClone(host) { ambiguous.insert(IntervalSet(version...version), of: host.identity) }
    }

    func reissues(_ versions: ClosedRange<UInt64>, of actor: ActorID) { reissued.insert(IntervalSet(versions), of: actor) }

    private func endanger(versionsOf host: SimulatedHost) {
        guard let ledger = host.lastLedger.take() else { return }
        for actor in ledger.actors {
            var versions = ledger[actor]?.complete ?? IntervalSet()
            for other in machines where other !== host && !other.isRemoved {
                versions.remove(other.process?.store?.durableVersions(of: actor) ?? IntervalSet())
            }
            endangered.insert(versions, of: actor)
        }
    }

    private func noteAbsence(of host: SimulatedHost) {
        if self[host].isLeaving { hosts[host.index].awayAt = now } else { hosts[host.index].crashedAt = now }
    }

    // MARK: Samples

    private var pairs: [(Int, Int)] { hosts.indices.flatMap { left in hosts.indices.filter { $0 != left }.map { (left, $0) } } }

    /// Call once a second.
    func sample() {
        for (_, action) in active { note(action) }
        let hasRollout = machines.contains { $0.schemaChange != machines[0].schemaChange }
        for machine in machines {
            let index = machine.index
            if !machine.isRemoved { hosts[index].memberAt = now }
            if machine.isRemoved || hasClone(machine) || cannotJoin(machine) { hosts[index].trouble.extend(to: now) }
            if machine.isStalled { hosts[index].trouble.extend(to: now, longestBackoff: Self.catchUpTime) }
            if !machine.diskFaults.isEmpty { hosts[index].faultyDisk.extend(to: now) }
            let rates = [machine.settings.machine.uplink, machine.settings.machine.downlink]
            if rates.contains(where: { $0 ?? .max <= Self.fastestThinLink }) { hosts[index].thinLinkAt = now }
            if hasRollout { hosts[index].rolloutAt = now }
            if hosts[index].isLeaving || !machine.isUp { noteAbsence(of: machine) }
            if machine.isReady, machine.upSince < now { hosts[index].replacement = nil }
        }
        sampleLinks()
    }

    /// A wiped host knows only its bootstrap addresses. Its former peers look for it too, unless they soon forget it.
    private func cannotJoin(_ host: SimulatedHost) -> Bool {
        guard self[host].replacement == .wipe, !host.isFirst, host.process?.node.members.count == 1,
            host.settings.membership.forgetDownAfter <= Outage.longestBackoff
        else { return false }
        let network = transport.network
        return machines.filter { $0 !== host && host.bootstrap.contains($0.address) }.allSatisfy {
            !$0.isUp || network.isCut(from: host.index, to: $0.index) || network.isCut(from: $0.index, to: host.index)
        }
    }

    private func note(_ action: any FaultAction) {
        func trouble(_ nodes: [Int], for backoff: Duration = Outage.longestBackoff) {
            for node in nodes { hosts[node].trouble.extend(to: now, longestBackoff: backoff) }
        }
        switch action {
        case let link as LinkAction:
            let nodes = hosts.indices.filter { link.disturbance.nodes[$0] }
            switch link.disturbance.change {
            case .bandwidth(let rate, _), .nodeBandwidth(let rate):
                if rate < Self.slowestLink { trouble(nodes) }
                for node in nodes where rate <= Self.fastestThinLink { hosts[node].thinLinkAt = now }
            case .duplicate: break
            case .latency(let added): if added.upperBound > Self.harmless.latency { trouble(nodes) }
            case .loss(let share), .corrupt(let share): if share > Self.harmless.loss { trouble(nodes) }
            case .clog:
                trouble(nodes)
                for node in nodes { hosts[node].cloggedAt = now }
            default: trouble(nodes)
            }
        case let reset as ResetAction: trouble(reset.nodes)
        case let second as SecondClusterAction: trouble(second.nodes)
        case let pause as PauseAction: trouble(pause.nodes, for: Self.catchUpTime)
        case let slowdown as SlowAction: trouble(slowdown.nodes, for: Self.catchUpTime)
        case let disk as DiskAction: for node in disk.nodes { hosts[node].faultyDisk.extend(to: now) }
        case let loop as ListenerFailureAction: for node in loop.nodes { hosts[node].failsToStartAt = now }
        case is TablePauseAction: for index in hosts.indices { hosts[index].pausedTableAt = now }
        default: break
        }
    }

    private func sampleLinks() {
        let running = machines.filter { $0.isUp && $0.pausedBy == 0 && $0.listenerFailures == 0 }.map(\.index)
        func isCut(_ from: Int, _ to: Int) -> Bool { transport.network.isCut(from: from, to: to) }
        func isWhole(_ left: Int, _ right: Int) -> Bool { !isCut(left, right) && !isCut(right, left) }
        var parts = hosts.map { _ in 0 }
        if transport.network.hasCuts {
            parts = Array(hosts.indices)
            var (wholeParts, remote) = (parts, [(Int, Int)]())
            let relays = running.filter { hosts[$0].trouble.lastAt < now && !hosts[$0].isLeaving }
            for (left, right) in pairs {
                if running.contains(left), running.contains(right), !isCut(left, right), parts[left] != parts[right] {
                    parts = parts.map { $0 == parts[left] ? parts[right] : $0 }
                }
                guard !isWhole(left, right) else {
                    guard running.contains(left), running.contains(right) else { continue }
                    wholeParts = wholeParts.map { $0 == wholeParts[left] ? wholeParts[right] : $0 }
                    continue
                }
                if !relays.contains(where: { $0 != left && $0 != right && isWhole(left, $0) && isWhole($0, right) }) {
                    links[left][right].severed.extend(to: now)
                    remote.append((left, right))
                }
            }
            for (left, right) in remote where wholeParts[left] == wholeParts[right] { hosts[right].disputedAt = now }
        }
        for observer in hosts.indices {
            for other in running where parts[other] == parts[observer] { links[observer][other].reachedAt = now }
        }
    }
}

extension VersionSets {
    func includes(_ version: ActorVersion) -> Bool { self[version.actor]?.contains(version.version) == true }
}
