import PatinaProtocol
import PatinaSimMeasures

/// Formats counts, lists, times and metric descriptions for report pages.
enum Wording {
    /// "1 row", "3 rows".
    static func count(_ number: Int, _ noun: String) -> String { "\(Markup.number(Double(number))) \(noun)\(number == 1 ? "" : "s")" }

    static func seconds(_ nanoseconds: Int64) -> String { "\(Markup.number(Double(nanoseconds) / 1e9)) s" }

    /// "a", "a and b", "a, b and c"; of more than `most`, how many others there are.
    static func list(_ words: [String], most: Int = 3) -> String {
        let shown = words.count > most ? words.prefix(most) + ["\(words.count - most) more"] : words[...]
        guard let last = shown.last, shown.count > 1 else { return shown.first ?? "" }
        return shown.dropLast().joined(separator: ", ") + " and " + last
    }

    /// "node 3", "nodes 0–2 and 7", "seeds 1–10".
    ///
    /// - Parameter numbers: ascending.
    static func numbered(_ noun: String, _ numbers: [some FixedWidthInteger]) -> String {
        var ranges: [(first: String, last: String?)] = []
        for (place, number) in numbers.enumerated() {
            if place > 0, number - numbers[place - 1] == 1 {
                ranges[ranges.count - 1].last = "\(number)"
            } else {
                ranges.append(("\(number)", nil))
            }
        }
        let words = ranges.map { range in range.last.map { "\(range.first)–\($0)" } ?? range.first }
        return "\(noun)\(numbers.count == 1 ? "" : "s") \(words.prefix(12).joined(separator: ", "))"
            + (words.count > 12 ? " … (\(numbers.count) in all)" : "")
    }

    /// Shortens the times at the start of a check's detail, for example `15.000000s` to `15 s`.
    static func seen(_ detail: String) -> String {
        var words = detail.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
        // After the first node name, the text may quote user data.
        for place in words.indices.prefix(while: { !words[$0].hasPrefix("node:") && !words[$0].hasPrefix("(") }) {
            if let short = time(words[place]) { words[place] = short }
        }
        return words.joined(separator: " ")
    }

    private static func time(_ word: String) -> String? {
        var number = word.prefix { $0.isNumber || $0 == "." }
        let rest = word.dropFirst(number.count)
        guard rest == "s" || rest == "s:", number.dropLast(6).last == "." else { return nil }
        while number.last == "0" { number.removeLast() }
        if number.last == "." { number.removeLast() }
        return "\(number) \(rest)"
    }

    /// Describes a metric or distribution. Nil if another module declares it.
    static func meaning(of metric: String) -> String? {
        for distribution in ReportMetrics.distributions {
            let what = distribution.meaning.split(separator: " … ").joined(separator: " until ")
            let from = distribution.meaning.split(separator: " … ")[0].contains(" is ") ? "from when" : "from"
            let span =
                distribution.meaning.contains(" … ") ? "\(from) \(what)" : "as propagation, but \(what.drop { $0 != "," }.dropFirst(2))"
            if metric == distribution.name { return "the time \(span)" }
            guard let statistic = distribution.statistics.first(where: { metric == "\(distribution.name).\($0.rawValue)" }) else {
                continue
            }
            return switch statistic {
            case .count: "the number of samples of the time \(span)"
            case .p10: "the 10th percentile of \(distribution.name), in ms"
            case .p50: "the median of \(distribution.name), in ms"
            case .p90: "the 90th percentile of \(distribution.name), in ms"
            case .p99: "the 99th percentile of \(distribution.name), in ms"
            case .max: "the maximum of \(distribution.name), in ms"
            }
        }
        if let definition = ReportMetrics.all.first(where: { $0.name == metric }) { return definition.meaning.filter { $0 != "`" } }
        return metric.hasPrefix("live.") ? "the machine's speed and timing accuracy in a live run; see docs/guides/live-runs.md" : nil
    }
}
