import PatinaHost
import PatinaProtocol
import PatinaTOML

/// Parses the `[[workload]]` sections.
extension ScenarioReader {
    // MARK: [[workload]]

    private static let workloadKeys = [
        "kind", "table", "rate", "every", "keys", "at", "from", "to", "rows", "row", "columns", "schema", "query", "confirm", "preloaded",
        "in_turn", "name",
    ]

    func readWorkloads() throws(ScenarioError) -> [Workload] {
        var workloads: [Workload] = []
        for table in try top.tables("workload", allowed: Self.workloadKeys + Self.sqlWorkloadKeys + Self.requestKeys) {
            let requests = try readRequests(table)
            let (kind, own) = requests == nil ? try readKind(table) : (.upsert, nil)
            let once = try anchor("once", of: table)
            let every = try table.duration("every")
            let rate = try table.quantity("rate", like: "\"200/s\"") { Quantity.interval(rate: $0) }
            // Subscribers and one-off transactions need no rate.
            let unused: Duration? = kind == .subscribe || once != nil ? .seconds(1) : nil
            guard let interval = every ?? rate ?? unused, every == nil || rate == nil, interval > .zero else {
                throw table.error(every == nil ? nil : "every", "a workload needs either rate, like \"200/s\", or every, like \"5ms\"")
            }
            guard interval >= Quantity.intervalMinimum else {
                throw table.error("every", "every = \"\(Quantity.print(interval))\" is beyond a limit: \(Quantity.rateLimit)")
            }
            let at = table["at"] == .string("any") ? .all : try selector("at", of: table, fixed: true) ?? .all
            var workload = Workload(
                kind: kind, table: try table.string("table") ?? (own == nil && requests == nil ? kind.defaultTable : ""),
                interval: interval,
                keys: try readKeys(table, of: kind), at: at,
                from: try anchor("from", of: table) ?? once ?? TimeAnchor(.warmup),
                to: try anchor("to", of: table) ?? TimeAnchor(once == nil ? .heal : .end),
                rows: try table.integer("rows", in: 1...100_000) ?? 1, rowBytes: try table.bytes("row") ?? kind.defaultRowBytes,
                columns: try table.choice("columns", Workload.Columns.self) ?? .all,
                schema: try table.string("schema"), query: try table.string("query"),
                confirmations: try table.integer("confirm", in: 0...10_000) ?? 0, isPreloaded: try table.boolean("preloaded") ?? false,
                isInTurn: try table.boolean("in_turn") ?? false, own: own, name: try readName(table, after: workloads), requests: requests)
            workload.pool = try readPool(table, of: workload)
            guard workload.rowBytes <= 1_048_576 else { throw table.error("row", "a row may have at most 1MiB") }
            guard workload.rows * workload.rowBytes <= 268_435_456 else {
                throw table.error("rows", "a transaction may have at most 256MiB: \(workload.rows) rows of \(workload.rowBytes) bytes")
            }
            try rejectInapplicableKeys(to: workload, table)
            workloads.append(workload)
        }
        return workloads
    }

    private static let requestKeys = ["prefix", "deletes", "services", "check"]

    /// Nil for the kinds other than `kv` and `register`.
    private func readRequests(_ table: TableReader) throws(ScenarioError) -> AgentWorkload? {
        let common = ["kind", "name", "rate", "every", "at", "from", "to"]
        switch try table.string("kind") {
        case AgentWorkload.keysKind:
            try table.requireKeys(among: common + ["keys", "row", "prefix", "deletes"])
            guard try table.bytes("row") ?? 0 <= KeyValueTable.valueBytes else {
                throw table.error("row", "a value may have at most \(Quantity.print(bytes: KeyValueTable.valueBytes))")
            }
            return .keys(prefix: try table.string("prefix") ?? "app/", deletes: try table.share("deletes") ?? 0)
        case AgentWorkload.servicesKind:
            try table.requireKeys(among: common + ["services", "check"])
            let names = try table.strings("services") ?? ["web"]
            guard !names.isEmpty, !names.contains("") else {
                throw table.error("services", "services is a list of names, such as [\"web\"]")
            }
            return .services(names, check: try table.choice("check", ServiceCheck.self) ?? ServiceCheck.none)
        default:
            for key in Self.requestKeys where table[key] != nil { throw table.error(key, "\(key) needs a workload of kind kv or register") }
            return nil
        }
    }

    private func readName(_ table: TableReader, after earlier: [Workload]) throws(ScenarioError) -> String? {
        guard let name = try table.string("name") else { return nil }
        // In a path of `--set`, a number is a position and `*` is every workload.
        guard !name.allSatisfy(\.isNumber), name != "*", !name.contains(where: \.isNewline) else {
            throw table.error("name", "a workload's name is one line of text other than a number or \"*\", such as \"release-bot\"")
        }
        guard !earlier.contains(where: { $0.name == name }) else { throw table.error("name", "two workloads are called \"\(name)\"") }
        return name
    }

    private func readKind(_ table: TableReader) throws(ScenarioError) -> (Workload.Kind, SQLWorkload?) {
        let words = Workload.Kind.allCases.map(\.rawValue) + [SQLWorkload.kind, AgentWorkload.keysKind, AgentWorkload.servicesKind]
        let kinds = words.map { "\"\($0)\"" }.joined(separator: ", ")
        guard let word = try table.string("kind") else { throw table.error(nil, "a workload needs a kind: one of \(kinds)") }
        if word == SQLWorkload.kind { return (.upsert, try readSQLWorkload(table)) }
        guard let kind = Workload.Kind(rawValue: word) else {
            throw table.error("kind", "kind = \"\(word)\" is not one of \(kinds)", suggestion: Spelling.nearest(to: word, among: words))
        }
        for key in Self.sqlWorkloadKeys where table[key] != nil { throw table.error(key, "only a workload of kind sql has \(key)") }
        return (kind, nil)
    }

