import PatinaProtocol

/// Samples a number over a time window that is divided into parts. A change in every part is a trend; a change in one is a bulk load or a
/// purge.
struct Trend {
    static let parts = 8

    private let part: Duration
    /// Oldest first and at least `part` apart. There are at most `parts + 1`.
    private var samples: [(at: Instant, value: Int128)] = []

    init(window: Duration) { part = max(window / Self.parts, .milliseconds(1)) }

    mutating func add(_ value: UInt64, now: Instant) {
        if let last = samples.last, now - last.at < part { return }
        if samples.count > Self.parts { samples.removeFirst() }
        samples.append((now, Int128(value)))
    }

    /// The change in each part and that part's length, oldest first; nil until the window is full.
    var steps: [(change: Int128, time: Duration)]? {
        samples.count > Self.parts ? zip(samples, samples.dropFirst()).map { ($1.value - $0.value, $1.at - $0.at) } : nil
    }

    /// The values at both ends of the window.
    var ends: (first: Int128, last: Int128) { (samples.first?.value ?? 0, samples.last?.value ?? 0) }
}
