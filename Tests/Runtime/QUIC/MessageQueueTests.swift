// Goal: a peer's backlog of large messages delays no small one, expires, and leaves space for other peers.
// Method: the queue alone with given times, and endpoints on loopback.

import PatinaProtocol
import Testing

@testable import PatinaRuntime

@Suite(.timeLimit(.minutes(2))) struct MessageQueueTests {
    @Test("queue: old messages of both sizes are removed, with their bytes")
    func expiry() {
        var queue = MessageQueue()
        for (size, second) in [(10, 0), (10_000, 1), (20, 2)] { queue.append(pattern(size), now: .zero + .seconds(second)) }
        let removed = queue.remove { _, queuedAt in queuedAt < .zero + .seconds(2) }
        #expect(removed == (2, 10_018) && queue.count == 1 && !queue.has(.large))
    }

    @Test("queue: a small message overtakes more large ones than there are lanes")
    func overtaking() async throws {
        let (a, b) = (try await TestPeer.start(), try await TestPeer.start())
        try await withPeers([a, b]) {
            let target = b.address
            try await a.on { endpoint in
                for _ in 0..<8 { endpoint.sendMessage(to: target, [UInt8](repeating: 7, count: 262_144)) }
                endpoint.sendMessage(to: target, [1])
            }
            try await expectSoon("all arrive") { b.recorder.state.messages.count == 9 }
            #expect(b.recorder.state.messages.first?.count == 1)
        }
    }

    @Test("queue: a slow peer cannot use up the space that all peers share")
    func reserve() async throws {
        let a = try await TestPeer.start { ($0.limits.messageBytes, $0.allQueuedBytes) = (1 << 20, 8 << 20) }
        try await withPeers([a]) {
            let gone = try await TestPeer.start()
            try await gone.stop()
            let (slow, healthy) = (gone.address, a.address)
            let queued = try await a.on { endpoint in
                let message = [UInt8](repeating: 7, count: 1_000_000)
                for _ in 0..<10 { endpoint.sendMessage(to: slow, message) }
                return [endpoint.peers[slow]?.messages.count ?? 0, endpoint.peer(at: healthy).hasCapacity(for: message.count) ? 1 : 0]
            }
            #expect(queued == [6, 1])
        }
    }
}
