import PatinaProtocol

/// Declares a latency distribution of a report: its name, its meaning, and the statistics that are reported for it.
package struct DistributionDefinition<Source>: Sendable {
    package let name: String
    /// The start and the end of the measurement, separated by " … ".
    package let meaning: String
    package let statistics: [Histogram.Statistic]
    package let histogram: @Sendable (Source) -> Histogram

    package init(
        _ name: String, _ meaning: String, _ statistics: [Histogram.Statistic], _ histogram: @escaping @Sendable (Source) -> Histogram
    ) {
        self.name = name
        self.meaning = meaning
        self.statistics = statistics
        self.histogram = histogram
    }

    /// The numbers of the report, such as `propagation.p99_ms`.
    package var metrics: [MetricDefinition<Source>] {
        statistics.map { statistic in
            MetricDefinition("\(name).\(statistic.rawValue)", meaning, unit: statistic == .count ? .number : .milliseconds) {
                [histogram] source in
                histogram(source).value(of: statistic)
            }
        }
    }
}

extension Histogram {
    /// A summary statistic of a distribution. The raw value is the suffix of its metric name.
    package enum Statistic: String, Sendable {
        case count
        case p10 = "p10_ms"
        case p50 = "p50_ms"
        case p90 = "p90_ms"
        case p99 = "p99_ms"
        case max = "max_ms"
    }

    package func value(of statistic: Statistic) -> Double {
        switch statistic {
        case .count: Double(count)
        case .p10: milliseconds(percentile: 100)
        case .p50: milliseconds(percentile: 500)
        case .p90: milliseconds(percentile: 900)
        case .p99: milliseconds(percentile: 990)
        case .max: maximumMilliseconds
        }
    }
}
