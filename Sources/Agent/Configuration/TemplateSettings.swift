import PatinaTemplates

/// The configuration of the templates that an agent renders.
extension AgentConfiguration {
    /// Reads the `[[template]]` tables, or a single `[template]`.
    ///
    /// - Parameter memory: the agent's available memory in bytes, which determines the default limits.
    static func templates(_ reader: ConfigurationReader, memory: @autoclosure () -> Int) throws(ConfigurationError) -> [TemplateRule] {
        let tables: [ConfigurationValue] =
            switch reader.tree["template"] {
            case nil: []
            case .array(let tables)?: tables
            case let table?: [table]
            }
        var rules: [TemplateRule] = []
        for table in tables {
            guard case .table = table else { throw reader.invalid("template", table, "one or more tables: [[template]]") }
            var tree = ConfigurationTable()
            tree["template"] = table
            rules.append(try template(ConfigurationReader(tree: tree, file: reader.file), memory: memory()))
        }
        let demandsToken =
            try reader.boolean("api.require_token") == true || ["api.tokens_file", "api.authorization"].contains(where: reader.has)
        guard demandsToken || rules.allSatisfy({ $0.tokenName == nil }) else {
            throw reader.missing(
                "api.tokens_file",
                example: "tokens_file = \"/etc/patina/tokens.toml\" (template.token_name needs it, or require_token = true)")
        }
        return rules
    }

    private static func template(_ reader: ConfigurationReader, memory: Int) throws(ConfigurationError) -> TemplateRule {
        guard let source = try reader.string("template.source") else {
            throw reader.missing("template.source", example: "source = \"/etc/patina/upstreams.conf.rhai\"")
        }
        guard let destination = try reader.string("template.destination") else {
            throw reader.missing("template.destination", example: "destination = \"/etc/nginx/conf.d/upstreams.conf\"")
        }
        let command = try reader.string("template.command")
        var rule: TemplateRule
        do throws(TemplateError) {
            rule = try TemplateRule(source: source, destination: destination, command: command)
        } catch {
            throw reader.invalid("template.command", .string(command ?? ""), "a command line with balanced quotes")
        }
        rule.resetLimits(memory: memory)
        rule.tokenName = try reader.string("template.token_name")
        if let reason = rule.tokenName.flatMap(NamedToken.problem(inName:)) { throw reader.unusable("template.token_name", reason) }
        guard case .table(let limits)? = reader.tree[["template", "limits"]] else { return rule }
        for entry in limits.entries {
            let key = "template.limits.\(entry.key)"
            let range = 0...Int64(Int.max)
            let number = try (entry.key == "seconds" ? reader.duration(key, in: range) : reader.integer(key, in: range)) ?? 0
            guard rule.limits.set(entry.key, to: Int(number)) else {
                throw reader.invalid(key, entry.value, "one of the limits \(TemplateRule.limitNames.joined(separator: ", "))")
            }
        }
        return rule
    }
}
