import PatinaCore
import PatinaJSON

/// A service of this host, parsed from Consul's registration format.
public struct ServiceDefinition: Hashable, Sendable {
    public var id: String
    public var name: String
    public var tags: [String]
    public var meta: [MetaEntry]
    public var port: Int64
    public var address: String
    public var checks: [CheckDefinition]
    package let details: DetailFields
    /// The definition as it was registered, without its checks.
    private let source: JSONValue

    /// A definition that recreates this service.
    var document: JSONValue { source.setting("Checks", to: .array(checks.map(\.document))) }

    /// The value that was registered for a key, if any.
    public func given(_ key: String) -> JSONValue? { source[key] }

    /// Describes the container for which the agent has registered the service. No client can set this key, because only a stored
    /// definition may have unknown ones.
    var container: JSONValue? { source["Container"] }

    func owned(by container: JSONValue) throws(RegistryError) -> ServiceDefinition {
        let checks = JSONValue.array(checks.map { $0.document.setting("Container", to: .boolean(true)) })
        return try ServiceDefinition(stored: source.setting("Container", to: container).setting("Checks", to: checks))
    }

    /// - Throws: a validation error, with Consul's message where there is one.
    public init(_ value: JSONValue) throws(RegistryError) { try self.init(value, isStored: false) }

    /// Parses a service from the journal.
    init(stored value: JSONValue) throws(RegistryError) { try self.init(value, isStored: true) }

    private init(_ value: JSONValue, isStored: Bool) throws(RegistryError) {
        let value = try DefinitionKeys.service.read(value, isStored: isStored)
        if case .object(let members) = value {
            source = .object(members.filter { $0.key != "Check" && $0.key != "Checks" })
        } else {
            source = value
        }
        func text(_ key: String) -> String { value[key]?.string ?? "" }
        name = text("Name")
        if name.isEmpty { name = text("Service") }
        guard !name.isEmpty else { throw RegistryError("Missing service name") }
        id = text("ID")
        if id.isEmpty { id = name }
        tags = value["Tags"]?.array?.compactMap(\.string) ?? []
        port = value["Port"]?.integer ?? 0
        guard 0...65_535 ~= port else { throw RegistryError("invalid port \(port): it must be from 0 to 65535") }
        address = text("Address")
        if case .ip(let place) = ServiceAddress(address), place.isUnspecified {
            // A wildcard address is valid for listening, but every client would connect to itself.
            guard isStored else { throw RegistryError("Invalid service address") }
            address = ""
        }
        meta = try Self.meta(value["Meta"] ?? .null)
        if let weights = value["Weights"], weights != .members(), !isStored { try Self.validate(weights: weights) }
        details = DetailFields(value, of: .service)
        var list = value["Checks"]?.array ?? []
        // Client libraries whose structs always include a check send an empty one.
        if let single = value["Check"], !single.isUnset { list.insert(single, at: 0) }
        checks = []
        for (number, check) in list.enumerated() where !check.isNull {
            checks.append(try CheckDefinition(check, of: (id, name), number: list.count == 1 ? nil : number + 1, isStored: isStored))
        }
    }

    private static func validate(weights: JSONValue) throws(RegistryError) {
        let (passing, warning) = (weights["Passing"]?.integer ?? 0, weights["Warning"]?.integer ?? 0)
        guard passing > 0 else { throw RegistryError("Invalid Weights: Passing must be greater than 0") }
        guard warning >= 0 else { throw RegistryError("Invalid Weights: Warning must be greater or equal than 0") }
        guard max(passing, warning) <= ServiceWeights.limit else {
            throw RegistryError("Invalid Weights: DNS Weight must be between 0 and \(ServiceWeights.limit)")
        }
    }

    private static func meta(_ value: JSONValue) throws(RegistryError) -> [MetaEntry] {
        guard case .object(let members) = value else { return [] }
        guard members.count <= MetaEntry.countLimit else { throw RegistryError("Invalid Service Meta: \(MetaEntry.countFault)") }
        let entries = members.map { MetaEntry($0.key, $0.value.string ?? "") }
        for entry in entries {
            guard let fault = entry.fault else { continue }
            throw RegistryError("Invalid Service Meta: Couldn't load metadata pair ('\(entry.key)', '\(entry.value)'): \(fault)")
        }
        return entries.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
    }
}

/// Why a registration, deregistration or check update failed.
public struct RegistryError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        /// The request is invalid.
        case refused
        case unknown
        /// The node failed to carry it out.
        case failed
    }

    public let kind: Kind
    public let description: String

    package init(_ description: String, _ kind: Kind = .refused) {
        self.description = description
        self.kind = kind
    }
}
