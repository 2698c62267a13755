import PatinaCore
import PatinaJSON

/// Maintenance mode, which is a failing check.
///
/// The journal has a copy, from which a lost row is restored. A new process first confirms the copy, because an older release may have
/// ended the mode meanwhile, or the disk may have been rolled back. Until then, it uses the copy only if the service has no row either.
extension ServiceRegistry {
    /// Turns maintenance mode on or off for a service, or for the whole host if `id` is nil.
    public func setMaintenance(of id: String?, _ isOn: Bool, reason: String) async throws(RegistryError) {
        let request = isOn && id != "" ? await beginWithdrawal(Self.maintenance(of: id)) : nil
        defer { if let request { endWithdrawal(request) } }
        await open()
        await enter(id ?? "")
        defer { leave(id ?? "") }
        if let id, services[id]?.id !== id { throw RegistryError("Unknown service ID \"\(id)\"", .unknown) }
        let text = reason.isEmpty ? "Maintenance mode is enabled, but no reason was provided. This is a default message." : reason
        let change = isOn ? maintenanceRow(of: id, reason: text) : rows.deletion(ofCheck: Self.maintenance(of: id))
        let copy: JSONValue? = isOn ? .members(("ID", .string(id ?? "")), ("Reason", .string(text))) : nil
        try await write([change], after: [(ServiceJournal.Key(kind: .maintenance, id: id ?? ""), copy)])
        maintenanceReasons[id ?? ""] = isOn ? text : nil
        if isOn { drainedIDs.insert(id ?? "") } else { drainedIDs.remove(id ?? "") }
    }

    /// Confirms or drops the copies that an earlier process left in the journal. Call after `reconcileRows`.
    func confirmMaintenance() async {
        guard !isEnding, backend.availability.current.mayRepairCatalog else { return }
        // The mode has ended if its row is gone, unless the services' rows are gone too, as after a prune. `?4`: the host has no services.
        let query = """
            SELECT (?4 OR EXISTS (SELECT 1 FROM consul_services WHERE node = ?1 AND ?2 IN ('', id)))
                AND NOT EXISTS (SELECT 1 FROM consul_checks WHERE node = ?1 AND id = ?3)
            """
        for id in maintenanceReasons.keys.sorted() where !drainedIDs.contains(id) {
            await enter(id)
            defer { leave(id) }
            guard maintenanceReasons[id] != nil, !drainedIDs.contains(id) else { continue }
            let check = Self.maintenance(of: id.isEmpty ? nil : id)
            let values: [Value] = [.text(rows.host), .text(id), .text(check), .integer(services.isEmpty ? 1 : 0)]
            // After a failure, the next round tries again.
            guard let found = try? await select(query, values) else { continue }
            if found.first?[0] != .integer(1), id.isEmpty || services[id] != nil {
                drainedIDs.insert(id)
            } else if (try? await forget([(ServiceJournal.Key(kind: .maintenance, id: id), nil)])) != nil {
                maintenanceReasons[id] = nil
            }
        }
    }

    /// Ends the modes that another agent has turned on under this host's name, as a predecessor does before it retires. A row of this node
    /// stays even if the journal lacks it, as after an older release or a rollback of the disk. Call after `checkHostNames`.
    func endForeignMaintenance() async {
        guard !isEnding, knowsAll, !hasLiveNamesake, backend.availability.current.mayRepairCatalog else { return }
        let drains = """
            SELECT service_id, id, updated_at FROM consul_checks
            WHERE node = ?1 AND source = 'patina' AND (id = ?2 OR id GLOB ?3) ORDER BY id
            """
        let own = """
            SELECT 1 FROM crsql_changes
            WHERE "table" = 'consul_checks' AND site_id = crsql_site_id() AND cid = 'updated_at' AND val = ? AND instr(pk, CAST(? AS BLOB))
            """
        let values: [Value] = [.text(rows.host), .text(Self.maintenance(of: nil)), .text(Self.maintenance(of: "*"))]
        var foreign: [(service: String, check: String)] = []
        for row in (try? await select(drains, values)) ?? [] {
            let (service, check, time) = (row[0].name, row[1].name, row[2].number)
            guard isMaintenance(check, of: service), maintenanceReasons[service] == nil, !ownDrainTimes.contains(time),
                let cells = try? await select(own, [row[2], row[1]])
            else { continue }
            if cells.isEmpty { foreign.append((service, check)) } else { ownDrainTimes.insert(time) }
        }
        guard !foreign.isEmpty else { return }
        // The other agent's instances must not be served when its drain ends.
        await reconcileRows()
        await markUnregistered(isDue: true)
        for (service, check) in foreign {
            await enter(service)
            defer { leave(service) }
            guard maintenanceReasons[service] == nil, (try? await write([rows.deletion(ofCheck: check)])) != nil else { continue }
            backend.log(.notice, "ended a maintenance mode that another agent with this host name had turned on", ["check": check])
        }
    }

    /// Call before a service is registered again, and without its lock. If its rows were deleted, it would otherwise return undrained.
    func restoreIfDrained(_ id: String) async {
        guard services[id] != nil, maintenanceReasons[id] != nil || maintenanceReasons[""] != nil else { return }
        let row = try? await select("SELECT 1 FROM consul_services WHERE node = ? AND id = ?", [.text(rows.host), .text(id)])
        if row?.isEmpty == true { await reconcileRows(keepingStrays: true) }
    }

    static func maintenance(of id: String?) -> String { id.map { "_service_maintenance:\($0)" } ?? HealthCheck.maintenanceID(of: "") }

    func isMaintenance(_ check: String, of service: String) -> Bool {
        check == Self.maintenance(of: nil) || (check == Self.maintenance(of: service) && services[service] != nil)
    }

    /// The row that restores the maintenance mode of a service, or with an empty ID of the host; nil if the mode is off.
    func restoredMaintenance(of id: String) -> ServiceRowChange? {
        maintenanceReasons[id].map { maintenanceRow(of: id.isEmpty ? nil : id, reason: $0) }
    }

    private func maintenanceRow(of id: String?, reason: String) -> ServiceRowChange {
        let title = id == nil ? "Node Maintenance Mode" : "Service Maintenance Mode"
        let service = (id ?? "", id.flatMap { services[$0]?.name } ?? "")
        return rows.put(Self.maintenance(of: id), service: service, title, CheckResult(.critical, reason))
    }
}
