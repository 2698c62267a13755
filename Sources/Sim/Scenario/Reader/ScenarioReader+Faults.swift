import PatinaProtocol
import PatinaTOML

/// Parses the `[[fault]]` sections.
extension ScenarioReader {
    private static let commonFaultKeys = ["id", "kind", "at", "every", "from", "to", "for"]

    func readFaults(migrations: MigrationFolder?) throws(ScenarioError) -> [Fault] {
        var faults: [Fault] = []
        let kinds = FaultKind.all.map(\.name)
        // The valid keys depend on the kind.
        for (index, table) in try top.tables("fault", allowed: nil).enumerated() {
            let id = try table.string("id") ?? "fault-\(index)"
            guard !id.isEmpty, id.utf8.allSatisfy(isIDByte) else {
                throw table.error("id", "an id has letters, digits, \"-\" and \"_\" only")
            }
            guard !faults.contains(where: { $0.id == id }) else { throw table.error("id", "there are two faults \"\(id)\"") }
            guard let name = try table.string("kind") else {
                let own = FaultKind.all.flatMap { $0.keys.map(\.name) }
                if let key = table.keys.first(where: { !own.contains($0) && ValidChoices(["kind"]).suggestion(for: $0) != nil }) {
                    throw table.error(key, "unknown key \"\(key)\" in a fault", unknown: key, among: Self.commonFaultKeys)
                }
                throw table.error(nil, "a fault needs a kind" + ValidChoices(kinds).clause)
            }
            guard let kind = FaultKind.named(name) else {
                let choices = ValidChoices(kinds)
                throw table.error(
                    "kind", "kind = \"\(name)\" is not one of \(choices.list); \"patina sim faults\" describes them",
                    suggestion: choices.suggestion(for: name))
            }
            faults.append(
                Fault(
                    id: id, kind: name, values: try readValues(of: kind, table, migrations), timing: try readTiming(table),
                    length: try readLength(of: kind, table)))
        }
        return faults
    }

    /// A cluster with a shared schema does not follow schema files.
    func validateSharedSchema(_ scenario: Scenario) throws(ScenarioError) {
        guard scenario.sharesSchema else { return }
        if scenario.seedsSchema, scenario.sharesVersions {
            throw top.error("schema", "these tables need the shared schema, which topology.real_stores and preloaded rows do not support")
        }
        let user = scenario.seedsSchema || scenario.origin != nil ? "these tables" : "ddl and random-ddl"
        let reason = "applies schema files, which the shared schema of \(user) ignores: use a fault of kind ddl instead"
        if let index = scenario.faults.firstIndex(where: { !$0.schemaFiles.isEmpty }) {
            throw source.error(at: [.key("fault"), .index(index), .key("kind")], "a fault of kind schema-change \(reason)")
        }
        if let index = scenario.workloads.firstIndex(where: { $0.kind == .schemaGrowth }) {
            throw source.error(at: [.key("workload"), .index(index), .key("kind")], "a workload of kind schema-growth \(reason)")
        }
    }

