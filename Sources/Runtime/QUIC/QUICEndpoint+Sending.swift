import CNgtcp2
import PatinaIO
import PatinaProtocol

/// The operations that the endpoint's owner calls to send data.
extension QUICEndpoint {
    /// Sends an unreliable datagram of at most `limits.datagramBytes`; a longer one is dropped and counted.
    public func sendDatagram(to address: Address, _ bytes: [UInt8]) {
        loop.preconditionCurrent()
        guard !isClosing, bytes.count <= configuration.limits.datagramBytes else {
            counters.datagramsDropped += 1
            return
        }
        let peer = peer(at: address)
        guard peer.datagrams.count < configuration.queuedDatagrams else {
            counters.datagramsDropped += 1
            return
        }
        peer.datagrams.append(bytes)
        flush(peer)
    }

    /// Sends a message: delivered whole or not at all, in any order among others. At most `limits.messageBytes`.
    /// Dropped and counted when it is longer, or when the queue for the peer is full.
    public func sendMessage(to address: Address, _ bytes: [UInt8]) {
        loop.preconditionCurrent()
        guard bytes.count <= configuration.limits.messageBytes else {
            counters.messagesRefused += 1
            warn("a message of \(bytes.count) bytes for \(address) is over the limit of \(configuration.limits.messageBytes)")
            return
        }
        let peer = isClosing ? nil : peer(at: address)
        guard let peer, peer.messages.count < configuration.queuedMessages, peer.hasCapacity(for: bytes.count + MessageLane.headerBytes)
        else {
            counters.messagesDropped += 1
            return
        }
        peer.messages.append(bytes, now: checkedAt)
        peer.bytes += bytes.count + MessageLane.headerBytes
        flush(peer)
    }

    /// Sends a datagram that repeats the preceding message. It never shares a packet with that message, and never opens a connection.
    func sendCopy(to address: Address, _ bytes: [UInt8]) {
        loop.preconditionCurrent()
        guard !isClosing, bytes.count <= configuration.limits.datagramBytes, let connection = peers[address]?.active,
            connection.phase == .established, connection.copies.count < QUICConfiguration.queuedCopies
        else {
            counters.datagramsDropped += 1
            return
        }
        connection.copies.append((bytes, .now + configuration.copyLifetime))
        markDirty(connection)
    }

    /// Opens a session under an unused ID of the caller's choice (`initiator == .node`). A failure is reported as `sessionLost`.
    public func openSession(_ session: SessionID, to address: Address) {
        loop.preconditionCurrent()
        precondition(session.initiator == .node, "only the endpoint assigns IDs to sessions that peers open")
        precondition(sessions[session] == nil, "session \(session.number) is open already")
        counters.sessionsOpened += 1
        let peer = isClosing ? nil : peer(at: address)
        guard let peer, peer.waitingSessions.count < configuration.queuedSessions else {
            counters.sessionsLost += 1
            note(.sessionLost(session))
            return
        }
        let stream = SendStream(purpose: .session(session), isFinished: false)
        stream.buffer.append([], after: .session)
        peer.bytes += stream.buffer.unacknowledged
        sessions[session] = QUICSession(id: session, peer: peer, stream: stream, connection: nil)
        peer.waitingSessions.append(stream)
        flush(peer)
    }

    /// Writes to a session, in order. Does nothing if the session is closed or finished. If the peer stops reading until `queuedBytes` are
    /// queued, the session is reset and reported as lost.
    public func writeSession(_ session: SessionID, _ bytes: [UInt8]) {
        loop.preconditionCurrent()
        guard let entry = sessions[session], !entry.stream.isFinished, !bytes.isEmpty else { return }
        guard entry.peer.hasCapacity(for: bytes.count) else {
            drop(entry)
            counters.sessionsLost += 1
            note(.sessionLost(session))
            return
        }
        entry.stream.buffer.append(bytes)
        entry.peer.bytes += bytes.count
        write(entry)
    }

    /// Closes the sending direction of a session. The peer may still write.
    public func finishSession(_ session: SessionID) {
        loop.preconditionCurrent()
        guard let entry = sessions[session], !entry.stream.isFinished else { return }
        entry.stream.isFinished = true
        write(entry)
    }

    /// Aborts a session in both directions. No further events are reported for it.
    public func resetSession(_ session: SessionID) {
        loop.preconditionCurrent()
        muteSession(session)
        if let entry = sessions[session] { drop(entry) }
    }

    private func write(_ entry: QUICSession) {
        guard let connection = entry.connection else { return }
        connection.makeReady(entry.stream)
        markDirty(connection)
    }

    private func drop(_ entry: QUICSession) {
        sessions.removeValue(forKey: entry.id)
        entry.stream.isAbandoned = true
        if let connection = entry.connection {
            // The queued bytes are released when ngtcp2 closes the stream.
            connection.shutDownStream(entry.stream.id)
            markDirty(connection)
        } else {
            entry.peer.bytes -= entry.stream.buffer.unacknowledged
        }
    }

    func peer(at address: Address) -> QUICPeer {
        if let known = peers[address] { return known }
        let peer = QUICPeer(address: address, endpoint: self)
        peers[address] = peer
        return peer
    }

    /// Sends a peer's queued data over its active connection, or connects first.
    func flush(_ peer: QUICPeer) {
        closeExpiring(of: peer)
        if let active = peer.active {
            active.liveness.isInUse = true
            markDirty(active)
        } else if peer.connections.isEmpty {
            connect(peer)
        }
    }
}
