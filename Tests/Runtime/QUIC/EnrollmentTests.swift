import CGnuTLS
import PatinaIO
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaAccess
@testable import PatinaRuntime
@testable import PatinaTrust

/// Goal: the enrollment channel carries one bounded request, says who asked, and never affects the members' connections.
/// Method: endpoints and the stand-alone client on loopback.
@Suite(.serialized, .timeLimit(.minutes(2))) struct EnrollmentTests {
    /// Keeps the requests, and responds with as many KiB as a request's first byte says.
    private final class Handler: Sendable {
        private let state = Mutex<[EnrollmentRequest]>([])
        var requests: [EnrollmentRequest] { state.withLock { $0 } }

        func serve(at peer: TestPeer, after gate: OneShot<Void>? = nil) async throws {
            try await peer.on { endpoint in
                endpoint.enrollment.handler = { request in
                    self.state.withLock { $0.append(request) }
                    _ = await gate?.wait()
                    return pattern(Int(request.bytes.first ?? 0) << 10)
                }
            }
        }
    }

    private static let timeout = Duration.seconds(30)

    private static func send(_ bytes: [UInt8], to target: String, refusing reason: String? = nil) async -> Result<[UInt8], EnrollmentError>
    {
        do throws(EnrollmentError) {
            return .success(try await EnrollmentClient.send(bytes, to: target, timeout: timeout) { _ in reason }.bytes)
        } catch {
            return .failure(error)
        }
    }

    @Test("enrollment: a client without a certificate verifies the server first, and never becomes a peer")
    func standAlone() async throws {
        let (root, other) = (try CertificateAuthority(name: "root"), try CertificateAuthority(name: "other"))
        let signer = try CertificateAuthority(name: "signer", under: root)
        let pair = try signer.issue()
        let server = try await TestPeer.start(.mutualTLS(certificate: pair.certificate, key: pair.key, ca: root.caFile))
        let (handler, target) = (Handler(), "\(server.address)")
        try await withPeers([server]) {
            #expect(await Self.send([1], to: target) == .failure(.notServed))
            try await handler.serve(at: server)
            #expect(await Self.send([1], to: target, refusing: "not ours") == .failure(.untrusted("not ours")))
            #expect(handler.requests.isEmpty)
            let (roots, largest) = (try Files.read(root.caFile), [200] + pattern(EnrollmentLimits.requestBytes - 1))
            let response = try await EnrollmentClient.send(largest, to: "localhost:\(server.address.port)", timeout: Self.timeout) {
                $0.rejectionAsServer(roots: roots)
            }
            #expect(response.bytes == pattern(200 << 10))
            #expect(response.server.keys == [try server.key, try signer.keyID])
            #expect(response.server.rejectionAsServer(roots: try Files.read(other.caFile)) != nil)
            #expect(handler.requests.map(\.bytes) == [largest] && handler.requests.map(\.client) == [.anonymous])
            #expect(await Self.send([], to: target) == .success([]))
            if case .success = await Self.send(largest + [0], to: target) { Issue.record("an oversized request was sent") }
            try await expectSoon("the slots are free") { try await server.on { $0.enrollment.others.open == 0 } }
            let counters = try await server.counters
            #expect(counters.connections == 0 && counters.halfOpen == 0 && counters.handshakesCompleted == 0)
            #expect(try await server.on { $0.peers.isEmpty })
        }
    }

    @Test("enrollment: the handler learns what a certificate proves, and a member's connection is not replaced")
    func members() async throws {
        let (ca, other) = (try CertificateAuthority(name: "ours"), try CertificateAuthority(name: "theirs"))
        let (pair, foreign) = (try ca.issue(), try other.issue())
        let server = try await TestPeer.start(ca.mutualTLS())
        let member = try await TestPeer.start(.mutualTLS(certificate: pair.certificate, key: pair.key, ca: ca.caFile))
        let stranger = try await TestPeer.start(.mutualTLS(certificate: foreign.certificate, key: foreign.key, ca: ca.caFile))
        let (handler, target) = (Handler(), server.address)
        func client(_ peer: TestPeer) async throws -> EnrollmentRequest.Client? {
            let response = try await peer.endpoint.enroll([1], at: target, timeout: Self.timeout)
            #expect(response.bytes == pattern(1_024))
            return handler.requests.last?.client
        }
        try await withPeers([server, member, stranger]) {
            try await handler.serve(at: server)
            try await member.on { $0.sendMessage(to: target, [7]) }
            try await expectSoon("the member is connected") { server.recorder.state.messages == [[7]] }
            let chain = try #require(CertificateChain(pem: try Files.read(pair.certificate)))
            #expect(try await client(member) == .member(chain))
            #expect(handler.requests.last?.remote == member.address)
            if case .member? = try await client(server) {} else { Issue.record("a host cannot ask itself") }
            if case .rejected? = try await client(stranger) {} else { Issue.record("another CA's certificate is not rejected") }
            let expired = try #require(CertificateChain(pem: try ca.renew(pair, lifetime: -60)))
            try member.endpoint.reloadable.reload(ManagedCredentials(chain: expired.pem))
            #expect(try await client(member) == .expired(expired))
            let counters = try await server.counters
            #expect(counters.handshakesCompleted == 1 && counters.connections == 1)
            #expect(server.recorder.state.messages == [[7]] && server.recorder.state.opened.isEmpty)
            #expect(server.recorder.state.peersLost.isEmpty && member.recorder.state.peersLost.isEmpty)
            try await server.revoke(Revocation(key: chain.key))
            #expect(try await client(member) == .revoked)
            try await member.revoke(Revocation(key: server.key))
            await #expect(throws: EnrollmentError.untrusted("the certificate is revoked")) { try await client(member) }
        }
    }

    @Test("enrollment: a source at its limit is refused at once, while members connect and enroll")
    func crowded() async throws {
        let ca = try CertificateAuthority()
        let server = try await TestPeer.start(ca.mutualTLS()) { $0.halfOpenHandshakes = EnrollmentLimits.concurrentPerSource }
        let member = try await TestPeer.start(ca.mutualTLS())
        let (handler, gate, target) = (Handler(), OneShot<Void>(), server.address)
        try await withPeers([server, member]) {
            try await handler.serve(at: server, after: gate)
            let waiting = (0..<EnrollmentLimits.concurrentPerSource).map { _ in Task { await Self.send([1], to: "\(target)") } }
            try await expectSoon("all slots of the source are taken") { handler.requests.count == waiting.count }
            #expect(await Self.send([1], to: "\(target)") == .failure(.busy))
            try await member.on { $0.sendMessage(to: target, [7]) }
            try await expectSoon("a member still connects") { server.recorder.state.messages == [[7]] }
            let (address, now) = (member.address, Instant.now)
            let hasOwnRetries = try await server.on { endpoint in
                while endpoint.enrollment.others.allowsRetry(now: now) {}
                return endpoint.admission(for: address).allowsRetry(now: now)
            }
            #expect(hasOwnRetries)
            let renewal = Task { [endpoint = member.endpoint] in try await endpoint.enroll([1], at: target, timeout: Self.timeout).bytes }
            try await expectSoon("and is admitted") { handler.requests.count == waiting.count + 1 }
            gate.complete(())
            #expect(try await renewal.value == pattern(1_024))
            for task in waiting { #expect(await task.value == .success(pattern(1_024))) }
        }
    }

    @Test("enrollment: rates are limited per source and in total, and recover")
    func rates() {
        let admission = EnrollmentAdmission(isByPort: false, now: .zero)
        func admitted(from host: UInt32, at now: Instant = .zero) -> Int {
            (1...60).count { port in
                let address = Address(ipv4: host, port: UInt16(port))
                guard admission.admit(address, now: now) else { return false }
                admission.release(address)
                return true
            }
        }
        #expect([1, 2, 3, 4].map { admitted(from: $0) } == [40, 40, 20, 0])
        #expect([1, 4].map { admitted(from: $0, at: .zero + .seconds(1)) } == [4, 16])
        let later = Instant.zero + .seconds(60)
        #expect((1...60).count { admission.admit(Address(ipv4: UInt32($0), port: 1), now: later) } == EnrollmentLimits.concurrent)
    }
}
