import PatinaJSON
import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// The main figures of a cluster's latest capture. A run of the captured scenario prints its own beside them.
package struct CapturedBaseline: Hashable {
    package static let fileName = "baseline.json"

    var hosts: Double
    var transactionsPerSecond: Double
    /// Milliseconds; nil if no write travelled between hosts.
    var median: Double?
    var tail: Double?

    package var json: String {
        let fields = [("hosts", hosts), ("transactions_per_second", transactionsPerSecond), ("p50_ms", median), ("p99_ms", tail)]
        return String(decoding: JSONValue.object(fields.map { .init($0, $1.map(JSONValue.real) ?? .null) }).json(), as: UTF8.self) + "\n"
    }

    /// Finds the capture beside a scenario file. An edited copy has another file name, but usually still the captured `name`.
    package static func find(for file: String, named name: String) -> CapturedBaseline? {
        for stem in [file.hasSuffix(".toml") ? String(file.dropLast(5)) : file, FileAccess.resolve(name, besides: file)] {
            guard let bytes = try? FileAccess.readBytes("\(stem).measured/\(fileName)"), let fields = try? JSONValue(json: bytes),
                let hosts = fields["hosts"]?.number, let rate = fields["transactions_per_second"]?.number
            else { continue }
            return CapturedBaseline(
                hosts: hosts, transactionsPerSecond: rate, median: fields["p50_ms"]?.number, tail: fields["p99_ms"]?.number)
        }
        return nil
    }

    /// For each figure: its name, the captured value, the median of the runs, and the change.
    package func comparison(with reports: [SimulationReport], of scenario: Scenario) -> [[String]] {
        func metric(_ name: String) -> Double? {
            let values = reports.compactMap { report in report.metrics.first { $0.name == name }?.value }
            // A distribution without samples reports zero.
            return Figure.percentile(50, of: values.filter { $0 > 0 }.sorted())
        }
        func row(_ name: String, _ captured: Double?, _ found: Double?) -> [String] {
            var change = ""
            if let captured, let found, captured > 0, found != captured {
                let percent = (found >= captured ? "+" : "-") + Figure.text((abs(found / captured - 1) * 100).rounded()) + "%"
                change = found >= 2 * captured ? "\(Figure.text(found / captured)) times" : percent
            }
            return [name, captured.map(Figure.text) ?? "-", found.map(Figure.text) ?? "-", change]
        }
        let seconds = Figure.milliseconds(scenario.duration - scenario.warmup - scenario.drain) / 1_000
        var rows = [
            row("hosts", hosts, Double(scenario.topology.nodes)),
            row("transactions a second", transactionsPerSecond, (metric("transactions.acknowledged") ?? 0) / seconds),
            row("propagation p50 (ms)", median, metric("propagation.p50_ms")),
            row("propagation p99 (ms)", tail, metric("propagation.p99_ms")),
        ]
        for (name, key) in [("longest catch-up (ms)", "catch_up.max_ms"), ("refused transactions", "transactions.refused")] {
            if let value = metric(key) { rows.append(row(name, nil, value)) }
        }
        return rows
    }
}
