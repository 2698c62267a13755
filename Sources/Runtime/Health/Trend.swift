import PatinaProtocol

/// Samples a number over a time window that is divided into parts. A change in every part is a trend; a change in one is a bulk load or a
/// purge.
struct Trend {
    static let parts = 8

    private let part: Duration
    /// Oldest first and at least `part` apart. There are at most `parts + 1`.
    private var samples: [(at: Instant, value: Double)] = []

    init(window: Duration) { part = window / Self.parts }

    mutating func add(_ value: UInt64, now: Instant) {
        if let last = samples.last, now - last.at < part { return }
        if samples.count > Self.parts { samples.removeFirst() }
        samples.append((now, Double(value)))
    }

    /// The change per second in each part, oldest first; nil until the window is full.
    var rates: [Double]? {
        guard samples.count > Self.parts else { return nil }
        return zip(samples, samples.dropFirst()).map { ($1.value - $0.value) / (($1.at - $0.at) / Duration.seconds(1)) }
    }

    /// The values at both ends of the window.
    var ends: (first: Double, last: Double) { (samples.first?.value ?? 0, samples.last?.value ?? 0) }
}
