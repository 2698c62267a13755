import CNgtcp2
import PatinaProtocol

/// Handlers for stream and datagram events. They run inside ngtcp2's callbacks, so they only record state.
extension QUICConnection {
    func datagramReceived(_ bytes: UnsafeBufferPointer<UInt8>) {
        guard enrollment == nil else { return }
        endpoint.counters.datagramsReceived += 1
        endpoint.note(.datagramReceived(from: remote, bytes: Array(bytes)))
    }

    /// Handles in-order stream data. Flow control credit is returned immediately: session data reaches the owner in this loop iteration,
    /// and message data is bounded by `assemblyBytes`.
    func streamReceived(_ id: Int64, _ bytes: UnsafeBufferPointer<UInt8>, isLast: Bool) {
        if let enrollment { return enrollment.receive(id, bytes, isLast: isLast) }
        ngtcp2_conn_extend_max_offset(handle, UInt64(bytes.count))
        if !isLast { ngtcp2_conn_extend_max_stream_offset(handle, id, UInt64(bytes.count)) }
        if refusedStreams.contains(id) { return }
        if let stream = streams[id] {
            guard !stream.isAbandoned, case .session(let session) = stream.purpose else { return }
            sessionReceived(session, bytes[...], isLast: isLast)
        } else if incoming[id] != nil {
            messagesReceived(id, bytes[...])
        } else if id == updates.stream {
            if !certificateReceived(bytes[...], isLast: isLast) { refuse(id) }
        } else {
            streamBegan(id, bytes, isLast: isLast)
        }
    }

    /// Whether data flows only from the opener (RFC 9000, section 2.1).
    private static func isOneWay(_ id: Int64) -> Bool { id & 2 != 0 }

    /// The first byte of a stream is its `StreamKind`.
    private func streamBegan(_ id: Int64, _ bytes: UnsafeBufferPointer<UInt8>, isLast: Bool) {
        switch bytes.first.flatMap(StreamKind.init) {
        case .messages where Self.isOneWay(id):
            incoming[id] = MessageReader()
            messagesReceived(id, bytes.dropFirst())
        // The limit is doubled because the opener may consider a session closed slightly before this end does.
        case .session where !Self.isOneWay(id) && remoteSessionCount < 2 * endpoint.configuration.sessionStreams:
            let stream = endpoint.acceptSession(on: self)
            guard case .session(let session) = stream.purpose else { preconditionFailure("an accepted session must have a session stream") }
            stream.id = id
            streams[id] = stream
            sessionCount += 1
            remoteSessionCount += 1
            sessionReceived(session, bytes.dropFirst(), isLast: isLast)
        case .certificate where !Self.isOneWay(id) && id > updates.stream:
            if updates.bytes != nil { refuse(updates.stream) }
            (updates.stream, updates.bytes) = (id, [])
            if !certificateReceived(bytes.dropFirst(), isLast: isLast) { refuse(id) }
        case .messages, .session, .certificate, nil:
            refuse(id)
        }
    }

    private func messagesReceived(_ id: Int64, _ bytes: Slice<UnsafeBufferPointer<UInt8>>) {
        guard var reader = incoming.removeValue(forKey: id) else { preconditionFailure("an incoming lane must have a reader") }
        let others = assembledBytes - reader.assembledBytes
        let configuration = endpoint.configuration
        let ofAll = configuration.allAssemblyBytes - (endpoint.assembledBytes - reader.assembledBytes)
        // Bound the memory of incomplete messages, per peer and in total.
        let limit = min(
            configuration.limits.messageBytes, configuration.assemblyBytes - others, max(ofAll, QUICConfiguration.smallMessageBytes))
        reader.read(bytes, limit: limit) { message in
            switch message {
            case .whole(let whole):
                endpoint.counters.messagesReceived += 1
                endpoint.note(.messageReceived(from: remote, bytes: whole))
            case .refused(let length):
                endpoint.counters.messagesRefused += 1
                endpoint.warn(
                    length > configuration.limits.messageBytes
                        ? "a message of \(length) bytes from \(remote) is over the limit of \(limit)"
                        : "dropped a message of \(length) bytes from \(remote) because the receive buffers are full; it will be "
                            + "requested again")
            }
        }
        assembledBytes = others + reader.assembledBytes
        incoming[id] = reader
    }

