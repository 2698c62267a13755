import CNgtcp2
import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaTrust

/// The enrollment channel, in both roles. Its connections share only the sockets and the packet routes with those of members.
extension QUICEndpoint {
    // MARK: server

    /// Turns an incoming connection whose ClientHello asks for enrollment into an enrollment connection, and returns whether it is
    /// admitted. This runs inside the TLS handshake, before any key exchange or signature.
    func admitEnrollment(_ connection: QUICConnection) -> Bool {
        // After a HelloRetryRequest, the client sends a second ClientHello.
        if let known = connection.enrollment { return known.admission != nil }
        let exchange = EnrollmentExchange()
        (connection.enrollment, exchange.connection) = (exchange, connection)
        counters.connections -= 1
        counters.halfOpen -= 1
        counters.acceptsStarted -= 1
        guard enrollment.handler != nil else { return refuseEnrollment(connection, .notServed) }
        // A forged source address must not use up the limits.
        exchange.needsRetry = !connection.isAddressValidated
        guard !exchange.needsRetry, var parameters = ngtcp2_conn_get_local_transport_params(connection.handle)?.pointee else {
            return false
        }
        exchange.restrict(&parameters)
        let admission = self.admission(for: connection.remote)
        guard ngtcp2_conn_set_local_transport_params_versioned(connection.handle, NGTCP2_TRANSPORT_PARAMS_VERSION, &parameters) == 0,
            admission.admit(connection.remote, now: .now)
        else {
            warn(of: connection.remote, "refused an enrollment request from \(connection.remote): there are too many")
            return refuseEnrollment(connection, .busy)
        }
        exchange.admission = admission
        limit(exchange, to: EnrollmentLimits.lifetime)
        return true
    }

    /// The limits that apply to a client.
    func admission(for remote: Address) -> EnrollmentAdmission {
        peers[remote]?.active?.tls.verified == nil ? enrollment.others : enrollment.members
    }

    private func refuseEnrollment(_ connection: QUICConnection, _ refusal: HandshakeRefusal) -> Bool {
        counters.enrollmentsRefused += 1
        connection.tls.closeCode = refusal
        return false
    }

    private func handle(_ exchange: EnrollmentExchange, on connection: QUICConnection) {
        guard let handler = enrollment.handler else { return end(connection, .closed(Self.shuttingDown, "enrollment has stopped")) }
        let request = EnrollmentRequest(bytes: exchange.received, remote: connection.remote, client: client(of: connection))
        exchange.handling = Task { [self] in
            let response = await handler(request)
            loop.execute { self.respond(response, in: exchange, to: request.remote) }
        }
    }

    private func client(of connection: QUICConnection) -> EnrollmentRequest.Client {
        let identity = tls.identity
        guard identity.verifiesClients, let chain = connection.tls.peerChain else { return .anonymous }
        if VerifiedChain(chain, under: identity).isRevoked(by: tls.revocations) { return .revoked }
        switch identity.serverCredentials.refusal(of: chain, PeerRequirement(role: .client)) {
        case nil: return .member(chain)
        case .expired?: return .expired(chain)
        case let refusal?: return .rejected(refusal.description)
        }
    }

    private func respond(_ response: [UInt8], in exchange: EnrollmentExchange, to remote: Address) {
        exchange.handling = nil
        guard let connection = exchange.connection else {
            exchange.admission?.release(remote)
            return
        }
        guard response.count <= EnrollmentLimits.responseBytes else {
            return end(connection, .closed(Self.tooLong, "the response is over the limit of \(EnrollmentLimits.responseBytes) bytes"))
        }
        counters.enrollmentsServed += 1
        connection.send(response, asStream: EnrollmentExchange.stream)
    }

    // MARK: client

    /// Sends a request to a member, which must have a valid member certificate that is not revoked.
    func enroll(_ request: [UInt8], at address: Address, timeout: Duration) async throws(EnrollmentError) -> EnrollmentResponse {
        try await enroll(request, at: address, timeout: timeout) { [self] chain in
            let identity = tls.identity
            if VerifiedChain(chain, under: identity).isRevoked(by: tls.revocations) { return CertificateRefusal.revoked.description }
            return identity.clientCredentials.refusal(of: chain, PeerRequirement(role: .server))?.description
        }
    }

