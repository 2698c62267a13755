import PatinaJSON
import PatinaProtocol

/// Renders `why.html`, a self-contained page.
extension Explanation {
    package var html: String {
        let title = Markup.escape("Why \(scenario) fails with seed \(seed)")
        return """
            <!DOCTYPE html>
            <html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
            <title>\(title)</title>
            <style>
            \(Stylesheet.text)
            #events li{margin:10px 0;max-width:90ch;overflow-wrap:anywhere}
            </style></head><body>
            <h1>\(title)</h1>
            <p><span class="verdict invalid">✗ \(Markup.escape(check))</span></p>
            <p>\(Markup.escape(checkDetail))</p>
            <h2>The events</h2>
            <p>\(Markup.escape(outlook))</p>
            <ol id="events">
            \(timeline.map(item).joined())</ol>\(noteSections)
            <h2>When it became likely</h2>
            <div class="charts">
            \(figure.html)\(measurements)</div>
            <p>\(Markup.escape(costs))</p>
            <p>Reproduce with <code>\(Markup.escape(reproduction))</code></p>
            </body></html>

            """
    }

    private var noteSections: String {
        notes.map { "\n<h2>\($0.title)</h2>\n" + $0.sentences.map { "<p>\(Markup.escape($0))</p>" }.joined() }.joined()
    }

    private func item(_ candidate: Candidate) -> String {
        let findings = candidate.findings.map { "<p>\(Markup.escape(words($0))).</p>" }.joined()
        return "<li><strong>\(Markup.escape(opening(candidate)))</strong>:\(findings)</li>\n"
    }

    private static func x(_ time: Instant) -> Double { IndentedJSONWriter.seconds(time - Instant.zero) }

    private var figure: LineChart {
        func line(_ name: String, _ points: [Point]) -> LineChart.Line {
            LineChart.Line(name: name, points: points.map { (x: Self.x($0.at), y: Double($0.percent)) }, isStep: true)
        }
        return LineChart(
            id: "futures", title: "Forked runs that fail",
            explanation: "Each forked run repeats the run up to a point and continues with new random choices. A quiet fork has no further "
                + "writes or faults. Between two sampled points, the line keeps the earlier value.",
            xTitle: "time of the fork (s)", yTitle: "% of forked runs", xMaximum: Self.x(end) * 1.02, yMaximum: 100,
            lines: [line("normal forks", open), line("quiet forks\(witness.map { ", for \($0)" } ?? "")", calm)],
            bands: faults.map { LineChart.Band(name: $0.id, from: Self.x($0.from), to: Self.x($0.to)) })
    }

    private var measurements: String {
        func cell(_ points: [Point], _ step: Int) -> String {
            let text = points.first { $0.step == step }.map { $0.isFact ? "already failed" : "\($0.failed) of \($0.forks)" } ?? ""
            return "<td class=\"number\">\(text)</td>"
        }
        var text = "<figure><figcaption><h3>Sampled points</h3></figcaption><table><tr>"
        for name in ["after step", "at", "normal forks", "quiet forks", "event"] {
            text += "<th class=\"number\">\(name)</th>"
        }
        text += "</tr>\n"
        let points = open + calm.filter { point in !open.contains { $0.step == point.step } }
        for point in points.sorted(by: { $0.step < $1.step }) {
            let rank = timeline.firstIndex { $0.step == point.step }.map { "\($0 + 1)" } ?? ""
            text += "<tr><td class=\"number\">\(point.step)</td><td class=\"number\">\(Self.seconds(point.at))</td>"
            text += "\(cell(open, point.step))\(cell(calm, point.step))<td class=\"number\">\(rank)</td></tr>\n"
        }
        return text + "</table></figure>\n"
    }
}
