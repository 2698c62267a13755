// Goal: a datagram copy survives the loss of its message's packet, and a known round trip shortens the handshake's first timeout.
// Method: two endpoints with a socket between them that drops packets by size.

import CNgtcp2
import PatinaIO
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaRuntime

@Suite(.timeLimit(.minutes(2))) struct QUICLossTests {
    @Test("loss: a copy has its own packet, and does not wait for its message")
    func ownPacket() async throws {
        let (a, b) = (try await TestPeer.start { $0.copyLifetime = .seconds(60) }, try await TestPeer.start())
        try await withPeers([a, b]) {
            let largest = Atomic(Int.max)
            let (client, server) = (a.address, b.address)
            let socket = try await LoopbackSocket.open { socket, bytes, sender in
                if bytes.count <= largest.load(ordering: .acquiring) { socket.send(bytes, to: sender == server ? client : server) }
            }
            let target = socket.address
            try await a.on { $0.sendDatagram(to: target, [0]) }
            try await expectSoon("the connection is established") { try await a.counters.handshakesCompleted == 1 }

            // Both would fit in one packet, and only the copy alone passes.
            largest.store(600, ordering: .releasing)
            try await a.on {
                $0.sendMessage(to: target, pattern(700))
                $0.sendCopy(to: target, pattern(100))
            }
            try await expectSoon("the copy arrives") { b.recorder.state.datagrams.contains(pattern(100)) }
            largest.store(.max, ordering: .releasing)
            try await expectSoon("the message arrives") { b.recorder.state.messages == [pattern(700)] }
            try await expectSoon("the message is acknowledged") { try await a.on { $0.queuedBytes } == 0 }
            try await socket.close()
        }
    }

    @Test("loss: a copy opens no connection, and is dropped if it is late or the queue is full")
    func dropped() async throws {
        let (a, b) = (try await TestPeer.start { $0.copyLifetime = .seconds(-60) }, try await TestPeer.start())
        try await withPeers([a, b]) {
            let target = b.address
            try await a.on { $0.sendCopy(to: target, [1]) }
            #expect(try await a.counters.connectsStarted == 0)
            try await a.on { $0.sendMessage(to: target, [0]) }
            try await expectSoon("the connection is established") { try await a.counters.handshakesCompleted == 1 }
            let queued = try await a.on { endpoint in
                for _ in 0..<99 { endpoint.sendCopy(to: target, [1]) }
                return endpoint.peers[target]?.active?.copies.count
            }
            #expect(queued == QUICConfiguration.queuedCopies)
            try await expectSoon("all copies are dropped") { try await a.counters.datagramsDropped == 100 }
        }
    }

    @Test("loss: ngtcp2's first timeout is the one that the simulator assumes", arguments: [nil, Duration.milliseconds(8)])
    func handshakeRetry(roundTrip: Duration?) async throws {
        let (a, b) = (try await TestPeer.start(), try await TestPeer.start())
        try await withPeers([a, b]) {
            let target = b.address
            let timeout = try await a.on { endpoint in
                endpoint.expectedRoundTrip = { _ in roundTrip }
                endpoint.sendMessage(to: target, [0])
                return endpoint.peers[target]?.connections.first.map { Duration.nanoseconds(ngtcp2_conn_get_pto($0.handle)) }
            }
            #expect(timeout == HandshakeRetry.delay(roundTrip: roundTrip))
            try await expectSoon("the message arrives") { b.recorder.state.messages == [[0]] }
        }
    }
}
