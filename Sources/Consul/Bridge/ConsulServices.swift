import PatinaJSON
import PatinaServices

/// The services and checks of a Consul agent, converted to rows. Malformed entries are skipped and reported without affecting the rest.
struct ConsulServices: Hashable, Sendable {
    struct Service: Hashable, Sendable {
        var id: String
        var name: String
        /// An array as JSON, in Consul's order.
        var tags: String
        /// An object as JSON, sorted by key.
        var meta: String
        var port: Int64
        /// Empty if the host's address applies.
        var address: String
        var details = DetailFields()
    }

    struct Check: Hashable, Sendable {
        var id: String
        var serviceID: String
        var serviceName: String
        var name: String
        var status: String
        var output: String
        /// Whether a change of output alone triggers a write, as set by `{"hash_include": ["status", "output"]}` in the check's notes; nil
        /// if they do not specify it.
        var countsOutput: Bool?
        var details = DetailFields()
    }

    private(set) var services: [Service] = []
    private(set) var checks: [Check] = []
    /// One message for each skipped entry.
    private(set) var oddities: [String] = []

    /// False if ACLs filtered the list, so that an absent entry may still exist.
    private(set) var hasAllServices = true
    private(set) var hasAllChecks = true

    mutating func lacksServices(_ path: String) {
        hasAllServices = false
        oddities.append(Self.hidden(path))
    }

    mutating func lacksChecks(_ path: String) {
        hasAllChecks = false
        oddities.append(Self.hidden(path))
    }

    private static func hidden(_ path: String) -> String {
        "Consul filters \(path) because consul.client.token lacks read access, so no rows are deleted: grant it service_prefix "
            + "\"\" and node_prefix \"\" with policy \"read\""
    }

    init(services: [JSONValue.Member], checks: [JSONValue.Member]) {
        for member in services {
            if let service = Service(member) {
                self.services.append(service)
            } else {
                oddities.append("the service '\(member.key)' is not synced: its name, port, tags or meta are invalid")
            }
        }
        for member in checks {
            if let check = Check(member) {
                self.checks.append(check)
            } else {
                oddities.append("the check '\(member.key)' is not synced: its name, status or output is invalid")
            }
        }
    }
}

extension ConsulServices.Service {
    fileprivate init?(_ member: JSONValue.Member) {
        let value = member.value
        guard let name = value["Service"]?.string, !name.isEmpty, let port = (value["Port"] ?? .integer(0)).integer, 0...65_535 ~= port,
            let address = text(value["Address"]), let tags = Self.tags(value["Tags"]), let meta = Self.meta(value["Meta"])
        else { return nil }
        self.init(id: value["ID"]?.string ?? member.key, name: name, tags: tags, meta: meta, port: port, address: address)
        details = DetailFields(Self.without(ConsulDocuments.impliedAddresses(address, port: port), value), of: .service)
    }

    /// Removes the tagged addresses that readers add by themselves, so that an ordinary service has no details.
    private static func without(_ implied: [JSONValue.Member], _ service: JSONValue) -> JSONValue {
        guard case .object(let members) = service, case .object(let addresses)? = service["TaggedAddresses"] else { return service }
        let own = JSONValue.Member("TaggedAddresses", .object(addresses.filter { !implied.contains($0) }))
        return .object(members.map { $0.key == own.key ? own : $0 })
    }

    private static func tags(_ value: JSONValue?) -> String? {
        switch value {
        case nil, .null?: return "[]"
        case .array(let tags)? where tags.allSatisfy({ $0.string != nil }):
            return String(decoding: JSONValue.array(tags).json(), as: UTF8.self)
        default: return nil
        }
    }

    private static func meta(_ value: JSONValue?) -> String? {
        switch value {
        case nil, .null?: return "{}"
        case .object(let members)? where members.allSatisfy({ $0.value.string != nil }):
            let sorted = members.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
            return String(decoding: JSONValue.object(sorted).json(), as: UTF8.self)
        default: return nil
        }
    }
}

extension ConsulServices.Check {
    fileprivate init?(_ member: JSONValue.Member) {
        let value = member.value
        guard let name = text(value["Name"]), let status = value["Status"]?.string, ["passing", "warning", "critical"].contains(status),
            let output = text(value["Output"]), let serviceID = text(value["ServiceID"]), let serviceName = text(value["ServiceName"])
        else { return nil }
        self.init(
            id: value["CheckID"]?.string ?? member.key, serviceID: serviceID, serviceName: serviceName, name: name, status: status,
            output: output, countsOutput: Self.countsOutput(value["Notes"]?.string), details: DetailFields(value, of: .check))
    }

    private static func countsOutput(_ notes: String?) -> Bool? {
        guard let notes, notes.contains("hash_include"),
            case .array(let fields)? = (try? JSONValue(json: Array(notes.utf8)))?["hash_include"]
        else { return nil }
        return fields.contains(.string("output"))
    }
}

/// Reads an optional string. Returns nil if the value has another type.
private func text(_ value: JSONValue?) -> String? {
    switch value {
    case nil, .null?: ""
    case .string(let text)?: text
    default: nil
    }
}
