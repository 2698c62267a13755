import PatinaAccess

/// The declaration of one Prometheus metric, from which both the scrape output and the tables in `docs/reference/metrics.md` are generated.
/// To add one, extend `ours` or add a `StatusMetric`, which is exported automatically.
struct PrometheusMetric: Sendable {
    enum Kind: String, Sendable { case gauge, counter, histogram, summary }

    /// One sample line.
    struct Series: Sendable {
        /// The values of the metric's labels, in their order.
        var labels: [String] = []
        var value: Double
        /// The name suffix of a histogram or summary sample, such as `_sum`.
        var suffix = ""

        init(_ labels: String..., is value: Double) { (self.labels, self.value) = (labels, value) }
        init(_ labels: String..., is value: some BinaryInteger) { (self.labels, self.value) = (labels, Double(value)) }

        func named(_ suffix: String) -> Series {
            var series = self
            series.suffix = suffix
            return series
        }
    }

    let name: String
    /// Other names under which the same samples are exported.
    var aliases: [String] = []
    let kind: Kind
    let labels: [String]
    /// The help text in Markdown, without a final period.
    let meaning: String
    /// Empty if the value is unknown or must not be exported.
    let series: @Sendable (Scrape) -> [Series]

    init(
        _ name: String, or aliases: [String] = [], _ kind: Kind = .gauge, by labels: [String], _ meaning: String,
        series: @escaping @Sendable (Scrape) -> [Series]
    ) {
        (self.name, self.aliases, self.kind, self.labels, self.meaning, self.series) = (name, aliases, kind, labels, meaning, series)
    }

    init(_ name: String, _ kind: Kind = .gauge, _ meaning: String, value: @escaping @Sendable (Scrape) -> Double?) {
        self.init(name, kind, by: [], meaning) { facts in value(facts).map { [Series(is: $0)] } ?? [] }
    }

    init(
        _ name: String, _ kind: Kind = .gauge, _ meaning: String,
        count: @escaping @Sendable (Scrape) -> some FixedWidthInteger & Sendable
    ) {
        self.init(name, kind, by: [], meaning) { [Series(is: count($0))] }
    }

    static let all = ours + ofProcess + ofCorrosion
}

extension PrometheusMetric {
    /// Prometheus's text format 0.0.4.
    static func text(of metrics: [PrometheusMetric] = all, _ facts: Scrape) -> String {
        var text = ""
        for metric in metrics {
            let series = metric.series(facts)
            guard !series.isEmpty else { continue }
            for name in [metric.name] + metric.aliases {
                text += "# HELP \(name) \(metric.help)\n# TYPE \(name) \(metric.kind.rawValue)\n"
                for each in series {
                    let pairs = zip(metric.labels, each.labels).map { "\($0)=\"\(escaped($1))\"" }
                    text += "\(name)\(each.suffix)\(pairs.isEmpty ? "" : "{\(pairs.joined(separator: ","))}") \(number(each.value))\n"
                }
            }
        }
        return text
    }

    /// The help text without Markdown syntax and link targets.
    private var help: String {
        var (bytes, isInLink, last): ([UInt8], Bool, UInt8) = ([], false, 0)
        for byte in meaning.utf8 {
            if byte == UInt8(ascii: "("), last == UInt8(ascii: "]") { isInLink = true }
            if !isInLink, !"`[]\\\n".utf8.contains(byte) { bytes.append(byte) }
            if byte == UInt8(ascii: ")") { isInLink = false }
            last = byte
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Table and region names can contain anything. This works on scalars, because a quote followed by a combining mark is a different
    /// `Character`.
    private static func escaped(_ value: String) -> String {
        var text = ""
        for scalar in value.unicodeScalars {
            switch scalar {
            case "\\": text += "\\\\"
            case "\"": text += "\\\""
            case "\n": text += "\\n"
            default: text.unicodeScalars.append(scalar)
            }
        }
        return text
    }

    /// Whole numbers are written without a point or exponent, because scripts compare them as integers.
    static func number(_ value: Double) -> String {
        if let whole = Int64(exactly: value) { return "\(whole)" }
        return value.isNaN ? "NaN" : value.isInfinite ? (value < 0 ? "-Inf" : "+Inf") : "\(value)"
    }

    static func series(of histogram: NodeMetrics.Histogram) -> [Series] {
        var count: UInt64 = 0
        let bounds = NodeMetrics.Histogram.bounds.map { number(Double($0) / 1_000) } + ["+Inf"]
        let buckets = zip(bounds, histogram.counts).map { bound, within in
            count += within
            return Series(bound, is: count).named("_bucket")
        }
        return buckets + [Series(is: histogram.seconds).named("_sum"), Series(is: count).named("_count")]
    }

    /// A table of `docs/reference/metrics.md`.
    static func table(_ metrics: [PrometheusMetric]) -> String {
        let rows = metrics.map { metric in
            let names = ([metric.name] + metric.aliases).map { "`\($0)`" }.joined(separator: ", ")
            let labels = metric.labels.filter { $0 != "le" }.map { "`\($0)`" }.joined(separator: ", ")
            return "| \(names) | \(metric.kind.rawValue) | \(labels) | \(metric.meaning) |\n"
        }
        return "| name | type | labels | meaning |\n|---|---|---|---|\n" + rows.joined()
    }
}
