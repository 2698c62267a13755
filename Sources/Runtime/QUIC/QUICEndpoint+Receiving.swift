import CNgtcp2
import PatinaIO
import PatinaProtocol

/// The receive path: routes packets to their connections, accepts new connections and discards the rest.
extension QUICEndpoint {
    /// The number of reads per event. The resulting packets are then sent, and other descriptors get their turn.
    private static let readings = 16

    /// Reads the available packets, followed by one round of writing.
    func read(_ socket: UDPSocket) {
        perform {
            for _ in 0..<Self.readings {
                switch socket.receive() {
                case .packets(let arrival): received(arrival, at: socket)
                case .nothing: return
                // Usually an ICMP error for an earlier packet. Reading it has cleared it.
                case .failed(let code): logger.debug("QUIC: reading the socket: \(SystemError("recvmsg", code: code).reason)")
                }
            }
        }
    }

    private func received(_ arrival: UDPInbox.Arrival, at socket: UDPSocket) {
        guard !arrival.bytes.isEmpty else { return ignore() }
        var rest = arrival.bytes[...]
        while !rest.isEmpty {
            let packet = UnsafeRawBufferPointer(rebasing: rest.prefix(arrival.segment))
            rest = rest.dropFirst(arrival.segment)
            receive(packet, from: arrival.remote, to: arrival.local, at: socket)
        }
    }

