/// Declares a time series of a report: its name, its meaning, and how it is computed from the recording.
package struct SeriesDefinition: Sendable {
    package let name: String
    package let meaning: String
    /// One value per interval; nil for an interval without data.
    package let values: @Sendable (RunRecorder) -> [Double?]

    private init(_ name: String, _ meaning: String, _ values: @escaping @Sendable (RunRecorder) -> [Double?]) {
        self.name = name
        self.meaning = meaning
        self.values = values
    }

    /// All series, in the order of `metrics.json`.
    package static let all: [SeriesDefinition] = latencies + traffic + samples

    private static let latencies = [Histogram.Statistic.p50, .p99, .max].map { statistic in
        SeriesDefinition("propagation.\(statistic.rawValue)", "the latency of writes acknowledged in the interval") { recorder in
            recorder.latency.map { $0.count == 0 ? nil : $0.value(of: statistic) }
        }
    }

    private static let traffic = TrafficClass.allCases.flatMap { traffic in
        [
            SeriesDefinition("\(traffic.word).messages_per_second", "sent by all nodes") { recorder in
                recorder.sentMessages[traffic.rawValue].map { perSecond($0, recorder) }
            },
            SeriesDefinition("\(traffic.word).bytes_per_second", "sent by all nodes") { recorder in
                recorder.sentBytes[traffic.rawValue].map { perSecond($0, recorder) }
            },
        ]
    }

    private static let samples = [
        SeriesDefinition(
            "membership.agreement",
            "the fraction of correct membership views at the end of the interval; a view is whether one live node lists "
                + "another as alive or suspected"
        ) { $0.samples.map { $0.agreement.map { Double($0) / 1_000_000 } } },
        SeriesDefinition("versions.missing_worst", "acknowledged versions missing on the live node that is furthest behind") {
            $0.samples.map { Double($0.missingWorst) }
        },
        SeriesDefinition("versions.missing_mean", "acknowledged versions missing per live node, on average") {
            $0.samples.map { Double($0.missingMean) / 1_000 }
        },
        SeriesDefinition("nodes.live", "the number of nodes that are up") { $0.samples.map { Double($0.liveNodes) } },
    ]

    /// Rounded to three decimals.
    private static func perSecond(_ number: UInt64, _ recorder: RunRecorder) -> Double {
        (Double(number) / (Double(recorder.interval) / 1e9) * 1_000).rounded() / 1_000
    }
}
