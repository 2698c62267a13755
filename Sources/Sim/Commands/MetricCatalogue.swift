import PatinaJSON
import PatinaProtocol
import PatinaSimMeasures

/// Generates the output of `patina sim metrics`. Tests compare the tables in `docs/reference/simulation-metrics.md` and
/// `docs/reference/live-accuracy.md` with it.
extension Catalogue {
    /// A Markdown table of the metrics that a check can refer to, in report order.
    public static var metrics: String { table(of: ReportMetrics.all) }

    /// The same as a JSON object with the array `metrics`.
    public static var metricsJSON: String {
        var writer = IndentedJSONWriter()
        writer.object {
            $0.array("metrics", of: ReportMetrics.all) { metric, writer in
                writer.object {
                    $0.field("metric", metric.name)
                    $0.field("unit", metric.unit.rawValue)
                    $0.field("meaning", metric.meaning)
                }
            }
        }
        return writer.text + "\n"
    }

    /// The numbers that do not describe a distribution.
    static var plainMetrics: String {
        let described = Set(ReportMetrics.distributions.flatMap(\.metrics).map(\.name))
        return table(of: ReportMetrics.all.filter { !described.contains($0.name) })
    }

    static var distributions: String { table(of: ReportMetrics.distributions) }

    static var series: String {
        (["| series | meaning |", "|---|---|"] + SeriesDefinition.all.map { "| `\($0.name)` | \($0.meaning) |" }).joined(separator: "\n")
            + "\n"
    }

    package static func table<Source>(of metrics: [MetricDefinition<Source>]) -> String {
        (["| metric | unit | meaning |", "|---|---|---|"] + metrics.map { "| `\($0.name)` | \($0.unit.rawValue) | \($0.meaning) |" })
            .joined(separator: "\n") + "\n"
    }

    package static func table<Source>(of distributions: [DistributionDefinition<Source>]) -> String {
        let lines = distributions.map { each in
            "| `\(each.name)` | \(each.meaning) | \(each.statistics.map { "`.\($0.rawValue)`" }.joined(separator: ", ")) |"
        }
        return (["| distribution | from … until … | numbers |", "|---|---|---|"] + lines).joined(separator: "\n") + "\n"
    }
}
