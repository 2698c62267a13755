import PatinaJSON

/// Why a prepared query cannot be stored or run.
package struct PreparedQueryError: Error, Hashable, Sendable {
    package enum Kind: Sendable {
        /// The document has a wrong type, or a field that Patina cannot obey.
        case malformed
        /// Consul rejects this too, with the same text where it has one.
        case invalid
        case notFound
    }

    package let kind: Kind
    package let text: String

    init(_ kind: Kind, _ text: String) {
        self.kind = kind
        self.text = text
    }

    package static let notFound = PreparedQueryError(.notFound, "Query not found")
}

/// The definition of a prepared query, with the fields of Consul's `/v1/query`.
package struct PreparedQuery: Hashable, Sendable {
    package var id = ""
    package var name = ""
    /// A template answers for every name that starts with its own.
    var isTemplate = false
    var regexp = ""
    var removesEmptyTags = false
    package var service = ""
    /// The number of nearest regions to try, and the regions to try after them.
    var nearestRegions = 0
    var regions: [String] = []
    var onlyPassing = false
    var ignoredChecks: [String] = []
    package var near = ""
    var tags: [String] = []
    var nodeMeta: [MetaEntry] = []
    var serviceMeta: [MetaEntry] = []
    /// In Go's syntax; empty for the service's TTL.
    package var ttl = ""

    /// The maximum length of a name, for definitions and lookups alike. It is that of a DNS name.
    static let nameBytes = 255
    private static let templateType = "name_prefix_match"

    /// The TTL of DNS answers in seconds, if the query has its own.
    package var ttlSeconds: UInt32? { GoDuration(ttl).map { UInt32(min($0.value.components.seconds, Int64(Int32.max))) } }

    /// Parses and validates a definition. Keys may have any of Consul's spellings.
    package init(_ document: JSONValue) throws(PreparedQueryError) {
        var top = try QueryFields(document, path: "")
        (id, name) = (try top.text("ID"), try top.text("Name"))
        // Clients send back what they have read.
        for key in ["CreateIndex", "ModifyIndex", "RaftIndex"] { _ = top.take(key) }
        try top.refuse("Session", "Patina has no sessions; give the query a Name instead")
        try top.refuse("Token", "a query always runs with the rights of its caller")

        var template = try top.section("Template")
        let type = try template.text("Type")
        (isTemplate, regexp, removesEmptyTags) = (!type.isEmpty, try template.text("Regexp"), try template.flag("RemoveEmptyTags"))

        var wanted = try top.section("Service")
        (service, near, onlyPassing) = (try wanted.text("Service"), try wanted.text("Near"), try wanted.flag("OnlyPassing"))
        (tags, ignoredChecks) = (try wanted.texts("Tags"), try wanted.texts("IgnoreCheckIDs"))
        (nodeMeta, serviceMeta) = (try wanted.entries("NodeMeta"), try wanted.entries("ServiceMeta"))
        try wanted.refuse("Connect", "Patina has no service mesh")

        var failover = try wanted.section("Failover")
        (nearestRegions, regions) = (try failover.number("NearestN"), try failover.texts("Datacenters"))
        try failover.refuse("Targets", "list regions in Datacenters instead")

        var dns = try top.section("DNS")
        ttl = try dns.text("TTL")
        for fields in [top, template, wanted, failover, dns] { try fields.finish() }
        guard type.isEmpty || type == Self.templateType else {
            throw PreparedQueryError(.invalid, "failed compiling template: Bad Template.Type '\(type)'")
        }
        if let problem { throw PreparedQueryError(.invalid, "Invalid prepared query: \(problem)") }
    }

    private var problem: String? {
        if name.isEmpty, !isTemplate { return "Must have a Name, because Patina has no sessions to bind it to" }
        if name.utf8.count > Self.nameBytes { return "Name is longer than \(Self.nameBytes) bytes" }
        if service.isEmpty { return "Must provide a Service name to query" }
        if nearestRegions < 0 { return "Bad NearestN '\(nearestRegions)', must be >= 0" }
        if !ttl.isEmpty, GoDuration(ttl) == nil { return "Bad DNS TTL '\(ttl)': use a duration such as 10s" }
        if !isTemplate, !regexp.isEmpty || removesEmptyTags { return "Template needs \"Type\": \"\(Self.templateType)\"" }
        return nil
    }

    /// The definition as Consul reports it, without its indexes.
    package var members: [JSONValue.Member] {
        func list(_ texts: [String]) -> JSONValue { texts.isEmpty ? .null : .array(texts.map { .string($0) }) }
        func map(_ entries: [MetaEntry]) -> JSONValue {
            entries.isEmpty ? .null : .object(entries.map { .init($0.key, .string($0.value)) })
        }
        let template = JSONValue.members(
            ("Type", .string(isTemplate ? Self.templateType : "")), ("Regexp", .string(regexp)),
            ("RemoveEmptyTags", .boolean(removesEmptyTags)))
        let failover = JSONValue.members(("NearestN", .integer(Int64(nearestRegions))), ("Datacenters", list(regions)))
        let wanted = JSONValue.members(
            ("Service", .string(service)), ("Failover", failover), ("OnlyPassing", .boolean(onlyPassing)),
            ("IgnoreCheckIDs", list(ignoredChecks)), ("Near", .string(near)), ("Tags", list(tags)), ("NodeMeta", map(nodeMeta)),
            ("ServiceMeta", map(serviceMeta)), ("Connect", .boolean(false)))
        return [
            .init("ID", .string(id)), .init("Name", .string(name)), .init("Session", .string("")), .init("Token", .string("")),
            .init("Template", template), .init("Service", wanted), .init("DNS", .members(("TTL", .string(ttl)))),
        ]
    }
}

