import PatinaJSON
import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// The charts of the report page.
extension ReportPage {
    /// Ordered from what an application observes to what the protocol does.
    var charts: Fragment {
        let classes: [TrafficClass] = [.membership, .broadcast, .sync]
        let first = failed.first.map { report.checks[$0] }
        let parts = [
            TimelineChart(recorder: recorder, regions: regions).html,
            chart(.missing, [("versions.missing_worst", "worst live node"), ("versions.missing_mean", "mean of live nodes")]),
            DistributionChart.propagation(metrics).html,
            chart(.median, [("propagation.p50_ms", "p50")]),
            chart(.tail, [("propagation.p99_ms", "p99"), ("propagation.max_ms", "max")]),
            chart(.agreement, [("membership.agreement", "correct views")]),
            chart(.messages, classes.map { ("\($0.word).messages_per_second", $0.word) }),
            chart(.bytes, classes.map { ("\($0.word).bytes_per_second", $0.word) }),
            LamportDiagram(
                recorder: recorder, violation: first.map { "\($0.name): \(Wording.seen($0.detail))" }, isAboutRows: first?.answers != nil
            )
            .html,
        ]
        return "<h2>What happened</h2>\n<div class=\"charts\">\n\(Fragment(markup: parts.joined()))</div>\n"
    }

    private func chart(_ kind: SeriesChart, _ columns: [(name: String, title: String)]) -> String {
        let interval = IndentedJSONWriter.seconds(metrics.series.interval)
        let lines = columns.map { name, title in
            kind.line(title, metrics.series.columns.first { $0.name == name }?.values ?? [], interval: interval)
        }
        let bands = recorder.bands.map {
            LineChart.Band(name: $0.id, from: Double($0.start) / 1e9, to: Double($0.end ?? recorder.duration) / 1e9)
        }
        var chart = kind.chart(lines, seconds: IndentedJSONWriter.seconds(scenario.duration), bands: bands)
        chart.violation = recorder.violation.moment.map { Double($0) / 1e9 }
        return chart.html
    }

    private var regions: [String] {
        guard !scenario.topology.regions.isEmpty else { return [] }
        return scenario.topology.placement.map { scenario.topology.regions[$0].name }
    }
}
