// Goal: an end whose path swallows what it sends goes on asking, so that it is heard soon after the path is back.
// Method: two endpoints with a socket between them that drops one direction. Without a bound on the pauses of the library's own probes,
// as many packets as are waited for here would take minutes. The cut is shorter than the time after which a new connection is tried.

import PatinaIO
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaRuntime

/// The way from a client to `target`, which can be cut while the way back is open.
private final class OneWayCut: Sendable {
    private struct State {
        var client: Address?
        var isCut = false
        var dropped = 0
    }

    private let target: Address
    private let state = Mutex(State())

    init(to target: Address) { self.target = target }

    var dropped: Int { state.withLock { $0.dropped } }
    func cut(_ isCut: Bool) { state.withLock { $0.isCut = isCut } }

    func destination(of sender: Address) -> Address? {
        state.withLock { state in
            if sender == target { return state.client }
            state.client = sender
            if state.isCut { state.dropped += 1 }
            return state.isCut ? nil : target
        }
    }
}

@Suite(.timeLimit(.minutes(2))) struct QUICSilenceTests {
    @Test("one-way cut: the path is asked again and again, and everything arrives over the same connection")
    func oneWay() async throws {
        let (a, b) = (try await TestPeer.start(), try await TestPeer.start(reaction: [.echoMessages]))
        try await withPeers([a, b]) {
            let way = OneWayCut(to: b.address)
            let socket = try await LoopbackSocket.open { socket, bytes, sender in
                if let destination = way.destination(of: sender) { socket.send(bytes, to: destination) }
            }
            let target = socket.address
            try await a.on { $0.sendMessage(to: target, [0]) }
            try await expectSoon("the echo arrives") { a.recorder.state.messages == [[0]] }

            way.cut(true)
            try await a.on { for number in 1...10 { $0.sendMessage(to: target, pattern(20, number)) } }
            try await expectSoon("it is asked", within: .seconds(30)) { way.dropped >= 28 }
            way.cut(false)
            try await expectSoon("everything arrives") { b.recorder.state.messages.count == 11 }
            #expect(try await a.counters.connectsStarted == 1)
            try await socket.close()
        }
    }

    @Test("one-way cut: a connection that one end alone keeps outlives a lost keep-alive")
    func lostKeepAlive() async throws {
        let (a, b) = (try await TestPeer.start { $0.idleTimeout = .seconds(4) }, try await TestPeer.start { $0.idleConnections = 0 })
        try await withPeers([a, b]) {
            let way = OneWayCut(to: b.address)
            let socket = try await LoopbackSocket.open { socket, bytes, sender in
                if let destination = way.destination(of: sender) { socket.send(bytes, to: destination) }
            }
            let target = socket.address
            func silence() async throws -> Int64? { try await a.on { $0.peers[target]?.active?.keepAlive.silence(now: .now) } }
            try await a.on { $0.sendMessage(to: target, [0]) }
            try await expectSoon("the connection stands") { try await a.counters.handshakesCompleted == 1 }
            try await expectSoon("all is said") { try await silence() ?? 0 > 1_000_000_000 }

            way.cut(true)
            try await expectSoon("a keep-alive is lost") { way.dropped >= 1 }
            way.cut(false)
            try await expectSoon("the next one is answered") { try await silence() ?? .max < 1_000_000_000 }
            #expect(try await b.counters.connections == 1)
            try await socket.close()
        }
    }
}
