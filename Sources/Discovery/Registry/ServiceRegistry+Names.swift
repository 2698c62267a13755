import PatinaCore
import PatinaHost
import PatinaStore

/// Handles the host name under which this host's rows are stored. It can change between runs, and other hosts may use it too.
extension ServiceRegistry {
    /// Records the name before any row is written under it, and carries over the state of the previous name.
    func keepName() async {
        let isSame = journal.hosts.last == rows.host
        // The other host with this name may be down right now, and so unknown to this process.
        if isSame, journal.isShared { seenNames[rows.host] = backend.now }
        // Do this before the services appear under the new name. A failure is retried in each round.
        nameInMaintenance = isSame ? nil : journal.hosts.last
        try? await carryMaintenance()
        let others = journal.hosts.filter { $0 != rows.host }
        await keep(
            names: others.suffix(Limits.previousNames - 1) + [rows.host], hasCopies: journal.hasCopies || syncsConsul,
            isShared: isSame && journal.isShared)
    }

    /// Arguments that are nil stay unchanged.
    private func keep(names: [String]? = nil, hasCopies: Bool? = nil, isShared: Bool? = nil) async {
        let outcome = await backend.runBlocking { [journal] in
            Result { () throws(FileFailure) in
                try journal.write(
                    hosts: names ?? journal.hosts, hasCopies: hasCopies ?? journal.hasCopies, isShared: isShared ?? journal.isShared)
            }
        }
        if case .failure(let error) = outcome {
            backend.log(
                .warning, "failed to record the host name in the services file", ["path": journal.file.path, "reason": error.reason])
        }
    }

    /// Deletes the rows under previous names, and checks whether another host uses the current name.
    func checkHostNames() async {
        // The member list is incomplete before that.
        guard !isEnding, backend.availability.current.mayRepairCatalog else { return }
        do {
            try await carryMaintenance()
            for name in journal.hosts where name != rows.host {
                let members = try await members(called: name)
                guard let isTaken = members.isTaken else { continue }
                // If another host now has the name, the rows are its responsibility.
                if !isTaken {
                    try await write(deletions(under: name, "source = 'patina'"))
                    if journal.hasCopies { try await write(deletions(under: name, "source IS NULL")) }
                    try await removeOrphanedDetails(on: name)
                    backend.log(
                        .notice, "removed the services registered under this host's previous name", ["former": name, "new": rows.host])
                }
                await keep(names: journal.hosts.filter { $0 != name })
            }
            let members = try await members(called: rows.host)
            hasNamesakes = members.isTaken
            if let isTaken = members.isTaken, isTaken != journal.isShared { await keep(isShared: isTaken) }
            if !syncsConsul, journal.hasCopies, members.isTaken == false {
                // Nothing keeps these rows up to date any more.
                try await write(deletions(under: rows.host, "source IS NULL"))
                await keep(hasCopies: false)
                backend.log(.notice, "removed the services synced from Consul, because consul.sync is off", [:])
            }
            reportDuplicate(members.namesake)
        } catch {
            if !isEnding { backend.log(.warning, "failed to check for duplicate host names", ["reason": "\(error)"]) }
        }
    }

    func deletions(under name: String, _ condition: String) -> [Statement] {
        [CatalogueTable.services, .checks].map {
            Statement("DELETE FROM \($0.rawValue) WHERE node = ? AND \(condition)", .positional([.text(name)]))
        }
    }

    /// Carries maintenance mode over to the new host name. This happens only once, because an operator may then end it.
    private func carryMaintenance() async throws {
        guard let name = nameInMaintenance else { return }
        let copy = Statement(
            """
            INSERT INTO consul_checks (node, id, service_id, service_name, name, status, output, updated_at, source)
            SELECT ?1, id, service_id, service_name, name, status, output, updated_at, source FROM consul_checks
            WHERE node = ?2 AND source = 'patina' AND (id = ?3 OR id GLOB ?4)
            ON CONFLICT (node, id) DO NOTHING
            """,
            .positional([.text(rows.host), .text(name), .text(Self.maintenance(of: nil)), .text(Self.maintenance(of: "*"))]))
        try await write([copy])
        nameInMaintenance = nil
    }

    /// Returns whether other members use a name (nil while that is uncertain), and the address of a live one that should not.
    ///
    /// A member that is restarting or partitioned keeps its name, so its registrations must not be deleted.
    private func members(called name: String) async throws(StoreError) -> (isTaken: Bool?, namesake: Address?) {
        let own = Value.blob(backend.actor.bytes)
        let query = Statement(
            """
            SELECT address, actor = ?2, state IN ('alive', 'suspect') FROM __patina_members WHERE host = ?1 OR actor = ?2
            ORDER BY address
            """, .positional([.text(name), own]))
        var ownAddress: Address?
        var (here, away): ([Address], [Address]) = ([], [])
        for row in try await backend.rows(of: query) {
            guard let address = Address(row[0].name) else { continue }
            if row[1] == .integer(1) {
                ownAddress = address
            } else if row[2] == .integer(1) {
                here.append(address)
            } else {
                away.append(address)
            }
        }
        // A member with this node's own gossip address cannot be running.
        here.removeAll { $0 == ownAddress }
        if name == rows.host { hasLiveNamesake = !here.isEmpty }
        let (ownHost, now) = (ownAddress?.host, backend.now)
        let firstCheck = firstCheck ?? now
        self.firstCheck = firstCheck
        if !here.isEmpty { seenNames[name] = now }
        let wasSeen = seenNames[name].map { now - $0 < rounds.absence } ?? false
        // Agents on one machine have its name by default, which does no harm until they register services.
        if !here.isEmpty || wasSeen { return (true, here.first { $0.host != ownHost } ?? (services.isEmpty ? nil : here.first)) }
        guard now - firstCheck < rounds.absence else { return (false, nil) }
        let others = Statement(
            "SELECT count(*), count(host) FROM __patina_members WHERE state IN ('alive', 'suspect') AND actor IS NOT ?",
            .positional([own]))
        let counts = try await backend.rows(of: others).first ?? []
        // An earlier member with this address is this same host, before it was reinstalled.
        let isCertain = counts.first != .integer(0) && counts.first == counts.last && away.allSatisfy { $0.host == ownHost }
        return (isCertain ? false : nil, nil)
    }

    private func reportDuplicate(_ namesake: Address?) {
        let problem = namesake.map { address in
            "another host, at \(address.host), is also named \(rows.host), so the services of both appear to be on one host. "
                + "Give each host a unique name (gossip.host_name)"
        }
        let isNew = problems.withLock { problems in
            defer { problems = problem.map { [$0] } ?? [] }
            return problems.first != problem
        }
        if isNew, let problem { backend.log(.warning, problem, [:]) }
    }
}
