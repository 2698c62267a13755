import PatinaCore

/// The tables from which the service catalog is built. The raw values are the table names.
enum CatalogueTable: String, CaseIterable, Hashable, Sendable {
    // In loading order: a service on a host that is not loaded yet would appear to be down.
    case members = "__patina_members"
    case nodes = "consul_nodes"
    case checks = "consul_checks"
    case services = "consul_services"

    /// Changed rows can be read individually, by `(node, id)`.
    var isKeyed: Bool { self == .services || self == .checks }

    var query: String {
        switch self {
        case .members: "SELECT host, actor, address, region, state, rtt_class FROM __patina_members WHERE host IS NOT NULL ORDER BY since"
        case .nodes: "SELECT node, address, meta FROM consul_nodes"
        case .checks: "SELECT node, id, service_id, service_name, name, status, output, updated_at FROM consul_checks"
        case .services: "SELECT node, id, name, tags, meta, port, address, updated_at FROM consul_services"
        }
    }

    // MARK: Rows

    /// Only for keyed tables.
    func put(_ row: [Value], into state: inout CatalogueState) {
        let place = Self.place(row)
        if self == .services {
            state.setService(place, Self.cells(row[2..<7]), updatedAt: row[7].number)
        } else {
            state.setCheck(place, .init(serviceID: row[2].name, cells: Self.cells(row[3..<7]), updatedAt: row[7].number))
        }
    }

    func remove(_ place: CatalogueState.Place, from state: inout CatalogueState) {
        if self == .services { state.setService(place, nil) } else { state.setCheck(place, nil) }
    }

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

    static func records(_ rows: [[Value]]) -> [String: CatalogueState.NodeRecord] {
        var found: [String: CatalogueState.NodeRecord] = [:]
        for row in rows { found[row[0].name] = .init(address: row[1].name, meta: MetaEntry.list(json: row[2].bytes)) }
        return found
    }
}
