import Glibc
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaRuntime

/// Goal: a lost peer is detected and reported, what was meant for it is accounted for, and it is found again.
/// Method: endpoints that vanish, return, shut down or never were.
@Suite(.serialized, .timeLimit(.minutes(2))) struct QUICFailureTests {
    /// Connects `from` to `to`, so that both know the other.
    private func connect(_ from: TestPeer, _ to: TestPeer) async throws {
        let target = to.address
        try await from.on { $0.sendMessage(to: target, [0]) }
        try await expectSoon("the first message arrives") { to.recorder.state.messages == [[0]] }
        try await expectSoon("it is acknowledged") { try await from.counters.messagesSent == 1 }
        to.recorder.clear()
    }

    @Test("loss: a peer that vanishes is lost within the idle timeout, and found again when it returns to its port")
    func vanished() async throws {
        let a = try await TestPeer.start { $0.idleTimeout = .milliseconds(400) }
        let b = try await TestPeer.start { $0.idleTimeout = .milliseconds(400) }
        let target = b.address
        try await withPeers([a]) {
            try await connect(a, b)
            let session = SessionID(.node, 0)
            try await a.on { $0.openSession(session, to: target) }
            try await expectSoon("the session is open") { b.recorder.state.opened.count == 1 }
            try await b.kill()
            let start = ContinuousClock.now
            try await a.on { $0.sendDatagram(to: target, [1]) }
            try await expectSoon("the loss is told") { a.recorder.state.peersLost.contains(target) }
            // The timeout counts from the last packet of the peer; scheduling on a busy machine is the rest.
            #expect(ContinuousClock.now - start < .seconds(5))
            #expect(a.recorder.state.sessionsLost == [session])
            let again = try await TestPeer.start(at: target)
            try await withPeers([again]) {
                try await expectSoon("messages arrive again") {
                    try await a.on { $0.sendMessage(to: target, [2]) }
                    try await Task.sleep(for: .milliseconds(20))
                    return again.recorder.state.messages.contains([2])
                }
            }
        }
    }

    /// A port that was free a moment ago.
    private func vacantAddress() async throws -> Address {
        let gone = try await TestPeer.start()
        try await gone.stop()
        return gone.address
    }

    @Test("return: what waits for the next attempt goes when the peer is said to be back")
    func backInPause() async throws {
        let a = try await TestPeer.start {
            ($0.connectTimeout, $0.backoffMinimum, $0.backoffMaximum) = (.seconds(5), .seconds(600), .seconds(600))
        }
        let target = try await vacantAddress()
        try await withPeers([a]) {
            try await a.on { $0.sendMessage(to: target, [1]) }
            try await expectSoon("the peer is lost") { a.recorder.state.peersLost == [target] }
            let back = try await TestPeer.start(at: target)
            try await withPeers([back]) {
                try await a.on { $0.sendMessage(to: target, [2]) }
                #expect(try await a.counters.connectsStarted == 1)
                try await a.on { $0.resetBackoff(towards: target) }
                try await expectSoon("the message arrives") { back.recorder.state.messages == [[2]] }
            }
        }
    }

    @Test("return: a long unanswered attempt restarts within all limits, and nothing is lost (2 a minute)", arguments: [1, 2])
    func backInAttempt(connections: Int) async throws {
        let a = try await TestPeer.start { ($0.connectTimeout, $0.attemptsPerMinute, $0.connections) = (.seconds(60), 2, connections) }
        let target = try await vacantAddress()
        try await withPeers([a]) {
            let young = try await a.on { endpoint in
                endpoint.sendMessage(to: target, [1])
                endpoint.resetBackoff(towards: target)
                return endpoint.counters.connectsStarted
            }
            #expect(young == 1)
            for _ in 0..<2 {
                try await Task.sleep(for: .seconds(1))
                try await a.on { $0.resetBackoff(towards: target) }
                let counters = try await a.counters
                #expect(counters.connectsStarted == UInt64(connections) && counters.connections == 1)
            }
            let back = try await TestPeer.start(at: target)
            try await withPeers([back]) {
                try await expectSoon("the message arrives") { back.recorder.state.messages == [[1]] }
                #expect(a.recorder.state.peersLost.isEmpty)
            }
        }
    }

    @Test("return: a handshake that was answered is left alone")
    func backWhenAnswered() async throws {
        let a = try await TestPeer.start { $0.connectTimeout = .seconds(60) }
        let b = try await TestPeer.start { $0.halfOpenBeforeRetry = 0 }
        let (client, server) = (a.address, b.address)
        // Of what the server says, only a Retry gets through.
        let gate = try await LoopbackSocket.open { socket, bytes, sender in
            if sender == client { socket.send(bytes, to: server) } else if bytes[0] & 0xB0 == 0xB0 { socket.send(bytes, to: client) }
        }
        let target = gate.address
        try await withPeers([a, b]) {
            try await a.on { $0.sendMessage(to: target, [1]) }
            try await expectSoon("it is answered") { try await a.counters.packetsReceived > 0 }
            try await Task.sleep(for: .seconds(1))
            try await a.on { $0.resetBackoff(towards: target) }
            let counters = try await a.counters
            #expect(counters.connectsStarted == 1 && counters.connections == 1 && counters.handshakesCompleted == 0)
        }
        try await gate.close()
    }

    @Test("return: at the connection limit the backoff continues, and nothing is dropped")
    func backWithoutRoom() async throws {
        let a = try await TestPeer.start {
            ($0.connectTimeout, $0.backoffMinimum, $0.backoffMaximum, $0.connections) = (.seconds(5), .seconds(600), .seconds(600), 1)
        }
        let other = try await TestPeer.start()
        let target = try await vacantAddress()
        try await withPeers([a, other]) {
            try await a.on { $0.sendMessage(to: target, [1]) }
            try await expectSoon("the peer is lost") { a.recorder.state.peersLost == [target] }
            try await expectSoon("there is room") { try await a.counters.connections == 0 }
            try await a.on { $0.sendMessage(to: other.address, [2]) }
            try await expectSoon("the room is taken") { other.recorder.state.messages == [[2]] }
            let waits = try await a.on { endpoint in
                endpoint.sendMessage(to: target, [3])
                endpoint.resetBackoff(towards: target)
                return endpoint.peers[target]?.hasWork
            }
            #expect(waits == true)
        }
    }

    @Test("idle: an unused connection stays open, thanks to keep-alives")
    func keepAlive() async throws {
        let a = try await TestPeer.start { $0.idleTimeout = .milliseconds(600) }
        let b = try await TestPeer.start { $0.idleTimeout = .milliseconds(600) }
        try await withPeers([a, b]) {
            try await connect(a, b)
            try await Task.sleep(for: .milliseconds(2_000))
            #expect(a.recorder.state.peersLost.isEmpty && b.recorder.state.peersLost.isEmpty)
            #expect(try await a.counters.connectsStarted == 1)
            #expect(try await a.counters.connections == 1)
        }
    }

    @Test("closing: both ends lose all connections at once, and what is sent next makes a new one")
    func closed() async throws {
        let a = try await TestPeer.start()
        let b = try await TestPeer.start()
        let server = b.address
        try await withPeers([a, b]) {
            try await connect(a, b)
            try await a.on { $0.closeConnections() }
            #expect(try await a.counters.connections == 0)
            try await expectSoon("the other end hears of it") { try await b.counters.connections == 0 }
            try await a.on { $0.sendMessage(to: server, [9]) }
            try await expectSoon("the message arrives") { b.recorder.state.messages.last == [9] }
            #expect(try await a.counters.connectsStarted == 2)
        }
    }

    @Test("restart: a peer that forgot us says so at once (stateless reset), long before the idle timeout")
    func restarted() async throws {
        let ca = try CertificateAuthority()
        let security = try ca.mutualTLS()
        let a = try await TestPeer.start(ca.mutualTLS())
        let b = try await TestPeer.start(security)
        let target = b.address
        try await withPeers([a]) {
            try await connect(a, b)
            try await b.kill()
            // Before the loss can be reported: a late acknowledgement is answered with a reset too, and the message would take a new
            // connection.
            try await a.on { $0.sendMessage(to: target, pattern(500)) }
            let again = try await TestPeer.start(security, at: target)
            try await withPeers([again]) {
                try await expectSoon("the loss is told") { a.recorder.state.peersLost == [target] }
                #expect(try await a.counters.resetsReceived == 1)
                #expect(try await a.counters.messagesDropped == 1)
                try await a.on { $0.sendMessage(to: target, [3]) }
                try await expectSoon("the next message arrives") { again.recorder.state.messages == [[3]] }
            }
        }
    }

    @Test("restart: a client that returns and connects again replaces its old connection")
    func replaced() async throws {
        let a = try await TestPeer.start()
        let b = try await TestPeer.start()
        let (server, client) = (b.address, a.address)
        try await withPeers([b]) {
            try await connect(a, b)
            try await a.kill()
            let again = try await TestPeer.start(at: client)
            try await withPeers([again]) {
                try await again.on { $0.sendMessage(to: server, [4]) }
                try await expectSoon("the message arrives") { b.recorder.state.messages == [[4]] }
                try await b.on { $0.sendMessage(to: client, [5]) }
                try await expectSoon("the answer takes the new connection") { again.recorder.state.messages == [[5]] }
                #expect(try await b.counters.connections == 1)
                #expect(try await b.counters.connectsStarted == 0)
            }
        }
    }

    @Test("no peer: queued data is dropped and reported, sessions are lost, attempts are bounded (3 a minute)")
    func nobody() async throws {
        let a = try await TestPeer.start {
            $0.connectTimeout = .milliseconds(50)
            $0.attemptsPerMinute = 3
            $0.queuedMessages = 10
        }
        let target = try await vacantAddress()
        try await withPeers([a]) {
            try await a.on { endpoint in
                for index in 0..<50 as Range<UInt8> { endpoint.sendMessage(to: target, [index]) }
                endpoint.openSession(SessionID(.node, 1), to: target)
            }
            try await expectSoon("the peer is lost") { a.recorder.state.peersLost == [target] }
            #expect(a.recorder.state.sessionsLost == [SessionID(.node, 1)])
            #expect(try await a.counters.messagesDropped == 50)
            // A storm of retries: whatever is asked for, three attempts are made.
            for _ in 0..<60 {
                try await a.on { $0.sendMessage(to: target, [1]) }
                try await Task.sleep(for: .milliseconds(10))
            }
            try await expectSoon("all attempts were made") { a.recorder.state.peersLost.count == 3 }
            #expect(try await a.counters.connectsStarted == 3)
            #expect(try await a.on { $0.peers[target]?.messages.count ?? 0 } <= 10)
        }
    }

    @Test("addresses: an unreachable one is lost at once, and the socket stays usable")
    func unreachable() async throws {
        let a = try await TestPeer.start()
        let b = try await TestPeer.start()
        try await withPeers([a, b]) {
            let hopeless = ["10.0.0.1:0", "0.0.0.0:1", "224.0.0.1:1", "255.255.255.255:1", "[::1]:1", "[ff02::1]:1"].compactMap {
                Address($0)
            }
            #expect(hopeless.count == 6)
            for address in hopeless {
                try await a.on { $0.sendMessage(to: address, [1]) }
                try await expectSoon("\(address) is lost") { a.recorder.state.peersLost.contains(address) }
            }
            try await connect(a, b)
        }
    }

    @Test("bounds: messages over the limit are refused at either end, and the next one passes")
    func oversized() async throws {
        let a = try await TestPeer.start { $0.limits.messageBytes = 100_000 }
        let b = try await TestPeer.start { $0.limits.messageBytes = 10_000 }
        try await withPeers([a, b]) {
            let target = b.address
            try await a.on { endpoint in
                endpoint.sendMessage(to: target, pattern(100_001))
                endpoint.sendMessage(to: target, pattern(10_001))
                endpoint.sendMessage(to: target, pattern(90_000))
                endpoint.sendMessage(to: target, pattern(10_000))
                endpoint.sendDatagram(to: target, pattern(1_151))
            }
            try await expectSoon("the message within the limit arrives") { b.recorder.state.messages == [pattern(10_000)] }
            #expect(try await a.counters.messagesRefused == 1)
            #expect(try await a.counters.datagramsDropped == 1)
            try await expectSoon("the others are refused") { try await b.counters.messagesRefused == 2 }
            try await expectSoon("the peer has taken all of them off the lanes") { try await a.counters.messagesSent == 3 }
            try await expectSoon("nothing is left over") {
                let left = try await [a, b].asyncMap { peer in
                    try await peer.on { $0.peers.values.reduce(0) { $0 + ($1.active?.assembledBytes ?? 0) + $1.bytes } }
                }
                return left == [0, 0]
            }
            #expect(try await a.on { $0.peers[target]?.active?.lanes.count ?? 0 } <= 4)
            try await a.on { $0.sendMessage(to: target, [1]) }
            try await expectSoon("the connection lives") { b.recorder.state.messages.contains([1]) }
            #expect(try await a.counters.connectsStarted == 1)
        }
    }

    @Test("bounds: halves of long messages have a bound for all peers together, and short ones pass all the same")
    func halves() async throws {
        let a = try await TestPeer.start()
        let b = try await TestPeer.start {
            $0.limits.messageBytes = 200_000
            $0.allAssemblyBytes = 200_000
        }
        try await withPeers([a, b]) {
            let target = b.address
            // What another peer has begun and does not end.
            try await b.on { $0.assembledBytes += 150_000 }
            try await a.on { endpoint in
                endpoint.sendMessage(to: target, pattern(100_000))
                endpoint.sendMessage(to: target, pattern(60_000))
            }
            try await expectSoon("the short one arrives") { b.recorder.state.messages == [pattern(60_000)] }
            try await expectSoon("the long one is refused") { try await b.counters.messagesRefused == 1 }
            try await b.on { $0.assembledBytes -= 150_000 }
            try await a.on { $0.sendMessage(to: target, pattern(100_000)) }
            try await expectSoon("it arrives once there is room") { b.recorder.state.messages.contains(pattern(100_000)) }
            #expect(try await b.on { $0.assembledBytes } == 0)
        }
    }

    @Test("bounds: a session that its peer does not read from is not buffered without end")
    func sessionBound() async throws {
        let a = try await TestPeer.start {
            $0.limits.messageBytes = 10_000
            $0.queuedBytes = 50_000
        }
        try await withPeers([a]) {
            let nowhere = Address(ipv4: 0x7F00_0001, port: 1)
            try await a.on { endpoint in
                endpoint.openSession(SessionID(.node, 0), to: nowhere)
                for _ in 0..<6 { endpoint.writeSession(SessionID(.node, 0), pattern(10_000)) }
            }
            try await expectSoon("the session is lost") { a.recorder.state.sessionsLost == [SessionID(.node, 0)] }
            #expect(try await a.on { $0.peers[nowhere]?.bytes } == 0)
        }
    }

    @Test("bounds: what may wait for all peers together is bounded too")
    func allBound() async throws {
        let a = try await TestPeer.start {
            $0.limits.messageBytes = 10_000
            $0.allQueuedBytes = 25_000
        }
        try await withPeers([a]) {
            try await a.on { endpoint in
                for port in 1...3 as ClosedRange<UInt16> {
                    endpoint.sendMessage(to: Address(ipv4: 0x7F00_0001, port: port), pattern(10_000))
                }
            }
            #expect(try await a.counters.messagesDropped == 1)
            #expect(try await a.on { $0.queuedBytes } == 20_008)
        }
        #expect(a.endpoint.queuedBytes == 0)
    }

    @Test("bounds: datagrams that may wait, and connections, are bounded")
    func otherBounds() async throws {
        let a = try await TestPeer.start {
            $0.queuedDatagrams = 10
            $0.connections = 1
        }
        let (first, second) = (Address(ipv4: 0x7F00_0001, port: 1), Address(ipv4: 0x7F00_0001, port: 2))
        try await withPeers([a]) {
            try await a.on { endpoint in
                for index in 0..<50 as Range<UInt8> { endpoint.sendDatagram(to: first, [index]) }
            }
            #expect(try await a.counters.datagramsDropped == 40)
            // The attempt to reach the first takes the only place.
            try await a.on { $0.sendMessage(to: second, [1]) }
            try await expectSoon("the second is lost") { a.recorder.state.peersLost == [second] }
            #expect(try await a.counters.connections == 1)
            #expect(a.log.all.contains { $0.contains("the limit of 1 connections is reached") })
        }
    }

    @Test("socket: an error that the system reports on it ends nothing, and connections live on")
    func socketError() async throws {
        let a = try await TestPeer.start()
        // A port that was chosen by its number outlives what is done to the socket here.
        let free = try await TestPeer.start()
        try await free.stop()
        let b = try await TestPeer.start(at: free.address)
        try await withPeers([a, b]) {
            try await connect(a, b)
            try await expectSoon("the error is read") {
                // The next call on the socket gets the error, and that may be an outgoing packet.
                try await b.on { try provokeError(on: $0.socket.descriptor) }
                return b.log.all.contains { $0.hasPrefix("debug") && $0.contains("reading the socket") }
            }
            let target = b.address
            try await a.on { $0.sendMessage(to: target, [1]) }
            try await expectSoon("the message arrives") { b.recorder.state.messages == [[1]] }
            #expect(try await a.counters.connectsStarted == 1)
        }
    }

    @Test("shutdown: queued data arrives first, peers are notified at once, and the port is free again")
    func shutdown() async throws {
        let a = try await TestPeer.start()
        let b = try await TestPeer.start()
        let (left, right) = (a.address, b.address)
        try await withPeers([b]) {
            try await connect(a, b)
            let session = SessionID(.node, 0)
            try await b.on { $0.openSession(session, to: left) }
            try await expectSoon("the session is open") { a.recorder.state.opened.count == 1 }
            try await a.on { $0.sendMessage(to: right, pattern(200_000)) }
            let start = ContinuousClock.now
            try await a.stop()
            #expect(ContinuousClock.now - start < .seconds(9))
            try await expectSoon("the peer is told") { b.recorder.state.peersLost == [left] }
            #expect(b.recorder.state.sessionsLost == [session])
            let arrived = b.recorder.state.messages == [pattern(200_000)]
            #expect(arrived)
            let again = try await TestPeer.start(at: left)
            try await again.stop()
        }
    }
}

/// Leaves "connection refused" for the next call on a UDP socket. It comes from a packet to a closed port, which the system reports only
/// while the socket is connected to that port.
private func provokeError(on descriptor: CInt) throws {
    let nobody = try #require(SocketAddress(Address(ipv4: 0x7F00_0001, port: 1), family: AF_INET))
    try #require(connect(descriptor, nobody.pointer, nobody.count) == 0)
    // An earlier error that has not been read yet is reported here.
    try #require(send(descriptor, "?", 1, 0) == 1 || errno == ECONNREFUSED)
    var nothing = sockaddr()
    nothing.sa_family = sa_family_t(AF_UNSPEC)
    try #require(connect(descriptor, &nothing, socklen_t(MemoryLayout<sockaddr>.size)) == 0)
}

extension Array {
    func asyncMap<Result>(_ body: (Element) async throws -> Result) async rethrows -> [Result] {
        var results: [Result] = []
        for element in self { results.append(try await body(element)) }
        return results
    }
}
