import PatinaProtocol

/// The terminal output of an explanation, and the sentences that it shares with the HTML page.
extension Explanation {
    /// The width of the chart in columns, and the maximum number of fault rows.
    private static let width = 64
    private static let faultsShown = 6

    /// The explanation in one sentence.
    package var sentence: String {
        guard let first = candidates.first, let finding = first.findings.first else { return outlook }
        return "\(opening(first)): \(words(finding))."
    }

    /// How likely the failure was before anything had happened.
    var outlook: String {
        let runs = "\(open[0].failed) of \(open[0].forks) runs"
        if calm[0].percent >= Self.certain {
            return "No write or fault is to blame: the check fails in \(calm[0].failed) of \(calm[0].forks) runs without any."
        }
        if open[0].percent >= Self.certain {
            return "It was not bad luck: with different random choices from the start, the check fails in \(runs). This is how it "
                + "happened in this run."
        }
        let hasJump = candidates.contains { $0.findings.contains { $0.kind == "likely" } }
        return "With different random choices from the start, the check fails in \(runs)."
            + (hasJump ? "" : " No single event made it likely.")
    }

    func opening(_ candidate: Candidate) -> String {
        guard let after = candidate.after else { return "At \(Self.seconds(candidate.at)) \(candidate.event)" }
        return "In one of the \(candidate.step - after.step) events between \(Self.seconds(after.at)) and \(Self.seconds(candidate.at))"
    }

    func words(_ finding: Finding) -> String {
        switch finding {
        case .likely(let before, let after):
            return "after this event the check fails in \(after.percent) % of forked runs, up from \(before.percent) %"
        case .decided(let before, let after):
            return (after.percent >= Self.certain ? "the point of no return. Even if" : "if")
                + " no further writes or faults occur, the check fails\(witness.map { " for (\($0))" } ?? "") in "
                + "\(after.percent) % of forked runs, up from \(before.percent) %"
        case .needed(let without): return "also required: without this write, \(without.failed) of \(without.forks) forked runs fail"
        case .unheard(let node): return "this write concerns the same value, and node:\(node) had not received it when it wrote"
        case .neglected(let obligation): return "here Patina first violates a liveness obligation: \(obligation)"
        case .shows(let flaw): return "the problem first appears here: \(flaw)"
        case .setsOff: return "this led to the event at which the problem first appears"
        }
    }

    var costs: String {
        var parts = ["\(cost.forks) forked runs used \(cost.work / max(1, cost.budget / 100)) % of the budget"]
        if cost.isExhausted { parts.append("a larger --budget narrows it down further") }
        if cost.died > 0 { parts.append("\(cost.died) of them crashed and count as passing") }
        if cost.givenUp > 0 { parts.append("\(cost.givenUp) of them were abandoned as too expensive and count as passing") }
        return parts.joined(separator: "; ") + "."
    }

    package var lines: [String] {
        var lines = ["\(scenario), seed \(seed): \(check) fails", "  \(checkDetail)", "", outlook, ""]
        for (index, candidate) in timeline.enumerated() {
            lines.append("\(index + 1). \(opening(candidate)):")
            lines += candidate.findings.map { "   \(words($0))." }
        }
        for note in notes { lines += ["", "\(note.title):"] + note.sentences.map { "   \($0)" } }
        return lines + (candidates.isEmpty && notes.isEmpty ? [] : [""]) + chart + ["", costs, "reproduce with: \(reproduction)"]
    }

    /// The time of the failure.
    var end: Instant { open[open.count - 1].at }

    private func column(_ time: Instant) -> Int {
        Int(min(Int64(Self.width - 1), max(0, time.nanoseconds) / max(1, end.nanoseconds / Int64(Self.width))))
    }

    private var chart: [String] {
        func row(_ name: String, _ cells: [Character]) -> String {
            let name = name.prefix(22)
            var text = name + String(repeating: " ", count: 24 - name.count) + String(cells)
            while text.last == " " { text.removeLast() }
            return String(text)
        }
        func curve(_ points: [Point]) -> [Character] {
            let levels = Array("_▁▂▃▄▅▆▇█")
            return (0..<Self.width).map { place in levels[((points.last { column($0.at) <= place }?.percent ?? 0) * 8 + 50) / 100] }
        }
        let blank = [Character](repeating: " ", count: Self.width)
        let last = Self.seconds(end)
        var rows = [
            row("forked runs that fail", Array("0 s" + String(repeating: " ", count: Self.width - 3 - last.count) + last)),
            row("  normal forks", curve(open)), row("  quiet forks", curve(calm)),
        ]
        let names = faults.map(\.id).reduce(into: [String]()) { if !$0.contains($1) { $0.append($1) } }
        for name in names.prefix(Self.faultsShown) {
            var cells = blank
            for strike in faults where strike.id == name {
                for place in column(strike.from)...max(column(strike.from), column(strike.to)) { cells[place] = "=" }
            }
            rows.append(row("fault \(name)", cells))
        }
        var marks = blank
        // If two events share a column, the more important one is shown.
        let ordered = timeline
        for candidate in candidates.reversed() {
            let number = 1 + ordered.count { $0.step < candidate.step }
            if number <= 9 { marks[column(candidate.at)] = Character("\(number)") }
        }
        return rows + (candidates.isEmpty ? [] : [row("events", marks)])
    }
}
