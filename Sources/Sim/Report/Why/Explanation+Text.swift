import PatinaProtocol

/// An explanation for a terminal, and the sentences that the page has, too.
extension Explanation {
    /// Columns of the chart, and faults that get a row in it.
    private static let width = 64
    private static let faultsShown = 6

    /// The answer, if there is room for one sentence only.
    package var sentence: String {
        guard let first = candidates.first, let finding = first.findings.first else { return outlook }
        return "\(opening(first)): \(words(finding))."
    }

    /// How likely the failure was before anything had happened.
    var outlook: String {
        let runs = "\(open[0].failed) of \(open[0].futures) runs"
        if calm[0].percent >= Self.certain {
            return "No write and no fault is to blame: the check fails in \(calm[0].failed) of \(calm[0].futures) runs without any."
        }
        if open[0].percent >= Self.certain {
            return "It was not bad luck: with other randomness from the start the check fails in \(runs). This is how it came about here."
        }
        let hasJump = candidates.contains { $0.findings.contains { $0.kind == "likely" } }
        return "With other randomness from the start the check fails in \(runs)." + (hasJump ? "" : " No single event made it likely.")
    }

    func opening(_ candidate: Candidate) -> String {
        guard let after = candidate.after else { return "At \(Self.seconds(candidate.at)) \(candidate.event)" }
        return "In one of the \(candidate.step - after.step) events between \(Self.seconds(after.at)) and \(Self.seconds(candidate.at))"
    }

    func words(_ finding: Finding) -> String {
        switch finding {
        case .likely(let before, let after):
            return "from here on the check fails in \(after.percent) % of futures, \(before.percent) % before"
        case .decided(let before, let after):
            return (after.percent >= Self.certain ? "the point of no return. Even if" : "if")
                + " nothing more is written and no other fault begins, the check fails\(witness.map { " for (\($0))" } ?? "") in "
                + "\(after.percent) % of futures, \(before.percent) % before"
        case .needed(let without): return "it takes this one, too. Without it \(without.failed) of \(without.futures) such futures fail"
        case .unheard(let node): return "this one is about the same value, and node:\(node) had not heard of it when it wrote"
        case .neglected(let duty): return "here Patina first fails in a duty: \(duty)"
        case .shows(let flaw): return "here it first shows: \(flaw.hasSuffix(", …") ? flaw.dropLast(3) + " and more" : flaw[...])"
        case .setsOff: return "this led to the event at which it first shows"
        }
    }

    var costs: String {
        var parts = ["\(cost.futures) futures were run, with \(cost.work / max(1, cost.budget / 100)) % of the budget"]
        if cost.isExhausted { parts.append("a larger --budget narrows it down further") }
        if cost.died > 0 { parts.append("\(cost.died) of them ended their process, and count as not failing") }
        if cost.givenUp > 0 { parts.append("\(cost.givenUp) of them cost far more than the run, were given up, and count as not failing") }
        return parts.joined(separator: "; ") + "."
    }

    package var lines: [String] {
        var lines = ["\(scenario), seed \(seed): \(check) fails", "  \(objection)", "", outlook, ""]
        for (index, candidate) in candidates.enumerated() {
            lines.append("\(index + 1). \(opening(candidate)):")
            lines += candidate.findings.map { "   \(words($0))." }
        }
        return lines + (candidates.isEmpty ? [] : [""]) + chart + ["", costs, "reproduce with: \(reproduction)"]
    }

    /// When the run has failed.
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
            row("futures that fail", Array("0 s" + String(repeating: " ", count: Self.width - 3 - last.count) + last)),
            row("  as the scenario goes", curve(open)), row("  if all stays calm", curve(calm)),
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
        // The weightier one stays where two share a column.
        for (index, candidate) in candidates.prefix(9).enumerated().reversed() { marks[column(candidate.at)] = Character("\(index + 1)") }
        return rows + (candidates.isEmpty ? [] : [row("events", marks)])
    }
}
