import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Carries datagrams, reliable messages and sessions between simulated hosts. It stands in for QUIC.
///
/// It decides whether and when something arrives, and schedules that arrival on the timeline. The model has a handshake of one round
/// trip and turns packet loss into delay. Data waits behind a partition until the idle timeout, and data in flight is lost when a process
/// ends. There is no congestion or flow control. If the scenario limits the links of nodes, reliable data waits in a `SendQueue` and is
/// sent packet by packet. Otherwise each write is one transfer. See `docs/internals/simulator.md`.
package final class SimulatedTransport {
    @exclusivity(unchecked) package var network: Network
    @exclusivity(unchecked) package var sessions = SessionTable()
    @exclusivity(unchecked) var connections: [SimulatedConnection] = []
    @exclusivity(unchecked) private var refusals = Refusals()
    @exclusivity(unchecked) private var coldConnections = ColdConnections()
    /// True if reliable data is sent packet by packet.
    let isPaced: Bool
    /// The queues of the connections that are sending. Never iterated.
    var sendQueues: [Int: SendQueue] = [:]
    var lastTicket: UInt64 = 0
    /// When each process ended, by host and process ID. Never iterated.
    private var processEnds: [Int: [Int: Instant]] = [:]
    /// Seeds the positions at which session bytes are split.
    @exclusivity(unchecked) private(set) var cutSeed: UInt64
    /// Disables the backoff after a refused handshake, for the mutant `retry-at-once`.
    var retriesAtOnce = false
    /// False until some host has revoked a key, unless the scenario has a CA.
    @exclusivity(unchecked) private var checksCertificates = false
    let hosts: [SimulatedHost]
    let timeline: Timeline
    let clock: VirtualClock
    /// Receives the traffic metrics.
    let referee: Referee

    /// - Parameter root: the run's root random stream.
    init(scenario: Scenario, hosts: [SimulatedHost], timeline: Timeline, referee: Referee, root: Random) {
        let nodeLinks = NodeLinks(scenario: scenario, settings: hosts.map(\.settings))
        network = Network(scenario: scenario, random: root.fork("link"), nodeLinks: nodeLinks)
        isPaced = nodeLinks != nil
        checksCertificates = scenario.node.certificateSeconds != nil
        var cuts = root.fork("session cuts")
        cutSeed = cuts.next()
        (self.hosts, self.timeline, self.referee) = (hosts, timeline, referee)
        clock = timeline.clock
    }

    /// Switches links and sessions to random streams derived from a new root.
    func reseed(_ root: Random) {
        network.reseed(root.fork("link"))
        var cuts = root.fork("session cuts")
        cutSeed = cuts.next()
        for host in hosts {
            let own = root.fork("host", UInt64(host.index))
            // Sorted, because the order of a dictionary differs between processes.
            for place in host.sessions.values.map(\.session).sorted() { sessions[place].random = own.fork("session", UInt64(place)) }
        }
    }

    /// Drops the sessions of a process that has ended. Its peers notice when their connections time out.
    func processEnded(at host: SimulatedHost) {
        abandonSessions(of: host)
        processEnds[host.index, default: [:]][host.processID] = clock.now
        let silence = clock.now + host.settings.machine.idleTimeout
        for connection in host.connections {
            connections[connection].blockedSince = nil
            if isPaced { dropSendQueue(of: connection, from: host.index) }
            guard connections[connection].isEstablished else { continue }
            timeline.heap.push(.connectionExpires(connection: connection, epoch: connections[connection].epoch), at: silence.nanoseconds)
        }
    }

    // MARK: Revocation

    /// Replaces the keys that a host refuses, and closes its connections to their holders.
    func revoke(_ keys: [PublicKeyID], at host: SimulatedHost) {
        host.revokedKeys = keys
        guard !keys.isEmpty else { return }
        checksCertificates = true
        closeRefusedConnections(of: host)
    }

    func closeRefusedConnections(of host: SimulatedHost) {
        for index in host.connections where connections[index].isEstablished {
            let peer = hosts[connections[index].left == host.index ? connections[index].right : connections[index].left]
            if isRefused(between: peer, and: host) { lose(index, initiator: nil) }
        }
    }

    @inline(__always)
    private func isRefused(between client: SimulatedHost, and server: SimulatedHost) -> Bool {
        guard checksCertificates else { return false }
        if client.credentials != nil { return !authenticates(client, with: server) }
        return client.revokedKeys.contains(server.keyID) || server.revokedKeys.contains(client.keyID)
    }

    // MARK: Datagrams

    /// - Parameter lost: called with the receiver's number if the link loses the datagram.
    func sendDatagram(_ bytes: [UInt8], from host: SimulatedHost, to address: Address, lost: (Int) -> Void) {
        guard let to = SimulatedAddress.index(of: address, among: hosts.count), to != host.index else {
            referee.metrics.unroutable += 1
            return
        }
        if network.hasCuts, network.isCut(from: host.index, to: to) {
            referee.metrics.datagramsCut += 1
            if hosts[to].receives { network.noteCut(from: host.index, to: to) }
            recordSent(bytes, .datagram, from: host.index, to: to, arrival: nil)
            return
        }
        // As in the agent, the copy of a broadcast message needs that message's connection.
        if isRefused(between: host, and: hosts[to]) || Envelope.isBroadcast(bytes) && !isConnected(host, to: hosts[to]) {
            return recordSent(bytes, .datagram, from: host.index, to: to, arrival: nil)
        }
        var departure = departure(from: host, to: to)
        if isPaced, let ready = departure {
            guard let passed = network.queueDatagram(bytes.count, from: host.index, to: to, at: clock.now, isReceiverUp: hosts[to].receives)
            else {
                referee.metrics.datagramsQueueFull += 1
                return recordSent(bytes, .datagram, from: host.index, to: to, arrival: nil)
            }
            departure = max(ready, passed)
        }
        switch departure.map({ network.sendDatagram(bytes.count, from: host.index, to: to, at: $0, isReceiverUp: hosts[to].receives) })
            ?? .lost
        {
        case .delivered(let arrival):
            let at = arrival + host.transportTime()
            recordSent(bytes, .datagram, from: host.index, to: to, arrival: at)
            timeline.heap.push(.datagram(from: host.index, to: to, bytes: bytes), at: at.nanoseconds)
        case .deliveredTwice(let one, let other):
            let (first, second) = (one + host.transportTime(), other + host.transportTime())
            referee.metrics.datagramsDoubled += 1
            recordSent(bytes, .datagram, from: host.index, to: to, arrival: first)
            recordSent(bytes, .datagram, from: host.index, to: to, arrival: second)
            timeline.heap.push(.datagram(from: host.index, to: to, bytes: bytes), at: first.nanoseconds)
            timeline.heap.push(.datagram(from: host.index, to: to, bytes: bytes), at: second.nanoseconds)
        case .lost:
            referee.metrics.datagramsLost += 1
            recordSent(bytes, .datagram, from: host.index, to: to, arrival: nil)
            lost(to)
        case .corrupted:
            referee.metrics.datagramsCorrupted += 1
            recordSent(bytes, .datagram, from: host.index, to: to, arrival: nil)
        case .queueFull:
            referee.metrics.datagramsQueueFull += 1
            recordSent(bytes, .datagram, from: host.index, to: to, arrival: nil)
        }
    }

    // MARK: Messages

    func sendMessage(_ bytes: [UInt8], from host: SimulatedHost, to address: Address) {
        guard let to = SimulatedAddress.index(of: address, among: hosts.count), to != host.index else {
            referee.metrics.unroutable += 1
            return
        }
        let connection = connection(from: host, to: to)
        attempt(
            SimulatorEvent.Message(
                from: host.index, fromProcessID: host.processID, to: to, connection: connection, epoch: connections[connection].epoch,
                bytes: bytes))
        if host.settings.machine.isCold, Envelope.isBroadcast(bytes) { coldConnections.keep(between: host, and: hosts[to]) }
    }

    /// True if only a retransmission after the end of its sender's process could deliver a message now.
    ///
    /// An arrival is scheduled when the message is sent, and includes all retransmissions of the handshake and of the message itself.
    func hasOutlivedSender(_ message: borrowing SimulatorEvent.Message) -> Bool {
        let host = hosts[message.from]
        if host.isUp, host.processID == message.fromProcessID { return false }
        return processEnds[message.from]?[message.fromProcessID].map { clock.now - $0 > Self.lastArrival } ?? false
    }

    /// How long after the end of a process its messages may arrive. `Departures` allows as long again for gossip about them.
    private static let lastArrival = Duration.seconds(5)

    /// Sends a message, or schedules a retry.
    func attempt(_ message: consuming SimulatorEvent.Message) {
        let host = hosts[message.from]
        guard host.processID == message.fromProcessID, host.isUp else { return }
        guard connections[message.connection].epoch == message.epoch else {
            referee.metrics.messagesLost += 1
            return
        }
        if isPaced { return enqueue(message) }
        switch attempt(bytes: message.bytes.count, on: message.connection, from: host, to: message.to, attempt: message.attempt) {
        case .arrives(let at, let processID):
            message.toProcessID = processID
            recordSent(message.bytes, .message, from: message.from, to: message.to, arrival: at)
            timeline.heap.push(.message(message), at: at.nanoseconds)
        case .retry(let at):
            message.attempt += 1
            timeline.heap.push(.messageRetry(message), at: at.nanoseconds)
        case .lost: referee.metrics.messagesLost += 1
        }
    }

    // MARK: Connections

    /// Returns the connection between two hosts, creating it if necessary. A connection left by an earlier process of `host` is closed
    /// first.
    func connection(from host: SimulatedHost, to: Int) -> Int {
        let known = network.connection(between: host.index, and: to)
        if known >= 0 {
            if connections[known].isEstablished, connections[known].processID(of: host.index) != host.processID {
                lose(known, initiator: nil)
            }
            return known
        }
        connections.append(SimulatedConnection(left: min(host.index, to), right: max(host.index, to)))
        let index = connections.count - 1
        network.setConnection(index, between: host.index, and: to)
        host.connections.append(index)
        hosts[to].connections.append(index)
        return index
    }

    /// True if the current processes of two hosts have completed a handshake.
    private func isConnected(_ host: SimulatedHost, to peer: SimulatedHost) -> Bool {
        let index = network.connection(between: host.index, and: peer.index)
        guard index >= 0, connections[index].isEstablished, connections[index].readyAt <= clock.now else { return false }
        return connections[index].processID(of: host.index) == host.processID
            && connections[index].processID(of: peer.index) == peer.processID
    }

    enum Attempt {
        case arrives(Instant, processID: Int)
        case retry(Instant)
        case lost
    }

    /// Tries to send bytes over a connection, performing the handshake first if necessary.
    func attempt(bytes: Int, on index: Int, from host: SimulatedHost, to: Int, attempt: Int, notBefore: Instant = .distantPast) -> Attempt {
        let peer = hosts[to]
        let now = clock.now
        // The earliest retry after a refused handshake.
        var next: Instant?
        if !connections[index].isEstablished, let refused = refusals[.init(connection: index, host: host.index)], refused.notBefore > now {
            next = refused.notBefore
        } else if peer.isUp, peer.pausedBy == 0,
            network.hasCuts && network.isRefused(between: host.index, and: to) || isRefused(between: host, and: peer)
        {
            next = refuse(index, from: host, to: peer)
        } else if peer.isUp, peer.pausedBy == 0, !network.hasCuts || !network.isCut(between: host.index, and: to) {
            if connections[index].isEstablished, connections[index].processID(of: to) != peer.processID {
                // The peer's new process does not know the connection and resets it.
                lose(index, initiator: nil)
                return .lost
            }
            if !connections[index].isEstablished { establish(index, from: host, to: peer) }
            if let departure = departure(from: host, to: to),
                let arrival = network.transfer(
                    bytes, from: host.index, to: to, at: max(max(departure, notBefore), connections[index].readyAt))
            {
                connections[index].blockedSince = nil
                return .arrives(arrival + host.transportTime(), processID: peer.processID)
            }
        }
        if peer.receives { network.noteWait(between: host.index, and: to) }
        let machine = host.settings.machine
        let waitLimit = connections[index].isEstablished ? machine.idleTimeout : machine.connectTimeout
        let since = connections[index].blockedSince ?? now
        connections[index].blockedSince = since
        if now - since >= waitLimit {
            lose(index, initiator: host.index)
            return .lost
        }
        // Exponential backoff, capped so that a healed partition is noticed soon, and never beyond the timeout.
        let timeout = network.retransmissionTimeout(from: host.index, to: to)
        let pause = min(timeout * (1 << min(attempt, 5)), .seconds(2))
        return .retry(min(next ?? now + pause, since + waitLimit))
    }

    /// The backoff after a refused handshake. It doubles with each refusal, as in the agent.
    private static let backoff: (minimum: Duration, maximum: Duration) = (.milliseconds(100), .seconds(10))

    /// Simulates a handshake that is refused after a round trip. Returns the earliest time of the next attempt.
    private func refuse(_ index: Int, from host: SimulatedHost, to peer: SimulatedHost) -> Instant {
        let now = clock.now
        let end = Refusals.End(connection: index, host: host.index)
        var refused = refusals[end] ?? Refusals.Row()
        referee.metrics.handshakesRefused += 1
        let there = network.transfer(40, from: host.index, to: peer.index, at: now) ?? now + .seconds(1)
        let back = network.transfer(40, from: peer.index, to: host.index, at: there) ?? there + .seconds(1)
        let pause = min(Self.backoff.minimum * (1 << min(refused.count, 20)), Self.backoff.maximum)
        refused.count += 1
        refused.notBefore = retriesAtOnce ? back : back + pause
        refusals[end] = refused
        return refused.notBefore
    }

    private func establish(_ index: Int, from host: SimulatedHost, to peer: SimulatedHost) {
        let now = clock.now
        let there = network.transfer(40, from: host.index, to: peer.index, at: now).map { $0 + host.transportTime() } ?? now + .seconds(1)
        let back =
            network.transfer(40, from: peer.index, to: host.index, at: there).map { $0 + peer.transportTime() } ?? there + .seconds(1)
        connections[index].isEstablished = true
        refusals[.init(connection: index, host: host.index)] = nil
        refusals[.init(connection: index, host: peer.index)] = nil
        // All retransmissions are drawn with the loss of this moment, which may soon end. An agent would dial again after its timeout.
        connections[index].readyAt = min(back, now + host.settings.machine.connectTimeout)
        connections[index].processIDs = host.index < peer.index ? (host.processID, peer.processID) : (peer.processID, host.processID)
    }

    /// Closes a connection. Its sessions and pending messages are lost, and both processes are notified.
    ///
    /// - Parameter initiator: the host to notify if the connection was never established.
    func lose(_ index: Int, initiator: Int?) {
        let connection = connections[index]
        connections[index].beginEpoch()
        connections[index].isEstablished = false
        connections[index].blockedSince = nil
        connections[index].sessions = []
        if isPaced { for host in [connection.left, connection.right] { dropSendQueue(of: index, from: host) } }
        coldConnections.lose(between: hosts[connection.left], and: hosts[connection.right])
        referee.metrics.connectionsLost += 1
        for place in connection.sessions {
            for end in 0..<2 { closeEnd(end, of: place, notifiesPeer: true) }
            sessions.remove(place)
        }
        for (host, other) in [(connection.left, connection.right), (connection.right, connection.left)] {
            let processID = connection.isEstablished ? connection.processID(of: host) : hosts[host].processID
            guard connection.isEstablished || host == initiator, hosts[host].processID == processID, hosts[host].isUp else { continue }
            timeline.heap.push(
                .transportEvent(host: host, processID: processID, .peerLost(hosts[other].address)), at: clock.now.nanoseconds)
        }
    }

    /// The time at which data can leave `host`, or nil if there is no connection and none can be made.
    @inline(__always)
    private func departure(from host: SimulatedHost, to: Int) -> Instant? {
        guard host.settings.machine.isCold, hosts[to].settings.machine.isCold, hosts[to].isUp else { return clock.now }
        return coldConnections.departure(from: host, to: hosts[to], now: clock.now, over: &network)
    }

    // MARK: Recording

    /// Records a sent message. `arrival` is nil if the network lost it.
    @inline(__always)
    func recordSent(_ bytes: [UInt8], _ transport: RecordedMessage.Transport, from: Int, to: Int, arrival: Instant?) {
        if let recorder = referee.recorder { recordSent(bytes, transport, from: from, to: to, arrival: arrival, by: recorder) }
    }

    private func recordSent(
        _ bytes: [UInt8], _ transport: RecordedMessage.Transport, from: Int, to: Int, arrival: Instant?, by recorder: RunRecorder
    ) {
        if let first = referee.checks.firstViolation { recorder.violated(at: first) }
        recorder.sent(
            RecordedMessage(
                from: from, to: to, sent: clock.now.nanoseconds, arrival: arrival?.nanoseconds,
                traffic: transport == .session ? .sync : TrafficClass(of: bytes), transport: transport, bytes: bytes.count))
    }
}
