import PatinaProtocol
import PatinaTOML

/// Parses SQL workloads and SQL checks. `SQLDryRun` later validates them against the schema.
extension ScenarioReader {
    // MARK: [[workload]]

    static let sqlWorkloadKeys = ["sql", "read", "think", "once"]

    func readSQLWorkload(_ table: TableReader) throws(ScenarioError) -> SQLWorkload {
        for key in ["table", "rows", "row", "columns", "schema", "query", "preloaded", "in_turn"] where table[key] != nil {
            throw table.error(key, "a workload of kind sql has no \(key); put its statements in sql, and an optional query in read")
        }
        let isOnce = table["once"] != nil
        for key in ["rate", "every", "from", "to"] where isOnce && table[key] != nil {
            throw table.error(key, "once sets the time of a single transaction, so \(key) cannot be used with it")
        }
        let dialect = try readDialect()
        var statements = try templates("sql", of: table)
        var begin: String?
        if let first = statements.first, let last = statements.last, dialect.begins(first.sql), dialect.commits(last.sql) {
            (begin, statements) = (first.text, statements.dropFirst().dropLast())
        }
        guard !statements.contains(where: { dialect.begins($0.sql) || dialect.commits($0.sql) }) else {
            throw table.error("sql", "sql is one transaction: it either starts with BEGIN and ends with COMMIT, or has neither")
        }
        guard !statements.isEmpty else { throw table.error(nil, "a workload of kind sql needs sql: the statements of its transaction") }
        let read = try query("read", of: table)
        if read == nil, begin == nil, table["think"] != nil {
            throw table.error("think", "think is the pause after read or between BEGIN and COMMIT, and there is no read or BEGIN")
        }
        var workload = SQLWorkload(
            read: read, think: try table.durationRange("think") ?? .zero ... .zero, statements: statements, isOnce: isOnce)
        if let begin {
            if workload.writes, dialect.words(in: begin).contains("ONLY") {
                throw table.error("sql", "a READ ONLY transaction cannot write")
            }
            let locking = [
                "INSERT", "UPDATE", "DELETE", "SHARE", "NEXTVAL", "PG_ADVISORY_XACT_LOCK", "IMMEDIATE", "EXCLUSIVE", "REPEATABLE",
                "SERIALIZABLE",
            ]
            func locks(_ sql: String) -> Bool { dialect.words(in: sql).contains(where: locking.contains) }
            let reads = statements.prefix {
                (SQLAnalysis($0.sql).beginsAsQuery || dialect.words(in: $0.sql).first == "SET") && !locks($0.sql)
            }
            (workload.begin, workload.unlockedReads) = (begin, locks(begin) ? 0 : reads.count)
        }
        if let read { try validateNames(in: read, of: workload, "read", table) }
        for statement in statements { try validateNames(in: statement, of: workload, "sql", table) }
        return workload
    }

    /// A simulated transaction of a `sql` workload keeps the writer until it commits, which an agent allows only within its lease timeout.
    func validateThinkTimes(_ scenario: Scenario) throws(ScenarioError) {
        var (settings, timeout) = (scenario.node, scenario.node.machine.leaseTimeout)
        for override in scenario.nodeOverrides {
            override.apply(to: &settings)
            timeout = min(timeout, settings.machine.leaseTimeout)
        }
        for (index, workload) in scenario.workloads.enumerated() {
            guard let own = workload.own, own.begin != nil else { continue }
            let held = own.think.upperBound * max(0, own.statements.count - own.unlockedReads - 1)
            guard held > timeout else { continue }
            throw source.error(
                at: [.key("workload"), .index(index), .key("think")],
                "this transaction can hold the writer for \(Quantity.print(held)), and an agent rolls it back once other writes have "
                    + "waited \(Quantity.print(timeout)): reduce think, or raise lease_timeout in [node]")
        }
    }

    private func validateNames(
        in template: SQLTemplate, of workload: SQLWorkload, _ key: String, _ table: TableReader
    ) throws(ScenarioError) {
        let known = SQLTemplate.builtIn + workload.draws.map(\.name)
        for name in template.names {
            if name.hasPrefix(SQLTemplate.readPrefix) {
                guard key == "sql", workload.read != nil || workload.begin != nil else {
                    throw table.error(key, "{\(name)} refers to a column of the read query, but no read query runs before this statement")
                }
            } else if !known.contains(name) {
                throw table.error(
                    key, "{\(name)} is not one of \(known.joined(separator: ", ")); define it as {\(name): 1..100} or {\(name): a b c}",
                    suggestion: Spelling.nearest(to: name, among: known))
            } else if known.count(where: { $0 == name }) > 1 {
                throw table.error(key, "{\(name)} is defined in two ways; a name has one value per transaction, so rename one of them")
            }
        }
        if let string = template.textWithParameter(known: known) {
            throw table.error(
                key,
                "'\(string)': parameters are bound, not pasted, so they cannot appear inside quotes; write 'user-' || {key}, "
                    + "or json_object('user', {key})")
        }
    }

