import PatinaSimMeasures
import PatinaSimScenario

/// The report section for a violated SQL check. It shows the query and each node's result.
struct RuleSection {
    let rule: SQLCheck
    let answers: RuleAnswers
    /// Distinguishes this section's tables from those of other checks.
    let id: String

    /// Which nodes returned which rows, and when. Nil if the query failed or no node responded.
    var finding: String? {
        let moment = Wording.seconds(answers.moment.nanoseconds)
        let when =
            switch rule.timing {
            case .always: "at \(moment)"
            case .eventually: "at the deadline, \(moment),"
            case .atRest: "at the end, when all nodes had all writes,"
            }
        var offending: [(nodes: [Int], table: RuleAnswers.Table)] = []
        for group in answers.groups {
            if case .failure = group.reply { return nil }
            if case .rows(let table) = group.reply, table.count > 0 { offending.append((group.nodes, table)) }
        }
        if rule.isClusterWide {
            guard let whole = answers.whole, whole.count > 0 else { return nil }
            return "\(when) the nodes’ combined results gave \(Self.count(whole)) that must not exist\(Self.example(whole))"
        }
        guard let first = offending.first else { return nil }
        let who = "\(when) \(Wording.numbered("node", first.nodes)) had \(Self.count(first.table)) that must not exist"
        return who + Self.example(first.table) + (offending.count > 1 ? "; other nodes had different rows" : "")
    }

    private static func count(_ table: RuleAnswers.Table) -> String {
        (table.isCut ? "more than " : "") + Wording.count(table.count, "row")
    }

    /// The first row, unless it is too long for a headline.
    private static func example(_ table: RuleAnswers.Table) -> String {
        let row = zip(table.columns, table.rows.first ?? []).map { "\($0) = \($1)" }.joined(separator: ", ")
        return row.count > 100 ? "" : table.count == 1 ? " (\(row))" : " (the first: \(row))"
    }

    var fragment: Fragment {
        let moment = Wording.seconds(answers.moment.nanoseconds)
        guard let each = rule.each else {
            return """
                \(Fragment.block(rule.query))<p>The result on each node’s own replica at \(moment):</p>\(byNode)
                """
        }
        var parts: [Fragment] = [
            "<p>Each node runs:</p>", .block(each), "<p>The results at \(moment):</p>", byNode,
            "<p>With these results as the table <code>answers</code>, this query must return no rows:</p>", .block(rule.query),
        ]
        if let whole = answers.whole, whole.count > 0 {
            let rows = whole.rows.map { $0.map(Fragment.code) } + Self.rest(of: whole).map { [$0] }
            parts += [
                "<p>It returned:</p>",
                PageTable(id: "\(id)-whole", layout: .rows, columns: whole.columns.map { .word($0) }, rows: rows).fragment,
            ]
        }
        return "\(parts)"
    }

    private var byNode: Fragment {
        var columns: [String] = []
        var rows: [[Fragment]] = []
        for group in answers.groups {
            let who = Fragment.text(Wording.numbered("node", group.nodes))
            switch group.reply {
            case .silence: rows.append([who, "<i>no response: down or unavailable</i>"])
            case .failure(let reason): rows.append([who, "<span class=\"invalid\">cannot run the query: \(reason)</span>"])
            case .rows(let table) where table.count == 0: rows.append([who, "<i>no row</i>"])
            case .rows(let table):
                if columns.isEmpty { columns = table.columns }
                // Nodes may have different schemas, so a row with other columns must not appear under these headings.
                let cells = table.rows.map { row -> [Fragment] in
                    if table.columns == columns { return row.map(Fragment.code) }
                    return [.code(zip(table.columns, row).map { "\($0) = \($1)" }.joined(separator: ", "))]
                }
                let name: Fragment = rule.isClusterWide ? who : "<b class=\"invalid\">✗ \(who)</b>"
                for (place, row) in (cells + Self.rest(of: table).map { [$0] }).enumerated() { rows.append([place == 0 ? name : ""] + row) }
            }
        }
        if answers.nodesLeftOut > 0 { rows.append(["<i>\(Wording.count(answers.nodesLeftOut, "node")) with other results</i>"]) }
        let titles = ["asked"] + (columns.isEmpty ? ["answer"] : columns)
        return PageTable(id: id, layout: .rows, columns: titles.map { .word($0) }, rows: rows).fragment
    }

    /// Empty when all rows are shown.
    private static func rest(of table: RuleAnswers.Table) -> [Fragment] {
        table.count > table.rows.count ? ["<i>… \(count(table)) in all</i>"] : []
    }
}
