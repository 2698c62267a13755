import PatinaCore
import PatinaJSON
import PatinaProtocol

extension HealthCheck {
    static let unstoredOutput = "This change is not stored here yet"

    /// - Parameter service: empty for the whole host.
    static func maintenanceID(of service: String) -> String { service.isEmpty ? "_node_maintenance" : "_service_maintenance:\(service)" }

    /// The check that a deregistered service fails until its row is deleted. It is never stored.
    static func deregistrationID(of service: String) -> String { "_deregistered:\(service)" }
}

/// Decodes instances, and the checks of hosts and instances.
extension CatalogueState {
    func instance(_ place: Place) -> ServiceInstance? {
        guard let row = hosts[place.node]?.services[place.id] else { return nil }
        var reader = ByteReader(row.cells)
        func next() -> Value { (try? ValueCodec.read(from: &reader)) ?? .null }
        let (name, tags, meta, port, address) = (next(), next(), next(), next(), next())
        return ServiceInstance(
            node: place.node, id: place.id, name: name.name, tags: Self.tags(tags), meta: MetaEntry.list(json: meta.bytes),
            port: port.number, address: address.name
        ).with(row.details, row.indexes)
    }

    /// The checks that determine an instance's health: its own and its host's.
    func checks(of service: ServiceInstance) -> [HealthCheck] {
        var checks = checks(on: service.node, of: service.id, tags: service.tags)
        if !service.id.isEmpty { checks += self.checks(on: service.node, of: "", tags: []) }
        if let presence = presence(of: service.node) { checks.append(presence) }
        return checks.count < 2 ? checks : checks.sorted { $0.id < $1.id }
    }

    func checks(on name: String, of serviceID: String) -> [HealthCheck] {
        checks(on: name, of: serviceID, tags: tags(of: serviceID, on: name))
    }

    /// - Parameter name: in lower case.
    func checks(ofService name: String) -> [HealthCheck] {
        (namedChecks[name] ?? []).compactMap { place in
            check(place.id, on: place.node, tags(of: hosts[place.node]?.checks[place.id]?.serviceID ?? "", on: place.node))
        }
    }

    private func tags(of serviceID: String, on name: String) -> [String] {
        serviceID.isEmpty ? [] : instance(Place(node: name, id: serviceID))?.tags ?? []
    }

    private func checks(on name: String, of serviceID: String, tags: [String]) -> [HealthCheck] {
        let stored = hosts[name]?.checksOfServices[serviceID]?.compactMap { check($0.wrappedValue, on: name, tags) } ?? []
        guard let member = hosts[name]?.member, member.hasUnstoredChanges else { return stored }
        // A drain or a deregistration that the tables lack has no row to amend.
        let ids = [HealthCheck.maintenanceID(of: serviceID), HealthCheck.deregistrationID(of: serviceID)].filter { id in
            hosts[name]?.checks[id] == nil
                && (member.unstored[id] != nil || member.failures.contains(CheckEvidence.tag(ofCheck: id, status: "critical")))
        }
        guard !ids.isEmpty else { return stored }
        let service = instance(Place(node: name, id: serviceID))?.name ?? ""
        return stored
            + ids.map { id in
                HealthCheck(
                    node: name, id: id, serviceID: serviceID, serviceName: service, serviceTags: tags, name: "Pending Change",
                    status: "critical", output: HealthCheck.unstoredOutput)
            }
    }

    private func check(_ id: String, on name: String, _ tags: [String]) -> HealthCheck? {
        guard let check = hosts[name]?.checks[id] else { return nil }
        var reader = ByteReader(check.cells)
        func next() -> String { ((try? ValueCodec.read(from: &reader)) ?? .null).name }
        let (service, title, status, output) = (next(), next(), next(), next())
        var found = HealthCheck(
            node: name, id: id, serviceID: check.serviceID, serviceName: service, serviceTags: tags, name: title, status: status,
            output: output
        ).with(check.details, check.indexes)
        if let result = hosts[name]?.member?.unstored[id] { (found.status, found.output) = (result.status, result.output) }
        if let failures = hosts[name]?.member?.failures, !failures.isEmpty,
            let status = ["critical", "warning"].first(where: { failures.contains(CheckEvidence.tag(ofCheck: id, status: $0)) }),
            status != found.status, found.status != "critical"
        {
            (found.status, found.output) = (status, HealthCheck.unstoredOutput)
        }
        // An agent stores the reason for maintenance as the output, which older releases show. Consul reports it as notes.
        if found.details == nil, hosts[name]?.member != nil, found.health == .maintenance {
            found.details = RecordDetails(DetailFields(.members(("Type", .string("maintenance")), ("Notes", .string(output))), of: .check))
        }
        return found
    }

    /// The host's standing, presented as Consul's `serfHealth` check. Nil for a host that is not a cluster member.
    func presence(of name: String) -> HealthCheck? {
        let host = hosts[name]
        guard host?.member.map({ $0.standing != .gone }) ?? (host?.record == nil && knowsMembers) else { return nil }
        let output = host?.member?.presenceText ?? "No member of the cluster has this host name"
        return HealthCheck(
            node: name, id: HealthCheck.presenceID, name: "Serf Health Status",
            status: host?.member?.standing == .trusted ? "passing" : "critical", output: output
        ).with(nil, host?.presenceIndexes)
    }
}
