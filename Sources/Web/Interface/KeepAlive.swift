/// Filler bytes that an idle stream sends, because proxies close connections that are silent for about a minute.
public struct KeepAlive: Hashable, Sendable {
    /// Clients must ignore these bytes between any two chunks.
    public var bytes: [UInt8]
    /// The maximum number of consecutive keep-alives.
    public var limit: Int
    /// The idle time before each keep-alive. Nil uses `WebLimits.silence`. Servers check once per second.
    public var interval: Duration?

    public init(_ bytes: [UInt8], limit: Int = .max) {
        self.bytes = bytes
        self.limit = limit
    }
}

/// Tracks a stream's idle time and decides when to send its keep-alive.
struct KeepAliveTimer {
    private let sign: KeepAlive?
    private var silence = Duration.zero
    private var signs = 0

    init(_ sign: KeepAlive? = nil) { self.sign = sign }

    mutating func spoke() { (silence, signs) = (.zero, 0) }

    /// Advances the timer. Returns the keep-alive bytes if they are due.
    mutating func pass(_ elapsed: Duration, atMost limit: Duration) -> [UInt8]? {
        guard let sign, signs < sign.limit else { return nil }
        silence += elapsed
        guard silence >= sign.interval ?? limit else { return nil }
        silence = .zero
        signs += 1
        return sign.bytes
    }
}
