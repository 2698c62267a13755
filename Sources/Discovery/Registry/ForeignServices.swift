import PatinaCore
import PatinaJSON
import PatinaStore

/// External services: those on hosts that run no agent. Patina does not check them; the client that registers them reports their health.
///
/// Clients may reach any agent, so the latest request must win, also after a partition. Each request therefore stamps the rows that it
/// names, even those that it leaves as they are.
extension ServiceRegistry {
    /// Writes a host, a service and checks, given in the format of Consul's `/v1/catalog/register`.
    public func registerForeign(_ document: JSONValue) async throws(RegistryError) {
        let document = try DefinitionKeys.externalHost.read(document)
        let node = try Self.node(in: document)
        await enter(Self.lock(of: node))
        defer { leave(Self.lock(of: node)) }
        let stamps = try await stamps(on: node)
        var changes = try await hostChange(document, node, stamp: stamps.host).map { [$0] } ?? []
        var service: ServiceDefinition?
        if let given = document["Service"] {
            let definition = try Self.externalService(given)
            changes.append(rows.put(definition, on: node).with(try await details(of: definition, on: node)).stamped(stamps.others))
            service = definition
        }
        for check in (document["Checks"]?.array ?? []) + [document["Check"]].compactMap(\.self) where !check.isUnset {
            changes.append(try await checkChange(check, on: node, beside: service).stamped(stamps.others))
        }
        try await settleClaim(of: node, before: changes)
        try await write(changes)
    }

    /// Deletes a check, a service with its checks, or a host with everything, as `/v1/catalog/deregister` does.
    public func deregisterForeign(_ document: JSONValue) async throws(RegistryError) {
        let document = try DefinitionKeys.externalRemoval.read(document)
        let node = try Self.node(in: document)
        await enter(Self.lock(of: node))
        defer { leave(Self.lock(of: node)) }
        var wanted: [(table: CatalogueTable, column: String, value: String)] = []
        if let service = document["ServiceID"]?.string, !service.isEmpty {
            wanted += [(.services, "id", service), (.checks, "service_id", service)]
        }
        if let check = document["CheckID"]?.string, !check.isEmpty { wanted.append((.checks, "id", check)) }
        if wanted.isEmpty { wanted = [(.services, "node", node), (.checks, "node", node), (.nodes, "node", node)] }
        let stamps = try await stamps(on: node)
        var changes: [ServiceRowChange] = []
        for (table, column, value) in wanted {
            let (rows, id) = ("FROM \(table.rawValue) WHERE node = ?1", table == .nodes ? "''" : "id")
            let stamp = table == .nodes ? stamps.host : stamps.others
            var found = try await select("SELECT \(id) \(rows) AND \(column) = ?2", [.text(node), .text(value)]).map { $0[0] }
            // An earlier registration may not have arrived yet.
            if found.isEmpty, stamp != nil, table == .nodes || column == "id" { found = [.text(table == .nodes ? "" : value)] }
            for key in found {
                let deletion = Statement("DELETE \(rows) AND \(id) = ?2", .positional([.text(node), key]))
                changes.append(
                    .init(statement: deletion, table: table, place: .init(node: node, id: key.name), details: DetailFields(), stamp: stamp))
            }
        }
        try await write(changes)
    }

    /// The stamps of a request, for the host's row and for its services and checks. Those of a member belong to its agent, and get none:
    /// a stamp would undo the agent's concurrent writes, such as a failed check or a deregistration.
    private func stamps(on node: String) async throws(RegistryError) -> (host: UInt64, others: UInt64?) {
        if let refusal = backend.availability.current.writeRefusal { throw RegistryError("\(refusal)", .failed) }
        let stamp = RowStamp.stamp(milliseconds: backend.wall, tieBreaker: backend.seed())
        let hasAgent = try await isMember(node) || node === rows.host
        return (stamp, hasAgent ? nil : stamp)
    }

    private static func node(in document: JSONValue) throws(RegistryError) -> String {
        guard let node = document["Node"]?.string, !node.isEmpty else { throw RegistryError("Must provide node", .failed) }
        return node
    }

    /// The changes to one external host are serialized like those to one local service.
    static func lock(of node: String) -> String { "\u{0}\(node)" }

    func isMember(_ node: String) async throws(RegistryError) -> Bool {
        try await !memberNames(where: "host = ?", [.text(node)]).isEmpty
    }

    /// The names of the members that meet a condition. The table is cheap to ask, but lists a removed or forgotten member a little longer
    /// than the protocol and the catalog do, so the protocol has to confirm them.
    func memberNames(where condition: String, _ values: [Value] = []) async throws(RegistryError) -> [String] {
        let listed = try await select("SELECT host, actor FROM __patina_members WHERE \(condition)", values)
        // A node that is stopping reports no hosts, not even itself.
        guard !listed.isEmpty, let hosts = await backend.hosts(), !hosts.isEmpty else { return listed.map { $0[0].name } }
        let actors = Set(hosts.map { Value.blob($0.member.member.record.actor.bytes) })
        return listed.filter { actors.contains($0[1]) }.map { $0[0].name }
    }

