import PatinaJSON

/// Removes from a service file what releases up to 0.2.0 accepted without obeying it, and what a registration may no longer have. The file
/// keeps working, and its user gets a warning.
package struct FormerFields {
    package private(set) var warnings: [String] = []

    package init() {}

    /// The keys of each kind of probe, in the order in which they take precedence.
    private static let probes = [["HTTP"], ["TCP"], ["H2PING"], ["GRPC"], ["Args"], ["AliasService", "AliasNode"], ["TTL"]]

    package mutating func service(_ value: JSONValue) -> JSONValue {
        guard case .object(var members) = without(["Proxy", "Namespace", "Partition"], of: .service, value) else { return value }
        for index in members.indices {
            let given = members[index].value
            switch DefinitionKeys.service.key(members[index].key)?.name {
            case "Connect": members[index].value = connect(given)
            case "Weights": members[index].value = weights(given, in: value)
            case "Check", "Checks": members[index].value = given.array.map { list in .array(list.map { check($0) }) } ?? check(given)
            default: break
            }
        }
        return .object(members)
    }

    package mutating func check(_ value: JSONValue) -> JSONValue {
        guard case .object(var members) = without(["Namespace", "Partition"], of: .check, value),
            let read = try? DefinitionKeys.check.read(value, isStored: true)
        else { return value }
        let kinds = Self.probes.map { keys in keys.filter { read[$0]?.isUnset == false } }.filter { !$0.isEmpty }
        for name in kinds.dropFirst().joined() {
            members.removeAll { DefinitionKeys.check.key($0.key)?.name == name }
            warn("ignored \(name) in a check that has \(kinds[0][0]): register one check for each")
        }
        return .object(members)
    }

    private mutating func without(_ names: [String], of keys: DefinitionKeys, _ value: JSONValue) -> JSONValue {
        guard case .object(let members) = value else { return value }
        var kept: [JSONValue.Member] = []
        for member in members {
            if let key = keys.key(member.key), names.contains(key.name), case .refused(let reason, let isHarmless) = key.use {
                if !isHarmless(member.value) { warn("ignored \(key.name): \(reason)") }
            } else {
                kept.append(member)
            }
        }
        return .object(kept)
    }

    private mutating func connect(_ value: JSONValue) -> JSONValue {
        guard case .object(let members) = value else { return value }
        for member in members where member.key.lowercased() != "native" && !member.value.isNull {
            warn("ignored Connect.\(member.key): \(DefinitionKeys.noMesh)")
        }
        return .object(members.filter { $0.key.lowercased() == "native" })
    }

    private mutating func weights(_ value: JSONValue, in service: JSONValue) -> JSONValue {
        guard let read = (try? DefinitionKeys.service.read(service, isStored: true))?["Weights"],
            let passing = read["Passing"]?.integer, let warning = read["Warning"]?.integer,
            passing > 0, warning < 0 || max(passing, warning) > ServiceWeights.limit
        else { return value }
        warn("limited Weights to the range from 0 to \(ServiceWeights.limit)")
        return ServiceWeights(read).document
    }

    private mutating func warn(_ text: String) {
        if !warnings.contains(text) { warnings.append(text) }
    }
}
