import PatinaProtocol
import PatinaSimMeasures

/// Names of the distributions that `metrics.json` has besides those of the report.
package enum DistributionName {
    package static let undisturbed = "propagation.undisturbed"
    /// When a fault has ended, nodes need a while to take each other back. A write of that time takes as long as the while happens to last,
    /// and a few of them make the 99th percentile of `undisturbed`. This one is without them.
    package static let settled = "propagation.settled"

    /// Of a live run: one of the two with the relay's error taken out.
    package static func corrected(_ name: String) -> String { "live.corrected" + name.dropFirst("propagation".count) }
}

extension RunRecorder {
    /// The latencies of the intervals that began with all views of the membership right, and whose writes no fault has met.
    ///
    /// - Parameter latencies: by the interval of the acknowledgement, as `latency` is.
    package func settled(_ latencies: [Histogram]) -> [MetricsDocument.Distribution.Bucket] {
        DistributionDistance.pool(latency.indices.filter(isSettled).map { latencies[$0].buckets })
    }

    private func isSettled(_ place: Int) -> Bool {
        let start = Int64(place) * interval
        guard let sample = samples.last(where: { $0.at <= start }), sample.agreement == 1_000_000 else { return false }
        let lastArrival = start + interval + latency[place].maximum.nanoseconds
        return !bands.contains { $0.start <= lastArrival && ($0.end ?? .max) >= sample.at }
    }
}
