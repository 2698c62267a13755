import PatinaCore
import PatinaJSON

/// An upsert or deletion of one row in a service table.
struct ServiceRowChange: Sendable {
    var statement: Statement
    var table: CatalogueTable
    /// The row's primary key.
    var place: CatalogueState.Place

    /// Whether a row already has these values, ignoring the timestamp.
    ///
    /// - Parameter row: as returned by the table's query, whose columns are in the order of the statement's parameters.
    func matches(_ row: [Value]) -> Bool {
        guard case .positional(let values) = statement.parameters else { return false }
        return values.count >= row.count && zip(values, row).allSatisfy { $0.name == $1.name }
    }
}

/// Builds the statements that write registrations to the service tables. They skip unchanged rows, because every write is replicated to
/// every host.
struct ServiceRows: Sendable {
    /// The name of this host in the tables.
    let host: String
    /// Milliseconds since 1970, for `updated_at`.
    let wallClock: @Sendable () -> Int64

    /// - Parameter node: nil for this host.
    func put(_ service: ServiceDefinition, on node: String? = nil) -> ServiceRowChange {
        let tags = JSONValue.array(service.tags.map { .string($0) }).json()
        let meta = JSONValue.object(service.meta.map { .init($0.key, .string($0.value)) }).json()
        let statement = Statement(
            """
            INSERT INTO consul_services (node, id, name, tags, meta, port, address, updated_at, source)
            VALUES (?, ?, ?, ?, ?, ?, ?, ?, 'patina')
            ON CONFLICT (node, id) DO UPDATE SET name = excluded.name, tags = excluded.tags, meta = excluded.meta, port = excluded.port,
                address = excluded.address, updated_at = excluded.updated_at, source = excluded.source
            WHERE name IS NOT excluded.name OR tags IS NOT excluded.tags OR meta IS NOT excluded.meta
                OR port IS NOT excluded.port OR address IS NOT excluded.address OR source IS NOT excluded.source
            """,
            .positional([
                .text(node ?? host), .text(service.id), .text(service.name), .text(tags), .text(meta), .integer(service.port),
                .text(service.address), .integer(wallClock()),
            ]))
        return ServiceRowChange(statement: statement, table: .services, place: .init(node: node ?? host, id: service.id))
    }

    /// - Parameter service: the name of the check's service; empty for a check of the host.
    func put(_ check: CheckDefinition, of service: String, _ result: CheckResult) -> ServiceRowChange {
        put(check.id, service: (check.serviceID, service), check.name, result)
    }

    /// - Parameters:
    ///   - node: nil for this host.
    ///   - service: the service's ID, which is empty for a host-level check, and its name, which is looked up in the table if nil.
    func put(
        _ id: String, on node: String? = nil, service: (id: String, name: String?), _ name: String, _ result: CheckResult
    ) -> ServiceRowChange {
        let statement = Statement(
            """
            INSERT INTO consul_checks (node, id, service_id, service_name, name, status, output, updated_at, source)
            VALUES (?1, ?2, ?3, coalesce(?4, (SELECT name FROM consul_services WHERE node = ?1 AND id = ?3), ''), ?5, ?6, ?7, ?8, 'patina')
            ON CONFLICT (node, id) DO UPDATE SET service_id = excluded.service_id, service_name = excluded.service_name,
                name = excluded.name, status = excluded.status, output = excluded.output, updated_at = excluded.updated_at,
                source = excluded.source
            WHERE service_id IS NOT excluded.service_id OR service_name IS NOT excluded.service_name OR name IS NOT excluded.name
                OR status IS NOT excluded.status OR output IS NOT excluded.output OR source IS NOT excluded.source
            """,
            .positional([
                .text(node ?? host), .text(id), .text(service.id), service.name.map { .text($0) } ?? .null, .text(name),
                .text(result.status.rawValue), .text(result.output), .integer(wallClock()),
            ]))
        return ServiceRowChange(statement: statement, table: .checks, place: .init(node: node ?? host, id: id))
    }

    /// Upserts an external host, which runs no agent.
    func put(_ node: String, address: String, meta: JSONValue) -> ServiceRowChange {
        let statement = Statement(
            """
            INSERT INTO consul_nodes (node, address, meta) VALUES (?, ?, ?)
            ON CONFLICT (node) DO UPDATE SET address = excluded.address, meta = excluded.meta
            WHERE address IS NOT excluded.address OR meta IS NOT excluded.meta
            """, .positional([.text(node), .text(address), .text(meta.isNull ? Array("{}".utf8) : meta.json())]))
        return ServiceRowChange(statement: statement, table: .nodes, place: .init(node: node, id: ""))
    }

    func deletion(ofService id: String) -> ServiceRowChange { deletion(.services, id) }
    func deletion(ofCheck id: String) -> ServiceRowChange { deletion(.checks, id) }

    private func deletion(_ table: CatalogueTable, _ id: String) -> ServiceRowChange {
        let sql = "DELETE FROM \(table.rawValue) WHERE node = ? AND id = ? AND source = 'patina'"
        return ServiceRowChange(
            statement: Statement(sql, .positional([.text(host), .text(id)])), table: table, place: .init(node: host, id: id))
    }
}
