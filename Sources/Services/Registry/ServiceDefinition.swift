import PatinaCore
import PatinaJSON

/// A service of this host, in the form in which Consul's clients register it.
public struct ServiceDefinition: Hashable, Sendable {
    public var id: String
    public var name: String
    public var tags: [String]
    public var meta: [MetaEntry]
    public var port: Int64
    public var address: String
    public var checks: [CheckDefinition]
    /// As it was given, but for its checks.
    private let source: JSONValue

    /// What makes the same service again.
    var document: JSONValue {
        guard case .object(let members) = source else { return source }
        return .object(members + [.init("Checks", .array(checks.map(\.document)))])
    }

    /// What a key was given as; nil when it was not.
    public func given(_ key: String) -> JSONValue? { source[key] }

    /// - Throws: what is wrong, in Consul's words where it has some.
    public init(_ value: JSONValue) throws(RegistryFault) { try self.init(value, isStored: false) }

    /// One that was registered before.
    init(stored value: JSONValue) throws(RegistryFault) { try self.init(value, isStored: true) }

    private init(_ value: JSONValue, isStored: Bool) throws(RegistryFault) {
        let value = try DefinitionKeys.service.read(value, isStored: isStored)
        if case .object(let members) = value {
            source = .object(members.filter { $0.key != "Check" && $0.key != "Checks" })
        } else {
            source = value
        }
        func text(_ key: String) -> String { value[key]?.string ?? "" }
        name = text("Name")
        if name.isEmpty { name = text("Service") }
        guard !name.isEmpty else { throw RegistryFault("Missing service name") }
        id = text("ID")
        if id.isEmpty { id = name }
        tags = value["Tags"]?.array?.compactMap(\.string) ?? []
        port = value["Port"]?.integer ?? 0
        guard 0...65_535 ~= port else { throw RegistryFault("the port \(port) is none: it must be from 0 to 65535") }
        address = text("Address")
        if case .ip(let place) = ServiceAddress(address), place.isUnspecified {
            // Where a program listens is no place to reach it at: each client would ask itself.
            guard isStored else { throw RegistryFault("Invalid service address") }
            address = ""
        }
        meta = try Self.meta(value["Meta"] ?? .null)
        if let weight = value["Weights"]?["Passing"]?.integer, weight < 1 {
            throw RegistryFault("Invalid Weights: Passing must be greater than 0")
        }
        var list = value["Checks"]?.array ?? []
        if let single = value["Check"], !Self.saysNothing(single) { list.insert(single, at: 0) }
        checks = []
        for (number, check) in list.enumerated() where !check.isNull {
            checks.append(try CheckDefinition(check, of: (id, name), number: list.count == 1 ? nil : number + 1, isStored: isStored))
        }
    }

    /// Clients whose structures always have a check send one without any content.
    private static func saysNothing(_ value: JSONValue) -> Bool {
        switch value {
        case .null, .boolean(false), .integer(0), .string(""), .string("0s"): true
        case .array(let elements): elements.isEmpty
        case .object(let members): members.allSatisfy { saysNothing($0.value) }
        case .boolean, .integer, .unsigned, .real, .string: false
        }
    }

    private static func meta(_ value: JSONValue) throws(RegistryFault) -> [MetaEntry] {
        guard case .object(let members) = value else { return [] }
        guard members.count <= 64 else {
            throw RegistryFault("Invalid Service Meta: Node metadata cannot contain more than 64 key/value pairs")
        }
        var entries: [MetaEntry] = []
        for member in members {
            let text = member.value.string ?? ""
            func fault(_ reason: String) -> RegistryFault {
                RegistryFault("Invalid Service Meta: Couldn't load metadata pair ('\(member.key)', '\(text)'): \(reason)")
            }
            guard !member.key.isEmpty, member.key.utf8.allSatisfy(isKeyLetter) else { throw fault("Key contains invalid characters") }
            guard member.key.utf8.count <= 128 else { throw fault("Key is too long (limit: 128 characters)") }
            guard text.utf8.count <= 512 else { throw fault("Value is too long (limit: 512 characters)") }
            entries.append(MetaEntry(member.key, text))
        }
        return entries.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
    }

    private static func isKeyLetter(_ byte: UInt8) -> Bool {
        (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte &- UInt8(ascii: "0") < 10 || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_")
    }
}

/// Why something cannot be registered, or is not there.
public struct RegistryFault: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        /// The request makes no sense.
        case refused
        case unknown
        /// The node could not do it.
        case failed
    }

    public let kind: Kind
    public let description: String

    init(_ description: String, _ kind: Kind = .refused) {
        self.description = description
        self.kind = kind
    }
}
