/// The resource limits and timeouts of the web server. Reaching one produces an error status or closes the connection, so clients cannot
/// make memory grow without bound.
public struct WebLimits: Hashable, Sendable {
    /// The maximum size of the request line and headers. More gets status 431.
    public var headBytes = 64 * 1_024
    /// The maximum number of headers, and of trailers. More gets status 431.
    public var fields = 256
    /// How many bytes an HTTP/1.1 client may pipeline while a request is being handled. Reading then pauses.
    public var pipelinedBytes = 64 * 1_024
    /// The pending output for one client at which its stream must wait.
    public var queuedBytes = 256 * 1_024
    /// The total size of request bodies in memory. Further bodies are not read until other requests complete.
    public var bodiesBytes = 256 * 1_024 * 1_024
    /// The maximum number of open streams on an HTTP/2 connection.
    public var streams = 512
    /// The total size of the headers of an HTTP/2 connection's unanswered requests. Compression lets a few bytes expand to `headBytes`.
    /// Further streams are refused.
    public var connectionHeadBytes = 2 * 1_024 * 1_024
    /// How many HTTP/2 frames other than DATA may wait for a client that does not read. Reading from it then pauses.
    public var queuedFrames = 1_024
    /// The HTTP/2 flow control windows for a stream and for a connection.
    public var streamWindow = 1_024 * 1_024
    public var connectionWindow = 4 * 1_024 * 1_024

    /// The time limit for the TLS handshake.
    public var handshakeTimeout: Duration = .seconds(10)
    /// The time limit for the first request head or the HTTP/2 preface, and for each later head from its first byte.
    public var headTimeout: Duration = .seconds(60)
    /// An idle connection is closed after this time.
    public var idleTimeout: Duration = .seconds(300)
    /// When file descriptors run out, the server closes a connection that has sent nothing for `muteTime` since it opened, or else one that
    /// has been idle for `restingTime`.
    public var muteTime: Duration = .seconds(2)
    public var restingTime: Duration = .seconds(10)
    /// A request is aborted if its body stalls for this long.
    public var bodyTimeout: Duration = .seconds(60)
    /// How long a body may wait for space in `bodiesBytes` before it gets status 503.
    public var bodyWait: Duration = .seconds(30)
    /// A client that reads none of its response for this long is disconnected.
    public var stallTimeout: Duration = .seconds(300)
    /// A client whose host acknowledges no TCP retransmission or probe for this long is disconnected. A client that merely stops reading
    /// gets `stallTimeout`.
    public var lossTimeout: Duration = .seconds(60)
    /// The keep-alive interval of idle streams. Proxies wait 50 seconds or more.
    public var silence: Duration = .seconds(15)
    /// After a response that closes the connection, further input is discarded for this long, so that the client can read the response.
    public var lingerTime: Duration = .seconds(2)

    /// Makes the server low-priority, with at most this many connections. Any of them, even a busy one, is closed to make space for a new
    /// connection or when another server has no file descriptor.
    package var guestConnections: Int?

    public init() {}
}