    /// Sends a request and waits for the response. Any task may call this.
    ///
    /// - Parameter rejection: returns why the server's chain is refused, or nil to accept it. It is called on the loop, before this end
    ///   sends its own certificate or the request.
    func enroll(
        _ request: [UInt8], at address: Address, timeout: Duration, rejection: @escaping @Sendable (CertificateChain) -> String?
    ) async throws(EnrollmentError) -> EnrollmentResponse {
        guard request.count <= EnrollmentLimits.requestBytes else {
            throw .failed("the request has \(request.count) bytes, and the limit is \(EnrollmentLimits.requestBytes)")
        }
        let result = OneShot<Result<EnrollmentResponse, EnrollmentError>>()
        let isSubmitted: Void? = try? await loop.submit { [self] in
            call(address, EnrollmentExchange(call: .init(request: request, rejection: rejection, result: result)), timeout: timeout)
        }
        guard isSubmitted != nil, let outcome = await result.wait() else { throw .failed("the request was cancelled") }
        return try outcome.get()
    }

    private func call(_ address: Address, _ exchange: EnrollmentExchange, timeout: Duration) {
        do throws(QUICError) {
            guard !isClosing, address.canBeDialled, let path = NetworkPath(from: socket(towards: address), to: address) else {
                exchange.call?.result.complete(.failure(.unreachable("the socket at \(localAddress) cannot reach \(address)")))
                return
            }
            let connection = try QUICConnection(connecting: address, from: nil, path: path, enrollment: exchange, endpoint: self, now: .now)
            exchange.connection = connection
            limit(exchange, to: timeout)
            markDirty(connection)
        } catch {
            exchange.call?.result.complete(.failure(.failed(error.description)))
        }
    }

    private func failure(of connection: QUICConnection, _ exchange: EnrollmentExchange, _ reason: ConnectionEnd) -> EnrollmentError {
        if let refusal = connection.tls.refusal { return .untrusted(refusal.description) }
        switch reason {
        case .closedByPeer:
            let error = connection.peerCloseReason
            let isRefusal = !exchange.hasStarted && !error.isOfApplication
            switch isRefusal ? HandshakeRefusal(rawValue: error.error_code) : nil {
            case .busy?: return .busy
            case .notServed?: return .notServed
            case .unsupported?: return .unsupported
            case .revoked?, nil: return .failed("\(connection.remote) closed the connection: \(closeWords(error))")
            }
        case .failed(let code):
            let cause = connection.tls.violation?.description ?? libraryError(code)
            return .failed("the connection with \(connection.remote) failed: \(cause)")
        case .closed(_, let words): return .failed(words)
        case .reset: return .failed("\(connection.remote) reset the connection")
        case .idle, .unanswered, .dropped:
            return exchange.hasStarted
                ? .failed("\(connection.remote) did not respond to the request in time")
                : .unreachable("no response from \(connection.remote); check that the agent runs and that its UDP port is open")
        }
    }

    // MARK: both roles

    private func limit(_ exchange: EnrollmentExchange, to timeout: Duration) {
        exchange.deadline = loop.schedule(after: timeout) { [self] in
            guard let connection = exchange.connection else { return }
            exchange.call?.result.complete(.failure(failure(of: connection, exchange, .idle)))
            end(connection, .closed(Self.timedOut, "the request timed out"))
        }
    }

    /// Continues an exchange after a packet has arrived.
    func advance(_ exchange: EnrollmentExchange, on connection: QUICConnection) {
        guard !exchange.isOverLimit else { return end(connection, .closed(Self.tooLong, "the enrollment message is too long")) }
        guard let call = exchange.call else {
            guard exchange.isComplete, !exchange.hasStarted else { return }
            exchange.hasStarted = true
            return handle(exchange, on: connection)
        }
        if !exchange.hasStarted {
            var id: Int64 = -1
            guard ngtcp2_conn_open_bidi_stream(connection.handle, &id, nil) == 0 else {
                return end(connection, .closed(Self.streamRefused, "the server allows no request"))
            }
            exchange.hasStarted = true
            connection.send(call.request, asStream: id)
        } else if exchange.isComplete, let server = connection.tls.peerChain {
            call.result.complete(.success(EnrollmentResponse(bytes: exchange.received, server: server)))
            end(connection, .closed(Self.shuttingDown, "done"))
        }
    }

    func end(_ exchange: EnrollmentExchange, on connection: QUICConnection, _ reason: ConnectionEnd) {
        exchange.call?.result.complete(.failure(failure(of: connection, exchange, reason)))
        close(connection, exchange.needsRetry ? .dropped : reason, now: .now)
        _ = connection.abandonStreams()
        exchange.connection = nil
        exchange.deadline.take()?.cancel()
        exchange.handling?.cancel()
        if exchange.handling == nil { exchange.admission?.release(connection.remote) }
    }
}
