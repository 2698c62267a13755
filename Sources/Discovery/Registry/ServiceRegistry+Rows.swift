import PatinaCore
import PatinaHost
import PatinaStore

/// Reconciles this host's rows with its registrations. They can diverge after a crash between the journal and the table write, a failed
/// write, a restored backup, or a change by another client.
extension ServiceRegistry {
    /// A service or check row that differs from its registration.
    private struct Difference {
        var service: String
        var check: String?
        /// The row has no registration on this host.
        var isLeftOver = false
        /// The service has no row.
        var isMissing = false
        /// Only the row of its maintenance mode is missing.
        var isUndrained = false
        /// The row's tags, if the service lets other clients change them.
        var tags: [String]?
    }

    /// Whether rows without a local registration can safely be deleted.
    var removesStrayRows: Bool { hasNamesakes == false && knowsAll }

    /// Restores the rows of registered services between the rounds, until the task is cancelled. Earlier writes that arrive late can undo
    /// them, such as the deletions of this host's predecessor, and the services would be missing everywhere until the next round.
    func keepRows() async {
        var pause: Duration { hasLiveNamesake ? Limits.namesakePause : Limits.rowsPause }
        while await backend.sleep(for: max(pause, Limits.pausePerRow * (services.count + checks.count))) {
            let hadNamesake = hasLiveNamesake
            await checkHostNames()
            if hadNamesake, !hasLiveNamesake { await runRound() } else { await reconcileRows(keepingStrays: true) }
            await settleLateRows()
            await endForeignMaintenance()
            if journal.needsRepair { await tidy() }
        }
    }

    /// Compares all rows and writes only those that differ, because every write is replicated to every host.
    ///
    /// As in Consul, rows without a local registration are deleted; otherwise a reinstalled host would keep its predecessor's services
    /// forever. While a live host shares this host's name, existing rows are left alone, or the two would overwrite each other endlessly.
    func reconcileRows(keepingStrays: Bool = false) async {
        let isEmpty = services.isEmpty && checks.isEmpty && drainedIDs.isEmpty
        guard !isEnding, !isEmpty || removesStrayRows && !keepingStrays else { return }
        do {
            if !isEmpty { _ = try await ServiceTables.provide(backend) }
            var wrong = try await differences(keepingStrays: keepingStrays)
            if !wrong.isEmpty, !backend.availability.current.mayRepairCatalog {
                // A new or restored host delays its writes while it catches up. This empty write waits out that delay, so that the second
                // comparison sees the results that have arrived meanwhile.
                _ = try await backend.transact([Statement("DELETE FROM consul_checks WHERE false")])
                wrong = try await differences(keepingStrays: keepingStrays)
            }
            for part in Self.transactions(for: wrong) { try await write(part) }
        } catch {
            if isEmpty, let error = error as? StoreError, ServiceTables.isMissing(error) { return }
            if !isEnding, !keepingStrays {
                backend.log(.warning, "failed to reconcile the registered services with their tables", ["reason": "\(error)"])
            }
        }
    }

    /// A service stays together with its checks, because it looks healthy without them.
    private static func transactions(for differences: [Difference]) -> [[Difference]] {
        var parts: [[Difference]] = []
        for (_, group) in Dictionary(grouping: differences, by: \.service).sorted(by: { $0.key < $1.key }) {
            if parts.last.map({ $0.count + group.count > Limits.statements }) ?? true { parts.append([]) }
            parts[parts.count - 1] += group
        }
        return parts
    }

    private func differences(keepingStrays: Bool) async throws(StoreError) -> [Difference] {
        try await (differingServices() + differingChecks()).filter { !$0.isLeftOver || !keepingStrays }
    }

