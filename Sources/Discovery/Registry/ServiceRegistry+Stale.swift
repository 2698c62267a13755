import PatinaCore
import PatinaHost
import PatinaStore

/// Keeps rows that no agent maintains from looking healthy: those of this host's predecessor, and those of forgotten hosts.
extension ServiceRegistry {
    /// The prefix of the failing check of a service that has this host's name but is not registered here. The service's ID follows.
    static let unregistered = "_unregistered:"

    /// Selects the hosts that have rows of an agent, but are neither members nor external hosts.
    private static let forgottenQuery = """
        SELECT node FROM consul_services WHERE source = 'patina' UNION SELECT node FROM consul_checks WHERE source = 'patina'
        EXCEPT SELECT host FROM __patina_members EXCEPT SELECT node FROM consul_nodes
        """

    /// Settles this host's rows and loads the catalog. The node calls it when it has caught up, and is not ready before it returns.
    package func prepare() async {
        await open()
        await checkHostNames()
        await reconcileOwnNode()
        await reconcileRows()
        await confirmMaintenance()
        await markUnregistered(isDue: true)
        await endForeignMaintenance()
        await claimAgentNames()
        await feed?.reload()
    }

    /// Settles the rows of a predecessor that arrive after `prepare`, as they do if this host has first synced with other new hosts.
    func settleLateRows() async {
        guard !isEnding, !hasLiveNamesake, backend.availability.current.mayRepairCatalog else { return }
        let older = "node = ?1 AND source = 'patina' AND updated_at < ?2"
        let query = "SELECT id, NULL FROM consul_services WHERE \(older) UNION ALL SELECT service_id, id FROM consul_checks WHERE \(older)"
        let hasStrays = try? await select(query, [.text(rows.host), .integer(startedAt)]).contains { row in
            let (service, check) = (row[0].name, row[1].name)
            guard row[1] != .null else { return services[service] == nil && !markedServices.contains(service) }
            return removesStrayRows && checks[check] == nil && !isMaintenance(check, of: service)
        }
        guard hasStrays == true else { return }
        await reconcileRows()
        await markUnregistered(isDue: true)
    }

    /// Fails the services that `reconcileRows` has to keep although they are not registered here, because their agent may come back.
    /// This host is alive, so they would otherwise keep their last health.
    ///
    /// - Parameter isDue: if false, checks are only removed.
    func markUnregistered(isDue: Bool) async {
        guard !isEnding, backend.availability.current.mayRepairCatalog else { return }
        let query = Statement(
            """
            SELECT id, 1, name FROM consul_services WHERE node = ?1 AND source = 'patina'
            UNION ALL SELECT service_id, 0, '' FROM consul_checks WHERE node = ?1 AND id GLOB ?2
            """, .positional([.text(rows.host), .text(Self.unregistered + "*")]))
        do {
            let found = try await backend.rows(of: query)
            let stray = found.filter { $0[1] == .integer(1) && !hasLiveNamesake && services[$0[0].name] == nil }
            markedServices = Set(found.filter { $0[1] == .integer(0) }.compactMap(\.first?.name))
            for id in markedServices.subtracting(stray.compactMap(\.first?.name)).sorted() { try await unmark(id) }
            for row in stray where isDue && !markedServices.contains(row[0].name) {
                let id = row[0].name
                await enter(id)
                defer { leave(id) }
                guard services[id] == nil else { continue }
                let result = CheckResult(.critical, "The agent on this host does not know this service, so its checks are not running")
                try await write([rows.put(Self.unregistered + id, service: (id, row[2].name), "Registration", result)], isShown: false)
                markedServices.insert(id)
            }
        } catch {
            if isEnding || (error as? StoreError).map(ServiceTables.isMissing) == true { return }
            backend.log(.warning, "failed to check for services that are not registered on this host", ["reason": "\(error)"])
        }
    }

    private func unmark(_ service: String) async throws(RegistryError) {
        guard markedServices.contains(service) else { return }
        try await write([rows.deletion(ofCheck: Self.unregistered + service)])
        markedServices.remove(service)
    }

    /// Deletes the rows of hosts that have been no member for `Limits.forgottenHostTime`. The member with the least actor ID does this
    /// for all. A host that returns after all writes its rows again, and finds its maintenance mode still there.
    func removeForgottenHosts() async {
        do {
            let least = Statement("SELECT min(actor) FROM __patina_members WHERE state IN ('alive', 'suspect')")
            let isInContact = backend.availability.current.mayDestroy && !isEnding
            guard isInContact, try await backend.rows(of: least).first?.first == .blob(backend.actor.bytes) else {
                forgottenSince = [:]
                // That member may run an earlier release, which takes every host in `consul_nodes` for an external one.
                if isInContact { try await deleteRowsOfRemovedHosts(onlyListed: true) }
                return
            }
            try await deleteRowsOfRemovedHosts()
            let members = try await backend.rows(of: Statement("SELECT host FROM __patina_members WHERE host IS NOT NULL")).compactMap(
                \.first?.name)
            let unclaimed = try await backend.rows(of: Statement(Self.forgottenQuery)).compactMap(\.first?.name)
            let (names, now) = (try await claimedNames().subtracting(members).union(unclaimed), backend.now)
            forgottenSince = Dictionary(names.map { ($0, forgottenSince[$0] ?? now) }, uniquingKeysWith: min)
            for (name, since) in forgottenSince.sorted(by: { $0.key < $1.key }) where now - since >= Limits.forgottenHostTime {
                let isMaintenance = "id = '\(Self.maintenance(of: nil))' OR id GLOB '\(Self.maintenance(of: "*"))'"
                try await deleteRows(ofFormerMember: name, where: "source = 'patina' AND NOT (\(isMaintenance))")
                forgottenSince[name] = nil
            }
        } catch {
            if isEnding || (error as? StoreError).map(ServiceTables.isMissing) == true { return }
            backend.log(.warning, "failed to remove the services of former members", ["reason": "\(error)"])
        }
    }
}
