import PatinaProtocol

/// How a QUIC endpoint authenticates itself and verifies its peers. Paths name PEM files, or DER files if they end in `.der`.
public enum QUICSecurity: Hashable, Sendable {
    /// Mutual TLS. Both sides present a member certificate (`MemberCertificate`) that chains to the CA in `ca`, and the server's
    /// must name the IP address that was dialled. `client` is used for outgoing connections if it has the member name.
    case mutualTLS(certificate: String, key: String, ca: String, client: QUICKeyPair? = nil)
    /// Servers are verified as above, or not at all if `ca` is nil. Clients are not verified.
    case serverTLS(certificate: String, key: String, ca: String?)
    /// Encrypted with an ephemeral certificate, without verifying peers. For tests and trusted networks.
    case plaintext

    /// A warning about the peers that this mode does not authenticate; nil for mutual TLS.
    var authenticationWarning: String? {
        switch self {
        case .mutualTLS: nil
        case .serverTLS(_, _, .some): "does not authenticate clients: any host that can reach it may join"
        case .serverTLS(_, _, nil): "does not authenticate peers: without a CA, any host that can reach it may join"
        case .plaintext: "does not authenticate peers: use plaintext mode only for tests and trusted networks"
        }
    }
}

/// The paths of a certificate, optionally followed by its chain in the same file, and of its private key.
public struct QUICKeyPair: Hashable, Sendable {
    /// Path of the certificate.
    public var certificate: String
    /// Path of the private key.
    public var key: String

    /// - Parameters:
    ///   - certificate: path of the certificate, PEM or `.der`.
    ///   - key: path of the private key, PEM or `.der`.
    public init(certificate: String, key: String) {
        self.certificate = certificate
        self.key = key
    }
}

/// The configuration of a QUIC endpoint. Every limit of the transport is here or in `Limits`.
public struct QUICConfiguration: Hashable, Sendable {
    /// The address of the UDP socket, for both roles. Port 0 lets the system choose.
    public var bind: Address
    /// The source address of outgoing connections. If `bind` does not match it, they use a separate socket that accepts no connections.
    /// Port 0 matches any port and a wildcard any address. Nil means `bind`.
    public var source: Address?
    /// How peers are authenticated.
    public var security: QUICSecurity
    /// The managed credentials at startup.
    package var managed = ManagedCredentials()
    /// False for an endpoint that only makes enrollment requests.
    var acceptsConnections = true
    /// Content by path, which is used at startup instead of the files of `security`.
    var replacedFiles: [String: [UInt8]] = [:]
    /// A connection that receives nothing for this long is lost. Keep-alives are sent at half this interval. At least 100 ms.
    public var idleTimeout = Self.usualIdleTimeout
    public static let usualIdleTimeout = Duration.seconds(30)
    /// Fixes the UDP payload size in bytes, from 1,200 to 65,000, and disables path MTU discovery.
    public var maximumMTU: Int?
    /// `messageBytes` bounds messages in both directions; `datagramBytes` bounds datagrams that are sent.
    public var limits = Limits()
    /// Disables UDP segmentation offload (GSO), so that each packet is passed to the kernel separately.
    public var disableSegmentationOffload = false
    /// The handshake timeout, in both roles.
    public var connectTimeout: Duration = .seconds(5)
    /// The wait after the first failure to connect to a peer; it doubles with each further one.
    public var backoffMinimum: Duration = .milliseconds(100)
    /// The longest wait between two attempts to connect to a peer.
    public var backoffMaximum: Duration = .seconds(10)
    /// The maximum number of connection attempts to one peer in any minute.
    public var attemptsPerMinute = 30
    /// Messages that may wait for one peer. Further ones are dropped and counted.
    public var queuedMessages = 16_384
    /// Bytes of messages, and of session data, that may wait for one peer or for its acknowledgement.
    public var queuedBytes = 64 * 1_024 * 1_024
    /// The same for all peers together.
    public var allQueuedBytes = 1_024 * 1_024 * 1_024
    /// A peer with more than this many bytes queued is slow. Slow peers must leave a quarter of `allQueuedBytes` to the others.
    static let slowPeerBytes = 1_024 * 1_024
    /// A message that has waited this long on an open connection is dropped and counted. Sync has fetched its content by then, or will.
    var messageLifetime = Duration.seconds(5)
    /// Datagrams that may wait for one peer. Further ones are dropped and counted.
    public var queuedDatagrams = 256
    /// The datagram copies that may wait on one connection, and for how long. Others are dropped and counted.
    static let queuedCopies = 16
    var copyLifetime = Duration.milliseconds(50)
    /// Sessions that may wait for one peer. Further ones are lost at once.
    public var queuedSessions = 256
    /// The bytes of incomplete messages from one connection. A message that would exceed this is refused and counted.
    public var assemblyBytes = 64 * 1_024 * 1_024
    /// The same for all connections together. Messages of up to `smallMessageBytes` are always accepted, so that one peer's incomplete
    /// large message cannot block other peers.
    public var allAssemblyBytes = 1_024 * 1_024 * 1_024
    static let smallMessageBytes = 64 * 1_024
    /// Messages that may be in flight to one peer. Further ones wait.
    public var messagesUnderWay = 256
    /// The number of unidirectional streams that carry messages to one peer, so that a long message does not block the others.
    public var messageLanes = 4
    /// The unidirectional streams that a peer may open over a connection's lifetime. This exceeds `messageLanes` so that a peer can replace
    /// a lane; the credit is never returned (see `MessageLane`).
    public var laneAllowance = 16
    /// The sessions that one end may have open with the other. Further ones wait at the opener, or are refused if it ignores the limit.
    public var sessionStreams = 32
    /// The flow control windows of one stream and of one connection, in bytes.
    public var streamWindow = 2 * 1_024 * 1_024
    public var connectionWindow = 8 * 1_024 * 1_024
    /// The maximum number of incomplete incoming handshakes. Further ones are dropped and counted.
    public var halfOpenHandshakes = 256
    /// With this many incomplete handshakes, a new client must first validate its address (QUIC Retry).
    public var halfOpenBeforeRetry = 64
    /// The maximum number of connections, in both roles.
    public var connections = 40_000
    /// This end sends no keep-alives on a connection that is established beyond this number, unless it has sessions or broadcast uses it.
    public var idleConnections = Self.usualIdleConnections
    public static let usualIdleConnections = 2_048
    /// How long a connection is kept alive after broadcast last used it.
    var keepTime = Duration.seconds(3_600)
    /// How long `shutdown()` waits for what is queued to be acknowledged before it closes the connections.
    public var drainTimeout: Duration = .milliseconds(500)

