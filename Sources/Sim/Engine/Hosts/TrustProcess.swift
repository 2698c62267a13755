import PatinaHost
import PatinaProtocol
import PatinaStore
import PatinaTrust

/// What a process has in a scenario with a CA: its denials, and the controller of its certificates.
final class TrustProcess: TrustDriver {
    private static let kinds: [ClusterRecord.Kind] =
        Host.recordKinds + [.ca, .admission, .rotationProof, .revocation, .joinToken, .joinTokenRevocation, .joinTokenUse]
    /// How often a peer's answer to this host's certificate is reported again. An agent does so with each handshake.
    private static let answerPause = Duration.seconds(1)

    let credentials: MachineCredentials
    let denials: DenialKeeper
    private(set) var controller: TrustController?
    /// The peers that refuse this host's certificate as revoked.
    private(set) var refusingPeers: [Address] = []
    private(set) var wasAccepted = false
    private unowned let host: SimulatedHost
    private let client: any EnrollmentDriver
    private let storage: SimulatedKeyStorage
    private var cursor = ClusterRecordCursor(kinds: TrustProcess.kinds)
    private var missing: [ClusterRecord] = []
    private var hasNewRecords = true
    /// By peer. Never iterated.
    private var answers: [Int: (isRefusal: Bool, at: Instant)] = [:]

    init(
        at host: SimulatedHost, _ credentials: MachineCredentials, _ store: Store, _ database: OpenedDatabase, client: any EnrollmentDriver
    ) throws(StoreError) {
        (self.host, self.credentials, self.client, storage) = (host, credentials, client, SimulatedKeyStorage(credentials))
        let mutant = host.settings.machine.mutant
        let saved = mutant == .denialsForgotten ? nil : credentials.files.denials.flatMap { try? Denials(bytes: $0) }
        let owner = Denials.Owner(actor: database.actor, keys: [credentials.key], bootstrap: host.bootstrap.map(\.description))
        denials = DenialKeeper(saved ?? Denials(), owner: owner, memory: database.memory) { credentials.files.denials = $0 }
        try read(store)
        let trustMutant = mutant.flatMap { TrustMutant(rawValue: $0.rawValue) }
        controller = TrustController(
            self, actor: database.actor, name: host.name, bootstrap: host.bootstrap, crypto: credentials.crypto, storage: storage,
            rootKeys: storage, random: host.nodeRandom.fork("trust", UInt64(host.processID)), mutant: trustMutant)
    }

    func configure(_ environment: inout HostEnvironment) {
        (environment.hasCredentials, environment.denials) = (true, denials)
        environment.knowsCluster = credentials.presented.issuers.count > 1
        environment.refusingPeer = { [weak self] in self?.refusingPeers.first }
        environment.certificateKeys = { [credentials] in [credentials.key] + credentials.presented.issuers.dropLast() }
    }

    func end() {
        storage.close()
        controller.take()?.end()
    }

    // MARK: Records

    /// Those of the database alone.
    var storedRecords: [ClusterRecord] { cursor.records }

    /// Returns the records for the `Host` if any have changed. The next call retries a failed read.
    func nextRecords(in store: Store) -> [ClusterRecord]? {
        try? read(store)
        guard hasNewRecords else { return nil }
        hasNewRecords = false
        return Host.recordKinds.flatMap(clusterRecords)
    }

    private func read(_ store: Store) throws(StoreError) {
        let lacking = try denials.review(store)
        guard try cursor.next(in: store) != nil || lacking != missing || hasNewRecords else { return }
        (missing, hasNewRecords) = (lacking, true)
        credentials.revocations = RevocationList(clusterRecords(of: .revocation))
    }

    func clusterRecords(of kind: ClusterRecord.Kind) -> [ClusterRecord] {
        cursor.records.filter { $0.kind == kind }.adding(missing, of: [kind])
    }

    // MARK: Peers

    /// Notes that a peer has accepted this host's certificate, or refused it as revoked. Returns whether the controllers must be told.
    func noteAnswer(of peer: SimulatedHost, isRefusal: Bool) -> Bool {
        if let last = answers[peer.index], last.isRefusal == isRefusal, !isRefusal || now - last.at < Self.answerPause { return false }
        answers[peer.index] = (isRefusal, now)
        refusingPeers.removeAll { $0 == peer.address }
        if isRefusal { refusingPeers.append(peer.address) } else { wasAccepted = true }
        return true
    }

    func noteRefusal(by member: ActorID, from address: Address, key: PublicKeyID) {
        host.process?.core.controllers?.peerAnswered(member, from: address, key: key, isRefusal: true, now: now)
    }

    var now: Instant { client.now }
    var wall: Int64 { client.wall }
    var availability: HostView { host.process?.core.controllers?.view ?? HostView() }
    var revocations: RevocationList { credentials.revocations }

    func send(
        _ request: [UInt8], to server: Address, as identity: EnrollmentIdentity,
        then completion: @escaping (Result<PeerResponse, EnrollmentError>) -> Void
    ) {
        if controller != nil { client.send(request, to: server, as: identity, then: completion) }
    }
}
