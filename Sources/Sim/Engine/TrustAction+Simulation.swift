import PatinaProtocol
import PatinaSimScenario
import PatinaTrust

extension TrustAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        guard let client = SimulatedOperator(in: simulation, authors: authors, firing: firing) else { return }
        switch command {
        case .addSigners(let nodes): for node in nodes { client.addSigner(simulation.hosts[node]) }
        case .removeSigners(let nodes): for node in nodes { client.removeSigner(simulation.hosts[node]) }
        case .rotate(let timeout): client.rotate(timeout: timeout)
        case .createToken(let isSingleUse): client.createToken(isSingleUse ? .singleUse : [])
        case .revokeToken: client.revokeToken()
        }
    }
}

/// Runs the agent's own commands on one host. A command ends with that host's process, and nobody repeats one that has failed.
struct SimulatedOperator {
    private static let tokenSeconds = 7 * 86_400

    private unowned let cluster: TrustCluster
    private unowned let author: SimulatedHost
    private let firing: Int

    /// Returns nil unless the scenario has a CA, and one of the authors is running.
    init?(in simulation: Simulation, authors: [Int], firing: Int) {
        let author = authors.map { simulation.hosts[$0] }.first { $0.pausedBy == 0 && $0.trust?.controller?.isRunning == true }
        guard let cluster = simulation.trust, let author else { return nil }
        (self.cluster, self.author, self.firing) = (cluster, author, firing)
    }

    func addSigner(_ host: SimulatedHost) {
        let (checker, appointment) = (cluster.checker, (host.keyID, author.index))
        checker.appointments.append(appointment)
        run("ca add-signer", .addSigner(host: "\(host.identity)", lifetime: nil)) { _ in
            if let place = checker.appointments.firstIndex(where: { $0 == appointment }) { checker.appointments.remove(at: place) }
        }
    }

    func removeSigner(_ host: SimulatedHost) { run("ca remove-signer", .removeSigner(host: host.name, isForced: false)) }

    func remove(_ host: SimulatedHost) {
        run("cluster remove", .removeHost("\(host.identity)", isForced: true)) { [key = host.keyID] hasSucceeded in
            if hasSucceeded { cluster.checker.removed.append(key) }
        }
    }

    func rotate(timeout: Duration) {
        run("ca rotate", .rotate(isForced: false, locksOutAbsent: false, timeout: timeout)) { hasSucceeded in
            if hasSucceeded { cluster.findings.outcome.rotations += 1 }
        }
    }

    func createToken(_ options: JoinToken.Options) {
        cluster.enter(author) {
            author.trust?.controller?.createToken(options, seconds: Self.tokenSeconds) { result in
                if let token = report(result, of: "join-token create") { cluster.token = token }
            }
        }
    }

    func revokeToken() {
        guard let crypto = author.credentials?.crypto, let id = try? cluster.token?.id(using: crypto) else { return }
        run("join-token revoke", .revokeToken(id: id))
    }

    private func run(_ name: String, _ command: TrustController.Command, then completion: @escaping (Bool) -> Void = { _ in }) {
        cluster.enter(author) { author.trust?.controller?.perform(command) { completion(report($0, of: name) != nil) } }
    }

    private func report<Value>(_ result: Result<Value, CAError>, of name: String) -> Value? {
        switch result {
        case .success(let value):
            cluster.simulation.faultEffects.mark(firing)
            cluster.note("`patina \(name)` succeeded", at: author)
            return value
        case .failure(let error):
            cluster.note("`patina \(name)` failed: \(error)", at: author)
            return nil
        }
    }
}
