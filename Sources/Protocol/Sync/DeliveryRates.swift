/// Measures the response to one request.
struct ResponseMeter: Sendable {
    let requestedAt: Instant
    /// The request's byte limit.
    let limit: Int
    private(set) var bytes = 0
    /// When the first bytes arrived, and how many.
    private(set) var first: (at: Instant, bytes: Int)?

    init(requestedAt: Instant = .zero, limit: Int = 0) {
        self.requestedAt = requestedAt
        self.limit = limit
    }

    mutating func add(_ count: Int, now: Instant) {
        bytes += count
        if count > 0, first == nil || first?.at == now { first = (now, bytes) }
    }

    /// The bytes per second since the request.
    func rate(at now: Instant) -> Int { Self.rate(of: bytes, in: now - requestedAt) }

    /// The time since the first bytes. It excludes the round trip and the server's read, so it measures the link alone.
    func transferTime(at now: Instant) -> Duration { first.map { now - $0.at } ?? .zero }

    static func rate(of bytes: Int, in time: Duration) -> Int { bytes * 1_000_000 / max(Int(time.nanoseconds / 1_000), 1) }
}

/// How fast each peer has recently delivered, and the request size that follows from it.
///
/// A request is sized to take about two seconds. That bounds what a reset loses, how long versions stay reserved for a slow server, and how
/// much a slow client makes its server buffer.
struct DeliveryRates: Sendable {
    private struct Entry: Sendable {
        let peer: ActorID
        let rate: Int
        let requestBytes: Int
        let measuredAt: Instant
    }

    /// The size of the first request to a peer, and the smallest size.
    static let firstRequestBytes = 64 * 1_024
    static let leastRequestBytes = 32 * 1_024
    /// A peer is much faster than another if it delivers this many times as fast.
    static let muchFaster = 4
    private static let responseMilliseconds = 2_000
    private static let peerLimit = 32
    private static let expiry = Duration.seconds(300)

    /// The bytes per second at which a response of the largest size takes no longer than intended. A peer below this rate is slow.
    let fullRate: Int
    private var entries: [Entry] = []

    init(limits: Limits) { fullRate = limits.syncRequestBytes / (Self.responseMilliseconds / 1_000) }

    /// In bytes per second; nil if the peer has not been measured recently.
    func rate(of peer: ActorID) -> Int? { entries.first { $0.peer == peer }?.rate }

    /// False unless both peers have been measured.
    func isMuchFaster(_ peer: ActorID, than other: ActorID) -> Bool {
        guard let fast = rate(of: peer), let slow = rate(of: other) else { return false }
        return fast > Self.muchFaster * slow
    }

    func requestBytes(for peer: ActorID) -> Int { entries.first { $0.peer == peer }?.requestBytes ?? Self.firstRequestBytes }

    /// Records a response, or the part of it that has arrived. A short response is ignored, because it measures only latency.
    mutating func record(_ meter: ResponseMeter, from peer: ActorID, now: Instant) {
        let transferTime = meter.transferTime(at: now)
        guard let first = meter.first, meter.bytes >= meter.limit / 2 || transferTime >= .seconds(1) else { return }
        // The link idles between a request and its response, so a distant peer gets longer requests.
        let milliseconds = Self.responseMilliseconds + 2 * Int(min((first.at - meter.requestedAt).milliseconds, 1_000))
        let size =
            transferTime > .zero
            ? ResponseMeter.rate(of: meter.bytes - first.bytes, in: transferTime) / 1_000 * milliseconds
            : max(meter.rate(at: now) / 1_000 * milliseconds, meter.limit)
        entries.removeAll { $0.peer == peer }
        if entries.count == Self.peerLimit { entries.removeFirst() }
        let requestBytes = max(min(size, 8 * meter.limit), Self.leastRequestBytes)
        entries.append(Entry(peer: peer, rate: meter.rate(at: now), requestBytes: requestBytes, measuredAt: now))
    }

    mutating func prune(now: Instant) { if !entries.isEmpty { entries.removeAll { now - $0.measuredAt >= Self.expiry } } }
}

/// The idle timeout of a session. It tolerates the silence of a peer that is still receiving what this node has written.
struct SessionLiveness: Sendable {
    /// Written bytes are assumed to arrive at this many per second, at least.
    static let leastRate = 16 * 1_024

    /// When data last arrived, or when this node last stopped keeping the peer waiting.
    var heardAt: Instant
    /// The bytes written that the peer has not responded to.
    var unansweredBytes = 0

    func deadline(after timeout: Duration) -> Instant { heardAt + timeout + .seconds(unansweredBytes / Self.leastRate) }
}