    private func differingServices() async throws(StoreError) -> [Difference] {
        var (missing, found) = (Set(services.keys), [] as [Difference])
        let batches = try await ownRows(of: .services)
        while let batch = try await batches.next() {
            for row in batch {
                let id = row[1].name
                // A row whose ID has another Unicode normalization form is not this registration's.
                if let service = services[id], service.id !== id { continue }
                missing.remove(id)
                if var service = services[id] {
                    let tags = service.details["EnableTagOverride"] == nil ? nil : CatalogueState.tags(row[3])
                    service.tags = tags ?? service.tags
                    if !hasLiveNamesake, !rows.put(service).matches(row) { found.append(Difference(service: id, tags: tags)) }
                } else if removesStrayRows {
                    found.append(Difference(service: id, isLeftOver: true))
                }
            }
        }
        return found + missing.sorted().map { Difference(service: $0, isMissing: true) }
    }

    private func differingChecks() async throws(StoreError) -> [Difference] {
        var (missing, found) = (Set(checks.keys), [] as [Difference])
        var undrained = drainedIDs
        let batches = try await ownRows(of: .checks)
        while let batch = try await batches.next() {
            for row in batch {
                let id = row[1].name
                if let check = checks[id], check.definition.id !== id { continue }
                missing.remove(id)
                if isMaintenance(id, of: row[2].name) { undrained.remove(row[2].name) }
                // A result from before the restart stays valid until the check runs again.
                let isInherited = checks[id]?.isInherited == true && row[7].number < startedAt
                if checks[id]?.written == nil || isInherited, let status = ServiceHealth(rawValue: row[5].name) {
                    checks[id]?.written = CheckResult(status, row[6].name)
                    if isInherited { checks[id]?.note(status, at: backend.now) }
                }
                if let check = checks[id] {
                    guard !hasLiveNamesake, !change(for: check).matches(row) else { continue }
                    found.append(Difference(service: check.definition.serviceID, check: id))
                } else if removesStrayRows, !isMaintenance(id, of: row[2].name) {
                    found.append(Difference(service: row[2].name, check: id, isLeftOver: true))
                }
            }
        }
        found += undrained.sorted().map { Difference(service: $0, isUndrained: true) }
        return found + missing.sorted().map { Difference(service: checks[$0]?.definition.serviceID ?? "", check: $0) }
    }

    private func change(for check: RegisteredCheck) -> ServiceRowChange {
        rows.put(check.definition, of: services[check.definition.serviceID]?.name ?? "", check.result)
    }

    private func ownRows(of table: CatalogueTable) async throws(StoreError) -> RowStream {
        let query = Statement(table.query + " WHERE node = ? AND source = 'patina'", .positional([.text(rows.host)]))
        return try await backend.query(query)
    }

    /// Writes the rows from the current registrations, which may have changed since the rows were read.
    private func write(_ wrong: [Difference]) async throws(RegistryError) {
        // This cannot deadlock: no other code holds the lock of one service while it waits for another.
        let drained = wrong.flatMap { $0.isMissing ? [$0.service, ""] : $0.isUndrained ? [$0.service] : [] }
        let touched: [String] = Set(wrong.map(\.service) + drained).sorted()
        for service in touched { await enter(service) }
        defer { for service in touched { leave(service) } }
        var changes = Set(drained).sorted().compactMap(restoredMaintenance)
        var results: [(id: String, result: CheckResult)] = []
        for difference in wrong where !difference.isUndrained {
            if difference.isLeftOver {
                if let id = difference.check {
                    if checks[id] == nil { changes.append(rows.deletion(ofCheck: id)) }
                } else if services[difference.service] == nil {
                    changes.append(rows.deletion(ofService: difference.service))
                    backend.log(.notice, "removed a service that is not registered on this host", ["service": difference.service])
                }
            } else if let id = difference.check {
                guard let check = checks[id], check.definition.serviceID == difference.service else { continue }
                changes.append(change(for: check))
                results.append((id, check.result))
            } else if var service = services[difference.service] {
                service.tags = difference.tags ?? service.tags
                changes.append(rows.put(service))
            }
        }
        // A peer that took this host for gone has deleted the claim together with the rows.
        if wrong.contains(where: \.isMissing) { hasClaimedName = false }
        try await write(changes, isShown: false)
        for (id, result) in results { stored(result, of: id) }
    }
}
