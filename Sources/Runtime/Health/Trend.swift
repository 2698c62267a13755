import PatinaProtocol

/// A number over a window of time, in a few parts: what moves in every one of them goes on, what moved once was a load or a purge.
struct Trend {
    static let parts = 8

    private let part: Duration
    /// The oldest first, at least `part` apart, and one more than there are parts at most.
    private var samples: [(at: Instant, value: Double)] = []

    init(window: Duration) { part = window / Self.parts }

    mutating func add(_ value: UInt64, now: Instant) {
        if let last = samples.last, now - last.at < part { return }
        if samples.count > Self.parts { samples.removeFirst() }
        samples.append((now, Double(value)))
    }

    /// The change in a second, for each part, the oldest first; nil until the window is full.
    var rates: [Double]? {
        guard samples.count > Self.parts else { return nil }
        return zip(samples, samples.dropFirst()).map { ($1.value - $0.value) / (($1.at - $0.at) / Duration.seconds(1)) }
    }

    /// The values at both ends of the window.
    var ends: (first: Double, last: Double) { (samples.first?.value ?? 0, samples.last?.value ?? 0) }
}
