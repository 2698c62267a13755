import PatinaSimMeasures

/// Draws the cumulative distribution of propagation latency.
enum DistributionChart {
    /// The axis ends at this quantile, in thousandths, of the widest distribution. The caption mentions slower samples.
    private static let cutThousandths: UInt64 = 990
    /// The axis also ends at this multiple of the 90th percentile.
    private static let widest = 5.0

    static func propagation(_ metrics: MetricsDocument) -> LineChart {
        let shown = [
            ("propagation", "to each other node"), ("propagation.undisturbed", "the same, while no fault is active"),
            ("coverage", "to the last node"), ("light_bound", "to the farthest node, at the speed of the links"),
        ].compactMap { name, title in metrics.distribution(name).map { ($0, title) } }.filter { $0.0.count > 0 }
        // Otherwise a few slow deliveries would squeeze all others into a vertical line.
        let (most, nearlyAll) = (shown.map { percentile($0.0, 900) }.max() ?? 1, shown.map { percentile($0.0, cutThousandths) }.max() ?? 1)
        let end = min(nearlyAll, most * widest)
        let beyond = shown.first.map { first in first.0.buckets.filter { Double($0.upTo) / 1_000 > end }.reduce(0) { $0 + $1.count } } ?? 0
        let largest = shown.compactMap { $0.0.buckets.last?.upTo }.max() ?? 0
        let note =
            beyond == 0 ? "" : "\(beyond) deliveries are beyond the axis; the slowest took \(Markup.number(Double(largest) / 1_000)) ms."
        return LineChart(
            id: "propagation-cdf", title: "How long a write takes to reach other nodes",
            explanation: "Propagation latency: the share of deliveries that took at most the given time. Further left is faster. " + note,
            xTitle: "latency (ms)",
            yTitle: "share of deliveries (%)",
            xMaximum: end, yMaximum: 105,
            lines: shown.map { distribution, title in LineChart.Line(name: title, points: curve(distribution, to: end), isStep: true) })
    }

    /// The curve in percent, thinned to what a screen can show.
    static func curve(_ distribution: MetricsDocument.Distribution, to end: Double) -> [(x: Double, y: Double?)] {
        let total = Double(distribution.count)
        var points: [(x: Double, y: Double?)] = [(0, 0)]
        var seen: UInt64 = 0
        var last = 0.0
        // The latest point that was too close to its predecessor. It is drawn before the next gap, so that its share is not attributed to a
        // later point.
        var skipped: (x: Double, y: Double?)?
        for bucket in distribution.buckets {
            seen += bucket.count
            let x = Double(bucket.upTo) / 1_000
            guard x <= end else { break }
            let point: (x: Double, y: Double?) = (x, Double(seen) * 100 / total)
            guard x - last >= end / 400 else {
                skipped = point
                continue
            }
            if let skipped { points.append(skipped) }
            skipped = nil
            points.append(point)
            last = x
        }
        if let skipped { points.append(skipped) }
        return points
    }

    static func percentile(_ distribution: MetricsDocument.Distribution, _ thousandths: UInt64) -> Double {
        var seen: UInt64 = 0
        for bucket in distribution.buckets {
            seen += bucket.count
            if seen * 1_000 >= distribution.count * thousandths { return Double(bucket.upTo) / 1_000 }
        }
        return 0
    }
}
