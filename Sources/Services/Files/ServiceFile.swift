import PatinaHCL
import PatinaJSON
import PatinaTOML

/// A Consul service definition file in JSON or HCL. It holds either one bare service, or any number of services and checks under the keys
/// `service`, `services`, `check` and `checks`.
public struct ServiceFile: Hashable, Sendable {
    public private(set) var services: [JSONValue] = []
    /// The standalone checks.
    public private(set) var checks: [JSONValue] = []
    /// Other top-level keys: settings of Consul's agent, which Patina ignores.
    public private(set) var others: [String] = []
    /// What was left out of the definitions (`FormerFields`).
    package private(set) var warnings: [String] = []

    /// - Throws: a description of the error, with its position if it is a syntax error.
    public init(_ bytes: [UInt8]) throws(RegistryError) {
        let text: String
        do throws(SavedText.DecodingError) { text = try SavedText.decode(bytes) } catch { throw RegistryError(error.description) }
        let document = Self.unwrapped(try Self.document(text))
        guard case .object(let members) = document else {
            throw RegistryError("a service must be an object, such as { \"name\": \"web\", \"port\": 80 }")
        }
        // A bare service can have a `check` or `checks` key too.
        let isDefinition = ["ID", "Name", "Service"].contains { document.member(like: $0)?.string != nil }
        guard !isDefinition, members.contains(where: { Self.wrappers.contains($0.key.lowercased()) }) else {
            services = [Self.service(document)]
            removeFormerFields()
            return
        }
        for member in members {
            let values = member.value.array ?? [member.value]
            switch member.key.lowercased() {
            case "service", "services": services += try values.map { value throws(RegistryError) in Self.service(try Self.named(value)) }
            case "check", "checks": checks += values
            default: others.append(member.key)
            }
        }
        giveToServices()
        checks = checks.map(Self.namedByID)
        removeFormerFields()
    }

    private mutating func removeFormerFields() {
        var former = FormerFields()
        services = services.map { former.service($0) }
        checks = checks.map { former.check($0) }
        warnings = former.warnings
    }

    /// In Consul's files, a list of one object stands for that object at every depth, and an empty list for nothing. Lists of services and
    /// checks stay lists.
    private static func unwrapped(_ value: JSONValue) -> JSONValue {
        switch value {
        case .array(let elements): return .array(elements.map(unwrapped))
        case .object(let members):
            return .object(
                members.map { member -> JSONValue.Member in
                    if case .array(let list) = member.value, !wrappers.contains(member.key.lowercased()) {
                        if list.isEmpty { return .init(member.key, .null) }
                        if list.count == 1, case .object = list[0] { return .init(member.key, unwrapped(list[0])) }
                    }
                    return .init(member.key, unwrapped(member.value))
                })
        case .null, .boolean, .integer, .unsigned, .real, .string: return value
        }
    }

    /// Unlike the HTTP API, a file needs only the ID of a standalone check.
    private static func namedByID(_ check: JSONValue) -> JSONValue {
        guard case .object(let members) = check, check.member(like: "Name")?.isUnset != false,
            let id = check.member(like: "CheckID") ?? check.member(like: "ID")
        else { return check }
        return .object(members + [.init("Name", id)])
    }

    /// Unlike the HTTP API, a file gives an omitted weight the value 1.
    private static func withDefaultWeights(_ service: JSONValue) -> JSONValue {
        guard case .object(var members) = service, let place = members.lastIndex(where: { $0.key.lowercased() == "weights" }),
            case .object(let given) = members[place].value
        else { return service }
        let omitted = ["Passing", "Warning"].filter { members[place].value.member(like: $0)?.isNull != false }
        members[place].value = .object(given + omitted.map { .init($0, .integer(1)) })
        return .object(members)
    }

    /// Moves checks that name a service of this file into that service. A standalone check would be removed whenever the service is
    /// registered again.
    private mutating func giveToServices() {
        var places: [String: Int] = [:]
        for (index, service) in services.enumerated().reversed() {
            let ids = ["ID", "Name", "Service"].compactMap { service.member(like: $0)?.string }
            if let id = ids.first(where: { !$0.isEmpty }) { places[id] = index }
        }
        var given = [[JSONValue]](repeating: [], count: services.count)
        checks.removeAll { check in
            guard let owner = check.member(like: "ServiceID")?.string, let index = places[owner], case .object(var members) = check else {
                return false
            }
            // Keep the ID of a standalone check, which defaults to its name. Inside a service the default is different.
            if check.member(like: "CheckID") == nil, let id = check.member(like: "ID") ?? check.member(like: "Name") {
                members.append(.init("CheckID", id))
            }
            given[index].append(.object(members))
            return true
        }
        for (index, checks) in given.enumerated() where !checks.isEmpty {
            guard case .object(var service) = services[index] else { continue }
            let place = service.firstIndex { $0.key.lowercased() == "checks" }
            let others = place.map { service.remove(at: $0).value.array ?? [] } ?? []
            services[index] = .object(service + [.init("checks", .array(others + checks))])
        }
    }

    private static let wrappers: Set = ["service", "services", "check", "checks"]

    private static func document(_ text: String) throws(RegistryError) -> JSONValue {
        // HCL never starts with these characters, and useful JSON always does.
        if let first = text.first(where: { !$0.isWhitespace }), first == "{" || first == "[" {
            do throws(JSONError) { return try JSONValue(json: Array(text.utf8)) } catch { throw RegistryError(error.description) }
        }
        do throws(HCLError) { return try HCLParser.parse(text) } catch { throw RegistryError(error.description) }
    }

    /// `service "web" { … }` is valid HCL, but not Consul's format.
    private static func named(_ value: JSONValue) throws(RegistryError) -> JSONValue {
        if case .object(let members) = value, members.count == 1, case .object = members[0].value, members[0].key.lowercased() != "check" {
            throw RegistryError("the service's name belongs inside its block: service { name = \"\(members[0].key)\" }")
        }
        return value
    }

    /// Several `check { … }` blocks are equivalent to `checks`.
    private static func service(_ value: JSONValue) -> JSONValue {
        let value = withDefaultWeights(value)
        guard case .object(var members) = value, let single = members.firstIndex(where: { $0.key.lowercased() == "check" }),
            let checks = members[single].value.array
        else { return value }
        members.remove(at: single)
        let place = members.firstIndex { $0.key.lowercased() == "checks" } ?? members.endIndex
        let others = place < members.endIndex ? members.remove(at: place).value : .array([])
        return .object(members + [.init("checks", .array(checks + (others.array ?? [others])))])
    }
}
