import PatinaSimScenario

/// A scenario flattened into values by path, such as `link.0.latency` or `fault.cut.for`, so that two scenarios can be compared.
struct ScenarioSettings {
    /// A path at which two sides differ, with the values that each has there; nil where a scenario has none.
    struct Difference {
        let path: String
        let left: [String?]
        let right: [String?]
    }

    private var paths: [String] = []
    private var valueAt: [String: String] = [:]

    init(_ scenario: Scenario) throws(ScenarioError) { add(try DocumentValue.parse(scenario.canonical, file: scenario.file), at: "") }

    private mutating func add(_ value: DocumentValue, at path: String) {
        if case .table(let entries) = value {
            for entry in entries { add(entry.value, at: path.isEmpty ? entry.key : "\(path).\(entry.key)") }
        } else if case .array(let elements) = value, case .table? = elements.first {
            for (place, element) in elements.enumerated() { add(element, at: "\(path).\(Self.id(of: element) ?? "\(place)")") }
        } else if !path.hasPrefix("run.seeds") {
            // The seeds listed in the file do not affect a run. The seeds that were run have their own row.
            paths.append(path)
            valueAt[path] = Self.text(value)
        }
    }

    private static func id(of element: DocumentValue) -> String? {
        guard case .table(let entries) = element else { return nil }
        return entries.first { $0.key == "id" }.map { text($0.value) }
    }

    private static func text(_ value: DocumentValue) -> String {
        switch value {
        case .string(let text): return text
        case .integer(let number): return "\(number)"
        case .number(let number): return "\(number)"
        case .boolean(let truth): return "\(truth)"
        case .table(let entries): return "{ \(entries.map { "\($0.key) = \(text($0.value))" }.joined(separator: ", ")) }"
        case .array(let elements):
            let texts = elements.map(text)
            // Strings with spaces are SQL statements, which are shown one per line.
            return texts.contains { $0.contains(" ") } ? texts.joined(separator: "\n") : "[\(texts.joined(separator: ", "))]"
        }
    }

    /// A workload, fault, check or link that only one side has is one difference, not one for each of its keys.
    private static func joined(_ differences: [Difference], _ left: [ScenarioSettings], _ right: [ScenarioSettings]) -> [Difference] {
        var result: [Difference] = []
        func part(_ path: String) -> String { path.split(separator: ".").prefix(2).joined(separator: ".") }
        let shared = Set(left.flatMap(\.paths).map(part)).intersection(right.flatMap(\.paths).map(part))
        for difference in differences {
            let name = part(difference.path)
            let all = differences.filter { part($0.path) == name }
            let isNew = all.allSatisfy { $0.left == [nil] && $0.right.count == 1 }
            guard !shared.contains(name), all.count > 1, isNew || all.allSatisfy({ $0.right == [nil] && $0.left.count == 1 }) else {
                result.append(difference)
                continue
            }
            guard difference.path == all[0].path else { continue }
            let lines = all.map { "\($0.path.dropFirst(name.count + 1)) = \((isNew ? $0.right : $0.left)[0] ?? "")" }.joined(
                separator: "\n")
            result.append(Difference(path: name, left: [isNew ? nil : lines], right: [isNew ? lines : nil]))
        }
        return result
    }

    /// - Parameters:
    ///   - left, right: the different scenarios of each side.
    static func differences(_ left: [ScenarioSettings], _ right: [ScenarioSettings]) -> [Difference] {
        var seen: Set<String> = []
        let all = (left + right).flatMap(\.paths).filter { seen.insert($0).inserted }.compactMap { path -> Difference? in
            func values(_ side: [ScenarioSettings]) -> [String?] {
                side.map { $0.valueAt[path] }.reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
            }
            let (first, second) = (values(left), values(right))
            return Set(first) == Set(second) ? nil : Difference(path: path, left: first, right: second)
        }
        return joined(all, left, right)
    }
}
