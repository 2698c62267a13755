import CNgtcp2
import Glibc
import PatinaIO
import PatinaProtocol

/// One QUIC connection: its `ngtcp2_conn`, TLS session, streams and timer.
final class QUICConnection {
    enum Role { case client, server }
    enum Phase { case handshaking, established, ended }

    unowned let endpoint: QUICEndpoint
    let role: Role
    let remote: Address
    /// The local address that the peer knows, if the socket is bound to the wildcard address. Nil lets the kernel choose.
    let source: Address?
    /// The destination ID of the client's first packet: random, and known to both ends.
    let originalID: ConnectionID
    let startedAt: Instant
    let path: NetworkPath
    let handle: OpaquePointer
    let tls: TLSSession
    private let largestPacket: Int
    private let target: CallbackTarget

    var peer: QUICPeer?
    /// Set if this is an enrollment connection. A server learns that from the ClientHello.
    var enrollment: EnrollmentExchange?
    /// The client has returned a Retry token.
    private(set) var isAddressValidated = false
    var phase = Phase.handshaking
    var establishedAt: Instant
    /// The connection IDs that this end has issued.
    private(set) var localIDs: [ConnectionID] = []
    /// The handshake is complete at this end, so data can be sent.
    private(set) var hasCompleted = false
    /// The handshake is confirmed: the server has also accepted the client's certificate.
    private(set) var hasConfirmed = false
    /// ngtcp2 has left its handshake state. A client does so only in its first write after `hasCompleted`.
    var hasLeftHandshake = false
    /// This end has written packets since the handshake completed.
    var hasSentFinished = false
    /// The peer sent a stateless reset, because it no longer knows this connection.
    var wasReset = false
    /// The connection may have something to write.
    var isDirty = false

    var streams: [Int64: SendStream] = [:]
    /// The outgoing streams that carry messages.
    var lanes: [SendStream] = []
    /// The incoming streams that carry messages.
    var incoming: [Int64: MessageReader] = [:]
    /// The bytes of incomplete incoming messages.
    var assembledBytes = 0 {
        didSet { endpoint.assembledBytes += assembledBytes - oldValue }
    }
    var updates = UpdateReader()
    var refusedStreams: Set<Int64> = []
    var shutdowns: [Int64] = []
    var readyLanes = Queue<SendStream>()
    var readySessions = Queue<SendStream>()
    var parked: [SendStream] = []
    var sessionsTurn = false
    /// Limits the unacknowledged bytes of each session.
    var sessionWindow = DelayWindow()
    var largestDatagram = 0
    /// Datagrams that repeat a message. They are sent after everything else.
    var copies = Queue<(bytes: [UInt8], expiry: Instant)>()
    /// Sessions on this connection, and those of them that the peer opened.
    var sessionCount = 0
    var remoteSessionCount = 0
    /// The outgoing messages that are not acknowledged yet.
    var messageCount = 0
    private var timer: (deadline: Deadline, at: Instant)?
    var liveness = Liveness()
    /// Set while sent data is unacknowledged.
    var silence: Silence?
    var keepAlive = KeepAlive()

    var isUsable: Bool { hasCompleted && phase != .ended }

    /// The space for one outgoing UDP payload. With more than the minimum during the handshake, ngtcp2 before 1.23 can pad a datagram with
    /// a packet that is too short to protect, and then aborts.
    var packetCapacity: Int { (role == .server ? hasCompleted : hasConfirmed) ? largestPacket : Int(NGTCP2_MAX_UDP_PAYLOAD_SIZE) }

    /// Why the peer closed the connection. The reason phrase lives as long as this connection.
    var peerCloseReason: ngtcp2_ccerr { ngtcp2_conn_get_ccerr(handle).pointee }

    /// The latest RTT sample, in nanoseconds. Each acknowledgement of something new gives another one.
    var latestRoundTrip: UInt64 {
        var information = ngtcp2_conn_info()
        ngtcp2_conn_get_conn_info_versioned(handle, NGTCP2_CONN_INFO_VERSION, &information)
        return information.latest_rtt
    }

    /// Starts connecting to `remote`.
    /// - Parameter source: the local address to connect from; nil lets the kernel choose.
    convenience init(
        connecting remote: Address, from source: Address?, path: NetworkPath, enrollment: EnrollmentExchange? = nil,
        endpoint: QUICEndpoint, now: Instant
    ) throws(QUICError) {
        let original = ConnectionID.random()
        try self.init(
            role: .client, remote: remote, source: source, original: original, path: path, enrollment: enrollment, endpoint: endpoint,
            now: now
        ) { target, settings, parameters throws(QUICError) in
            var handle: OpaquePointer?
            var destination = original.cid
            var source = ConnectionID.random().cid
            var table = QUICConnection.callbacks
            let result = ngtcp2_conn_client_new_versioned(
                &handle, &destination, &source, path.pointer, NGTCP2_PROTO_VER_V1, NGTCP2_CALLBACKS_VERSION, &table,
                NGTCP2_SETTINGS_VERSION, &settings, NGTCP2_TRANSPORT_PARAMS_VERSION, &parameters, nil, target.opaque)
            return try (QUICConnection.made("ngtcp2_conn_client_new", handle, result), [ConnectionID(source)])
        }
    }

