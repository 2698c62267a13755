import PatinaProtocol

/// Models the connections of hosts with `transport.cold`, which keep open only the connections that broadcast uses.
///
/// All other traffic waits for a handshake unless the two hosts communicated recently. In a cluster of thousands of agents, that applies to
/// most probes and gossip.
struct ColdConnections {
    private struct Pair: Hashable {
        let left: Int32
        let right: Int32

        init(_ one: SimulatedHost, _ other: SimulatedHost) {
            (left, right) = (Int32(min(one.index, other.index)), Int32(max(one.index, other.index)))
        }
    }

    private struct Connection {
        /// Nil if the handshake fails.
        let readyAt: Instant?
        /// The process IDs at `Pair.left` and `Pair.right`.
        let processIDs: (left: Int, right: Int)
        var expiresAt: Instant
        var isKept = false
    }

    private var connections: [Pair: Connection] = [:]

    private static let packetBytes = 1_200

    mutating func keep(between host: SimulatedHost, and peer: SimulatedHost) {
        if connections[Pair(host, peer)]?.readyAt != nil { connections[Pair(host, peer)]?.isKept = true }
    }

    mutating func lose(between host: SimulatedHost, and peer: SimulatedHost) {
        if !connections.isEmpty { connections[Pair(host, peer)] = nil }
    }

    /// The time at which data can leave for a running peer, or nil if it is lost because there is no connection.
    mutating func departure(from host: SimulatedHost, to peer: SimulatedHost, now: Instant, over network: inout Network) -> Instant? {
        let (pair, machine, isLeft) = (Pair(host, peer), host.settings.machine, host.index < peer.index)
        let (processIDs, expiresAt) = (
            isLeft ? (host.processID, peer.processID) : (peer.processID, host.processID), now + machine.idleTimeout * 3 / 4
        )
        if let known = connections[pair], known.isKept || now < known.expiresAt,
            host.processID == (isLeft ? known.processIDs.0 : known.processIDs.1)
        {
            guard known.processIDs == processIDs else {
                // The peer's new process does not know the connection and resets it.
                connections[pair] = nil
                return nil
            }
            guard let readyAt = known.readyAt else { return nil }
            connections[pair]?.expiresAt = expiresAt
            return max(now, readyAt)
        }
        guard peer.pausedBy == 0, !network.isCut(between: host.index, and: peer.index) else { return nil }
        let readyAt = Self.handshake(from: host, to: peer, now: now, over: &network)
        connections[pair] = Connection(
            readyAt: readyAt, processIDs: processIDs, expiresAt: readyAt == nil ? now + machine.connectTimeout : expiresAt)
        return readyAt
    }

    /// The time at which the handshake completes for the initiator, or nil if it exceeds the connect timeout.
    private static func handshake(from host: SimulatedHost, to peer: SimulatedHost, now: Instant, over network: inout Network) -> Instant? {
        func arrival(from: SimulatedHost, to: SimulatedHost, at start: Instant) -> Instant? {
            switch network.sendDatagram(Self.packetBytes, from: from.index, to: to.index, at: start) {
            case .delivered(let at), .deliveredTwice(let at, _): at + from.transportTime()
            case .lost, .corrupted, .queueFull: nil
            }
        }
        var (start, pause) = (now, Duration.zero)
        while start - now < host.settings.machine.connectTimeout {
            // The response contains the certificate and needs two packets.
            if let there = arrival(from: host, to: peer, at: start), let first = arrival(from: peer, to: host, at: there),
                let second = arrival(from: peer, to: host, at: there)
            {
                return max(first, second)
            }
            pause = pause > .zero ? pause * 2 : HandshakeRetry.delay(roundTrip: host.process?.node.expectedRoundTrip(to: peer.address))
            start = start + pause
        }
        return nil
    }
}
