/// Every bound of the web server, by name. Reaching one has a clear answer or closes the connection; none grows with what clients send.
public struct WebLimits: Hashable, Sendable {
    /// Bytes of a request's line and fields together. More is refused with 431.
    public var headBytes = 64 * 1_024
    /// Fields of a request, and of the trailer behind a chunked body. More is refused with 431.
    public var fields = 256
    /// Bytes that an HTTP/1.1 client may send ahead while a request of its is being answered. Beyond them nothing is read.
    public var pipelinedBytes = 64 * 1_024
    /// Bytes of answers that wait for one client before its stream is asked to wait.
    public var queuedBytes = 256 * 1_024
    /// Bytes of request bodies that are in memory at the same time. One more waits: it is not read until others are answered.
    public var bodiesBytes = 256 * 1_024 * 1_024
    /// Requests that one HTTP/2 connection may have open.
    public var streams = 512
    /// Bytes that an HTTP/2 client may send on a stream, and on a connection, before they are taken.
    public var streamWindow = 1_024 * 1_024
    public var connectionWindow = 4 * 1_024 * 1_024

    /// Client and server must have agreed on TLS within this time.
    public var handshakeTimeout: Duration = .seconds(10)
    /// A connection must have sent the head of its first request, or the preface of HTTP/2, within this time; a later head must be whole
    /// this long after its first byte.
    public var headTimeout: Duration = .seconds(60)
    /// A connection without a request is closed after this long.
    public var idleTimeout: Duration = .seconds(300)
    /// Where there are no descriptors for a new connection, one gives way that has never said anything and is so old; or else one that has
    /// had no request for `restingTime`.
    public var muteTime: Duration = .seconds(2)
    public var restingTime: Duration = .seconds(10)
    /// A request whose body stops coming for this long is given up.
    public var bodyTimeout: Duration = .seconds(60)
    /// How long a body may wait for its place in `bodiesBytes`; then it is refused with 503.
    public var bodyWait: Duration = .seconds(30)
    /// A client that takes nothing of its answer for this long is given up.
    public var stallTimeout: Duration = .seconds(300)
    /// A client whose host does not answer for this long, though it was asked again and again, is gone. One that only takes nothing has
    /// `stallTimeout`.
    public var lossTimeout: Duration = .seconds(60)
    /// A stream that may be silent for long gives a sign of life this often. Proxies wait for 50 seconds and more.
    public var silence: Duration = .seconds(15)
    /// After an answer that ends the connection, what the client still sends is dropped for this long, so that it sees the answer.
    public var lingerTime: Duration = .seconds(2)

    /// Makes a server a guest, which has so many connections at most. Each gives way at once, whatever it does: to one more of its own,
    /// and to one of another server that finds no descriptor.
    package var guestConnections: Int?

    public init() {}
}
