import CGnuTLS
import PatinaAccess
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaAccess
@testable import PatinaRuntime
@testable import PatinaTrust

/// Goal: open connections follow revocations, changed CAs and expiry, and survive renewals without losing data.
/// Method: endpoints with mutual TLS on loopback, whose credentials change while they are connected.
@Suite(.serialized, .timeLimit(.minutes(2))) struct QUICTrustTests {
    /// Sends until a message arrives, because a backoff or a callback may drop the first ones.
    private func expectDelivery(from sender: TestPeer, to receiver: TestPeer) async throws {
        let (target, mark) = (receiver.address, (0..<8).map { _ in UInt8.random(in: 0...255) })
        try await expectSoon("a message arrives") {
            try await sender.on { $0.sendMessage(to: target, mark) }
            return receiver.recorder.state.messages.contains(mark)
        }
    }

    /// Sends until `judge` has refused one more handshake, and expects that nothing has arrived.
    private func expectNoDelivery(from sender: TestPeer, to receiver: TestPeer, judge: TestPeer) async throws {
        let (target, before) = (receiver.address, try await judge.counters.certificatesRefused)
        try await expectSoon("a handshake is refused") {
            try await sender.on { $0.sendMessage(to: target, [0xBA, 0xD]) }
            return try await judge.counters.certificatesRefused > before
        }
        #expect(!receiver.recorder.state.messages.contains([0xBA, 0xD]))
    }

    @Test(
        "revocation: closes a connection of either role and socket, bars new ones, and tells the peer why", arguments: [false, true],
        [false, true])
    func revocation(isDialledByJudge: Bool, hasClientAddress: Bool) async throws {
        let ca = try CertificateAuthority()
        let source = hasClientAddress ? Address(ipv4: 0x7F00_0002, port: 0) : nil
        let judge = try await TestPeer.start(ca.mutualTLS()) { $0.source = source }
        let removed = try await TestPeer.start(ca.mutualTLS()) { $0.source = source }
        let innocent = try await TestPeer.start(ca.mutualTLS())
        try await withPeers([judge, removed, innocent]) {
            try await expectDelivery(from: innocent, to: judge)
            try await expectDelivery(from: isDialledByJudge ? judge : removed, to: isDialledByJudge ? removed : judge)
            try await judge.revoke(Revocation(key: removed.key))
            let counters = try await judge.counters
            #expect(counters.connections == 1 && counters.revokedRefused >= 1)
            try await expectSoon("the peer knows the cause") { try await removed.on { !$0.trust.revokedBy.isEmpty } }
            #expect(judge.log.warns(of: "the certificate is revoked") && removed.log.warns(of: "removed from the cluster"))
            try await expectNoDelivery(from: removed, to: judge, judge: judge)
            try await expectNoDelivery(from: judge, to: removed, judge: judge)
            try await expectDelivery(from: judge, to: innocent)
            #expect(innocent.recorder.state.peersLost.isEmpty)
        }
    }

    @Test("revocation: a refused client believes the server, and a refused server does not believe an unverified client")
    func reports() async throws {
        let ca = try CertificateAuthority()
        let (judge, removed) = (try await TestPeer.start(ca.mutualTLS()), try await TestPeer.start(ca.mutualTLS()))
        try await withPeers([judge, removed]) {
            try await judge.revoke(Revocation(key: removed.key))
            try await expectNoDelivery(from: judge, to: removed, judge: judge)
            try await expectSoon("the close arrives") { try await removed.counters.handshakesFailed > 0 }
            #expect(try await removed.on { $0.trust.revokedBy }.isEmpty)
            let address = judge.address
            try await expectSoon("the server's refusal counts") {
                try await removed.on { endpoint in
                    endpoint.sendMessage(to: address, [1])
                    return endpoint.trust.revokedBy == [address]
                }
            }
        }
    }

    @Test("revocation: a revoked host that presents no client certificate is refused when it is called back")
    func callback() async throws {
        let ca = try CertificateAuthority()
        let (judge, removed) = (try await TestPeer.start(ca.mutualTLS()), try await TestPeer.start(ca.mutualTLS()))
        try await withPeers([judge, removed]) {
            try await removed.on { gnutls_certificate_free_keys($0.tls.identity.clientCredentials.handle) }
            try await judge.revoke(Revocation(key: removed.key))
            try await expectNoDelivery(from: removed, to: judge, judge: judge)
            try await expectSoon("the callback is refused") { try await judge.counters.revokedRefused > 0 }
            #expect(try await judge.counters.handshakesCompleted == 0)
        }
    }

    @Test("revocation: an intermediate CA bars its hosts except the exempt ones, even if they leave it out", arguments: [false, true])
    func intermediate(isTrustedDirectly: Bool) async throws {
        let root = try CertificateAuthority(name: "root")
        let signer = try CertificateAuthority(name: "signer", under: root)
        let signerPEM = try Files.read(signer.caFile)
        func host() async throws -> TestPeer {
            let pair = try signer.issue()
            if isTrustedDirectly {
                let leaf = try #require(CertificateChain(pem: try Files.read(pair.certificate))?.certificates.first)
                try Files.write(try #require(CertificateChain(der: [leaf])).pem, to: pair.certificate)
            }
            return try await TestPeer.start(.mutualTLS(certificate: pair.certificate, key: pair.key, ca: root.caFile))
        }
        let judge = try await TestPeer.start(root.mutualTLS()) { $0.managed.roots = isTrustedDirectly ? signerPEM : [] }
        let (exempt, other) = (try await host(), try await host())
        try await withPeers([judge, exempt, other]) {
            for peer in [exempt, other] { try await expectDelivery(from: peer, to: judge) }
            try await judge.revoke(Revocation(key: try signer.keyID, exempt: [try exempt.key]))
            try await expectSoon("the other host is closed") { !other.recorder.state.peersLost.isEmpty }
            try await expectNoDelivery(from: other, to: judge, judge: judge)
            try await expectDelivery(from: exempt, to: judge)
            #expect(exempt.recorder.state.peersLost.isEmpty)
        }
    }

    @Test("chains: extra certificates do not pass as CAs or hide a revoked one, and a long chain is refused")
    func extraCertificates() throws {
        let root = try CertificateAuthority(name: "root")
        let signer = try CertificateAuthority(name: "signer", under: root)
        let namesake = try CertificateAuthority(name: "signer", under: root)
        let identity = try TLSIdentity(try root.mutualTLS())
        func certificates(_ path: String) throws -> [[UInt8]] { try #require(CertificateChain(pem: try Files.read(path))).certificates }
        let (own, other) = (try certificates(try signer.issue().certificate), try certificates(try root.issue().certificate))
        let chain = try #require(CertificateChain(der: [own[0], other[0], own[1], own[0]] + (try certificates(namesake.caFile))))
        let (requirement, verified) = (PeerRequirement(role: .client), VerifiedChain(chain, under: identity))
        #expect(identity.serverCredentials.refusal(of: chain, requirement) == nil)
        let (signerKey, rootKey) = (try signer.keyID, try root.keyID)
        #expect(verified.certificate(under: identity, purpose: requirement.purpose).issuers == [signerKey, rootKey])
        #expect(verified.isRevoked(by: RevocationList(Revocation(key: signerKey).records)))
        for count in [CertificateChain.lengthLimit, CertificateChain.lengthLimit + 1] {
            let long = try #require(CertificateChain(der: own + Array(repeating: other[0], count: count - own.count)))
            #expect((identity.serverCredentials.refusal(of: long, requirement) == nil) == (count == CertificateChain.lengthLimit))
        }
    }

    @Test("rotation: renewed peers keep their connection and session, and the host of the retired CA is closed", arguments: [false, true])
    func rotation(hasNewKey: Bool) async throws {
        let (old, new) = (try CertificateAuthority(name: "old"), try CertificateAuthority(name: "new"))
        let signer = try CertificateAuthority(name: "signer", under: new)
        let pairs = [try old.issue(), try old.issue()]
        let a = try await TestPeer.start(.mutualTLS(certificate: pairs[0].certificate, key: pairs[0].key, ca: old.caFile))
        let b = try await TestPeer.start(.mutualTLS(certificate: pairs[1].certificate, key: pairs[1].key, ca: old.caFile))
        let behind = try await TestPeer.start(old.mutualTLS())
        try await withPeers([a, b, behind]) {
            let (session, target) = (SessionID(.node, 0), b.address)
            try await a.on { endpoint in
                endpoint.openSession(session, to: target)
                endpoint.writeSession(session, [1])
            }
            try await expectSoon("the session is open") { a.recorder.state.received[session] == [1] }
            try await expectDelivery(from: behind, to: a)
            // The first host renews before the second one knows the new CA.
            var credentials: [ManagedCredentials] = []
            for (peer, pair) in zip([a, b], pairs) {
                var managed = ManagedCredentials(roots: try Files.read(new.caFile))
                if hasNewKey {
                    let replacement = try signer.issue()
                    try Files.write(try Files.read(replacement.certificate), to: pair.certificate)
                    try Files.write(try Files.read(replacement.key), to: pair.key)
                } else {
                    managed.chain = try signer.renew(pair)
                }
                try peer.endpoint.reloadable.reload(managed)
                credentials.append(managed)
            }
            let issuers = [try signer.keyID, try new.keyID]
            for (peer, other) in [(a, b), (b, a)] {
                let (address, key) = (other.address, try other.key)
                try await expectSoon("the peer sees the new chain") {
                    try await peer.on { $0.trust.certificates(at: address) }.contains { $0.key == key && $0.issuers == issuers }
                }
            }
            for (peer, var managed) in zip([a, b], credentials) {
                managed.retiredRoots = [try old.keyID]
                try peer.endpoint.reloadable.reload(managed)
            }
            try await expectSoon("the host of the old CA is closed") { !behind.recorder.state.peersLost.isEmpty }
            #expect(a.log.warns(of: "closed the connection with \(behind.address)"))
            try await a.on { endpoint in
                endpoint.writeSession(session, [2])
                endpoint.finishSession(session)
            }
            try await expectSoon("the session continues") { a.recorder.state.received[session] == [1, 2] }
            #expect(try await b.counters.handshakesCompleted == 1)
            #expect(b.recorder.state.peersLost.isEmpty && !a.recorder.state.peersLost.contains(target))
            try await expectSoon("no stream is left") { try await b.on { $0.openConnections.allSatisfy { $0.streams.isEmpty } } }
        }
    }

    @Test("expiry: closes the connection only where certificates are renewed automatically", arguments: [false, true])
    func expiry(isManaged: Bool) async throws {
        let ca = try CertificateAuthority()
        let (own, theirs) = (try ca.issue(), try ca.issue())
        let managed = ManagedCredentials(chain: isManaged ? try ca.renew(own) : nil)
        let judge = try await TestPeer.start(.mutualTLS(certificate: own.certificate, key: own.key, ca: ca.caFile)) { $0.managed = managed }
        let peer = try await TestPeer.start(.mutualTLS(certificate: theirs.certificate, key: theirs.key, ca: ca.caFile))
        let expired = try #require(CertificateChain(pem: try ca.renew(theirs, lifetime: -60)))
        try await withPeers([judge, peer]) {
            try await expectDelivery(from: peer, to: judge)
            // Puts the connection in the state that it would have a minute after that certificate's expiry.
            try await judge.on { endpoint in
                for connection in endpoint.openConnections {
                    connection.tls.verified = VerifiedChain(expired, under: endpoint.tls.identity)
                    connection.tls.verified?.validThrough = expired.expiry
                    endpoint.authenticated(connection)
                }
            }
            try await expectSoon("the expiry is noticed") { judge.log.warns(of: "expired") }
            #expect(try await judge.counters.certificatesRefused == (isManaged ? 1 : 0))
            try await expectDelivery(from: peer, to: judge)
            #expect(try await judge.counters.handshakesCompleted == (isManaged ? 2 : 1))
        }
    }

    @Test("managed credentials: a chain applies to its own key only, and bad roots change nothing")
    func managed() throws {
        let ca = try CertificateAuthority()
        let (server, client) = (try ca.issue(), try ca.issue(name: MemberCertificate.name))
        let security = QUICSecurity.mutualTLS(certificate: server.certificate, key: server.key, ca: ca.caFile, client: client)
        let identity = try ReloadableIdentity(security, managed: ManagedCredentials(chain: try ca.renew(try ca.issue())))
        let before = try #require(identity.identity.credentials)
        #expect(!before.usesManagedChain && before.keys.count == 2)
        let managed = ManagedCredentials(chain: try ca.renew(server), clientChain: try ca.renew(client))
        try identity.reload(managed)
        #expect(throws: QUICError.self) { try identity.reload(ManagedCredentials(roots: [1, 2, 3])) }
        try security.renew()
        let after = try #require(identity.identity.credentials)
        #expect(after.usesManagedChain && after.keys == before.keys)
        #expect(after.server.pem == managed.chain && after.client.pem == managed.clientChain)
    }

    @Test("certificate updates: the signature must be by the chain's key, over this challenge", arguments: [false, true])
    func updates(isRSA: Bool) throws {
        let ca = try CertificateAuthority()
        let credentials = try TLSCredentials()
        try credentials.present(try ca.issue(rsa: isRSA))
        var update = try #require(CertificateUpdate(signing: [1], with: credentials))
        #expect(try CertificateUpdate(bytes: update.bytes) == update)
        #expect(update.chain(ifSigning: [1])?.certificates == update.certificates)
        #expect(update.chain(ifSigning: [2]) == nil)
        for other in [try #require(CertificateChain(pem: try Files.read(ca.issue().certificate))).certificates, [], [[]], [[1, 2]]] {
            update.certificates = other
            #expect(update.chain(ifSigning: [1]) == nil)
        }
        // The dates are judged later, so that an update from a host with another clock is not lost.
        let (pair, outdated) = (try ca.issue(), try TLSCredentials())
        try Files.write(try ca.renew(pair, lifetime: -60), to: pair.certificate)
        try outdated.present(pair)
        #expect(CertificateUpdate(signing: [1], with: outdated)?.chain(ifSigning: [1]) != nil)
    }

    @Test("revocation records: long lists are split, repeated revocations only get stricter, and damage revokes")
    func records() throws {
        let keys = (0..<Revocation.keysPerRecord + 3).compactMap { PublicKeyID(bytes: ActorID(high: 1, low: UInt64($0)).bytes) }
        let (signer, stranger, hosts) = (keys[0], keys[1], keys[2...])
        let records = Revocation(key: signer, exempt: Set(hosts)).records
        #expect(records.count == 2 && records.allSatisfy { $0.value.count <= ClusterRecord.valueByteLimit })
        let list = RevocationList(records)
        #expect(hosts.allSatisfy { !list.bars($0, issuers: [signer]) })
        #expect(list.bars(stranger, issuers: [signer]) && list.bars(signer, issuers: []) && !list.bars(stranger, issuers: []))
        let second = Revocation(key: signer, exempt: [stranger, keys[2], keys[3]]).records
        let stricter = RevocationList(records + second + Revocation(key: keys[3]).records)
        #expect(keys[1...4].map { stricter.bars($0, issuers: [signer]) } == [true, false, true, true])
        let damaged = ["\(signer)/1/0", "", "junk/"].map { ClusterRecord(kind: .revocation, key: $0, value: [1, 200]) }
        #expect(RevocationList(damaged).keys == [signer])
    }
}

extension TestPeer {
    /// The key of the server certificate.
    var key: PublicKeyID { get throws { try #require(endpoint.reloadable.identity.credentials).server.key } }

    func revoke(_ revocation: Revocation) async throws { try await on { $0.revoke(RevocationList(revocation.records)) } }
}

extension Revocation {
    var records: [ClusterRecord] { records(sha256: Crypto.sha256) }
}
