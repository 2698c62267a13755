import PatinaAgent
import PatinaSim

/// Formats the report of a simulated or live run for the terminal: the verdict, the checks, the faults and, on request, the metrics.
enum SimulationSummary {
    /// The outcome of the checks, in one line.
    static func verdict(_ report: SimulationReport, isUsable: Bool = true) -> String {
        let (failed, evaluated) = (report.checks.count { !$0.valid }, report.checks.count(where: \.isJudged))
        let left = report.checks.count - evaluated
        let tally =
            failed > 0
            ? "\(failed) of \(report.checks.count) checks failed"
            : "\(evaluated) \(evaluated == 1 ? "check" : "checks") passed" + (left == 0 ? "" : ", \(left) not evaluated")
        let writes =
            report.writes == .init() ? "" : "; \(report.writes.acknowledged) writes acknowledged, \(report.writes.rejected) rejected"
        return "\(isUsable ? report.verdict.word : "UNUSABLE"): \(report.scenario), seed \(report.seed): \(tally)\(writes)"
    }

    static func lines(_ report: SimulationReport, showsMetrics: Bool, isUsable: Bool = true) -> [String] {
        var lines = [verdict(report, isUsable: isUsable), ""]
        let first = report.checks.filter { !$0.valid } + report.missingChecks
        lines += (first + report.checks.filter { !first.contains($0) }).flatMap(\.lines) + [""]

        if !report.faults.isEmpty {
            var faults = TextTable(columns: [
                ("fault", .left), ("kind", .left), ("nodes", .left), ("fired", .right), ("lasted", .right), ("datagrams", .right),
                ("", .left),
            ])
            for fault in report.faults {
                faults.add([
                    fault.id, fault.kind, fault.place, "\(fault.strikes)", seconds(fault.lasted), fault.datagrams.map(grouped) ?? "",
                    fault.shortfall ?? "",
                ])
            }
            lines += faults.lines() + [""]
        }

        if let unseen = report.metrics.first(where: { $0.name == "host.unseen_writes" }), unseen.value > 0 {
            lines += [
                "transactions whose writes a migration has missed: \(number(unseen.value)) (\(unseen.name))", "",
            ]
        }
        if showsMetrics { lines += metrics(report) }
        if report.traceHash.isEmpty {
            lines.append("ran for \(seconds(report.simulatedTime)) on real agents")
        } else {
            lines.append("simulated \(seconds(report.simulatedTime))\(speed(report)); trace hash \(report.traceHash)")
        }
        if let note = BuildMode.timingNote { lines.append(note) }
        return lines + durability(report)
    }

    static func durability(_ report: SimulationReport) -> [String] {
        guard let durability = report.durability else { return [] }
        let hint = durability == "normal" ? " (a deployed agent's default is full; add --set node.disk.synchronous=full)" : ""
        return ["durability: synchronous = \(durability)\(hint)"]
    }

    private static func metrics(_ report: SimulationReport) -> [String] {
        var metrics = TextTable(columns: [("metric", .left), ("value", .right)])
        for metric in report.metrics { metrics.add([metric.name, number(metric.value)]) }
        var lines = metrics.lines() + [""]
        if !report.chaos.isEmpty {
            var chaos = TextTable(columns: [("chaos point", .left), ("fired", .right)])
            for strikes in report.chaos { chaos.add([strikes.point, grouped(strikes.count)]) }
            lines += chaos.lines() + [""]
        }
        let traffic = "\(grouped(report.messagesDelivered)) messages with \(grouped(report.bytesDelivered)) bytes delivered"
        return lines + ["scenario hash \(report.scenarioHash)", "\(grouped(report.events)) events, \(traffic)"]
    }

    private static func speed(_ report: SimulationReport) -> String {
        guard let wall = report.wallTime, wall > .zero else { return "" }
        let ratio = report.simulatedTime / wall
        return " in \(seconds(wall)), \(number((ratio * 10).rounded() / 10)) times real time"
    }

    private static func seconds(_ duration: Duration) -> String {
        let hundredths = (duration.components.seconds * 100) + duration.components.attoseconds / 10_000_000_000_000_000
        let fraction = hundredths % 100
        return "\(hundredths / 100).\(fraction < 10 ? "0" : "")\(fraction) s"
    }

    /// Groups the digits of integers by three, and rounds other numbers to three decimals.
    private static func number(_ value: Double) -> String {
        guard value.magnitude < 1e15 else { return "\(value)" }
        if value == value.rounded() { return (value < 0 ? "-" : "") + grouped(UInt64(value.magnitude)) }
        return "\((value * 1_000).rounded() / 1_000)"
    }

    private static func grouped(_ number: UInt64) -> String {
        let digits = Array(String(number))
        return digits.indices.map { index in
            index > 0 && (digits.count - index) % 3 == 0 ? " \(digits[index])" : "\(digits[index])"
        }.joined()
    }
}
