import PatinaCore
import PatinaJSON
import PatinaStore

/// An upsert or deletion of one row in a service table.
struct ServiceRowChange: Sendable {
    var statement: Statement
    var table: CatalogueTable
    /// The row's primary key.
    var place: CatalogueState.Place
    /// The details that the row should have; nil leaves them as they are.
    var details: DetailFields?
    /// The row's mark after the write (`RecordDetails`).
    var mark = JSONValue.null
    /// The time by which the row and its details beat concurrent writes (`RowStamp`). Nil for the rows of agents, which have one writer.
    var stamp: UInt64?
    /// The status that the change gives a check, for `CheckEvidence`. A deleted check counts as passing.
    var verdict: (check: String, status: ServiceHealth)?
    /// The ID of an instance whose earlier rows must not be served, because it has moved or has got a check that does not pass.
    var outdatedService: String?

    var detailsKey: RecordDetails.Key {
        RecordDetails.Key(node: place.node, kind: table == .services ? .service : table == .checks ? .check : .node, id: place.id)
    }

    func with(_ details: DetailFields?, mark: JSONValue? = nil) -> ServiceRowChange {
        var change = self
        (change.details, change.mark) = (details, mark ?? self.mark)
        return change
    }

    func stamped(_ stamp: UInt64?) -> ServiceRowChange {
        var change = self
        change.stamp = stamp
        return change
    }

    var rowStamp: Statement? { stampStatement(table.rawValue, ["node", "id"], [.text(place.node), .text(place.id)]) }
    var detailsStamp: Statement? { stampStatement("consul_details", RecordDetails.columns, detailsKey.values) }

    private func stampStatement(_ table: String, _ columns: [String], _ key: [Value]) -> Statement? {
        stamp.map { RowStamp(table: table, key: zip(columns, key).map { .init(name: $0, value: $1) }, stamp: $0).statement }
    }

    /// Whether a row already has these values, ignoring the timestamp.
    ///
    /// - Parameter row: as returned by the query of a keyed table, whose columns are in the order of the statement's parameters.
    func matches(_ row: [Value]) -> Bool {
        guard case .positional(let values) = statement.parameters else { return false }
        return values.count >= row.count && zip(values, row.dropLast()).allSatisfy { $0.name === $1.name }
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
        let now = wallClock()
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
                .text(service.address), .integer(now),
            ]))
        return ServiceRowChange(
            statement: statement, table: .services, place: .init(node: node ?? host, id: service.id),
            details: service.details.isEmpty ? nil : service.details, mark: .integer(now),
            verdict: (HealthCheck.deregistrationID(of: service.id), .passing))
    }

    /// - Parameter service: the name of the check's service; empty for a check of the host.
    func put(_ check: CheckDefinition, of service: String, _ result: CheckResult, keepsResult: Bool = false) -> ServiceRowChange {
        put(check.id, service: (check.serviceID, service), check.name, result, keepsResult: keepsResult)
    }

    /// Like `put`, for a check whose definition may have changed.
    func register(_ check: CheckDefinition, of service: String, _ result: CheckResult, keepsResult: Bool = false) -> ServiceRowChange {
        put(check, of: service, result, keepsResult: keepsResult).with(check.details, mark: .string(check.name))
    }

    /// - Parameters:
    ///   - node: nil for this host.
    ///   - service: the service's ID, which is empty for a host-level check, and its name.
    ///   - keepsResult: an existing row keeps its result and its time.
    func put(
        _ id: String, on node: String? = nil, service: (id: String, name: String), _ name: String, _ result: CheckResult,
        keepsResult: Bool = false
    ) -> ServiceRowChange {
        let (now, new) = (wallClock(), keepsResult ? "consul_checks" : "excluded")
        let statement = Statement(
            """
            INSERT INTO consul_checks (node, id, service_id, service_name, name, status, output, updated_at, source)
            VALUES (?, ?, ?, ?, ?, ?, ?, ?, 'patina')
            ON CONFLICT (node, id) DO UPDATE SET service_id = excluded.service_id, service_name = excluded.service_name,
                name = excluded.name, status = \(new).status, output = \(new).output, updated_at = \(new).updated_at,
                source = excluded.source
            WHERE service_id IS NOT excluded.service_id OR service_name IS NOT excluded.service_name OR name IS NOT excluded.name
                OR status IS NOT \(new).status OR output IS NOT \(new).output OR source IS NOT excluded.source
            """,
            .positional([
                .text(node ?? host), .text(id), .text(service.id), .text(service.name), .text(name),
                .text(result.status.rawValue), .text(result.output), .integer(now),
            ]))
        return ServiceRowChange(
            statement: statement, table: .checks, place: .init(node: node ?? host, id: id), mark: .integer(now),
            verdict: keepsResult ? nil : (id, result.status))
    }

    /// Upserts an external host, which runs no agent.
    func put(_ node: String, address: String, meta: JSONValue) -> ServiceRowChange {
        let statement = Statement(
            """
            INSERT INTO consul_nodes (node, address, meta) VALUES (?, ?, ?)
            ON CONFLICT (node) DO UPDATE SET address = excluded.address, meta = excluded.meta
            WHERE address IS NOT excluded.address OR meta IS NOT excluded.meta
            """, .positional([.text(node), .text(address), .text(meta.isNull ? Array("{}".utf8) : meta.json())]))
        return ServiceRowChange(statement: statement, table: .nodes, place: .init(node: node, id: ""), mark: .string(address))
    }

    func deletion(ofService id: String) -> ServiceRowChange { deletion(.services, id) }
    func deletion(ofCheck id: String) -> ServiceRowChange { deletion(.checks, id) }

    private func deletion(_ table: CatalogueTable, _ id: String) -> ServiceRowChange {
        let sql = "DELETE FROM \(table.rawValue) WHERE node = ? AND id = ? AND source = 'patina'"
        return ServiceRowChange(
            statement: Statement(sql, .positional([.text(host), .text(id)])), table: table, place: .init(node: host, id: id),
            details: DetailFields(), verdict: table == .checks ? (id, .passing) : (HealthCheck.deregistrationID(of: id), .critical))
    }
}
