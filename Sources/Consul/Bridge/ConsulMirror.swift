import PatinaClient
import PatinaCore
import PatinaServices

/// Reconciles one host's rows in `consul_services` and `consul_checks` with the state of its Consul agent.
///
/// The mirror owns all rows whose `source` is NULL, so it needs no state of its own. A restart rewrites nothing, and accidental changes are
/// corrected by the next poll.
struct ConsulMirror: Sendable {
    /// The minimum interval between writes for a failing check whose output keeps changing.
    static let textPause: Duration = .seconds(15)

    /// The ID of the host check that fails while Consul is unreadable.
    static let outageCheck = "_consul_agent"

    let client: AgentClient
    /// The name of this host in its rows.
    let node: String
    let details: ConsulDetailsMirror

    /// Brings the rows in line with what Consul says.
    ///
    /// - Parameters:
    ///   - now: milliseconds since 1970, for `updated_at`.
    ///   - hasOlderMembers: see `ServiceRegistry.hasOlderMembers`.
    /// - Returns: how many rows were written or deleted.
    func update(to consul: ConsulServices, now: Int64, hasOlderMembers: () async -> Bool) async throws(AgentClientError) -> Int {
        let services = try await rows(
            "SELECT id, source IS NULL, name, tags, meta, port, address, updated_at FROM consul_services WHERE node = ?")
        let checks = try await rows(
            "SELECT id, source IS NULL, service_id, service_name, name, status, output, updated_at FROM consul_checks WHERE node = ?")
        var found = ConsulDetailsMirror.Rows(times: services.mapValues { if case .integer(let time) = $0[7] { time } else { 0 } })
        var statements = changes(
            "consul_services", ["name", "tags", "meta", "port", "address"], services, now, deletes: consul.hasAllServices
        ) { present in
            consul.services.map { service in
                let values: [Value] = [service.name, service.tags, service.meta].map(Value.init(text:)) + [.integer(service.port)]
                let wanted = values + [Value(text: service.address)]
                let isCurrent = present[service.id].map { $0[2..<7].elementsEqual(wanted) } ?? false
                if !isCurrent { found.written.insert(service.id) }
                return (service.id, wanted, isCurrent)
            }
        }
        statements += changes(
            "consul_checks", ["service_id", "service_name", "name", "status", "output"], checks, now, deletes: consul.hasAllChecks
        ) { present in
            consul.checks.map { check in
                let wanted = [check.serviceID, check.serviceName, check.name, check.status, check.output].map(Value.init(text:))
                return (check.id, wanted, present[check.id].map { Self.isCurrent($0, wanted, check, now) } ?? false)
            }
        }
        note(services, of: .service, listed: consul.hasAllServices ? BytewiseSet(consul.services.map(\.id)) : nil, in: &found)
        note(checks, of: .check, listed: consul.hasAllChecks ? BytewiseSet(consul.checks.map(\.id)) : nil, in: &found)
        let (before, after) = try await details.changes(to: consul, found, now: now, hasOlderMembers: hasOlderMembers)
        let count = try await details.write(before) + statements.count
        if !statements.isEmpty { try await client.execute(statements) }
        return count + (try await details.write(after))
    }

    /// Notes which rows belong to another writer, and which are about to be deleted.
    ///
    /// - Parameter listed: the IDs that Consul has; nil if it hides some.
    private func note(
        _ rows: NameTable<[Value]>, of kind: RecordDetails.Kind, listed: BytewiseSet?, in found: inout ConsulDetailsMirror.Rows
    ) {
        for (id, row) in rows {
            let key = RecordDetails.Key(node: node, kind: kind, id: id)
            if row[1] != .integer(1) { found.foreign.insert(key) } else if listed?.contains(id) == false { found.deleted.append(key) }
        }
    }

    /// Adds a critical check to a host that has mirrored services. The next `update` removes it.
    func markOutage(now: Int64) async throws(AgentClientError) {
        let sql = """
            INSERT INTO consul_checks (node, id, name, status, output, updated_at)
            SELECT ?1, ?2, 'Consul agent', 'critical', 'The Consul agent cannot be read, so the results of its checks are out of date', ?3
            WHERE EXISTS (SELECT 1 FROM consul_services WHERE node = ?1 AND source IS NULL) ON CONFLICT (node, id) DO NOTHING
            """
        try await client.execute([Statement(sql, .positional([Value(text: node), Value(text: Self.outageCheck), .integer(now)]))])
    }

    /// Whether a check's row needs no update. The output of passing checks is ignored, because it tends to change on every run.
    private static func isCurrent(_ row: [Value], _ wanted: [Value], _ check: ConsulServices.Check, _ now: Int64) -> Bool {
        guard row[2..<6].elementsEqual(wanted[..<4]) else { return false }
        if row[6] == wanted[4] { return true }
        if let countsOutput = check.countsOutput { return !countsOutput }
        guard check.status != "passing", case .integer(let written) = row[7] else { return true }
        // The first output of a failing check is written immediately.
        return row[6] != Value(text: "") && now - written < textPause.nanoseconds / 1_000_000
    }

    private func rows(_ sql: String) async throws(AgentClientError) -> NameTable<[Value]> {
        var found: NameTable<[Value]> = [:]
        for try await row in client.query(sql, .positional([Value(text: node)])) {
            guard case .text(let id)? = row.values.first else { continue }
            found[String(decoding: id, as: UTF8.self)] = row.values
        }
        return found
    }

    /// - Parameter wanted: id, values of the columns, and whether the row is good as it is.
    private func changes(
        _ table: String, _ columns: [String], _ present: NameTable<[Value]>, _ now: Int64, deletes: Bool,
        wanted: (NameTable<[Value]>) -> [(id: String, values: [Value], isCurrent: Bool)]
    ) -> [Statement] {
        let names = (["node", "id"] + columns + ["updated_at"]).joined(separator: ", ")
        let places = Array(repeating: "?", count: columns.count + 3).joined(separator: ", ")
        let updates = (columns + ["updated_at"]).map { "\($0) = excluded.\($0)" }.joined(separator: ", ")
        let put = "INSERT INTO \(table) (\(names)) VALUES (\(places)) ON CONFLICT (node, id) DO UPDATE SET \(updates) WHERE source IS NULL"
        var statements: [Statement] = []
        var known: BytewiseSet = []
        for row in wanted(present) {
            known.insert(row.id)
            // Rows with a source belong to another writer.
            guard !row.isCurrent, present[row.id].map({ $0[1] == .integer(1) }) ?? true else { continue }
            statements.append(Statement(put, .positional([Value(text: node), Value(text: row.id)] + row.values + [.integer(now)])))
        }
        for id in present.sortedKeys where !known.contains(id) && present[id]?[1] == .integer(1) && (deletes || id == Self.outageCheck) {
            let delete = "DELETE FROM \(table) WHERE node = ? AND id = ? AND source IS NULL"
            statements.append(Statement(delete, .positional([Value(text: node), Value(text: id)])))
        }
        return statements
    }
}

extension Value {
    fileprivate init(text: String) { self = .text(Array(text.utf8)) }
}
