import PatinaCore
import PatinaHost
import PatinaJSON
import PatinaStore

/// Writes `consul_details`, always in transactions of its own, because older nodes defer every transaction that touches this table.
extension ServiceRegistry {
    struct DetailsWrite {
        var statements: [Statement]
        /// See `DetailsUpdate.isUrgent`.
        var isUrgent: Bool
        /// It may share the transaction of the urgent writes.
        var canGoFirst: Bool
    }

    /// Writes rows with their details, and waits until the local catalog has them if `isShown`.
    func write(_ changes: [ServiceRowChange], isShown: Bool = true) async throws(RegistryError) {
        guard !changes.isEmpty else { return }
        if !hasClaimedName, changes.contains(where: { $0.table != .nodes && $0.place.node == rows.host && $0.mark != .null }) {
            await claim([rows.host])
        }
        let details = try await detailsWrites(for: changes)
        // One transaction is enough for all details that can go first.
        let goFirst = details.contains(where: \.isUrgent)
        try await write(details: details.filter { goFirst && $0.canGoFirst })
        try await write(changes.map(\.statement) + changes.compactMap(\.rowStamp), for: changes)
        do throws(RegistryError) {
            try await write(details: details.filter { !goFirst || !$0.canGoFirst })
        } catch {
            // The main rows are committed, so the registration stands.
            if !isEnding { backend.log(.warning, "failed to write the details of a service or check", ["reason": "\(error)"]) }
        }
        if isShown { await feed?.refresh() }
    }

    private func write(details: [DetailsWrite]) async throws(RegistryError) {
        guard !details.isEmpty else { return }
        do throws(StoreError) { _ = try await backend.transact(details.flatMap(\.statements)) } catch {
            throw RegistryError("\(error)", .failed)
        }
    }

    /// The statements that bring the details in line with changes to one host's rows.
    ///
    /// - Parameter isPending: the changes themselves are about to be written.
    private func detailsWrites(for changes: [ServiceRowChange], isPending: Bool = true) async throws(RegistryError) -> [DetailsWrite] {
        let changes = changes.filter { $0.details != nil }
        guard let node = changes.first?.place.node else { return [] }
        let stored = try await storedDetails(on: node, ids: changes.map(\.place.id))
        var writes: [DetailsWrite] = []
        for change in changes {
            let (key, fields) = (change.detailsKey, change.details ?? DetailFields())
            // Only the checks of this agent are written again later.
            if fields.isOnlyDescriptive, case .string = change.mark, stored[key] == nil, await hasOlderMembers() { continue }
            var (next, present): (JSONValue?, JSONValue?) = (change.mark, nil)
            if !fields.isEmpty, let row = try await markedRow(of: change) {
                present = row.mark
                if row.isCurrent || !isPending { next = nil }
            }
            let update = DetailsUpdate(key, fields, next: next, present: present)
            let stamp = change.detailsStamp.map { [$0] } ?? []
            if let statement = update.statement(replacing: stored[key]) {
                let canGoFirst = update.isUrgent || key.kind == .check
                writes.append(DetailsWrite(statements: [statement] + stamp, isUrgent: update.isUrgent, canGoFirst: canGoFirst))
            } else if !stamp.isEmpty, await !hasOlderMembers() {
                // The details of an earlier, concurrent registration may have this row's mark too, so unchanged ones must beat them.
                writes.append(DetailsWrite(statements: stamp, isUrgent: false, canGoFirst: true))
            }
        }
        return writes
    }

    /// The mark of the row that a change replaces, and whether the change leaves it as it is. Nil if the mark does not depend on the row.
    private func markedRow(of change: ServiceRowChange) async throws(RegistryError) -> (mark: JSONValue, isCurrent: Bool)? {
        let node = Value.text(change.place.node)
        if change.table == .nodes {
            return try await select("SELECT address FROM consul_nodes WHERE node = ?", [node]).first.map { (.string($0[0].name), false) }
        }
        guard case .integer = change.mark else { return nil }
        let sql = "SELECT *, (SELECT source FROM \(change.table.rawValue) WHERE node = ?1 AND id = ?2) FROM (\(change.table.query))"
        guard let row = try await select(sql + " WHERE node = ?1 AND id = ?2", [node, .text(change.place.id)]).first else { return nil }
        return (.integer(row[7].number), row[8] == .text("patina") && change.matches(row.dropLast()))
    }

    /// - Parameter ids: nil for all.
    func storedDetails(on node: String, ids: [String]? = nil) async throws(RegistryError) -> [RecordDetails.Key: RecordDetails] {
        var sql = "SELECT node, kind, id, details FROM consul_details WHERE node = ?"
        var values = [Value.text(node)]
        if let ids, ids.count <= Limits.statements {
            sql += " AND kind IN ('node', 'service', 'check') AND id IN (\(ids.map { _ in "?" }.joined(separator: ", ")))"
            values += ids.map { .text($0) }
        }
        var found: [RecordDetails.Key: RecordDetails] = [:]
        for row in try await select(sql, values) {
            if let key = RecordDetails.Key(row) { found[key] = RecordDetails(row[3], of: key.kind) }
        }
        return found
    }

