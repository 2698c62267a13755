import PatinaIO
import PatinaProtocol
import PatinaStore
import PatinaTrust

/// The node's credentials, what it knows of its peers' certificates, and the enrollment channel.
extension NodeRuntime {
    /// The certificates and CAs in use; nil in plaintext mode.
    package var gossipCredentials: GossipCredentials? { endpoint?.reloadable.identity.credentials }

    /// The cluster's revocations, as far as this node knows them.
    package var revocations: RevocationList { driver.revocations.withLock { $0 } }

    /// Replaces the managed credentials, for new and open connections. Blocks while it reads the configured files.
    ///
    /// - Throws: `QUICError.file` if a file or `managed.roots` is unusable. Nothing changes in that case.
    package func apply(_ managed: ManagedCredentials) throws(QUICError) { try endpoint?.reloadable.reload(managed) }

    /// The authenticated peers that have recently refused this host because its certificate is revoked.
    package func revokedBy() async -> [Address] { await ask { $0.endpoint?.trust.revokedBy ?? [] } ?? [] }

    /// An authenticated member has said on the enrollment channel that this host's key is revoked.
    package func noteRefusal(by member: ActorID, from address: Address, key: PublicKeyID) async {
        await ask { driver -> Void in
            driver.withHost { $0.controllers?.peerAnswered(member, from: address, key: key, isRefusal: true, now: .now) }
        }
    }

    /// Sets the handler of enrollment requests. Without one, clients get `EnrollmentError.notServed`.
    package func serveEnrollment(_ handler: EnrollmentHandler?) async { await ask { $0.endpoint?.enrollment.handler = handler } }

    /// Sends an enrollment request to a member, with this node's client certificate. The member's must be valid and not revoked.
    package func enroll(
        _ request: [UInt8], at address: Address, timeout: Duration = .seconds(5)
    ) async throws(EnrollmentError) -> EnrollmentResponse {
        guard let endpoint else { throw .unreachable("the node has no QUIC transport") }
        return try await endpoint.enroll(request, at: address, timeout: timeout)
    }

    private var endpoint: QUICEndpoint? { transport as? QUICEndpoint }
}

extension NodeDriver {
    /// Nil while the node is not running, and for the transports of tests.
    var endpoint: QUICEndpoint? { running?.transport as? QUICEndpoint }

    /// Loads the revocations, and applies each later change to the transport. It is called before the transport is bound.
    func observeRevocations(in writer: WriterThread) async throws(StoreError) {
        try await writer.observeClusterRecords(of: [.revocation]) { [self] records in
            let list = RevocationList(records)
            revocations.withLock { $0 = list }
            loop.execute { self.endpoint?.revoke(list) }
        }
    }

    /// Secures the transport, before the node gets its first event.
    func startSecurity() {
        endpoint?.revoke(revocations.withLock { $0 })
        endpoint?.greeting = { [weak self] in self?.running?.node.greeting }
        endpoint?.expectedRoundTrip = { [weak self] in self?.running?.node.expectedRoundTrip(to: $0) }
        endpoint?.trust.peerAnswered = { [weak self] address, key, isRefusal in
            self?.loop.execute { [weak self] in
                self?.withHost { $0.controllers?.peerAnswered(from: address, key: key, isRefusal: isRefusal, now: .now) }
            }
        }
        endpoint?.credentialsChanged = { [weak self] in
            self?.checkCertificates()
            if let keys = self?.running?.transport.memberKeys { self?.send(.advertiseKeys(keys)) }
        }
        checkCertificates()
    }

    /// Checks the certificates again, since they or the advertised address may have changed.
    func checkCertificates() {
        guard let identity = running?.transport.identity, let address = address.withLock({ $0 }) else { return }
        monitor?.update(with: identity, address: address)
    }
}
