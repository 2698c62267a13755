import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaTrust

extension JoinAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        guard let cluster = simulation.trust, let token = cluster.token else { return }
        for node in nodes where cluster.joins[node] == nil {
            cluster.joins[node] = PendingJoin(self, with: token, at: simulation.hosts[node], in: cluster, firing: firing)
        }
    }

    package func end(in simulation: Simulation, firing: Int) {
        for case let join? in simulation.trust?.joins ?? [] where join.firing == firing { join.end() }
    }
}

/// A new machine that runs `init join` at the address of a stopped one, and replaces it if that succeeds.
final class PendingJoin {
    private static let bootTime = Duration.seconds(1)
    /// How often it checks whether the old disk may be discarded.
    private static let pollPause = Duration.milliseconds(250)

    let firing: Int
    private(set) var attempt: JoinAttempt?
    private let action: JoinAction
    private let host: SimulatedHost
    private let crypto: SimulatedCryptography
    private unowned let cluster: TrustCluster

    private var simulation: Simulation { cluster.simulation }

    init(_ action: JoinAction, with token: JoinToken, at host: SimulatedHost, in cluster: TrustCluster, firing: Int) {
        (self.action, self.host, self.cluster, self.firing) = (action, host, cluster, firing)
        crypto = SimulatedCryptography(table: cluster.table, machine: cluster.table.makeKey())
        simulation.markEffect(of: firing, on: host)
        CrashAction(nodes: [host.index]).begin(in: simulation, firing: firing)
        schedule(at: simulation.now + Self.bootTime) { $0.start(with: token) }
    }

    /// Starts whichever machine has the address now.
    func end() {
        attempt.take()?.end()
        cluster.joins[host.index] = nil
        CrashAction(nodes: [host.index]).end(in: simulation, firing: firing)
    }

    private func schedule(at time: Instant? = nil, _ body: @escaping (PendingJoin) -> Void) {
        simulation.timeline.schedule(at: time ?? simulation.now, on: host.index) { [weak self] in self.map(body) }
    }

    private func start(with token: JoinToken) {
        cluster.checker.joinStarts[crypto.machine] = simulation.now
        attempt = JoinAttempt(
            SimulatedEnrollmentClient(at: host, simulation.transport, cluster.table), token: token, key: crypto.machine.bytes,
            address: host.address, timeout: simulation.scenario.duration, crypto: crypto,
            random: host.nodeRandom.fork("join", UInt64(firing)),
            wake: { [weak self] time in self?.schedule(at: time) { $0.attempt?.wake() } },
            then: { [weak self] result in self?.schedule { $0.finish(result.map(\.grant)) } })
    }

    private func finish(_ result: Result<JoinGrant, SetupError>) {
        switch result {
        case .failure(let error):
            simulation.faultEffects.markReplaced(node: host.index, by: firing)
            cluster.findings.outcome.refusedJoins += 1
            cluster.note("`patina init join` failed: \(error)", at: host)
        case .success where action.losesNothing && cluster.checker.lockedOut.contains(crypto.machine):
            cluster.note("the new machine has its certificate from a revoked signer, so the old one stays", at: host)
        case .success(let grant):
            guard !action.losesNothing || simulation.othersHaveAll(of: host, host.lastLedger) else {
                return schedule(at: simulation.now + Self.pollPause) { $0.finish(result) }
            }
            cluster.findings.outcome.joins += 1
            cluster.note("`patina init join` succeeded", at: host)
            replaceMachine(grant)
            end()
        }
    }

    private func replaceMachine(_ grant: JoinGrant) {
        simulation.markReplacedDisk(of: host, by: firing)
        if let disk = host.disk { simulation.replace(disk, of: host, by: .wipe) }
        for mark in simulation.backups.keys.sorted() { simulation.backups[mark]?[host.index] = nil }
        cluster.checker.joined(host, revocations: grant.revocations)
        host.credentials = MachineCredentials(crypto, roots: grant.roots, chain: grant.chain, wall: host.wall)
        if !grant.revocations.isEmpty {
            host.credentials?.files.denials = Denials.file(ofJoining: crypto.machine, revocations: grant.revocations)
        }
        host.bootstrap = grant.bootstrap.compactMap(\.literal)
        if !action.reusesName { host.renames += 1 }
    }
}