    /// Returns nil if the host stays as it is. As in Consul, `SkipNodeUpdate` applies only to a host that exists.
    private func hostChange(_ document: JSONValue, _ node: String, stamp: UInt64) async throws(RegistryError) -> ServiceRowChange? {
        let (address, skipsUpdate) = (document["Address"]?.string ?? "", document["SkipNodeUpdate"] == .boolean(true))
        if skipsUpdate {
            let isKnown = try await !select("SELECT 1 FROM consul_nodes WHERE node = ?", [.text(node)]).isEmpty
            if isKnown { return nil }
            if try await isMember(node) { return nil }
        } else if address.isEmpty {
            throw RegistryError("Must provide address if SkipNodeUpdate is not set", .failed)
        }
        let details = DetailFields(document, of: .node)
        if let id = details["ID"]?.string { try await validate(id: id, of: node) }
        // With `SkipNodeUpdate`, the row must not replace one that has not arrived yet.
        return rows.put(node, address: address, meta: document["NodeMeta"] ?? .null).with(details).stamped(skipsUpdate ? nil : stamp)
    }

    /// Two hosts with one ID would share their health in clients such as Traefik.
    private func validate(id: String, of node: String) async throws(RegistryError) {
        guard id.utf8.count == 36, ActorID(id) != nil else {
            throw RegistryError("Bad node ID: it must be a UUID, such as 40e4a748-2192-161a-0510-9bf59fe950b5", .failed)
        }
        let sql = """
            SELECT n.node, n.address, d.details FROM consul_nodes AS n CROSS JOIN consul_details AS d
            WHERE d.node = n.node AND d.kind = 'node' AND d.id = '' AND n.node <> ? AND instr(d.details, ?)
            """
        for row in try await select(sql, [.text(node), .text(id)]) {
            let details = RecordDetails(row[2], of: .node)
            guard details.fields["ID"] == .string(id), details.belongs(to: .string(row[1].name)) else { continue }
            throw RegistryError("the node \(row[0].name) has the ID \(id) already: deregister it first, or use another ID", .failed)
        }
    }

    private static func externalService(_ given: JSONValue) throws(RegistryError) -> ServiceDefinition {
        guard given.member(like: "Service")?.isUnset == false else { throw RegistryError("Must provide service name with ID", .failed) }
        // Consul's Go library sends 0 for unset weights.
        let service = try ServiceDefinition(given.member(like: "Weights")?.isUnset == true ? given.without("Weights") : given)
        guard service.checks.isEmpty else {
            throw RegistryError("no agent runs the checks of an external service: report their status in Checks, next to Service")
        }
        return service
    }

    /// A client that only overrides the tags of an agent's service does not take its weights away.
    private func details(of service: ServiceDefinition, on node: String) async throws(RegistryError) -> DetailFields {
        guard service.details.members.allSatisfy({ $0.key == "EnableTagOverride" }),
            let stored = try await storedDetails(on: node, ids: [service.id])[.init(node: node, kind: .service, id: service.id)],
            stored.fields["EnableTagOverride"] != nil, try await isMember(node)
        else { return service.details }
        return stored.fields
    }

    private func checkChange(
        _ check: JSONValue, on node: String, beside service: ServiceDefinition?
    ) async throws(RegistryError) -> ServiceRowChange {
        func text(_ key: String) -> String { check[key]?.string ?? "" }
        let (status, name, serviceID) = (text("Status"), text("Name"), text("ServiceID"))
        let id = text("CheckID").isEmpty ? name : text("CheckID")
        guard !id.isEmpty else { throw RegistryError("Must provide a CheckID or a Name for each check", .failed) }
        guard let health = status.isEmpty ? .critical : ServiceHealth(rawValue: status), health != .maintenance else {
            throw RegistryError("Invalid check status: '\(status)'", .failed)
        }
        guard text("Node").isEmpty || text("Node").lowercased() === node.lowercased() else {
            throw RegistryError("check node \"\(text("Node"))\" does not match node \"\(node)\"", .failed)
        }
        var serviceName = serviceID.isEmpty ? "" : service?.id === serviceID ? service?.name : nil
        if serviceName == nil {
            let sql = "SELECT name FROM consul_services WHERE node = ? AND id = ?"
            serviceName = try await select(sql, [.text(node), .text(serviceID)]).first?[0].name
        }
        guard let serviceName else {
            throw RegistryError("Missing service registration: node \"\(node)\" has no service with the ID \"\(serviceID)\"", .failed)
        }
        return rows.put(id, on: node, service: (serviceID, serviceName), name, CheckResult(health, text("Output")))
            .with(DetailFields(check, of: .check))
    }
}

extension JSONValue {
    /// The object without one member, in any accepted spelling of its key.
    fileprivate func without(_ key: String) -> JSONValue {
        guard case .object(let members) = self else { return self }
        return .object(members.filter { JSONValue.object([$0]).member(like: key) == nil })
    }
}
