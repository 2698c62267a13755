import CNgtcp2
import Glibc
import PatinaProtocol

/// Batches the packets for one peer into as few system calls as possible. A batch is a run of equal-sized packets, of which the last may be
/// shorter.
struct PacketBatch {
    private let endpoint: QUICEndpoint
    private let connection: QUICConnection
    private var start = 0
    private var end = 0
    private var segment = 0
    private var packets = 0
    /// The bytes added since the batch was created.
    private(set) var total = 0

    /// The largest UDP payload over IPv4, and so the most that one batch can hold.
    static let capacity = 65_507

    init(_ connection: QUICConnection) {
        self.connection = connection
        endpoint = connection.endpoint
    }

    /// Returns the buffer for one more packet of at most `size` bytes.
    mutating func reserve(for size: Int) -> UnsafeMutablePointer<UInt8> {
        if end + size > PacketBatch.capacity { flush() }
        return endpoint.scratch + end
    }

    mutating func add(_ count: Int) {
        total += count
        if packets > 0, count > segment { sendPending() }
        if packets == 0 { segment = count }
        end += count
        packets += 1
        if count < segment || packets == 64 { flush() }
    }

    mutating func flush() {
        sendPending()
        start = 0
        end = 0
    }

    private mutating func sendPending() {
        guard packets > 0 else { return }
        endpoint.send(
            UnsafeRawBufferPointer(start: endpoint.scratch + start, count: end - start), segment: segment, packets: packets,
            to: connection.path.remote, address: connection.remote, from: connection.source, over: connection.path.socket)
        start = end
        packets = 0
    }
}

extension QUICConnection {
    /// Sends pending data as far as pacing, congestion control and flow control allow. Returns zero or an ngtcp2 error code.
    func write(now: Instant) -> CInt {
        if hasCompleted { feed() }
        updateKeepAlive(now: now)
        // First byte, destination ID, packet number and authentication tag; then type and length of the frame.
        largestDatagram =
            min(
                ngtcp2_conn_get_path_max_tx_udp_payload_size(handle) - (1 + 20 + 4 + 16),
                Int(clamping: ngtcp2_conn_get_remote_transport_params(handle)?.pointee.max_datagram_frame_size ?? 0)) - 3
        var batch = PacketBatch(self)
        let quantum = max(ngtcp2_conn_get_send_quantum(handle), 10 * packetCapacity)
        var failure: CInt = 0
        // Only congestion control may cut the handshake short, or `hasSentFinished` could be set after Initial packets alone.
        while batch.total < quantum || !hasSentFinished {
            let destination = batch.reserve(for: packetCapacity)
            var written = withProbe { writePacket(to: destination, now: now) }
            if written == 0 { written = writeCopy(to: destination, now: now) }
            if written == 0 { break }
            if written < 0 {
                failure = CInt(written)
                break
            }
            batch.add(written)
        }
        batch.flush()
        // Pacing from the very first packet would hold back the second flight of the handshake.
        if batch.total > 0, hasCompleted, failure == 0 {
            ngtcp2_conn_update_pkt_tx_time(handle, now.timestamp)
            hasSentFinished = true
        }
        return failure
    }

    /// Moves the peer's queued sessions and messages onto streams, within the peer's limits, if this is its active connection.
    private func feed() {
        guard let peer, peer.active === self else { return }
        while let stream = peer.waitingSessions.first {
            if stream.isAbandoned {
                peer.waitingSessions.popFirst()
                continue
            }
            guard sessionCount - remoteSessionCount < endpoint.configuration.sessionStreams,
                ngtcp2_conn_get_streams_bidi_left(handle) > 0, ngtcp2_conn_open_bidi_stream(handle, &stream.id, nil) == 0
            else { break }
            peer.waitingSessions.popFirst()
            streams[stream.id] = stream
            sessionCount += 1
            endpoint.sessionConnected(stream, on: self)
            makeReady(stream)
        }
        // The two sizes take turns, so that neither starves the other.
        while !peer.messages.isEmpty {
            let (small, large) = (feed(.small, from: peer), feed(.large, from: peer))
            if !small, !large { break }
        }
        guard !parked.isEmpty, ngtcp2_conn_get_max_data_left(handle) > 0 else { return }
        let waiting = parked
        parked.removeAll(keepingCapacity: true)
        for stream in waiting where !stream.isAbandoned {
            if ngtcp2_conn_get_max_stream_data_left(handle, stream.id) > 0 { makeReady(stream) } else { parked.append(stream) }
        }
    }

    /// Moves the next message of this size onto a lane. Returns false if there is none, or no space for it.
    private func feed(_ size: MessageQueue.Size, from peer: QUICPeer) -> Bool {
        guard peer.messages.has(size), messageCount < endpoint.configuration.messagesUnderWay, ngtcp2_conn_get_max_data_left(handle) > 0
        else { return false }
        // Large messages leave the last lane to small ones.
        let usable = max(1, endpoint.configuration.messageLanes - (size == .large ? 1 : 0))
        guard let lane = laneWithCapacity(peer, amongFirst: usable), let bytes = peer.messages.popFirst(size) else { return false }
        messageCount += 1
        lane.buffer.append(message: bytes)
        lane.lane.append(endingAt: lane.buffer.end)
        makeReady(lane)
        return true
    }

