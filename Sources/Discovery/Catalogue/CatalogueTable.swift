import PatinaCore

/// The tables from which the service catalog is built. The raw values are the table names.
enum CatalogueTable: String, CaseIterable, Hashable, Sendable {
    case nodes = "consul_nodes"
    case checks = "consul_checks"
    case services = "consul_services"

    /// The columns that the catalog reads. A table of a user's own schema files may lack `source`.
    var columns: [String] {
        switch self {
        case .nodes: ["node", "address", "meta"]
        case .checks: ["node", "id", "service_id", "service_name", "name", "status", "output", "updated_at", "source"]
        case .services: ["node", "id", "name", "tags", "meta", "port", "address", "updated_at", "source"]
        }
    }

    /// Selects the columns other than `source`.
    var query: String { "SELECT \(columns.filter { $0 != "source" }.joined(separator: ", ")) FROM \(rawValue)" }

    // MARK: Rows

    static func place(_ row: [Value]) -> CatalogueState.Place { CatalogueState.Place(node: row[0].name, id: row[1].name) }

    static func cells(_ values: ArraySlice<Value>) -> CatalogueState.Cells {
        var cells: [UInt8] = []
        for value in values { ValueCodec.append(value, to: &cells) }
        return cells
    }
}
