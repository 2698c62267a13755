import PatinaProtocol

/// Turns counters into rates over the last minute. It samples only when it is queried, so it costs nothing otherwise. A caller that queries
/// less than once a minute gets the mean since its previous query.
struct ChangeRates: Sendable {
    private static let window = Duration.seconds(60)
    /// The minimum interval between samples, so at most eight are kept.
    private static let spacing = Duration.seconds(10)

    private var samples: [(at: Instant, sums: [String: UInt64])]

    /// - Parameter start: when all counters were zero.
    init(start: Instant) { samples = [(start, [:])] }

    /// Returns the rates in the order of `sums`.
    mutating func perSecond(_ sums: [(name: String, sum: UInt64)], now: Instant) -> [Double] {
        while samples.count > 1, now - samples[1].at >= Self.window { samples.removeFirst() }
        // Drop a very old sample: an hour's mean would hide a current burst for a whole window.
        if samples.count > 1, now - samples[0].at > Self.window * 2, now - samples[1].at >= .seconds(1) { samples.removeFirst() }
        let oldest = samples[0]
        if let newest = samples.last, now - newest.at >= Self.spacing { samples.append((now, Dictionary(sums) { first, _ in first })) }
        let seconds = max(1, Double((now - oldest.at).milliseconds) / 1_000)
        return sums.map { name, sum in Double(sum - min(sum, oldest.sums[name] ?? 0)) / seconds }
    }
}