    /// The unsent bytes that a lane may hold. Further messages stay in the peer's queue, since another lane may become free first.
    private static let laneBytes: UInt64 = 65_536

    /// The lane for the next message: an idle one, else a new one, else the least loaded one if it is not full.
    private func laneWithCapacity(_ peer: QUICPeer, amongFirst usable: Int) -> SendStream? {
        let least = lanes.prefix(usable).filter { !$0.isAbandoned }.min { ($0.buffer.unsent, $0.id) < ($1.buffer.unsent, $1.id) }
        if let least, least.buffer.unsent == 0 { return least }
        if lanes.count < usable, ngtcp2_conn_get_streams_uni_left(handle) > 0 {
            let lane = SendStream(purpose: .messages, isFinished: false)
            if ngtcp2_conn_open_uni_stream(handle, &lane.id, nil) == 0 {
                lane.buffer.append([], after: .messages)
                peer.bytes += lane.buffer.unacknowledged
                lanes.append(lane)
                streams[lane.id] = lane
                return lane
            }
        }
        guard let least, least.buffer.unsent < QUICConnection.laneBytes else { return nil }
        return least
    }

    /// Writes `bytes` as the whole content of an open stream.
    func send(_ bytes: [UInt8], asStream id: Int64) {
        let stream = SendStream(purpose: .single, isFinished: true)
        stream.id = id
        stream.buffer.append(bytes)
        peer?.bytes += bytes.count
        streams[id] = stream
        makeReady(stream)
        endpoint.markDirty(self)
    }

    /// Queues a stream that has something to write.
    func makeReady(_ stream: SendStream) {
        guard !stream.isReady, stream.hasWork else { return }
        stream.isReady = true
        switch stream.purpose {
        case .messages, .single: readyLanes.append(stream)
        case .session: readySessions.append(stream)
        }
    }

    /// Fills one packet with datagrams, then with streams: lanes and sessions in turn.
    private func writePacket(to destination: UnsafeMutablePointer<UInt8>, now: Instant) -> Int {
        sessionsTurn.toggle()
        while true {
            let written: Int
            if hasCompleted, let datagram = nextDatagram() {
                written = writeDatagram(datagram, to: destination, endsPacket: false, now: now.timestamp) { peer?.datagrams.popFirst() }
            } else if hasCompleted, hasSpaceForData, let stream = nextStream() {
                written = writeStream(stream, to: destination, now: now)
            } else {
                var information = ngtcp2_pkt_info()
                return ngtcp2_conn_writev_stream_versioned(
                    handle, nil, NGTCP2_PKT_INFO_VERSION, &information, destination, packetCapacity, nil, 0, -1, nil, 0, now.timestamp)
            }
            switch CInt(truncatingIfNeeded: written) {
            case NGTCP2_ERR_WRITE_MORE, NGTCP2_ERR_STREAM_DATA_BLOCKED, NGTCP2_ERR_STREAM_SHUT_WR, NGTCP2_ERR_STREAM_NOT_FOUND:
                continue
            default:
                return written
            }
        }
    }

    /// The first queued datagram that fits the path and the peer's limit. Larger ones are dropped, or they would block the queue.
    private func nextDatagram() -> [UInt8]? {
        guard let peer, peer.active === self, !peer.datagrams.isEmpty else { return nil }
        while let datagram = peer.datagrams.first {
            if datagram.count <= largestDatagram { return datagram }
            peer.datagrams.popFirst()
            endpoint.counters.datagramsDropped += 1
        }
        return nil
    }

    /// Writes a packet with the next copy. Returns zero if there is none, or if pacing or congestion control holds it back.
    private func writeCopy(to destination: UnsafeMutablePointer<UInt8>, now: Instant) -> Int {
        while let copy = copies.first {
            if now < copy.expiry, copy.bytes.count <= largestDatagram, hasSpaceForData {
                return writeDatagram(copy.bytes, to: destination, endsPacket: true, now: now.timestamp) { copies.popFirst() }
            }
            copies.popFirst()
            endpoint.counters.datagramsDropped += 1
        }
        return 0
    }

    /// - Parameter dequeue: called if the datagram is in the packet.
    private func writeDatagram(
        _ datagram: [UInt8], to destination: UnsafeMutablePointer<UInt8>, endsPacket: Bool, now: UInt64, dequeue: () -> Void
    ) -> Int {
        var information = ngtcp2_pkt_info()
        var accepted: CInt = 0
        let written = datagram.withUnsafeBufferPointer { bytes in
            var vector = ngtcp2_vec(base: UnsafeMutablePointer(mutating: bytes.baseAddress), len: bytes.count)
            // ngtcp2 asserts that no vector is empty, so an empty datagram has no vectors.
            return ngtcp2_conn_writev_datagram_versioned(
                handle, nil, NGTCP2_PKT_INFO_VERSION, &information, destination, packetCapacity, &accepted,
                endsPacket ? 0 : UInt32(NGTCP2_WRITE_DATAGRAM_FLAG_MORE), 0, &vector, bytes.isEmpty ? 0 : 1, now)
        }
        if accepted != 0 {
            dequeue()
            endpoint.counters.datagramsSent += 1
        }
        return written
    }