/// Takes the members of one object of a definition, and rejects those that are left over.
private struct QueryFields {
    private var members: [JSONValue.Member] = []
    private let path: String

    /// - Parameter path: the keys above the object, each followed by a dot.
    init(_ value: JSONValue, path: String) throws(PreparedQueryError) {
        self.path = path
        if case .object(let members) = value {
            self.members = members
        } else if !value.isNull {
            throw PreparedQueryError(.malformed, "\(path.isEmpty ? "the query" : String(path.dropLast())) must be an object")
        }
    }

    mutating func take(_ key: String) -> JSONValue {
        let wanted = key.lowercased()
        func isWanted(_ member: JSONValue.Member) -> Bool { member.key.lowercased().replacing("_", with: "") == wanted }
        defer { members.removeAll(where: isWanted) }
        return members.last(where: isWanted)?.value ?? .null
    }

    private mutating func read<Field>(
        _ key: String, _ kind: String, or empty: Field, _ convert: (JSONValue) -> Field?
    ) throws(PreparedQueryError) -> Field {
        let value = take(key)
        guard let field = value.isNull ? empty : convert(value) else {
            throw PreparedQueryError(.malformed, "\(path)\(key) must be \(kind)")
        }
        return field
    }

    mutating func section(_ key: String) throws(PreparedQueryError) -> QueryFields {
        let value = take(key)
        return try QueryFields(value, path: "\(path)\(key).")
    }

    mutating func text(_ key: String) throws(PreparedQueryError) -> String { try read(key, "a string", or: "") { $0.string } }

    mutating func flag(_ key: String) throws(PreparedQueryError) -> Bool {
        try read(key, "true or false", or: false) { if case .boolean(let flag) = $0 { flag } else { nil } }
    }

    mutating func number(_ key: String) throws(PreparedQueryError) -> Int {
        try read(key, "an integer", or: 0) { $0.integer.map { Int(clamping: $0) } }
    }

    mutating func texts(_ key: String) throws(PreparedQueryError) -> [String] {
        try read(key, "a list of strings", or: [String]()) { value in
            guard let items = value.array, items.allSatisfy({ $0.string != nil }) else { return nil }
            return items.compactMap(\.string)
        }
    }

    mutating func entries(_ key: String) throws(PreparedQueryError) -> [MetaEntry] {
        try read(key, "an object of strings", or: [MetaEntry]()) { value in
            guard case .object(let members) = value, members.allSatisfy({ $0.value.string != nil }) else { return nil }
            return members.map { MetaEntry($0.key, $0.value.string ?? "") }.sorted { $0.key < $1.key }
        }
    }

    mutating func refuse(_ key: String, _ reason: String) throws(PreparedQueryError) {
        guard Self.isUnset(take(key)) else { throw PreparedQueryError(.malformed, "\(path)\(key) is not supported: \(reason)") }
    }

    /// Go clients send every field of their version, so an unknown one is an error only if it is set.
    func finish() throws(PreparedQueryError) {
        guard let member = members.first(where: { !Self.isUnset($0.value) }) else { return }
        throw PreparedQueryError(.malformed, "\(path)\(member.key) is not supported: see docs/guides/nearest-instance.md for the fields")
    }

    private static func isUnset(_ value: JSONValue) -> Bool {
        [.null, .boolean(false), .integer(0), .string(""), .array([]), .object([])].contains(value)
    }
}