    /// Rejects keys that apply only to other kinds of workload.
    private func rejectInapplicableKeys(to workload: Workload, _ table: TableReader) throws(ScenarioError) {
        let kind = workload.kind
        if kind != .upsert, workload.columns != .all { throw table.error("columns", "only a workload of kind upsert has columns") }
        if ![.upsert, .delete, .counter].contains(kind), workload.rows != 1 {
            throw table.error("rows", "a workload of kind \(kind.rawValue) chooses its own number of rows")
        }
        if ![.upsert, .delete].contains(kind), workload.schema != nil {
            throw table.error("schema", "only workloads of kind upsert and delete have a schema")
        }
        if ![.upsert, .delete].contains(kind), workload.isInTurn {
            throw table.error("in_turn", "only workloads of kind upsert and delete write in turn")
        }
        if kind != .subscribe, workload.query != nil { throw table.error("query", "only a workload of kind subscribe has a query") }
        if kind == .subscribe, workload.confirmations > 0 { throw table.error("confirm", "a workload of kind subscribe writes nothing") }
        if kind != .service, workload.isPreloaded { throw table.error("preloaded", "only a workload of kind service has preloaded rows") }
        guard kind == .schemaGrowth else { return }
        guard workload.table == GrowthScript.table else { throw table.error("table", "schema-growth always writes its own table") }
        guard workload.at == .all else { throw table.error("at", "schema-growth always applies to all nodes") }
    }

    private enum KeyDistribution: String, CaseIterable { case uniform, zipf, sequential, new, existing }

    private func readPool(_ table: TableReader, of workload: Workload) throws(ScenarioError) -> Workload.Pool? {
        guard let word = try table.table("keys", allowed: ["dist", "n", "s"])?.string("dist"), let pool = Workload.Pool(rawValue: word)
        else { return nil }
        guard workload.hasTable, workload.kind == .upsert || (workload.kind == .delete && pool == .existing) else {
            throw table.error("keys", "only workloads of kind upsert\(pool == .new ? "" : " and delete") have \(word) keys")
        }
        return pool
    }

    private func readKeys(_ workload: TableReader, of kind: Workload.Kind) throws(ScenarioError) -> Workload.Keys {
        guard let table = try workload.table("keys", allowed: ["dist", "n", "s"]) else { return kind.defaultKeys }
        guard let distribution = try table.choice("dist", KeyDistribution.self) else {
            throw table.error(nil, "keys need dist: \"uniform\", \"zipf\", \"sequential\", \"new\" or \"existing\"")
        }
        let count = try table.integer("n", in: 1...1_000_000)
        let exponent = try table.thousandths("s", in: 0...10_000)
        if distribution != .zipf, exponent != nil { throw table.error("s", "only the zipf distribution has s") }
        if kind == .service, distribution != .uniform || (count ?? 0) > 10_000 {
            throw table.error("dist", "service keys must be uniform, and n, the number of services per node, at most 10,000")
        }
        switch distribution {
        case .uniform: return .uniform(count: count ?? 1_000)
        case .zipf: return .zipf(count: count ?? 1_000, exponent: exponent ?? 1_000)
        case .sequential:
            if count != nil { throw table.error("n", "sequential keys never repeat, so they have no n") }
            return .sequential
        case .new, .existing:
            if count != nil { throw table.error("n", "\(distribution.rawValue) keys depend on the table's rows, so they have no n") }
            return .sequential
        }
    }

    /// Rejects workloads that would interfere with each other.
    func validateTogether(_ scenario: Scenario) throws(ScenarioError) {
        for (index, workload) in scenario.workloads.enumerated() where workload.hasTable {
            let path: [PathStep] = [.key("workload"), .index(index)]
            let shape = scenario.tables[workload.shape]
            switch workload.kind {
            case .counter:
                guard CounterScript.column(of: shape) != nil else {
                    throw source.error(at: path + [.key("table")], "table \"\(workload.table)\" has no integer column to use as a counter")
                }
                let others = scenario.workloads.contains { $0.table == workload.table && $0.kind != .counter && $0.kind != .subscribe }
                if others { throw source.error(at: path + [.key("table")], "no other workload may write the table of a counter workload") }
            case .schemaGrowth:
                if scenario.faults.contains(where: { !$0.schemaFiles.isEmpty }) {
                    throw source.error(at: path + [.key("kind")], "schema-growth cannot be combined with faults of kind schema-change")
                }
                if scenario.workloads.count(where: { $0.table == GrowthScript.table }) > 1 {
                    throw source.error(
                        at: path + [.key("kind")], "there can be only one schema-growth workload, and no other workload may write its table"
                    )
                }
            case .upsert, .delete, .service, .large, .hot, .subscribe: break
            }
        }
    }
}

extension Workload.Kind {
    /// The default table.
    fileprivate var defaultTable: String {
        switch self {
        case .upsert, .delete, .large, .hot, .subscribe: "items"
        case .counter: "counters"
        case .service: "services"
        case .schemaGrowth: GrowthScript.table
        }
    }

    fileprivate var defaultRowBytes: Int { self == .large ? 200 : 64 }

    fileprivate var defaultKeys: Workload.Keys {
        switch self {
        case .upsert, .delete, .subscribe: .uniform(count: 1_000)
        case .counter: .uniform(count: 20)
        case .service: .uniform(count: 10)
        case .large: .sequential
        case .hot: .zipf(count: 10, exponent: 1_200)
        case .schemaGrowth: .uniform(count: 100)
        }
    }
}