    private func receive(_ packet: UnsafeRawBufferPointer, from remote: Address, to local: Address?, at socket: UDPSocket) {
        // The source socket may be on a network from which no connections should be accepted.
        let takesCalls = socket === self.socket && configuration.acceptsConnections
        counters.packetsReceived += 1
        counters.bytesReceived += UInt64(packet.count)
        // Shorter than the shortest packet, which is a stateless reset.
        guard packet.count >= 21, let base = packet.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return ignore() }
        var header = ngtcp2_version_cid()
        switch ngtcp2_pkt_decode_version_cid(&header, base, packet.count, ConnectionID.length) {
        case 0: break
        case NGTCP2_ERR_VERSION_NEGOTIATION where takesCalls: return offerVersion(header, packet, to: remote, from: local)
        default: return ignore()
        }
        guard let id = ConnectionID(UnsafeRawBufferPointer(start: header.dcid, count: header.dcidlen)) else { return ignore() }
        switch routes[id] {
        case .open(let connection):
            // Migration is disabled, so packets must come from the connection's original address.
            guard connection.remote == remote, connection.path.socket === socket else { return ignore() }
            let now = Instant.now
            connection.liveness.observe()
            connection.keepAlive.heardAt = now
            read(packet, by: connection, now: now)
        case .closed(let rest):
            guard rest.remote == remote, let answer = rest.answer() else { return ignore() }
            self.answer(answer, to: remote, from: local, over: socket)
        case nil:
            if base[0] & 0x80 == 0 {
                receiveStray(packet, id: id, from: remote, to: local, answers: takesCalls)
            } else if takesCalls {
                accept(packet, from: remote, to: local)
            } else {
                ignore()
            }
        }
    }

    private func ignore() { counters.packetsIgnored += 1 }

    private func read(_ packet: UnsafeRawBufferPointer, by connection: QUICConnection, now: Instant = .now) {
        proceed(connection, afterReading: connection.read(packet, now: now))
    }

    private func proceed(_ connection: QUICConnection, afterReading result: CInt) {
        switch result {
        case 0:
            advance(connection)
            keepIfBack(connection)
            markDirty(connection)
        case NGTCP2_ERR_DRAINING: end(connection, connection.wasReset ? .reset : .closedByPeer)
        case NGTCP2_ERR_DROP_CONN, NGTCP2_ERR_RETRY: end(connection, .dropped)
        case let code: end(connection, .failed(code))
        }
    }

    /// Handles a short-header packet with an unknown connection ID: a stateless reset from the peer, a packet of a connection that this end
    /// has lost, or noise.
    private func receiveStray(_ packet: UnsafeRawBufferPointer, id: ConnectionID, from remote: Address, to local: Address?, answers: Bool) {
        // A stateless reset has no connection ID, so every connection with the sender must try it.
        if let peer = peers[remote] {
            for connection in peer.connections where connection.phase != .ended {
                read(packet, by: connection)
                if connection.phase == .ended { return }
            }
        }
        ignore()
        // The reset is shorter than the packet, so that two endpoints cannot reset each other indefinitely. The fixed bit of QUIC version 1
        // cannot be checked, because ngtcp2 greases it (RFC 9287).
        guard answers, packet.count >= 40, answerLimit.take(now: .now) != nil else { return }
        var token = [UInt8](repeating: 0, count: 16)
        var cid = id.cid
        token.withUnsafeMutableBytes { writeResetToken($0, for: &cid) }
        var random = [UInt8](repeating: 0, count: 22)
        random.withUnsafeMutableBytes { fillRandom($0) }
        var reset = [UInt8](repeating: 0, count: 38)
        let written = ngtcp2_pkt_write_stateless_reset(&reset, reset.count, token, random, random.count)
        guard written > 0 else { return }
        counters.resetsSent += 1
        answer(Array(reset[..<written]), to: remote, from: local, over: socket)
    }

    /// Handles a long-header packet with an unknown connection ID, which may start a new connection.
    private func accept(_ packet: UnsafeRawBufferPointer, from remote: Address, to local: Address?) {
        var header = ngtcp2_pkt_hd()
        guard ngtcp2_accept(&header, packet.baseAddress?.assumingMemoryBound(to: UInt8.self), packet.count) == 0, !isClosing,
            let path = NetworkPath(from: socket, to: remote)
        else { return ignore() }
        guard counters.halfOpen < configuration.halfOpenHandshakes, counters.connections < configuration.connections else {
            counters.handshakesRefused += 1
            return
        }
        var proof: ngtcp2_cid?
        if header.tokenlen > 0 {
            guard let proven = verifyToken(of: header, path.remote) else { return ignore() }
            proof = proven
        } else if counters.halfOpen >= configuration.halfOpenBeforeRetry {
            guard answerLimit.take(now: .now) != nil else {
                counters.handshakesRefused += 1
                return
            }
            return demandProof(header, path.remote, remote, from: local)
        }
        do {
            let connection = try QUICConnection(
                accepting: header, proof: proof, from: remote, to: local, path: path, endpoint: self, now: .now)
            counters.acceptsStarted += 1
            counters.connections += 1
            counters.halfOpen += 1
            var result = connection.read(packet, now: .now)
            // The rest of a ClientHello may ask for enrollment, and a client ignores a Retry once a packet has been acknowledged.
            if result == 0, proof == nil, !connection.tls.messages.hasHello { result = NGTCP2_ERR_RETRY }
            proceed(connection, afterReading: result)
            let sendsRetry =
                connection.enrollment?.needsRetry == true
                ? admission(for: remote).allowsRetry(now: .now) : result == NGTCP2_ERR_RETRY && answerLimit.take(now: .now) != nil
            if sendsRetry { demandProof(header, path.remote, remote, from: local) }
        } catch {
            warn("cannot accept a connection from \(remote): \(error)")
        }
    }

    /// Verifies a Retry token, and returns the client's original destination connection ID.
    private func verifyToken(of header: ngtcp2_pkt_hd, _ remote: SocketAddress) -> ngtcp2_cid? {
        var original = ngtcp2_cid()
        var destination = header.dcid
        let result = ngtcp2_crypto_verify_retry_token(
            &original, header.token, header.tokenlen, tls.retrySecret, tls.retrySecret.count, header.version,
            remote.pointer, remote.count, &destination, 10_000_000_000, Instant.now.timestamp)
        return result == 0 ? original : nil
    }

    /// Sends a Retry packet, so that the client must validate its address.
    private func demandProof(_ header: ngtcp2_pkt_hd, _ storage: SocketAddress, _ remote: Address, from local: Address?) {
        var own = ConnectionID.random().cid
        var original = header.dcid
        var theirs = header.scid
        var token = [UInt8](repeating: 0, count: 256)
        let tokenLength = ngtcp2_crypto_generate_retry_token(
            &token, tls.retrySecret, tls.retrySecret.count, header.version, storage.pointer, storage.count, &own, &original,
            Instant.now.timestamp)
        guard tokenLength > 0 else { return ignore() }
        var packet = [UInt8](repeating: 0, count: 512)
        let written = ngtcp2_crypto_write_retry(
            &packet, packet.count, header.version, &theirs, &own, &original, token, Int(tokenLength))
        guard written > 0 else { return ignore() }
        counters.retriesSent += 1
        answer(Array(packet[..<written]), to: remote, from: local, over: socket)
    }

    /// Sends Version Negotiation for a packet of another QUIC version that is long enough to start a connection.
    private func offerVersion(_ header: ngtcp2_version_cid, _ packet: UnsafeRawBufferPointer, to remote: Address, from local: Address?) {
        ignore()
        guard packet.count >= 1_200, answerLimit.take(now: .now) != nil else { return }
        var versions = [NGTCP2_PROTO_VER_V1]
        var answer = [UInt8](repeating: 0, count: 600)
        let written = ngtcp2_pkt_write_version_negotiation(
            &answer, answer.count, UInt8.random(in: 0...255), header.scid, header.scidlen, header.dcid, header.dcidlen, &versions, 1)
        guard written > 0 else { return }
        self.answer(Array(answer[..<written]), to: remote, from: local, over: socket)
    }

    private func answer(_ packet: [UInt8], to remote: Address, from local: Address?, over socket: UDPSocket) {
        guard remote.canBeDialled, let storage = SocketAddress(remote, family: socket.family) else { return }
        packet.withUnsafeBytes { send($0, segment: $0.count, packets: 1, to: storage, address: remote, from: local, over: socket) }
    }

    /// Writes the stateless reset token for connection ID `id`.
    func writeResetToken(_ token: UnsafeMutableRawBufferPointer, for id: UnsafePointer<ngtcp2_cid>) {
        precondition(token.count == 16, "a stateless reset token must have 16 bytes")
        let result = ngtcp2_crypto_generate_stateless_reset_token(
            token.baseAddress?.assumingMemoryBound(to: UInt8.self), tls.resetSecret, tls.resetSecret.count, id)
        precondition(result == 0, "the crypto library cannot derive a key")
    }
}
