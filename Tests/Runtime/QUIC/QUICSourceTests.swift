import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaRuntime

/// Goal: outgoing connections use the configured address, and no incoming connection is accepted there.
@Suite struct QUICSourceTests {
    private static let other = Address(ipv4: 0x7F00_0002, port: 0)

    @Test(
        "source: the bound socket serves where it is such an address (bound, source)",
        arguments: [
            ("10.0.0.1:4001", "[::]:0", false), ("10.0.0.1:4001", "0.0.0.0:0", false), ("10.0.0.1:4001", "10.0.0.1:0", false),
            ("10.0.0.1:4001", "10.0.0.1:4001", false), ("10.0.0.1:4001", "10.0.0.1:4002", true), ("10.0.0.1:4001", "10.0.0.2:0", true),
            ("0.0.0.0:4001", "10.0.0.1:0", true), ("[::]:4001", "[::]:4002", true),
        ])
    func separate(bound: String, source: String, isSeparate: Bool) throws {
        var configuration = QUICConfiguration(bind: try #require(Address(bound)), security: .plaintext)
        configuration.source = Address(source)
        #expect((configuration.separateSource != nil) == isSeparate)
    }

    @Test(
        "source: a peer sees it, is heard over that connection, and reaches the bound address as well (with certificates)",
        arguments: [false, true])
    func calls(isVerified: Bool) async throws {
        let ca = try CertificateAuthority()
        let caller = try await TestPeer.start(isVerified ? ca.mutualTLS() : .plaintext) { $0.source = Self.other }
        let called = try await TestPeer.start(isVerified ? ca.mutualTLS() : .plaintext, reaction: [.echoMessages])
        try await withPeers([caller, called]) {
            let (bound, target) = (caller.address, called.address)
            try await caller.on { $0.sendMessage(to: target, [1]) }
            try await expectSoon("the answer comes") { caller.recorder.state.messages == [[1]] }
            #expect(called.recorder.state.senders.map(\.host) == ["127.0.0.2"])
            try await called.on { $0.sendMessage(to: bound, [2]) }
            try await expectSoon("it is reached where it listens") { caller.recorder.state.messages.last == [2] }
            #expect(caller.recorder.state.senders == [target])
        }
    }

    @Test("source: no call is taken there")
    func takesNoCalls() async throws {
        let caller = try await TestPeer.start { $0.source = Self.other }
        let stranger = try await TestPeer.start { $0.drainTimeout = .zero }
        try await withPeers([caller, stranger]) {
            let source = try #require(try await caller.on { $0.callingSocket?.localAddress })
            try await stranger.on { $0.sendMessage(to: source, [1]) }
            try await expectSoon("its packets arrive") { try await caller.counters.packetsReceived > 0 }
            let counters = try await caller.counters
            #expect(counters.acceptsStarted == 0 && counters.packetsSent == 0)
        }
    }

    private static let ipv6 = Address(high: 0, low: 1, port: 0)

    @Test(
        "source: peers of another family are called from the bound address",
        .enabled(if: (try? UDPSocket(bind: ipv6, segmentation: false)) != nil, "this machine has no IPv6 loopback"))
    func otherFamily() async throws {
        let caller = try await TestPeer.start { $0.source = Self.ipv6 }
        let called = try await TestPeer.start()
        try await withPeers([caller, called]) {
            let target = called.address
            try await caller.on { $0.sendMessage(to: target, [1]) }
            try await expectSoon("it arrives") { called.recorder.state.senders == [caller.address] }
        }
    }
}
