// Goal: an endpoint keeps a bounded number of idle connections, and closes the others without loss.
// Method: endpoints on loopback with a short idle timeout. That a connection was kept shows when a younger one has expired.

import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaRuntime

@Suite(.timeLimit(.minutes(2))) struct QUICKeepingTests {
    private func start(keepAlive count: Int, idle: Duration = .seconds(2)) async throws -> TestPeer {
        try await TestPeer.start(reaction: [.echoMessages, .echoSessions]) { ($0.idleConnections, $0.idleTimeout) = (count, idle) }
    }

    /// Sends a message and waits for its echo.
    private func call(_ peer: TestPeer, from caller: TestPeer, keeps: Bool = false) async throws {
        caller.recorder.react([], with: nil)
        let (address, before) = (peer.address, caller.recorder.state.messages.count)
        try await caller.on {
            $0.sendMessage(to: address, [1])
            if keeps { $0.keepConnection(to: address, now: .now) }
        }
        try await expectSoon("the echo arrives") { caller.recorder.state.messages.count == before + 1 }
    }

    private func expectNoLoss(at peers: [TestPeer]) async throws {
        for peer in peers {
            #expect(peer.recorder.state.peersLost.isEmpty)
            #expect(try await peer.counters.connectionsLost == 0)
            #expect(!peer.log.all.contains { $0.hasPrefix("info") })
        }
    }

    @Test("idle connections: one beyond the bound expires, unless it was asked for, has a session, or the other end keeps it")
    func bound() async throws {
        let (caller, first, keepAlive) = (try await start(keepAlive: 1), try await start(keepAlive: 0), try await start(keepAlive: 1))
        let (asked, busy, passing) = (try await start(keepAlive: 0), try await start(keepAlive: 0), try await start(keepAlive: 0))
        let all = [caller, first, keepAlive, asked, busy, passing]
        try await withPeers(all) {
            let (session, address) = (SessionID(.node, 1), busy.address)
            for peer in [first, keepAlive, busy] { try await call(peer, from: caller) }
            try await call(asked, from: caller, keeps: true)
            try await caller.on { $0.openSession(session, to: address) }
            for _ in 0..<2 {
                try await call(passing, from: caller)
                try await expectSoon("it expires") { try await passing.counters.connections == 0 }
            }
            for peer in [first, keepAlive, asked, busy] { #expect(try await peer.counters.connections == 1) }
            try await caller.on { $0.finishSession(session) }
            try await expectSoon("it expires after its session") { try await caller.counters.connections == 3 }
            #expect(caller.recorder.state.finished == [session])
            #expect(try await caller.counters.connectsStarted == 6)
            try await expectNoLoss(at: all)
        }
    }

    @Test("idle connections: what is sent just before one expires takes a new one")
    func expiring() async throws {
        let (caller, peer) = (try await start(keepAlive: 0, idle: .seconds(4)), try await start(keepAlive: 0, idle: .seconds(60)))
        try await withPeers([caller, peer]) {
            let address = peer.address
            try await call(peer, from: caller)
            try await expectSoon("it has been silent for long") {
                try await caller.on { $0.peers[address]?.active?.keepAlive.isExpiring(now: .now) ?? true }
            }
            try await call(peer, from: caller)
            #expect(try await caller.counters.connectsStarted == 2)
            try await expectNoLoss(at: [caller, peer])
        }
    }

    @Test("idle connections: one that was requested long ago expires, and the requester is notified")
    func formerlyKept() async throws {
        let caller = try await TestPeer.start { ($0.idleConnections, $0.keepTime) = (0, .milliseconds(500)) }
        let peer = try await start(keepAlive: 0)
        try await withPeers([caller, peer]) {
            try await call(peer, from: caller, keeps: true)
            try await expectSoon("it is told") { caller.recorder.state.peersLost == [peer.address] }
            try await expectNoLoss(at: [peer])
        }
    }

    @Test("idle connections: a message that is lost with one is reported")
    func lost() async throws {
        let (caller, peer) = (try await start(keepAlive: 0), try await start(keepAlive: 0))
        try await withPeers([caller]) {
            let address = peer.address
            try await call(peer, from: caller)
            try await peer.kill()
            try await caller.on { $0.sendMessage(to: address, [2]) }
            try await expectSoon("the peer is lost") { caller.recorder.state.peersLost.contains(address) }
        }
    }
}
