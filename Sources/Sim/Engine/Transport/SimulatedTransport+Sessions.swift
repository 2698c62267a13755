import PatinaProtocol

/// Sessions: ordered byte streams in both directions between two processes.
extension SimulatedTransport {
    func openSession(_ id: SessionID, from host: SimulatedHost, to address: Address) {
        guard let to = SimulatedAddress.index(of: address, among: hosts.count), to != host.index else {
            referee.metrics.unroutable += 1
            timeline.heap.push(.transportEvent(host: host.index, processID: host.processID, .sessionLost(id)), at: clock.now.nanoseconds)
            return
        }
        let connection = connection(from: host, to: to)
        let place = sessions.insert { serial in
            Session(
                serial: serial, connection: connection, epoch: connections[connection].epoch,
                ends: [Session.End(host: host.index, processID: host.processID, id: id), Session.End(host: to, processID: 0, id: nil)],
                random: Random(seed: cutSeed &+ serial))
        }
        connections[connection].sessions.append(place)
        host.sessions[id] = SimulatedHost.SessionEnd(session: place, end: 0)
        referee.metrics.sessions += 1
        send(.open, on: place, from: 0)
    }

    /// Sends bytes or the end of the stream.
    func writeSession(_ id: SessionID, _ item: SessionItem, at host: SimulatedHost) {
        // A node may write to a session that was just lost, before it is notified.
        guard let end = host.sessions[id] else { return }
        send(item, on: end.session, from: end.end)
    }

    func resetSession(_ id: SessionID, at host: SimulatedHost) {
        guard let own = host.sessions[id] else { return }
        closeEnd(own.end, of: own.session, notifiesPeer: false)
        guard !removeIfOver(own.session) else { return }
        // Drop unsent items. If the opening is among them, the peer never sees the session.
        let outbox = sessions[own.session].ends[own.end].outbox
        sessions[own.session].ends[own.end].outbox = []
        sessions[own.session].ends[own.end].sentBytes = 0
        if case .open? = outbox.first {
            closeEnd(1, of: own.session, notifiesPeer: false)
            _ = removeIfOver(own.session)
        } else {
            send(.reset, on: own.session, from: own.end)
        }
    }

    private func send(_ item: SessionItem, on place: Int, from end: Int) {
        sessions[place].ends[end].outbox.append(item)
        if isPaced { return enqueue(session: place, direction: end) }
        if !sessions[place].ends[end].isRetrying { pump(place, serial: sessions[place].serial, direction: end, attempt: 0) }
    }

    /// Sends as much of one end's outbox as the network accepts.
    func pump(_ place: Int, serial: UInt64, direction: Int, attempt: Int) {
        guard sessions.holds(place, serial: serial) else { return }
        let sender = sessions[place].ends[direction]
        sessions[place].ends[direction].isRetrying = false
        let host = hosts[sender.host]
        guard host.isUp, host.processID == sender.processID else { return }
        let to = sessions[place].ends[1 - direction].host
        let connection = sessions[place].connection
        var sent = 0
        for item in sender.outbox {
            switch self.attempt(bytes: item.wireBytes, on: connection, from: host, to: to, attempt: attempt) {
            case .arrives(let at, let processID):
                let arrival = max(at, sessions[place].ends[direction].lastArrival)
                sessions[place].ends[direction].lastArrival = arrival
                if case .bytes(let bytes) = item { recordSent(bytes, .session, from: host.index, to: to, arrival: arrival) }
                timeline.heap.push(
                    .sessionItem(
                        SimulatorEvent.SessionArrival(
                            session: place, serial: serial, direction: direction, toProcessID: processID, item: item)),
                    at: arrival.nanoseconds)
                sent += 1
                continue
            case .retry(let at):
                sessions[place].ends[direction].outbox.removeFirst(sent)
                sessions[place].ends[direction].isRetrying = true
                timeline.heap.push(
                    .sessionRetry(session: place, serial: serial, direction: direction, attempt: attempt + 1), at: at.nanoseconds)
                return
            case .lost:
                // Losing the connection also closed the session.
                return
            }
        }
        sessions[place].ends[direction].outbox.removeFirst(sent)
    }