    /// - Parameters:
    ///   - bind: the address of the UDP socket.
    ///   - security: how peers are authenticated.
    public init(bind: Address, security: QUICSecurity) {
        self.bind = bind
        self.security = security
    }

    /// `source`, or nil if `bind` already matches it. One socket is preferable, because a connection then serves both directions.
    var separateSource: Address? {
        guard let source else { return nil }
        let isSameHost = source.isUnspecified || (source.high, source.low) == (bind.high, bind.low)
        return isSameHost && (source.port == 0 || source.port == bind.port) ? nil : source
    }

    /// - Throws: `QUICError.configuration`, naming the value that is out of range.
    func validate() throws(QUICError) {
        func check(_ isValid: Bool, _ reason: String) throws(QUICError) {
            guard isValid else { throw .configuration(reason) }
        }
        let day = Duration.seconds(86_400)
        try check(.milliseconds(100)...day ~= idleTimeout, "idleTimeout is \(idleTimeout), not between 0.1 seconds and a day")
        try check(.milliseconds(10)...day ~= connectTimeout, "connectTimeout is \(connectTimeout), not between 0.01 seconds and a day")
        try check(.milliseconds(1)...day ~= backoffMinimum, "backoffMinimum is \(backoffMinimum), not between 0.001 seconds and a day")
        try check(backoffMinimum...day ~= backoffMaximum, "backoffMaximum is \(backoffMaximum), not between backoffMinimum and a day")
        try check(.zero...day ~= drainTimeout, "drainTimeout is \(drainTimeout), not between zero and a day")
        if let maximumMTU { try check(1_200...65_000 ~= maximumMTU, "maximumMTU is \(maximumMTU), not between 1200 and 65000") }
        try check(attemptsPerMinute >= 1, "attemptsPerMinute is \(attemptsPerMinute), not at least 1")
        try check(1...65_536 ~= messagesUnderWay, "messagesUnderWay is \(messagesUnderWay), not between 1 and 65536")
        try check(1...64 ~= messageLanes, "messageLanes is \(messageLanes), not between 1 and 64")
        try check(messageLanes...1_024 ~= laneAllowance, "laneAllowance is \(laneAllowance), not between messageLanes and 1024")
        try check(1...65_536 ~= sessionStreams, "sessionStreams is \(sessionStreams), not between 1 and 65536")
        try check(1_024...1 << 32 ~= streamWindow, "streamWindow is \(streamWindow), not between 1 KiB and 4 GiB")
        try check(streamWindow...1 << 32 ~= connectionWindow, "connectionWindow is \(connectionWindow), not between streamWindow and 4 GiB")
        try check(
            allQueuedBytes > limits.messageBytes, "allQueuedBytes is \(allQueuedBytes), less than a message of \(limits.messageBytes)")
        try check(queuedBytes > limits.messageBytes, "queuedBytes is \(queuedBytes), less than a message of \(limits.messageBytes)")
        try check(assemblyBytes >= limits.messageBytes, "assemblyBytes is \(assemblyBytes), less than a message of \(limits.messageBytes)")
        try check(
            allAssemblyBytes >= limits.messageBytes,
            "allAssemblyBytes is \(allAssemblyBytes), less than a message of \(limits.messageBytes)")
    }
}

/// A failure to create a QUIC endpoint or connection, with the operation and its cause.
public enum QUICError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A certificate, key or CA file is unusable.
    case file(path: String, reason: String)
    /// A value of `QUICConfiguration` is out of range.
    case configuration(String)
    /// The UDP socket could not be bound.
    case bind(Address, reason: String)
    /// A call into ngtcp2 or GnuTLS failed unexpectedly.
    case library(call: String, reason: String)

    public var description: String {
        switch self {
        case .file(let path, let reason): "\(path): \(reason)"
        case .configuration(let reason): "QUIC configuration: \(reason)"
        case .bind(let address, let reason): "cannot bind UDP \(address): \(reason)"
        case .library(let call, let reason): "\(call) failed: \(reason)"
        }
    }
}
