import PatinaSimMeasures

extension Comparison {
    /// One percentile of a distribution on both sides, each pooled over its runs.
    public struct RatioRow: Hashable, Sendable {
        /// The name of the distribution.
        public var name: String
        /// 50 or 99.
        public var percentile: Int
        /// In milliseconds. For live runs, the relay's delay error is subtracted.
        public var left: Double
        public var right: Double
        /// The same values, including the relay's delay error.
        public var leftAsMeasured: Double
        public var rightAsMeasured: Double
        /// The 95% confidence interval of the ratio, over writes and, if there are several, over runs.
        public var interval: ClosedRange<Double>
        /// True if a side has so few writes that the percentile may exceed the slowest one. The true interval is then wider.
        public var hasFewWrites: Bool

        public var ratio: Double { right / left }
        /// True when neither side is more than a quarter above the other: 0.8 to 1.25.
        public var isClose: Bool { Self.close.contains(ratio) }

        private static let close = 0.8...1.25

        /// Whether the ratio is close, and whether the confidence interval leaves that uncertain.
        var verdict: String {
            let isCertain = isClose ? interval.clamped(to: Self.close) == interval : !interval.overlaps(Self.close)
            return (isClose ? "within" : "outside") + (isCertain && !hasFewWrites ? "" : ", uncertain")
        }
    }

    /// Median and tail of propagation while no fault is active, as far as both sides have measured some.
    static func ratios(_ left: Side, _ right: Side) -> [RatioRow] {
        [DistributionName.undisturbed, DistributionName.settled].flatMap { name in
            let (first, second) = (PooledLatencies(name, of: left), PooledLatencies(name, of: right))
            return [50, 99].compactMap { ratio(name, percentile: $0, first, second) }
        }
    }

    private static func ratio(_ name: String, percentile: Int, _ left: PooledLatencies, _ right: PooledLatencies) -> RatioRow? {
        let share = Double(percentile) / 100
        guard let first = left.estimate(share), let second = right.estimate(share) else { return nil }
        // The errors of the sides are independent, so their squares add up.
        func together(_ one: Double, _ other: Double) -> Double { 1 + ((one - 1) * (one - 1) + (other - 1) * (other - 1)).squareRoot() }
        let ratio = second.value / first.value
        let low = ratio / together(second.value / second.low, first.high / first.value)
        let high = ratio * together(second.high / second.value, first.value / first.low)
        let ofRuns = Bootstrap.interval(left: left.runs.count, right: right.runs.count) { picked, others in
            guard let first = left.value(share, of: picked), let second = right.value(share, of: others) else { return nil }
            return second / first
        }
        return RatioRow(
            name: name, percentile: percentile, left: first.value, right: second.value, leftAsMeasured: first.measured,
            rightAsMeasured: second.measured, interval: min(low, ofRuns?.lowerBound ?? low)...max(high, ofRuns?.upperBound ?? high),
            hasFewWrites: left.hasFewWrites(for: share) || right.hasFewWrites(for: share))
    }
}

/// One latency distribution, pooled over all runs of a side.
private struct PooledLatencies {
    typealias Buckets = [MetricsDocument.Distribution.Bucket]

    /// Without the relay's error, where a run knows it.
    private(set) var runs: [Buckets] = []
    private let corrected: Buckets
    private let measured: Buckets
    /// The latencies of one write share their first hops, so only writes count as independent samples.
    private var writes = 0.0

    init(_ name: String, of side: Comparison.Side) {
        for run in side.runs {
            guard let distribution = run.distribution(DistributionName.corrected(name)) ?? run.distribution(name) else { continue }
            runs.append(distribution.buckets)
            writes += Double(distribution.count) / Double(max(2, run.nodes) - 1)
        }
        corrected = DistributionDistance.pool(runs)
        measured = DistributionDistance.pool(side.runs.compactMap { $0.distribution(name)?.buckets })
    }

    /// A percentile with its 95% confidence interval, derived from the variance of its rank. Nil if there are no samples.
    func estimate(_ share: Double) -> (value: Double, low: Double, high: Double, measured: Double)? {
        guard let value = Self.value(share, corrected) else { return nil }
        let scatter = self.scatter(of: share)
        return (
            value, Self.value(share - scatter, corrected) ?? value, Self.value(share + scatter, corrected) ?? value,
            Self.value(share, measured) ?? value
        )
    }

    private func scatter(of share: Double) -> Double { 1.96 * (share * (1 - share) / writes).squareRoot() }

    /// For the 99th percentile: 380 or fewer.
    func hasFewWrites(for share: Double) -> Bool { share + scatter(of: share) > 1 }

    func value(_ share: Double, of picked: [Int]) -> Double? { Self.value(share, DistributionDistance.pool(picked.map { runs[$0] })) }

    /// In milliseconds. At least one microsecond, so that a ratio is defined.
    private static func value(_ share: Double, _ buckets: Buckets) -> Double? {
        let total = buckets.reduce(0.0) { $0 + Double($1.count) }
        guard total > 0 else { return nil }
        var seen = 0.0
        for bucket in buckets where bucket.count > 0 {
            seen += Double(bucket.count)
            if seen >= min(share, 1) * total { return Double(max(1, bucket.upTo)) / 1_000 }
        }
        return nil
    }
}
