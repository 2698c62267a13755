import PatinaCore

/// The tables from which the service catalog is built. The raw values are the table names.
enum CatalogueTable: String, CaseIterable, Hashable, Sendable {
    case members = "__patina_members"
    case nodes = "consul_nodes"
    case checks = "consul_checks"
    case services = "consul_services"

    /// The columns that the catalog reads. A table of a user's own schema files may lack `source`.
    var columns: [String] {
        switch self {
        case .members: ["host", "actor", "address", "region", "state", "rtt_class"]
        case .nodes: ["node", "address", "meta"]
        case .checks: ["node", "id", "service_id", "service_name", "name", "status", "output", "updated_at", "source"]
        case .services: ["node", "id", "name", "tags", "meta", "port", "address", "updated_at", "source"]
        }
    }

    /// Selects the columns other than `source`.
    var query: String {
        let query = "SELECT \(columns.filter { $0 != "source" }.joined(separator: ", ")) FROM \(rawValue)"
        return self == .members ? query + " WHERE host IS NOT NULL ORDER BY since" : query
    }

    // MARK: Rows

    static func place(_ row: [Value]) -> CatalogueState.Place { CatalogueState.Place(node: row[0].name, id: row[1].name) }

    static func cells(_ values: ArraySlice<Value>) -> CatalogueState.Cells {
        var cells: [UInt8] = []
        for value in values { ValueCodec.append(value, to: &cells) }
        return cells
    }

    /// Keyed by host name. If several members share a name, the live one with the lowest actor ID is preferred, or else the last
    /// row, which departed last.
    static func members(_ rows: [[Value]]) -> [String: ServiceNode.MemberFacts] {
        var found: [String: ServiceNode.MemberFacts] = [:]
        for row in rows {
            guard case .blob(let bytes) = row[1], let actor = ActorID(bytes: bytes), let address = Address(row[2].name) else { continue }
            let state = row[4].name
            let facts = ServiceNode.MemberFacts(
                actor: actor, address: address, region: row[3] == .null ? nil : row[3].name,
                isPresent: state == "alive" || state == "suspect", hasLeft: state == "left",
                distance: row[5] == .null ? nil : row[5].number)
            let name = row[0].name
            if let other = found[name], other.isPresent, !facts.isPresent || other.actor < facts.actor { continue }
            found[name] = facts
        }
        return found
    }
}
