import PatinaProtocol

/// Sends reliable data packet by packet, in scenarios that limit the links of nodes.
///
/// Each direction of a connection has at most one packet in the queues of `NodeLinks`, and sends the next when that one has left. Busy
/// connections therefore share a link equally, and whatever one of them cannot use goes to the others.
extension SimulatedTransport {
    /// The payload of a packet, and its headers.
    private static let packetBytes = 1_200
    private static let headerBytes = 40
    /// A path without any limit needs no interleaving, so it sends larger pieces and saves events.
    private static let unlimitedBytes = 65_536

    func enqueue(_ message: SimulatorEvent.Message) {
        enqueue(on: message.connection, from: message.from, to: message.to) { queue in
            if !queue.append(message) { referee.metrics.messagesLost += 1 }
        }
    }

    /// Schedules the outbox of one end of a session.
    func enqueue(session place: Int, direction: Int) {
        let (from, to) = (sessions[place].ends[direction].host, sessions[place].ends[1 - direction].host)
        let stream = SendQueue.Outgoing(session: place, serial: sessions[place].serial, direction: direction)
        enqueue(on: sessions[place].connection, from: from, to: to) { $0.append(stream) }
    }

    private func enqueue(on connection: Int, from: Int, to: Int, _ append: (SendQueue) -> Void) {
        let key = queueKey(connection, from: from)
        let known = sendQueues[key]
        let queue = known ?? SendQueue(connection: connection, from: from, to: to)
        sendQueues[key] = queue
        append(queue)
        // New data does not wait for the backoff of a blocked connection.
        if known == nil || queue.failures > 0 { drain(queue) }
    }

    func sendQueueReady(connection: Int, from: Int, ticket: UInt64) {
        if let queue = sendQueues[queueKey(connection, from: from)], queue.ticket == ticket { drain(queue) }
    }

    /// Drops what a host has not sent yet on a connection.
    func dropSendQueue(of connection: Int, from: Int) {
        guard let queue = sendQueues.removeValue(forKey: queueKey(connection, from: from)) else { return }
        referee.metrics.messagesLost += UInt64(queue.messageCount)
    }

    /// Sends packets until the queue is empty or has to wait.
    private func drain(_ queue: SendQueue) {
        let (from, to, now) = (queue.from, queue.to, clock.now)
        let limit = network.isLimited(from: from, to: to) ? Self.packetBytes : Self.unlimitedBytes
        var next = now
        while next <= now {
            let payload = queue.nextPacketBytes(atMost: limit, sessions: sessions)
            guard payload > 0 else { return dropSendQueue(of: queue.connection, from: from) }
            let bytes = payload + Self.headerBytes
            let departure = network.nodeLinks?.departure(of: bytes, from: from, to: to, at: now) ?? now
            let linkIdleAt = network.idleTime(from: from, to: to)
            switch attempt(bytes: bytes, on: queue.connection, from: hosts[from], to: to, attempt: queue.failures, notBefore: departure) {
            case .arrives(let arrival, let processID):
                network.queuePacket(bytes, from: from, to: to, at: now)
                queue.failures = 0
                queue.takePacket(payload, arriving: arrival, atProcess: processID, sessions: &sessions) { event, time in
                    recordSent(event, from: from, to: to, arrival: time)
                    timeline.heap.push(event, at: time.nanoseconds)
                }
                next = max(departure, linkIdleAt, connections[queue.connection].readyAt)
            case .retry(let time):
                queue.failures += 1
                return wake(queue, at: time)
            // Losing the connection also dropped the queue.
            case .lost: return
            }
        }
        wake(queue, at: next)
    }

    private func wake(_ queue: SendQueue, at time: Instant) {
        lastTicket += 1
        queue.ticket = lastTicket
        timeline.heap.push(.sendQueueReady(connection: queue.connection, from: queue.from, ticket: lastTicket), at: time.nanoseconds)
    }

    private func queueKey(_ connection: Int, from: Int) -> Int { 2 * connection + (connections[connection].left == from ? 0 : 1) }

    private func recordSent(_ event: SimulatorEvent, from: Int, to: Int, arrival: Instant) {
        if case .message(let message) = event { recordSent(message.bytes, .message, from: from, to: to, arrival: arrival) }
        if case .sessionItem(let piece) = event, case .bytes(let bytes) = piece.item {
            recordSent(bytes, .session, from: from, to: to, arrival: arrival)
        }
    }
}