    /// Runs a query. A table that does not exist has no rows.
    func select(_ sql: String, _ values: [Value]) async throws(RegistryError) -> [[Value]] {
        do throws(StoreError) { return try await backend.rows(of: Statement(sql, .positional(values))) } catch {
            guard ServiceTables.isMissing(error) else { throw RegistryError("\(error)", .failed) }
            return []
        }
    }

    /// Whether a live member would defer writes to `consul_details` and report that as a problem. The type and timing of a check are not
    /// worth that, and are written once all members are upgraded.
    package func hasOlderMembers() async -> Bool {
        if let known = olderMembers, backend.now - known.at < Limits.memberCacheAge { return known.exist }
        let exist = (await backend.hosts() ?? []).map(\.member.member).contains { member in
            let features = member.attributes.features
            return (member.state == .alive || member.state == .suspect) && !features.isEmpty && !features.contains(.builtInTables)
        }
        olderMembers = (exist, backend.now)
        return exist
    }

    // MARK: Reconciliation

    /// Brings this host's details in line with its registrations, as `reconcileRows` does for the main rows.
    ///
    /// - Parameter knowsMembers: false right after startup, when older members may not be known yet.
    func reconcileDetails(knowsMembers: Bool) async {
        guard !isEnding, !hasLiveNamesake else { return }
        do throws(RegistryError) {
            let stored = try await storedDetails(on: rows.host)
            guard !stored.isEmpty || !services.isEmpty || !checks.isEmpty else { return }
            var marks: [String: JSONValue] = [:]
            for row in try await select("SELECT id, updated_at FROM consul_services WHERE node = ?", [.text(rows.host)]) {
                marks[row[0].name] = .integer(row[1].number)
            }
            func differs(_ kind: RecordDetails.Kind, _ id: String, _ fields: DetailFields, _ mark: JSONValue?) -> Bool {
                let key = RecordDetails.Key(node: rows.host, kind: kind, id: id)
                return DetailsUpdate(key, fields, next: nil, present: mark).statement(replacing: stored[key]) != nil
            }
            var wrong: [(service: String, check: String?)] = []
            // unordered: sorted below.
            for (id, service) in services where differs(.service, id, service.details, marks[id]) { wrong.append((id, nil)) }
            for check in checks.values.map(\.definition) where knowsMembers || !check.details.isOnlyDescriptive {
                if differs(.check, check.id, check.details, .string(check.name)) { wrong.append((check.serviceID, check.id)) }
            }
            wrong.sort { ($0.service, $0.check ?? "") < ($1.service, $1.check ?? "") }
            for part in wrong.parts(of: Limits.statements) { try await rewriteDetails(part) }
            // A registration in progress has its details before its row.
            if knowsMembers, busy.isEmpty, !stored.isEmpty { try await removeOrphanedDetails(on: rows.host) }
        } catch {
            if !isEnding { backend.log(.warning, "failed to reconcile the details of the registered services", ["reason": "\(error)"]) }
        }
    }

    /// Writes from the current registrations, which may have changed since the details were read.
    private func rewriteDetails(_ wrong: ArraySlice<(service: String, check: String?)>) async throws(RegistryError) {
        let touched: [String] = Set(wrong.map(\.service)).sorted()
        for service in touched { await enter(service) }
        defer { for service in touched { leave(service) } }
        let changes = wrong.compactMap { service, check -> ServiceRowChange? in
            guard let check else { return services[service].map { rows.put($0).with($0.details) } }
            return checks[check].map { rows.register($0.definition, of: "", $0.result) }
        }
        try await write(details: try await detailsWrites(for: changes, isPending: false))
    }

    /// Deletes the details of a host, and of its services and checks, if they no longer exist.
    func removeOrphanedDetails(on node: String) async throws(RegistryError) {
        let orphans = """
            FROM consul_details AS d WHERE node = ?1 AND CASE kind
                WHEN 'node' THEN ?2 AND NOT EXISTS (SELECT 1 FROM consul_nodes WHERE node = d.node)
                WHEN 'service' THEN NOT EXISTS (SELECT 1 FROM consul_services WHERE node = d.node AND id = d.id)
                WHEN 'check' THEN NOT EXISTS (SELECT 1 FROM consul_checks WHERE node = d.node AND id = d.id) END
            """
        // Another agent may be registering this host right now, and writes its details first.
        let values: [Value] = [.text(node), .integer(node == rows.host ? 0 : 1)]
        // A write would create the table.
        guard try await !select("SELECT 1 \(orphans) LIMIT 1", values).isEmpty else { return }
        try await write([Statement("DELETE \(orphans)", .positional(values))])
    }
}
