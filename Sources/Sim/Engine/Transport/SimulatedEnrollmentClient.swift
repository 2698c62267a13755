import PatinaProtocol
import PatinaTrust

/// Carries the enrollment requests of one machine. Each takes a handshake and a round trip, and is lost at a partition.
final class SimulatedEnrollmentClient: EnrollmentDriver {
    private static let handshakeBytes = 1_000

    private unowned let host: SimulatedHost
    private unowned let transport: SimulatedTransport
    private let table: CertificateTable

    init(at host: SimulatedHost, _ transport: SimulatedTransport, _ table: CertificateTable) {
        (self.host, self.transport, self.table) = (host, transport, table)
    }

    var now: Instant { transport.clock.now }
    var wall: Int64 { host.wall.nanoseconds / 1_000_000 }

    func send(
        _ request: [UInt8], to address: Address, as identity: EnrollmentIdentity,
        then completion: @escaping (Result<PeerResponse, EnrollmentError>) -> Void
    ) {
        guard let index = SimulatedAddress.index(of: address, among: transport.hosts.count) else { return }
        let (server, processID) = (transport.hosts[index], host.processID)
        func reply(_ result: Result<PeerResponse, EnrollmentError>, bytes: [UInt8] = []) {
            guard let time = arrival(of: bytes.count, from: server, to: host, at: now) else { return }
            transport.timeline.schedule(at: time, on: host.index, bytes: bytes) { [self] in
                if host.processID == processID { completion(result) }
            }
        }
        guard let hello = arrival(of: Self.handshakeBytes, from: host, to: server, at: now),
            let ready = arrival(of: Self.handshakeBytes, from: server, to: host, at: hello),
            let time = arrival(of: request.count, from: host, to: server, at: ready)
        else { return }
        transport.timeline.schedule(at: time, on: index, bytes: request) { [self] in
            guard host.processID == processID, let process = server.trust else { return }
            let chain = process.credentials.presented
            let (own, refusal) = handshake(as: identity, with: chain)
            if let refusal { return reply(.failure(.untrusted(refusal))) }
            guard let controller = process.controller, controller.isRunning else { return reply(.failure(.notServed)) }
            controller.answer(request, from: host.address, client: own.map(process.credentials.standing) ?? .anonymous) {
                [wall = host.wall] bytes in
                let response = PeerResponse(bytes: bytes, key: chain.key, issuers: chain.issuers.dropLast()) {
                    chain.standing(roots: $0, now: wall.seconds).refusal
                }
                reply(.success(response), bytes: bytes)
            }
        }
    }

    /// What the client presents, and why it refuses the server.
    private func handshake(as identity: EnrollmentIdentity, with server: PresentedChain) -> (own: PresentedChain?, refusal: String?) {
        switch identity {
        case .member: (host.credentials?.presented, host.credentials?.standing(of: server).refusal)
        case .anonymous(let roots): (nil, roots.flatMap { server.standing(roots: $0, now: host.wall.seconds).refusal })
        case .newcomer(let chain, let roots):
            (PresentedChain(chain, in: table), server.standing(roots: roots, now: host.wall.seconds).refusal)
        }
    }

    private func arrival(of bytes: Int, from: SimulatedHost, to: SimulatedHost, at time: Instant) -> Instant? {
        if from === to { return time }
        if transport.network.isCut(between: from.index, and: to.index) { return nil }
        return transport.network.transfer(max(bytes, 1), from: from.index, to: to.index, at: time)
    }
}

extension SimulatedTransport {
    /// Whether two running hosts accept each other's certificates. The client learns of an acceptance, and of a refusal as revoked.
    func authenticates(_ client: SimulatedHost, with server: SimulatedHost) -> Bool {
        guard let own = client.trust, let peer = server.trust?.credentials else { return true }
        guard own.credentials.accepts(peer) else { return false }
        let standing = peer.standing(of: own.credentials.presented)
        guard standing == .member || standing == .revoked else { return false }
        let isRefusal = standing == .revoked
        if server.pausedBy == 0, !network.isCut(between: client.index, and: server.index), own.noteAnswer(of: server, isRefusal: isRefusal)
        {
            timeline.schedule(at: clock.now, on: client.index) { [clock, processID = client.processID] in
                guard client.processID == processID else { return }
                client.process?.core.controllers?.peerAnswered(from: server.address, key: peer.key, isRefusal: isRefusal, now: clock.now)
            }
        }
        return !isRefusal
    }
}
