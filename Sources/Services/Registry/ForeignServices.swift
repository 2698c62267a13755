import PatinaCore
import PatinaJSON
import PatinaStore

/// External services: those on hosts that run no agent. Patina does not check them; the client that registers them reports their health.
extension ServiceRegistry {
    /// Writes a host, a service and checks, given in the format of Consul's `/v1/catalog/register`.
    public func registerForeign(_ document: JSONValue) async throws(RegistryError) {
        func text(_ value: JSONValue?, _ key: String) -> String { value?.member(like: key)?.string ?? "" }
        let node = text(document, "Node")
        guard !node.isEmpty else { throw RegistryError("Must provide node", .failed) }
        var changes: [ServiceRowChange] = []
        if document.member(like: "SkipNodeUpdate") != .boolean(true) {
            let address = text(document, "Address")
            guard !address.isEmpty else { throw RegistryError("Must provide address if SkipNodeUpdate is not set", .failed) }
            changes.append(rows.put(node, address: address, meta: document.member(like: "NodeMeta") ?? .null))
        }
        let service = document.member(like: "Service")
        if let service, !service.isNull {
            guard !text(service, "Service").isEmpty else { throw RegistryError("Must provide service name with ID", .failed) }
            // Consul's Go library sends 0 for unset weights, and weights are not stored for external services.
            changes.append(rows.put(try ServiceDefinition(service.without("Weights")), on: node))
        }
        var checks = document.member(like: "Checks")?.array ?? []
        if let check = document.member(like: "Check"), !check.isNull { checks.append(check) }
        for check in checks {
            let status = text(check, "Status")
            guard let health = status.isEmpty ? .critical : ServiceHealth(rawValue: status), health != .maintenance else {
                throw RegistryError("Invalid check status: '\(status)'", .failed)
            }
            let (name, id) = (text(check, "Name"), text(check, "CheckID"))
            let serviceID = text(check, "ServiceID")
            let isOfService = !serviceID.isEmpty && service.map { [text($0, "ID"), text($0, "Service")].contains(serviceID) } ?? false
            changes.append(
                rows.put(
                    id.isEmpty ? name : id, on: node, service: (serviceID, isOfService ? text(service, "Service") : nil), name,
                    CheckResult(health, text(check, "Output"))))
        }
        try await write(changes)
    }

    /// Deletes a check, a service with its checks, or a host with everything, as `/v1/catalog/deregister` does.
    public func deregisterForeign(_ document: JSONValue) async throws(RegistryError) {
        let node = document.member(like: "Node")?.string ?? ""
        guard !node.isEmpty else { throw RegistryError("Must provide node", .failed) }
        let wanted: [(table: CatalogueTable, column: String, value: String)]
        if let service = document.member(like: "ServiceID")?.string, !service.isEmpty {
            wanted = [(.services, "id", service), (.checks, "service_id", service)]
        } else if let check = document.member(like: "CheckID")?.string, !check.isEmpty {
            wanted = [(.checks, "id", check)]
        } else {
            wanted = [(.services, "node", node), (.checks, "node", node), (.nodes, "node", node)]
        }
        var shown: [(table: CatalogueTable, place: CatalogueState.Place)] = []
        var statements: [Statement] = []
        for (table, column, value) in wanted {
            let condition = "FROM \(table.rawValue) WHERE node = ? AND \(column) = ?"
            let parameters = Statement.Parameters.positional([.text(node), .text(value)])
            statements.append(Statement("DELETE \(condition)", parameters))
            let ids = table == .nodes ? [""] : try await names(Statement("SELECT id \(condition)", parameters))
            shown += ids.map { (table, .init(node: node, id: $0)) }
        }
        try await write(statements)
        await feed?.refresh(shown)
    }

    private func names(_ query: Statement) async throws(RegistryError) -> [String] {
        do throws(StoreError) {
            let batches = try await backend.sql(for: .anonymous).query(query, timeout: .seconds(30))
            var names: [String] = []
            while let batch = try await batches.next() { names += batch.map { $0[0].name } }
            return names
        } catch {
            throw RegistryError("\(error)", .failed)
        }
    }
}

extension JSONValue {
    /// The object without one member, in any accepted spelling of its key.
    fileprivate func without(_ key: String) -> JSONValue {
        guard case .object(let members) = self else { return self }
        return .object(members.filter { JSONValue.object([$0]).member(like: key) == nil })
    }

    /// Looks up a member as Consul does: `ServiceID`, `serviceid` and `service_id` are the same key.
    package func member(like key: String) -> JSONValue? {
        guard case .object(let members) = self else { return nil }
        let wanted = key.lowercased()
        return members.last { $0.key.lowercased().replacing("_", with: "") == wanted }?.value
    }
}