    private func templates(_ key: String, of table: TableReader) throws(ScenarioError) -> [SQLTemplate] {
        var templates: [SQLTemplate] = []
        // The query of a cluster-wide rule runs on no node.
        let dialect = key == "query" && table["each"] != nil ? .sqlite : try readDialect()
        for text in try table.strings(key) ?? [] {
            do throws(Condition.ParseError) { templates += try SQLTemplate.all(in: text, dialect: dialect) } catch {
                throw table.error(key, error.message)
            }
        }
        for template in templates where dialect == .sqlite {
            guard let (what, instead) = SQLAnalysis(template.sql).nondeterminism else { continue }
            throw table.error(key, "\(what) is not deterministic, so a seed would not reproduce the run; \(instead)")
        }
        return templates
    }

    private func query(_ key: String, of table: TableReader) throws(ScenarioError) -> SQLTemplate? {
        guard table[key] != nil else { return nil }
        let templates = try templates(key, of: table)
        guard templates.count == 1 else { throw table.error(key, "\(key) is one SELECT, not \(templates.count) statements") }
        guard SQLAnalysis(templates[0].sql).beginsAsQuery else { throw table.error(key, "\(key) must be a SELECT") }
        return templates[0]
    }

    // MARK: [[check]]

    static let ruleKeys = ["at-rest", "query", "each", "at", "name"]

    static func isRule(_ table: TableReader) -> Bool {
        ["at-rest", "query", "each"].contains { table[$0] != nil } || ["always", "eventually"].contains { table[$0] == .string("empty") }
    }

    func readRules() throws(ScenarioError) -> [SQLCheck] {
        var rules: [SQLCheck] = []
        for table in try checkTables() where Self.isRule(table) {
            let timing = try readTiming(table)
            guard let query = try plainQuery("query", of: table) else {
                throw table.error(nil, "\"empty\" needs query: a SELECT of the rows that must not exist")
            }
            let rule = SQLCheck(
                title: try table.string("name") ?? "rule \(rules.count + 1)", timing: timing,
                at: try selector("at", of: table, fixed: true) ?? .all, each: try plainQuery("each", of: table), query: query,
                dialect: try readDialect())
            guard !rules.contains(where: { $0.name == rule.name }) else { throw table.error("name", "two checks are called \(rule.name)") }
            rules.append(rule)
        }
        return rules
    }

    private func readTiming(_ table: TableReader) throws(ScenarioError) -> SQLCheck.Timing {
        let present = ["always", "eventually", "at-rest"].filter { table[$0] != nil }
        guard present.count == 1, let quantifier = present.first, table[quantifier] == .string("empty") else {
            throw table.error(
                present.first, "a check with a query needs exactly one of always = \"empty\", eventually = \"empty\", at-rest = \"empty\"")
        }
        let times = quantifier == "always" ? ["after"] : quantifier == "eventually" ? ["after", "within"] : []
        for key in table.keys where key != quantifier && !Self.ruleKeys.contains(key) && !times.contains(key) {
            throw table.error(
                key, "\(quantifier) = \"empty\" has no \(key)\(key == "where" ? "; use at to select the nodes to query" : "")")
        }
        if quantifier == "at-rest" { return .atRest }
        let after = try anchor("after", of: table)
        if quantifier == "always" { return .always(after: after ?? TimeAnchor(.beginning)) }
        guard let after else { throw table.error(nil, "eventually needs after: \(TimeAnchor.example)") }
        guard let within = try table.duration("within") else { throw table.error(nil, "eventually needs within, like \"5s\"") }
        return .eventually(after: after, within: within)
    }

    private func plainQuery(_ key: String, of table: TableReader) throws(ScenarioError) -> String? {
        guard let template = try query(key, of: table) else { return nil }
        if let parameter = template.names.first.map({ "{\($0)}" }) ?? template.textWithParameter(known: SQLTemplate.builtIn) {
            throw table.error(key, "\(parameter): the query of a check has no parameters")
        }
        return template.text
    }
}