    private func isIDByte(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "0")...UInt8(ascii: "9"),
            UInt8(ascii: "-"), UInt8(ascii: "_"):
            true
        default: false
        }
    }

    // MARK: Keys of a kind

    private func readValues(of kind: FaultKind, _ table: TableReader, _ migrations: MigrationFolder?) throws(ScenarioError) -> FaultValues {
        let allowed = Self.commonFaultKeys + kind.keys.map(\.name) + (kind.name == "ddl" ? ["migration", "part"] : [])
        for key in table.keys where !allowed.contains(key) {
            throw table.error(key, "a fault of kind \(kind.name) has no \(key)", unknown: key, among: allowed)
        }
        var entries: [FaultValues.Entry] = []
        for key in kind.keys {
            let migration = kind.name == "ddl" && key.name == "sql" ? try readMigration(of: table, in: migrations) : nil
            guard let value = try readValue(of: key, table) ?? migration ?? key.fallback else {
                throw table.error(nil, "a fault of kind \(kind.name) needs \(key.name): \(key.summary)")
            }
            entries.append(FaultValues.Entry(key: key.name, value: value))
        }
        let values = FaultValues(entries)
        if case .sides(let sides)? = values["sides"], case .word(let direction)? = values["direction"] {
            guard direction == Fault.Direction.both.rawValue || sides.count == 2 else {
                throw table.error("direction", "only a partition with two sides has a direction")
            }
        }
        return values
    }

    private func readValue(of key: FaultKey, _ table: TableReader) throws(ScenarioError) -> FaultValue? {
        let name = key.name
        switch key.form {
        case .selector: return try selector(name, of: table, fixed: false).map { .selector($0) }
        case .sides: return try readSides(name, table)
        case .word(let words):
            guard let word = try table.string(name) else { return nil }
            guard words.contains(word) else {
                throw table.error(
                    name, "\(name) = \"\(word)\" is not one of \(words.map { "\"\($0)\"" }.joined(separator: ", "))",
                    suggestion: Spelling.nearest(to: word, among: words))
            }
            return .word(word)
        case .share: return try table.share(name).map { .share($0) }
        case .duration: return try table.duration(name).map { .duration($0) }
        case .durations: return try table.durationRange(name).map { .durations($0) }
        case .count(let range): return try table.integer(name, in: range).map { .count($0) }
        case .bytes(let range):
            guard let bytes = try table.bytes(name) else { return nil }
            guard range.contains(bytes) else {
                let bounds = "\(Quantity.print(bytes: range.lowerBound)) to \(Quantity.print(bytes: range.upperBound))"
                throw table.error(name, "\(name) must be from \(bounds)")
            }
            return .bytes(bytes)
        case .bandwidth: return try table.quantity(name, like: "\"1Mbit/s\"") { Quantity.bandwidth($0) }.map { .bandwidth($0) }
        case .statements:
            guard let texts = try table.strings(name) else { return nil }
            guard !texts.isEmpty else { throw table.error(name, "\(name) must have at least one string") }
            return .statements(texts)
        case .partsPerMillion:
            return try table.quantity(name, like: "\"200ppm\"") { Quantity.partsPerMillion($0) }.map { .partsPerMillion($0) }
        }
    }

    private func readSides(_ key: String, _ table: TableReader) throws(ScenarioError) -> FaultValue? {
        guard let value = table[key] else { return nil }
        guard case .array(let values) = value else {
            throw table.error(key, "a partition needs sides, like [[\"50%\"], [\"rest\"]]")
        }
        var sides: [[Selector]] = []
        for value in values {
            guard case .array(let texts) = value else {
                throw table.error(key, "each side is an array of selectors, as in [[\"node:0\"], [\"rest\"]]")
            }
            var side: [Selector] = []
            for text in texts {
                guard case .string(let text) = text, let selector = Selector.parse(text) else {
                    throw table.error(key, "a side holds selectors: \(Selector.example)")
                }
                side += selector.parts
            }
            sides.append(side)
        }
        guard (2...16).contains(sides.count) else { throw table.error(key, "a partition has 2 to 16 sides, not \(sides.count)") }
        return .sides(sides)
    }

    private func readTiming(_ table: TableReader) throws(ScenarioError) -> Fault.Timing {
        let at = try anchor("at", of: table)
        let every: Fault.Pause? = try table.quantity("every", like: "\"20s\", \"10s..30s\" or \"exp(20s)\"") { text in
            if text.hasPrefix("exp("), text.hasSuffix(")") {
                return Quantity.duration(Quantity.trim(text.dropFirst(4).dropLast())).map { .exponential(mean: $0) }
            }
            return Quantity.durationRange(text).map { .uniform($0) }
        }
        switch (at, every) {
        case (let at?, nil):
            for key in ["from", "to"] where table[key] != nil { throw table.error(key, "\(key) belongs to every, not to at") }
            return .once(at)
        case (nil, let every?):
            let shortest =
                switch every {
                case .uniform(let range): range.lowerBound
                case .exponential(let mean): mean
                }
            guard shortest >= .milliseconds(10) else { throw table.error("every", "the interval between faults must be at least 10ms") }
            return .every(
                every, from: try anchor("from", of: table) ?? TimeAnchor(.warmup), to: try anchor("to", of: table) ?? TimeAnchor(.heal))
        case (nil, nil): throw table.error(nil, "a fault needs at, like \"30s\", or every, like \"exp(20s)\"")
        case (.some, .some): throw table.error("every", "a fault has either at or every")
        }
    }

    private func readLength(of kind: FaultKind, _ table: TableReader) throws(ScenarioError) -> Fault.Length {
        guard kind.lasts else {
            if table["for"] != nil { throw table.error("for", "a fault of kind \(kind.name) is instantaneous, so it has no \"for\"") }
            return .uniform(.zero...(.zero))
        }
        switch try table.string("for") {
        case nil, "heal": return .untilHeal
        case "forever": return .forever
        case .some:
            let examples = "\"10s\", \"5s..30s\", \"heal\" or \"forever\""
            return try table.quantity("for", like: examples) { Quantity.durationRange($0) }.map { .uniform($0) } ?? .untilHeal
        }
    }
}