    /// The next stream to write. Streams with nothing left to write are removed from their queue.
    private func nextStream() -> SendStream? {
        let session = nextSession()
        let lane = firstWithWork(&readyLanes)
        return sessionsTurn ? session ?? lane : lane ?? session
    }

    /// The next session with work and with space in its window. An acknowledgement opens the window and causes another write.
    private func nextSession() -> SendStream? {
        for _ in 0..<readySessions.count {
            guard let session = firstWithWork(&readySessions) else { break }
            if session.buffer.inFlight < sessionWindow.bytes { return session }
            rotate(session)
        }
        return nil
    }

    private func firstWithWork(_ queue: inout Queue<SendStream>) -> SendStream? {
        while let stream = queue.first {
            if stream.hasWork { return stream }
            stream.isReady = false
            queue.popFirst()
        }
        return nil
    }

    private func writeStream(_ stream: SendStream, to destination: UnsafeMutablePointer<UInt8>, now: Instant) -> Int {
        let (count, bytes) = stream.buffer.fill(endpoint.vectors)
        let isLast = stream.isFinished && bytes == stream.buffer.unsent
        let flags = UInt32(NGTCP2_WRITE_STREAM_FLAG_MORE) | (isLast ? UInt32(NGTCP2_WRITE_STREAM_FLAG_FIN) : 0)
        var information = ngtcp2_pkt_info()
        var accepted = -1
        let written = ngtcp2_conn_writev_stream_versioned(
            handle, nil, NGTCP2_PKT_INFO_VERSION, &information, destination, packetCapacity, &accepted, flags, stream.id,
            endpoint.vectors.baseAddress, count, now.timestamp)
        if accepted >= 0 {
            stream.buffer.advance(by: accepted)
            if silence == nil { silence = Silence(since: now) }
            if isLast, UInt64(accepted) == bytes { stream.finishSent = true }
        }
        switch CInt(truncatingIfNeeded: written) {
        case NGTCP2_ERR_STREAM_DATA_BLOCKED:
            takeFromQueue(stream)
            parked.append(stream)
        case NGTCP2_ERR_STREAM_SHUT_WR, NGTCP2_ERR_STREAM_NOT_FOUND:
            // The peer sent STOP_SENDING. ngtcp2 closes the stream later, and the owner is notified then.
            takeFromQueue(stream)
        default:
            if written > 0 { rotate(stream) }
        }
        return written
    }

    private func takeFromQueue(_ stream: SendStream) {
        stream.isReady = false
        switch stream.purpose {
        case .messages, .single: readyLanes.popFirst()
        case .session: readySessions.popFirst()
        }
    }

    /// After a full packet, moves the stream to the back of its queue.
    private func rotate(_ stream: SendStream) {
        switch stream.purpose {
        case .messages, .single: if readyLanes.count > 1, let stream = readyLanes.popFirst() { readyLanes.append(stream) }
        case .session: if readySessions.count > 1, let stream = readySessions.popFirst() { readySessions.append(stream) }
        }
    }

    /// The longest reason in a CONNECTION_CLOSE frame.
    private static let reasonBytes = 200

    /// The CONNECTION_CLOSE packet for the peer; nil if none can be sent.
    func closePacket(_ end: ConnectionEnd, now: Instant) -> [UInt8]? {
        var error = ngtcp2_ccerr()
        ngtcp2_ccerr_default(&error)
        var reason: [UInt8] = []
        let code: UInt64
        switch end {
        case .closed(let application, let words):
            code = application
            reason = Array(words.utf8.prefix(Self.reasonBytes))
        case .failed(let library):
            code = 0
            if library == NGTCP2_ERR_CRYPTO {
                reason = Array((tls.violation?.description ?? tls.refusal?.description ?? "").utf8.prefix(Self.reasonBytes))
            } else {
                ngtcp2_ccerr_set_liberr(&error, library, nil, 0)
            }
        case .closedByPeer, .reset, .idle, .unanswered, .dropped:
            return nil
        }
        var packet = [UInt8](repeating: 0, count: 1_500)
        let written = reason.withUnsafeBufferPointer { words in
            if case .closed = end {
                ngtcp2_ccerr_set_application_error(&error, code, words.baseAddress, words.count)
            } else if case .failed(NGTCP2_ERR_CRYPTO) = end {
                ngtcp2_ccerr_set_tls_alert(&error, ngtcp2_conn_get_tls_alert(handle), words.baseAddress, words.count)
                if let code = tls.violation?.code ?? tls.closeCode?.rawValue { error.error_code = code }
            }
            var information = ngtcp2_pkt_info()
            return ngtcp2_conn_write_connection_close_versioned(
                handle, nil, NGTCP2_PKT_INFO_VERSION, &information, &packet, packet.count, &error, now.timestamp)
        }
        return written > 0 ? Array(packet[..<written]) : nil
    }
}
