import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaStore
import PatinaTrust

/// The CA of a scenario with `ca.lifetime`: it sets up the machines' credentials, and connects their processes to the checks.
final class TrustCluster {
    /// A machine's part of a disk snapshot.
    typealias Snapshot = (files: MachineCredentials.Files, stored: [TrustChecker.Stored])

    private static let invitationSeconds = 365 * 86_400

    unowned let simulation: Simulation
    let table: CertificateTable
    let checker: TrustChecker
    let findings: AgentFindings
    /// The newest join token.
    var token: JoinToken?
    /// By node, the `join` fault that keeps it down.
    var joins: [PendingJoin?]
    private let lifetime: CertificateLifetime

    /// Node 0 runs `init cluster`, and the others get invitations. Returns nil unless the scenario has a CA.
    init?(in simulation: Simulation, random: Random) {
        guard let seconds = simulation.scenario.node.certificateSeconds, let lifetime = CertificateLifetime(seconds: seconds),
            let findings = simulation.agents?.findings
        else { return nil }
        (self.simulation, self.findings, self.lifetime, table) = (simulation, findings, lifetime, CertificateTable(random: random))
        (checker, joins) = (TrustChecker(findings, hosts: simulation.hosts), simulation.hosts.map { _ in nil })
        table.issued = { [weak checker, unowned table] in checker?.issued($0, to: table.owners[$0.key], by: $1, isRenewal: $2) }
        do { try found(simulation.hosts) } catch { preconditionFailure("cannot set up the simulated CA: \(error)") }
    }

    deinit { for join in joins { join?.attempt?.end() } }

    private func found(_ hosts: [SimulatedHost]) throws {
        let (first, now) = (hosts[0], hosts[0].wall.seconds)
        let machines = hosts.map { _ in SimulatedCryptography(table: table, machine: table.makeKey()) }
        let root = try machines[0].makeRoot(generation: 0, now: now)
        for (host, crypto) in zip(hosts, machines) {
            let leaf = try root.issueMember(
                for: crypto.machine.bytes, hosts: [host.address.host], now: now, end: now + Self.invitationSeconds)
            host.credentials = MachineCredentials(crypto, roots: root.certificate.pem, chain: leaf.pem, wall: host.wall)
        }
        let (ca, signerKey) = try ClusterCA.founding(
            root: root, hostKey: first.keyID, host: first.name, address: first.address, lifetime: lifetime, now: now)
        first.credentials?.files.ca = ca.bytes
        first.credentials?.files.rootKey = root
        first.credentials?.files.signerKeys[root.certificate.key] = signerKey
    }

    // MARK: Processes

    /// Call before the host's node is created.
    func open(_ host: SimulatedHost, _ store: Store, _ database: OpenedDatabase) throws(StoreError) {
        guard let credentials = host.credentials else { return }
        checker.appointments.removeAll { $0.author == host.index }
        let client = SimulatedEnrollmentClient(at: host, simulation.transport, table)
        host.trust = try TrustProcess(at: host, credentials, store, database, client: client)
        host.trust?.controller?.onAdmission = { [unowned checker, unowned host] in checker.admitted($0, token: $1, by: host) }
    }

    /// Puts changed revocations in force, and returns the records for the `Host` if any have changed.
    func nextRecords(at host: SimulatedHost, in store: Store, isStarting: Bool) -> [ClusterRecord]? {
        guard let process = host.trust, let records = process.nextRecords(in: store) else { return nil }
        checker.recordsChanged(process, at: host, isStarting: isStarting)
        simulation.transport.closeRefusedConnections(of: host)
        return records
    }

    func handle(_ step: EnrollmentStep) {
        let host = simulation.hosts[step.host]
        simulation.timeline.trace.record(.message, host: step.host, at: simulation.now, bytes: step.bytes)
        enter(host, step.run)
    }

    /// Calls a host's controllers from outside, and performs what they ask for.
    func enter(_ host: SimulatedHost, _ body: () -> Void) {
        body()
        if let process = host.process { simulation.performOutputs(of: process, at: host) }
    }

    func note(_ text: String, at host: SimulatedHost) { simulation.referee.recorder?.note(host.index, .sync, text, at: simulation.now) }

    // MARK: Disks

    func snapshot(of host: SimulatedHost) -> Snapshot? { host.credentials.map { ($0.files, checker.stored[host.index]) } }

    func rollBack(_ host: SimulatedHost, to snapshot: Snapshot) {
        host.credentials?.files = snapshot.files
        checker.stored[host.index] = snapshot.stored
    }

    // MARK: Checks

    func checkPeriodically() { for host in simulation.hosts where host.isUp { checker.check(host) } }

    func finish() {
        let isCalm = simulation.faults.occurrences.allSatisfy { fault in
            (fault.end ?? (fault.action is CrashAction ? fault.start : simulation.now)) + Scenario.rejoinTime <= simulation.now
        }
        // Clocks that stay far apart are a fault that has not stopped.
        let clocks = simulation.hosts.map(\.wall.nanoseconds).sorted()
        if isCalm, Duration.nanoseconds(clocks[clocks.count - 1] - clocks[0]) * 4 < .seconds(lifetime.seconds) { checker.checkRejoined() }
    }
}
