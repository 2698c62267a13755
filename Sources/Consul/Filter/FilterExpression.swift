import PatinaCore
import PatinaJSON
import PatinaServices

/// Why a `?filter=` expression is invalid or too expensive.
struct FilterError: Error, Hashable, Sendable, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

/// A parsed expression of Consul's filter language. Its selectors are key paths into the JSON objects of a response.
indirect enum FilterExpression: Sendable {
    enum Comparison: Hashable, Sendable {
        case equals
        /// Matches an element of a list, a key of a map, or a substring.
        case contains
    }

    case all([FilterExpression])
    case any([FilterExpression])
    case not(FilterExpression)
    case compare([String], Comparison, String)
    case matches([String], TextPattern)
    case isEmpty([String])

    /// The maximum number of evaluation steps for one response, which take a fraction of a second.
    static let workLimit = 20_000_000

    /// - Parameter shape: the valid selectors.
    init(_ text: String, for shape: FilterShape) throws(FilterError) {
        var parser = FilterParser(text)
        self = try parser.parse()
        for selector in selectors where !shape.has(selector[...]) {
            throw FilterError("Selector \"\(selector.joined(separator: "."))\" is not valid")
        }
    }

    private var selectors: [[String]] {
        switch self {
        case .all(let parts), .any(let parts): parts.flatMap(\.selectors)
        case .not(let part): part.selectors
        case .compare(let selector, _, _), .matches(let selector, _), .isEmpty(let selector): [selector]
        }
    }

    /// Returns the elements that match the filter.
    func passed(of elements: [JSONValue]) throws(FilterError) -> [JSONValue] {
        var work = 0
        var passed: [JSONValue] = []
        for element in elements where try passes(element, &work) { passed.append(element) }
        return passed
    }

    /// - Parameter work: the steps that the request has taken so far.
    func passes(_ element: JSONValue, _ work: inout Int) throws(FilterError) -> Bool {
        let passes = holds(for: element, &work)
        guard work < Self.workLimit else {
            throw FilterError("the filter is too expensive: the limit is \(Self.workLimit) steps; simplify it or narrow the query")
        }
        return passes
    }

    private func holds(for value: JSONValue, _ work: inout Int) -> Bool {
        work += 1
        switch self {
        case .all(let parts): return parts.allSatisfy { $0.holds(for: value, &work) }
        case .any(let parts): return parts.contains { $0.holds(for: value, &work) }
        case .not(let part): return !part.holds(for: value, &work)
        case .compare(let selector, let comparison, let text):
            return Self.select(selector[...], in: value).contains { Self.compare($0, comparison, text) }
        case .matches(let selector, let pattern):
            return Self.select(selector[...], in: value).contains { $0.string.map { pattern.matches($0, work: &work) } ?? false }
        case .isEmpty(let selector): return Self.select(selector[...], in: value).allSatisfy(Self.isEmpty)
        }
    }

    /// Resolves a selector. A list of objects yields the selected value of each.
    private static func select(_ selector: ArraySlice<String>, in value: JSONValue) -> [JSONValue] {
        guard let key = selector.first else { return [value] }
        if case .array(let elements) = value { return elements.flatMap { select(selector, in: $0) } }
        return value[key].map { select(selector.dropFirst(), in: $0) } ?? []
    }

    private static func compare(_ value: JSONValue, _ comparison: Comparison, _ text: String) -> Bool {
        switch (comparison, value) {
        case (.equals, .string(let value)): value === text
        case (.equals, .boolean(let value)): (value ? ["true", "1", "t"] : ["false", "0", "f"]).contains(text.lowercased())
        case (.equals, _): value.number != nil && value.number == Double(text)
        case (.contains, .array(let elements)): elements.contains { $0.string === text }
        case (.contains, .object(let members)): members.contains { $0.key === text }
        case (.contains, .string(let value)): Array(value.utf8).contains(Array(text.utf8))
        case (.contains, _): false
        }
    }

    private static func isEmpty(_ value: JSONValue) -> Bool {
        switch value {
        case .null: true
        case .string(let text): text.isEmpty
        case .array(let elements): elements.isEmpty
        case .object(let members): members.isEmpty
        case .boolean, .integer, .unsigned, .real: false
        }
    }
}

/// The structure of a response's objects, against which a filter's selectors are validated.
indirect enum FilterShape: Sendable {
    /// A string, a number, or a list of strings.
    case value
    /// A map with arbitrary keys.
    case map
    case object([String: FilterShape])
    /// A map with arbitrary keys, whose values have this shape.
    case entries(FilterShape)

    func has(_ selector: ArraySlice<String>) -> Bool {
        guard let key = selector.first else { return true }
        switch self {
        case .value: return false
        case .map: return selector.count == 1
        case .entries(let shape): return shape.has(selector.dropFirst())
        case .object(let members): return members[key]?.has(selector.dropFirst()) ?? false
        }
    }

    private static func values(_ keys: String...) -> [String: FilterShape] {
        Dictionary(uniqueKeysWithValues: keys.map { ($0, .value) })
    }

    private static let weights = FilterShape.object(values("Passing", "Warning"))
    private static let addresses = FilterShape.entries(.object(values("Address", "Port")))

    static let node = FilterShape.object(
        values("ID", "Node", "Address", "Datacenter").merging(["TaggedAddresses": .map, "Meta": .map]) { $1 })
    static let service = FilterShape.object(
        values("ID", "Service", "Tags", "Address", "Port", "EnableTagOverride", "Kind", "SocketPath", "Datacenter")
            .merging(["Meta": .map, "Weights": weights, "TaggedAddresses": addresses, "Connect": .object(values("Native"))]) { $1 })
    static let check = FilterShape.object(
        values("Node", "CheckID", "Name", "Status", "Notes", "Output", "ServiceID", "ServiceName", "ServiceTags", "Type"))
    static let healthEntry = FilterShape.object(["Node": node, "Service": service, "Checks": check])
    static let catalogueService = FilterShape.object(
        values(
            "ID", "Node", "Address", "Datacenter", "ServiceKind", "ServiceID", "ServiceName", "ServiceTags", "ServiceAddress",
            "ServicePort",
            "ServiceSocketPath", "ServiceEnableTagOverride"
        ).merging([
            "TaggedAddresses": .map, "NodeMeta": .map, "ServiceMeta": .map, "ServiceWeights": weights, "ServiceTaggedAddresses": addresses,
        ]) { $1 })
}