    /// Accepts a connection from a client's Initial packet, whose header is `header`.
    /// - Parameter proof: the original destination connection ID, from a verified Retry token.
    convenience init(
        accepting header: ngtcp2_pkt_hd, proof: ngtcp2_cid?, from remote: Address, to source: Address?, path: NetworkPath,
        endpoint: QUICEndpoint, now: Instant
    ) throws(QUICError) {
        try self.init(
            role: .server, remote: remote, source: source, original: ConnectionID(proof ?? header.dcid), path: path,
            enrollment: nil, endpoint: endpoint, now: now
        ) { target, settings, parameters throws(QUICError) in
            var handle: OpaquePointer?
            var destination = header.scid
            var own = ConnectionID.random().cid
            parameters.original_dcid = proof ?? header.dcid
            parameters.original_dcid_present = 1
            if proof != nil {
                parameters.retry_scid = header.dcid
                parameters.retry_scid_present = 1
                (settings.token, settings.tokenlen, settings.token_type) = (header.token, header.tokenlen, NGTCP2_TOKEN_TYPE_RETRY)
            }
            parameters.stateless_reset_token_present = 1
            withUnsafeMutableBytes(of: &parameters.stateless_reset_token) { endpoint.writeResetToken($0, for: &own) }
            var table = QUICConnection.callbacks
            let result = ngtcp2_conn_server_new_versioned(
                &handle, &destination, &own, path.pointer, header.version, NGTCP2_CALLBACKS_VERSION, &table,
                NGTCP2_SETTINGS_VERSION, &settings, NGTCP2_TRANSPORT_PARAMS_VERSION, &parameters, nil, target.opaque)
            return try (
                QUICConnection.made("ngtcp2_conn_server_new", handle, result), [ConnectionID(own), ConnectionID(header.dcid)]
            )
        }
        isAddressValidated = proof != nil
    }

    private init(
        role: Role, remote: Address, source: Address?, original: ConnectionID, path: NetworkPath, enrollment: EnrollmentExchange?,
        endpoint: QUICEndpoint, now: Instant,
        make: (CallbackTarget, inout ngtcp2_settings, inout ngtcp2_transport_params) throws(QUICError) -> (OpaquePointer, [ConnectionID])
    ) throws(QUICError) {
        let configuration = endpoint.configuration
        // A server needs no estimate: ngtcp2 repeats its response once when the client repeats its first packet.
        let retry = HandshakeRetry.delay(roundTrip: role == .client ? endpoint.expectedRoundTrip(remote) : nil)
        var settings = QUICConnection.settings(configuration, retry: retry, now: now)
        var parameters = QUICConnection.parameters(configuration)
        enrollment?.restrict(&parameters)
        let target = CallbackTarget()
        let (handle, ids) = try make(target, &settings, &parameters)
        target.handle = handle
        do {
            tls = try TLSSession(
                endpoint.tls, dialling: role == .client ? remote.host : nil, isEnrolling: enrollment != nil, target: target)
        } catch {
            ngtcp2_conn_del(handle)
            throw error
        }
        ngtcp2_conn_set_tls_native_handle(handle, UnsafeMutableRawPointer(tls.handle))
        self.endpoint = endpoint
        self.role = role
        self.enrollment = enrollment
        self.remote = remote
        self.source = source
        self.path = path
        self.handle = handle
        self.target = target
        originalID = original
        startedAt = now
        establishedAt = now
        largestPacket = settings.max_tx_udp_payload_size
        target.connection = self
        for id in ids { adopt(id) }
    }

    // The `ngtcp2_conn` must be freed before the TLS session that it points to.
    deinit { ngtcp2_conn_del(handle) }

    private static func made(_ call: String, _ handle: OpaquePointer?, _ result: CInt) throws(QUICError) -> OpaquePointer {
        guard result == 0, let handle else { throw .library(call: call, reason: libraryError(result)) }
        return handle
    }

    private static func settings(_ configuration: QUICConfiguration, retry: Duration, now: Instant) -> ngtcp2_settings {
        var settings = ngtcp2_settings()
        ngtcp2_settings_default_versioned(NGTCP2_SETTINGS_VERSION, &settings)
        // Never set `qlog_write`: it overflows the stack in Debian 12's backport (CVE-2026-40170).
        settings.initial_ts = now.timestamp
        // The first probe timeout is three times this value (RFC 9002, section 6.2.2). The first sample replaces it.
        settings.initial_rtt = UInt64(retry.nanoseconds / 3)
        settings.handshake_timeout = UInt64(configuration.connectTimeout.nanoseconds)
        if let size = configuration.maximumMTU {
            settings.max_tx_udp_payload_size = size
            settings.no_tx_udp_payload_size_shaping = 1
            settings.no_pmtud = 1
        }
        return settings
    }

