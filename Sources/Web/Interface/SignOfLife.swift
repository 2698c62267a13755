/// What a stream says while nothing happens, so that nobody on the way takes it for dead: proxies break off what is silent for a minute.
public struct SignOfLife: Hashable, Sendable {
    /// They mean nothing to clients, between any two pieces of the stream.
    public var bytes: [UInt8]
    /// It is said so often at most, until the stream has something to say again.
    public var limit: Int
    /// How long the silence before it lasts; nil: `WebLimits.silence`. Servers look once a second.
    public var interval: Duration?

    public init(_ bytes: [UInt8], limit: Int = .max) {
        self.bytes = bytes
        self.limit = limit
    }
}

/// How long a stream has been silent.
struct Pulse {
    private let sign: SignOfLife?
    private var silence = Duration.zero
    private var signs = 0

    init(_ sign: SignOfLife? = nil) { self.sign = sign }

    mutating func spoke() { (silence, signs) = (.zero, 0) }

    /// What has to be said now that more time has passed; nil when it is nothing.
    mutating func pass(_ elapsed: Duration, atMost limit: Duration) -> [UInt8]? {
        guard let sign, signs < sign.limit else { return nil }
        silence += elapsed
        guard silence >= sign.interval ?? limit else { return nil }
        silence = .zero
        signs += 1
        return sign.bytes
    }
}
