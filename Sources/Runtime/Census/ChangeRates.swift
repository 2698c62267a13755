import PatinaProtocol

/// Turns sums into rates over the last minute, by what was seen whenever somebody asked: so nothing is done while nobody does. Whoever asks
/// less often than that gets the mean since the time before.
struct ChangeRates: Sendable {
    private static let window = Duration.seconds(60)
    /// Between two samples that are kept, at least; so there are at most eight.
    private static let spacing = Duration.seconds(10)

    private var samples: [(at: Instant, sums: [String: UInt64])]

    /// - Parameter start: when all sums were zero.
    init(start: Instant) { samples = [(start, [:])] }

    /// In the order of `sums`.
    mutating func perSecond(_ sums: [(name: String, sum: UInt64)], now: Instant) -> [Double] {
        while samples.count > 1, now - samples[1].at >= Self.window { samples.removeFirst() }
        // The mean of an hour would hide, for a whole window, the table that is flooded now.
        if samples.count > 1, now - samples[0].at > Self.window * 2, now - samples[1].at >= .seconds(1) { samples.removeFirst() }
        let oldest = samples[0]
        if let newest = samples.last, now - newest.at >= Self.spacing { samples.append((now, Dictionary(sums) { first, _ in first })) }
        let seconds = max(1, Double((now - oldest.at).milliseconds) / 1_000)
        return sums.map { name, sum in Double(sum - min(sum, oldest.sums[name] ?? 0)) / seconds }
    }
}