    private func sessionReceived(_ session: SessionID, _ bytes: Slice<UnsafeBufferPointer<UInt8>>, isLast: Bool) {
        if !bytes.isEmpty { endpoint.note(UnsafeBufferPointer(rebasing: bytes), of: session) }
        if isLast { endpoint.note(.sessionFinished(session)) }
    }

    private func refuse(_ id: Int64) {
        refusedStreams.insert(id)
        shutdowns.append(id)
    }

    private func forgetIncoming(_ id: Int64) { assembledBytes -= incoming.removeValue(forKey: id)?.assembledBytes ?? 0 }

    func streamAcknowledged(_ id: Int64, to offset: UInt64) {
        guard let stream = streams[id] else { return }
        let (inFlight, count) = (stream.buffer.inFlight, stream.buffer.acknowledge(to: offset))
        peer?.bytes -= count
        if case .session = stream.purpose {
            sessionWindow.delivered(count, of: inFlight, after: .nanoseconds(Int64(clamping: latestRoundTrip)))
        }
        let taken = stream.lane.acknowledge(to: offset)
        guard taken > 0 else { return }
        messageCount -= taken
        endpoint.counters.messagesSent += UInt64(taken)
        endpoint.markDirty(self)
    }

    /// The peer reset a stream. A session ends, and an incomplete message is discarded.
    func streamReset(_ id: Int64) {
        forgetIncoming(id)
        guard let stream = streams[id] else { return refuse(id) }
        guard !stream.isAbandoned, case .session(let session) = stream.purpose else { return }
        stream.isAbandoned = true
        shutdowns.append(id)
        endpoint.sessionEnded(session, lost: true)
    }

    func streamClosed(_ id: Int64, cleanly: Bool) {
        let isRemote = ngtcp2_conn_is_local_stream(handle, id) == 0
        if isRemote, !Self.isOneWay(id) { ngtcp2_conn_extend_max_streams_bidi(handle, 1) }
        forgetIncoming(id)
        refusedStreams.remove(id)
        if id == updates.stream { updates.bytes = nil }
        guard let stream = streams.removeValue(forKey: id) else { return }
        if isRemote, case .session = stream.purpose { remoteSessionCount -= 1 }
        lose(stream, cleanly: cleanly)
    }

    /// Removes a stream from the counters, and reports a session as lost unless it ended cleanly.
    private func lose(_ stream: SendStream, cleanly: Bool) {
        switch stream.purpose {
        case .messages:
            messageCount -= stream.lane.count
            endpoint.counters.messagesDropped += UInt64(stream.lane.count)
            lanes.removeAll { $0 === stream }
        case .session(let session):
            sessionCount -= 1
            if !stream.isAbandoned { endpoint.sessionEnded(session, lost: !cleanly) }
        case .single: break
        }
        stream.isAbandoned = true
        peer?.bytes -= stream.buffer.unacknowledged
    }

    /// Drops all streams of a closed connection. Returns whether anything was in flight.
    func abandonStreams() -> Bool {
        let lost = streams.sorted { $0.key < $1.key }.map(\.value)
        let wasUsed = lost.contains { if case .session = $0.purpose { true } else { $0.lane.count > 0 } }
        streams.removeAll()
        for stream in lost { lose(stream, cleanly: false) }
        incoming.removeAll()
        assembledBytes = 0
        readyLanes.removeAll()
        readySessions.removeAll()
        parked.removeAll()
        return wasUsed
    }

    /// Ends a stream abruptly in each direction that it has.
    func shutDownStream(_ id: Int64) {
        // These calls fail only if the stream is already gone, or if memory is exhausted, which the next call reports.
        if Self.isOneWay(id), ngtcp2_conn_is_local_stream(handle, id) == 0 {
            // A full shutdown would reset a direction that does not exist, which the peer treats as a protocol violation.
            _ = ngtcp2_conn_shutdown_stream_read(handle, 0, id, QUICEndpoint.streamRefused)
        } else {
            _ = ngtcp2_conn_shutdown_stream(handle, 0, id, QUICEndpoint.streamRefused)
        }
    }
}
