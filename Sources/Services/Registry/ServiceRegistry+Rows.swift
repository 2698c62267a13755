import PatinaAccess
import PatinaCore
import PatinaStore

/// Keeps the rows of this host as it is registered here, whatever becomes of them: a crash between file and tables, a write that failed, a
/// restored backup, or somebody else who changes them.
extension ServiceRegistry {
    /// A row that does not say what it should: that of a service, or of one of its checks.
    private struct Difference {
        var service: String
        var check: String?
        /// Nobody registered it here.
        var isLeftOver = false
    }

    /// Rows that nobody registered here are nobody's.
    private var takesBack: Bool { hasNamesakes == false && knowsAll }

    /// Compares the rows as a whole, and writes those that differ: every write reaches every host.
    ///
    /// What nobody registered here goes, as with Consul: a host that was set up anew would be said to have the services of the one before
    /// for ever, and nobody looks after them. While another host has the name of this one nothing is changed that is there: both would
    /// write it anew for ever.
    func putRowsRight() async {
        let isEmpty = services.isEmpty && checks.isEmpty
        guard !isEnding, !isEmpty || takesBack else { return }
        do {
            if !isEmpty { _ = try await ServiceTables.provide(backend) }
            let wrong = try await differingServices() + differingChecks()
            for part in wrong.parts(of: Limits.statements) { try await write(part) }
        } catch {
            if isEmpty, let error = error as? StoreError, ServiceTables.isMissing(error) { return }
            if !isEnding { logger.warning("registered services cannot be compared with the tables", metadata: ["reason": "\(error)"]) }
        }
    }

    private func differingServices() async throws(StoreError) -> [Difference] {
        var (missing, found) = (Set(services.keys), [] as [Difference])
        let batches = try await ownRows(of: .services)
        while let batch = try await batches.next() {
            for row in batch {
                let id = row[1].name
                missing.remove(id)
                if let service = services[id] {
                    if hasNamesakes != true, !rows.put(service).says(row) { found.append(Difference(service: id)) }
                } else if takesBack {
                    found.append(Difference(service: id, isLeftOver: true))
                }
            }
        }
        return found + missing.sorted().map { Difference(service: $0) }
    }

    private func differingChecks() async throws(StoreError) -> [Difference] {
        var (missing, found) = (Set(checks.keys), [] as [Difference])
        let batches = try await ownRows(of: .checks)
        while let batch = try await batches.next() {
            for row in batch {
                let id = row[1].name
                missing.remove(id)
                // What was found before a restart holds until somebody looks again.
                if checks[id]?.written == nil, let status = ServiceHealth(rawValue: row[5].name) {
                    checks[id]?.written = CheckResult(status, row[6].name)
                }
                if let check = checks[id] {
                    guard hasNamesakes != true, !change(for: check).says(row) else { continue }
                    found.append(Difference(service: check.definition.serviceID, check: id))
                } else if takesBack, !isMaintenance(id, of: row[2].name) {
                    found.append(Difference(service: row[2].name, check: id, isLeftOver: true))
                }
            }
        }
        return found + missing.sorted().map { Difference(service: checks[$0]?.definition.serviceID ?? "", check: $0) }
    }

    private func isMaintenance(_ check: String, of service: String) -> Bool {
        check == Self.maintenance(of: nil) || (check == Self.maintenance(of: service) && services[service] != nil)
    }

    private func change(for check: RegisteredCheck) -> ServiceRowChange {
        rows.put(check.definition, of: services[check.definition.serviceID]?.name ?? "", check.result)
    }

    private func ownRows(of table: CatalogueTable) async throws(StoreError) -> RowBatches {
        let query = Statement(table.query + " WHERE node = ? AND source = 'patina'", .positional([.text(rows.host)]))
        return try await backend.sql(for: .anonymous).query(query, timeout: .seconds(30))
    }

    /// Writes rows as they should be by now: somebody may have registered something else since they were read.
    private func write(_ wrong: ArraySlice<Difference>) async throws(RegistryFault) {
        // Nobody else waits for a service while he has entered another.
        let touched = Set(wrong.map(\.service)).sorted()
        for service in touched { await enter(service) }
        defer { for service in touched { leave(service) } }
        var changes: [ServiceRowChange] = []
        var results: [String: CheckResult] = [:]
        for difference in wrong {
            if difference.isLeftOver {
                if let id = difference.check {
                    if checks[id] == nil { changes.append(rows.deletion(ofCheck: id)) }
                } else if services[difference.service] == nil {
                    changes.append(rows.deletion(ofService: difference.service))
                    logger.notice("a service that nobody registered here is taken back", metadata: ["service": difference.service])
                }
            } else if let id = difference.check {
                guard let check = checks[id], check.definition.serviceID == difference.service else { continue }
                changes.append(change(for: check))
                results[id] = check.result
            } else if let service = services[difference.service] {
                changes.append(rows.put(service))
            }
        }
        try await write(changes, isShown: false)
        for (id, result) in results { checks[id]?.written = result }
    }
}
