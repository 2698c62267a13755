import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaStore

/// EXPLAIN, which shows SQLite's plan for the translated query. It has no costs, and ANALYZE measures only the whole query.
extension PostgresSession {
    func explainColumns(_ node: ParseNode) throws -> [ResultColumn] {
        [ResultColumn(name: "QUERY PLAN", type: try explainOption("format", of: node) == "json" ? .json : .text)]
    }

    func explain(_ node: ParseNode, _ portal: Portal) throws -> StatementOutcome {
        let format = try explainOption("format", of: node) ?? "text"
        guard format == "text" || format == "json" else { throw PostgresError.unsupported("EXPLAIN with the format \(format)") }
        guard let plan = portal.plan, !plan.writes else { throw PostgresError.unsupported("EXPLAIN of a statement that writes") }
        let steps = try plan.withFallbacks(replan) { try self.steps(of: $0, portal.parameters) }
        var measurement: ExplainOutput.Measurement?
        if try explainOption("analyze", of: node).flatMap(SessionVariable.boolean) == true {
            let start = Instant.now
            let rows = try run(plan, portal.parameters).rows
            var count = 0
            while try rows?.next() != nil { count += 1 }
            measurement = (count, Double((Instant.now - start).nanoseconds / 1_000) / 1_000)
        }
        var lines = steps.map { String(repeating: "  ", count: $0.depth) + $0.text }
        if let measurement { lines += ["Actual Rows: \(measurement.rows)", "Execution Time: \(measurement.milliseconds) ms"] }
        let rows: [[Value]] = format == "json" ? [[.text(ExplainOutput.json(steps, measurement))]] : lines.map { [.text($0)] }
        return StatementOutcome(tag: .fixed("EXPLAIN"), rows: ResultRows(rows))
    }

    /// Nil if the option is absent, and `true` if it has no value.
    private func explainOption(_ name: String, of node: ParseNode) throws -> String? {
        try node.nodes("options").last { $0.string("defname") == name }.map { try CopyOptions.text(of: $0)?.lowercased() ?? "true" }
    }

    private func steps(of plan: StatementPlan, _ parameters: [Value]) throws -> [ExplainOutput.Step] {
        var statement = try plan.statement(parameters)
        if let test = plan.assumptionTest { _ = try stream(Statement(test, statement.parameters), binding: plan.binding, in: nil).next() }
        statement.sql = "EXPLAIN QUERY PLAN " + statement.sql
        let rows = stream(statement, binding: plan.binding, in: nil)
        var (steps, depths) = ([ExplainOutput.Step](), [Value: Int]())
        // The columns are the step's number, that of its parent, an unused one, and the text.
        while let row = try rows.next(), row.count == 4 {
            let depth = depths[row[1]].map { $0 + 1 } ?? 0
            depths[row[0]] = depth
            steps.append((depth, String(decoding: try row[3].asBytes(), as: UTF8.self)))
        }
        return ExplainOutput.essential(steps) + plan.refuted.compactMap(ExplainOutput.note)
    }
}

private enum ExplainOutput {
    typealias Step = (depth: Int, text: String)
    typealias Measurement = (rows: Int, milliseconds: Double)

    /// Leaves out the subqueries that only compute a constant or test an assumption.
    static func essential(_ steps: [Step]) -> [Step] {
        var kept: [Step] = []
        for (place, step) in steps.enumerated() {
            let isAuxiliary = step.text == "SCAN CONSTANT ROW" || step.text.containsBytes(of: CanonicalSpelling.indexPrefix)
            let isLast = place + 1 == steps.count || steps[place + 1].depth < step.depth
            if isAuxiliary, isLast, kept.last?.text.hasPrefix("SCALAR SUBQUERY") == true { kept.removeLast() } else { kept.append(step) }
        }
        return kept
    }

    static func note(on refuted: PlanAssumption) -> Step? {
        guard case .canonical(let table, let column) = refuted else { return nil }
        return (0, "Note: \(table).\(column) has values that are not in the canonical spelling, which limits the use of its indexes")
    }

    /// The steps become the nested `Plans` of one root.
    static func json(_ steps: [Step], _ measurement: Measurement?) -> [UInt8] {
        var writer = JSONWriter()
        writer.raw("[{\"Plan\": {\"Node Type\": \"Result\", ")
        if let measurement { writer.plain("\"Actual Rows\": \(measurement.rows), ") }
        writer.raw("\"Plans\": [")
        var open = 0
        for step in steps {
            if open > step.depth { writer.plain(String(repeating: "]}", count: open - step.depth) + ", ") }
            writer.raw("{\"Node Type\": ")
            writer.string(step.text)
            writer.raw(", \"Plans\": [")
            open = step.depth + 1
        }
        writer.plain(String(repeating: "]}", count: open + 1))
        if let measurement { writer.plain(", \"Execution Time\": \(measurement.milliseconds)") }
        writer.raw("}]")
        return writer.bytes
    }
}