    private static func parameters(_ configuration: QUICConfiguration) -> ngtcp2_transport_params {
        var parameters = ngtcp2_transport_params()
        ngtcp2_transport_params_default_versioned(NGTCP2_TRANSPORT_PARAMS_VERSION, &parameters)
        parameters.initial_max_stream_data_bidi_local = UInt64(configuration.streamWindow)
        parameters.initial_max_stream_data_bidi_remote = UInt64(configuration.streamWindow)
        parameters.initial_max_stream_data_uni = UInt64(configuration.streamWindow)
        parameters.initial_max_data = UInt64(configuration.connectionWindow)
        parameters.initial_max_streams_bidi = UInt64(configuration.sessionStreams)
        parameters.initial_max_streams_uni = UInt64(configuration.laneAllowance)
        parameters.max_idle_timeout = UInt64(configuration.idleTimeout.nanoseconds)
        parameters.max_datagram_frame_size = 65_535
        parameters.disable_active_migration = 1
        return parameters
    }

    // MARK: connection IDs

    private func adopt(_ id: ConnectionID) {
        localIDs.append(id)
        endpoint.routes[id] = .open(self)
    }

    /// Issues a new connection ID when ngtcp2 asks for one.
    func giveOutConnectionID(_ id: UnsafeMutablePointer<ngtcp2_cid>, token: UnsafeMutablePointer<UInt8>, count: Int) -> CInt {
        id.pointee = randomCID(count: count)
        endpoint.writeResetToken(UnsafeMutableRawBufferPointer(start: token, count: 16), for: id)
        adopt(ConnectionID(id.pointee))
        return 0
    }

    func withdrawConnectionID(_ id: ConnectionID) {
        localIDs.removeAll { $0 == id }
        endpoint.routes.removeValue(forKey: id)
    }

    // MARK: handshake

    /// A client is authenticated from here on, and its data may follow in this same packet.
    func handshakeCompleted() {
        hasCompleted = true
        guard role == .server, enrollment == nil else { return }
        endpoint.counters.halfOpen -= 1
        peer = endpoint.peer(at: remote)
    }

    func handshakeConfirmed() { hasConfirmed = true }

    // MARK: reading and time

    /// Passes one UDP payload to ngtcp2. Returns zero or an error code.
    func read(_ packet: UnsafeRawBufferPointer, now: Instant) -> CInt {
        let answer = silence?.hasProbed == true ? latestRoundTrip : nil
        // A new RTT sample shows that the path responds, at least to small packets.
        defer { if let answer, answer != latestRoundTrip { silence = nil } }
        var information = ngtcp2_pkt_info()
        let result = ngtcp2_conn_read_pkt_versioned(
            handle, path.pointer, NGTCP2_PKT_INFO_VERSION, &information, packet.baseAddress?.assumingMemoryBound(to: UInt8.self),
            packet.count, now.timestamp)
        guard result == 0, !shutdowns.isEmpty else { return result }
        let ids = shutdowns
        shutdowns.removeAll()
        for id in ids { shutDownStream(id) }
        return result
    }

    /// Arms the timer for the next deadline. If an earlier timer is armed, the new deadline is picked up when that one fires.
    func armTimer(now: Instant) {
        let expiry = ngtcp2_conn_get_expiry(handle)
        guard expiry != .max, phase != .ended else { return }
        var at = max(Instant(nanoseconds: Int64(clamping: expiry)), now)
        if let probeDue { at = min(at, max(probeDue, now)) }
        if keepAlive.period != nil, keepAlive.overdueAt > now { at = min(at, keepAlive.overdueAt) }
        if let timer {
            if timer.at <= at { return }
            timer.deadline.cancel()
        }
        // A strong capture: a weak reference would permanently slow down access to the object, and closing the connection cancels this
        // timer.
        let deadline = endpoint.loop.schedule(at: at) { [self] in
            timer = nil
            endpoint.timerFired(self)
        }
        timer = (deadline, at)
    }

    func cancelTimer() {
        timer?.deadline.cancel()
        timer = nil
    }

    /// Handles an expired timer. Returns zero if the connection is still alive.
    func handleExpiry(now: Instant) -> CInt {
        probeIfSilent(now: now)
        guard ngtcp2_conn_get_expiry(handle) <= now.timestamp else { return 0 }
        return ngtcp2_conn_handle_expiry(handle, now.timestamp)
    }
}

extension ngtcp2_ccerr {
    /// The application chose the code, not QUIC.
    var isOfApplication: Bool { type == NGTCP2_CCERR_TYPE_APPLICATION }
}

/// The description of an ngtcp2 error code.
func libraryError(_ code: CInt) -> String { ngtcp2_strerror(code).map { String(cString: $0) } ?? "error \(code)" }