    /// - Parameter deliver: hands an event to a node, which may use the transport before the call returns.
    func sessionItemArrives(_ arrival: SimulatorEvent.SessionArrival, deliver: (Event, SimulatedHost) -> Void) {
        let place = arrival.session
        guard sessions.holds(place, serial: arrival.serial) else { return }
        let receiver = 1 - arrival.direction
        let end = sessions[place].ends[receiver]
        let host = hosts[end.host]
        guard host.isUp, host.processID == arrival.toProcessID, !end.isClosed else { return }
        switch arrival.item {
        case .open:
            let id = SessionID(.peer, host.nextPeerSession)
            host.nextPeerSession += 1
            sessions[place].ends[receiver].id = id
            sessions[place].ends[receiver].processID = host.processID
            host.sessions[id] = SimulatedHost.SessionEnd(session: place, end: receiver)
            timeline.trace.record(.sessionOpened, host: host.index, at: clock.now)
            deliver(.sessionOpened(id, from: hosts[sessions[place].ends[arrival.direction].host].address), host)
        case .bytes(let bytes):
            guard let id = end.id else { return }
            receive(bytes, of: id, place: place, serial: arrival.serial, receiver: receiver, at: host, deliver: deliver)
        case .finish:
            guard let id = end.id else { return }
            sessions[place].ends[arrival.direction].finishArrived = true
            timeline.trace.record(.sessionFinished, host: host.index, at: clock.now)
            deliver(.sessionFinished(id), host)
            if sessions.holds(place, serial: arrival.serial), sessions[place].ends.allSatisfy(\.finishArrived) {
                for end in 0..<2 { closeEnd(end, of: place, notifiesPeer: false) }
                _ = removeIfOver(place)
            }
        case .reset:
            guard let id = end.id else { return }
            closeEnd(receiver, of: place, notifiesPeer: false)
            _ = removeIfOver(place)
            timeline.trace.record(.sessionLost, host: host.index, at: clock.now)
            deliver(.sessionLost(id), host)
        }
    }

    /// Delivers bytes, split into two or three pieces one time in four, because a stream does not preserve write boundaries.
    private func receive(
        _ bytes: [UInt8], of id: SessionID, place: Int, serial: UInt64, receiver: Int, at host: SimulatedHost,
        deliver: (Event, SimulatedHost) -> Void
    ) {
        referee.metrics.deliveredBytes += UInt64(bytes.count)
        timeline.trace.record(.sessionBytes, host: host.index, at: clock.now, bytes: bytes)
        guard bytes.count > 1, sessions[place].random.below(4) == 0 else {
            referee.metrics.deliveredMessages += 1
            deliver(.sessionReceived(id, bytes: bytes), host)
            return
        }
        var start = 0
        for _ in 0..<2 where start < bytes.count {
            let end = start + 1 + sessions[place].random.below(bytes.count - start)
            referee.metrics.deliveredMessages += 1
            deliver(.sessionReceived(id, bytes: Array(bytes[start..<end])), host)
            start = end
            // The node may have reset the session because of the first piece.
            guard sessions.holds(place, serial: serial), !sessions[place].ends[receiver].isClosed else { return }
        }
        guard start < bytes.count else { return }
        referee.metrics.deliveredMessages += 1
        deliver(.sessionReceived(id, bytes: Array(bytes[start...])), host)
    }

    // MARK: Ends

    /// Closes one end if it is open. If `notifiesPeer` is true, its process is notified that the session was lost.
    func closeEnd(_ end: Int, of place: Int, notifiesPeer: Bool) {
        let closing = sessions[place].ends[end]
        guard !closing.isClosed else { return }
        sessions[place].ends[end].isClosed = true
        let host = hosts[closing.host]
        guard let id = closing.id, host.isUp, host.processID == closing.processID else { return }
        host.sessions[id] = nil
        if notifiesPeer {
            timeline.heap.push(.transportEvent(host: host.index, processID: host.processID, .sessionLost(id)), at: clock.now.nanoseconds)
        }
    }

    /// Removes a session once both ends are closed. Returns true if it did.
    private func removeIfOver(_ place: Int) -> Bool {
        guard sessions[place].ends.allSatisfy(\.isClosed) else { return false }
        let connection = sessions[place].connection
        if let position = connections[connection].sessions.firstIndex(of: place) { connections[connection].sessions.remove(at: position) }
        sessions.remove(place)
        return true
    }

    /// Closes a dead process's ends of its sessions, without notifying the peers.
    func abandonSessions(of host: SimulatedHost) {
        for index in host.connections {
            for place in connections[index].sessions {
                for end in 0..<2 where sessions[place].ends[end].host == host.index { sessions[place].ends[end].isClosed = true }
                _ = removeIfOver(place)
            }
        }
        host.sessions = [:]
    }
}
