import PatinaJSON

/// The fields of a registration that the service tables have no column for. It holds only valid values that differ from their defaults, in
/// a fixed order, so equal registrations have equal fields.
package struct DetailFields: Hashable, Sendable {
    package private(set) var members: [JSONValue.Member] = []
    package private(set) var weights = ServiceWeights()

    package init() {}

    /// - Parameter document: a host, service or check with the keys that Consul's responses have.
    package init(_ document: JSONValue, of kind: RecordDetails.Kind) {
        switch kind {
        case .node:
            addTexts(["ID"], of: document)
            add("TaggedAddresses", Self.entries(document["TaggedAddresses"]) { $0.string.map(JSONValue.string) })
        case .service:
            weights = ServiceWeights(document["Weights"] ?? .null)
            if weights != ServiceWeights() { add("Weights", weights.document) }
            add("TaggedAddresses", Self.entries(document["TaggedAddresses"], Self.place))
            if document["EnableTagOverride"] == .boolean(true) { add("EnableTagOverride", .boolean(true)) }
            if document["Connect"]?["Native"] == .boolean(true) { add("Connect", .members(("Native", .boolean(true)))) }
            addTexts(["SocketPath", "Kind"], of: document)
            // Only the sync from a Consul agent brings proxies.
            if self["Kind"] != nil { add("Proxy", Self.entries(document["Proxy"]) { $0 }) }
        case .check:
            addTexts(["Type", "Notes", "Interval", "Timeout"], of: document)
            add("ExposedPort", document["ExposedPort"]?.integer.map(JSONValue.integer))
            add("Definition", Self.entries(document["Definition"]) { $0.isUnset ? nil : $0 })
        }
    }

    package var isEmpty: Bool { members.isEmpty }
    /// `JSONValue` alone takes texts in different Unicode normalization forms as equal.
    package static func == (left: Self, right: Self) -> Bool {
        left.members == right.members && JSONValue.object(left.members).json() == JSONValue.object(right.members).json()
    }

    package subscript(key: String) -> JSONValue? { members.first { $0.key == key }?.value }

    /// True for a check of which only the type and the timing are known. Nearly every check has them, and no client depends on them.
    package var isOnlyDescriptive: Bool { !isEmpty && members.allSatisfy { ["Type", "Interval", "Timeout"].contains($0.key) } }

    private mutating func add(_ key: String, _ value: JSONValue?) {
        // A map of addresses counts even if they are empty.
        guard let value, key == "TaggedAddresses" || !value.isUnset else { return }
        members.append(.init(key, value))
    }

    private mutating func addTexts(_ keys: [String], of document: JSONValue) {
        for key in keys { add(key, document[key]?.string.map(JSONValue.string)) }
    }

    /// An object's valid members, sorted by key; nil if there are none.
    private static func entries(_ value: JSONValue?, _ convert: (JSONValue) -> JSONValue?) -> JSONValue? {
        guard case .object(let all)? = value else { return nil }
        let valid = all.compactMap { member in convert(member.value).map { JSONValue.Member(member.key, $0) } }
        return valid.isEmpty ? nil : .object(valid.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) })
    }

    private static func place(_ value: JSONValue) -> JSONValue? {
        .members(("Address", .string(value["Address"]?.string ?? "")), ("Port", .integer(value["Port"]?.integer ?? 0)))
    }
}

/// An instance's share of the traffic while its checks pass, and while one of them warns.
package struct ServiceWeights: Hashable, Sendable {
    /// The range of an SRV record's weight.
    static let limit: Int64 = 65_535

    package private(set) var passing: Int64 = 1
    package private(set) var warning: Int64 = 1

    package init() {}

    /// Consul's Go library sends zeros for unset weights. As in Consul, an omitted warning weight is 0.
    init(_ value: JSONValue) {
        guard !value.isUnset else { return }
        passing = min(max(value["Passing"]?.integer ?? 1, 1), Self.limit)
        warning = min(max(value["Warning"]?.integer ?? 0, 0), Self.limit)
    }

    package var document: JSONValue { .members(("Passing", .integer(passing)), ("Warning", .integer(warning))) }
}

extension JSONValue {
    /// Whether this is what client libraries send for a field that the application has not set.
    package var isUnset: Bool {
        switch self {
        case .null, .boolean(false), .integer(0), .string(""), .string("0s"): true
        case .array(let elements): elements.isEmpty
        case .object(let members): members.allSatisfy(\.value.isUnset)
        case .boolean, .integer, .unsigned, .real, .string: false
        }
    }
}
