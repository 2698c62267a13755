import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// `report.html`: one run for people. It is written for somebody who has not read the manual: the verdict comes first, and every
/// chart, number and term says what it is.
package struct ReportPage {
    package let report: SimulationReport
    package let scenario: Scenario
    package let metrics: MetricsDocument
    package let recorder: RunRecorder
    /// Why a live run says nothing; empty when it does, and for simulated ones.
    package var shortcomings: [String] = []

    package init(report: SimulationReport, scenario: Scenario, metrics: MetricsDocument, recorder: RunRecorder, shortcomings: [String] = [])
    {
        self.report = report
        self.scenario = scenario
        self.metrics = metrics
        self.recorder = recorder
        self.shortcomings = shortcomings
    }

    package var html: String {
        let heading: Fragment = "<h1>\(report.scenario)</h1>\(Fragment.paragraph(scenario.about))"
        let end: Fragment = "<h2>This run</h2>\n\(facts)\(limits)<h2>Words</h2>\n\(Glossary.all)"
        let parts = [heading, verdict, failures, commands, checks, faults, charts, numbers, chaos, end]
        return Fragment.page(title: "\(report.scenario), seed \(report.seed)", parts).html
    }

    private var facts: Fragment {
        let isSimulated = metrics.engine == .sim
        let unit = isSimulated ? "messages" : "UDP datagrams"
        let delivered = "\(Markup.number(Double(report.messagesDelivered))) \(unit), \(Markup.number(Double(report.bytesDelivered))) bytes"
        var facts: [(String, Fragment)] = [
            ("engine", isSimulated ? "simulator: the agent’s own code, with a made-up clock and network" : "real agents on this machine"),
            ("seed", .text(String(report.seed))), ("nodes", "\(scenario.topology.nodes)"),
            (isSimulated ? "simulated" : "took", .text(Wording.seconds(report.simulatedTime.nanoseconds))),
            ("events", .text(Markup.number(Double(report.events)))), ("delivered", .text(delivered)),
            ("trace hash", report.traceHash.isEmpty ? "none: a live run" : .code(report.traceHash)),
            ("scenario hash", .code(report.scenarioHash)),
        ]
        if let mutant = report.mutant { facts.append(("mutant", "\(mutant): a mistake that the nodes were given on purpose")) }
        return "<dl id=\"facts\">\(facts.map { name, value -> Fragment in "<dt>\(name)</dt><dd>\(value)</dd>" })</dl>\n"
    }

    private var checks: Fragment {
        let rows = report.checks.enumerated().map { place, check -> [Fragment] in
            let style = !check.isJudged ? "" : check.valid ? "valid" : "invalid"
            let verdict = !check.isJudged ? "– not judged" : check.valid ? "✓ holds" : "✗ failed"
            return [
                "<span class=\"judgement \(style)\">\(verdict)</span>", .explained(check.name, words(of: place)?.demand),
                .text(Wording.seen(check.detail)),
            ]
        }
        let table = PageTable(id: "checks", columns: [.word("verdict"), .prose("check"), .prose("what was seen")], rows: rows)
        return "<h2>Checks</h2>\n\(table.fragment)"
    }

    private var faults: Fragment {
        guard !report.faults.isEmpty else { return "" }
        let rows = report.faults.map { fault -> [Fragment] in
            let summary = FaultKind.named(fault.kind)?.summary.filter { $0 != "`" }
            let first = recorder.bands.first { $0.id == fault.id }
            return [
                .explained(fault.id, fault.shortfall), .explained(fault.kind, summary), .text(Self.place(of: fault)),
                .text(first.map { Wording.seconds($0.start) } ?? ""), "\(fault.strikes)", .text(Wording.seconds(fault.lasted.nanoseconds)),
                .text(fault.datagrams.map { Markup.number(Double($0)) } ?? ""),
            ]
        }
        let columns: [PageTable.Column] = [
            .prose("fault"), .prose("kind"), .prose("where"), .number("first at"), .number("times"), .number("lasted in all"),
            .number("packets hit"),
        ]
        let table = PageTable(id: "faults", columns: columns, rows: rows)
        return "<h2>Faults</h2>\n<p>What the scenario broke on purpose.</p>\n\(table.fragment)"
    }

    private var numbers: Fragment {
        func table(_ id: String, _ metrics: [SimulationReport.Metric]) -> Fragment {
            let rows = metrics.map { [Fragment.text($0.name), .text(Markup.number($0.value)), .text(Wording.meaning(of: $0.name) ?? "")] }
            return PageTable(id: id, columns: [.word("number"), .number("value"), .prose("meaning")], rows: rows).fragment
        }
        let (some, none) = (report.metrics.filter { $0.value != 0 }, report.metrics.filter { $0.value == 0 })
        let zeros = none.isEmpty ? "" : Fragment.folded("\(Wording.count(none.count, "number")) at zero", table("zeros", none))
        return "<h2>Numbers</h2>\n<p>A check can bound these by their names.</p>\n\(table("metrics", some))\(zeros)"
    }

    private var chaos: Fragment {
        guard !report.chaos.isEmpty else { return "" }
        let rows = report.chaos.map { strikes -> [Fragment] in
            [.text(strikes.point), .text(Markup.number(Double(strikes.count))), .text(ChaosPoint(name: strikes.point)?.summary ?? "")]
        }
        let table = PageTable(id: "chaos", columns: [.word("point"), .number("times"), .prose("what happened there")], rows: rows)
        return "<h2>Chaos</h2>\n<p>Bad luck inside of the nodes, brought about on purpose.</p>\n\(table.fragment)"
    }

    private var limits: Fragment {
        var lines = [
            "Latencies are from acknowledgement at the writing node to visibility at each other node, by the time of the acknowledgement."
        ]
        if metrics.engine == .sim {
            lines.append(
                "Not modelled: QUIC's congestion and flow control, the scheduling and caches of an operating system, "
                    + "the time of computations."
            )
        }
        if metrics.engine == .live {
            lines.append(
                "network.* counts UDP datagrams, which carry QUIC's packets; messages are the protocol's own, as agents recorded them, "
                    + "without what sync sessions carry. A message without an end was not handed to its receiver.")
        }
        let trace = UInt64(recorder.traceMessages.count)
        if recorder.messagesSeen > trace {
            lines.append(
                "trace.json holds \(trace) of \(recorder.messagesSeen) messages: stretches from all of the run, and everything around the "
                    + "first fault and the first violation.")
        }
        if recorder.notes.leftOut > 0 { lines.append("\(recorder.notes.leftOut) things that nodes said are left out of trace.json.") }
        if recorder.changesLeftOut > 0 { lines.append("\(recorder.changesLeftOut) changes of machines are left out of the timeline.") }
        if recorder.nodes > RunRecorder.Bounds.observers {
            lines.append(
                "\(RunRecorder.Bounds.observers) of \(recorder.nodes) nodes were asked for membership agreement and missing versions.")
        }
        return "\(lines.map(Fragment.paragraph))"
    }
}
