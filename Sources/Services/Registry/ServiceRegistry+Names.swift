import PatinaCore
import PatinaIO
import PatinaStore

/// The name of this host, under which its rows stand: it may be a new one, and others may have it too.
extension ServiceRegistry {
    /// Remembers it, before anything is written under it, and goes on with what was known under the last one.
    func keepName() async {
        let isSame = journal.hosts.last == rows.host
        // Its namesake may be away just now, and this process has never heard of it.
        if isSame, journal.isShared { seenNames[rows.host] = rounds.now() }
        // Before the services are found under the new name. What fails here is tried again at each look.
        nameInMaintenance = isSame ? nil : journal.hosts.last
        try? await carryMaintenance()
        let others = journal.hosts.filter { $0 != rows.host }
        await keep(
            names: others.suffix(Limits.formerNames - 1) + [rows.host], hasCopies: journal.hasCopies || copiesConsul,
            isShared: isSame && journal.isShared)
    }

    /// What is nil stays as it is.
    private func keep(names: [String]? = nil, hasCopies: Bool? = nil, isShared: Bool? = nil) async {
        let outcome = await onThread { [journal] in
            Result { () throws(SystemError) in
                try journal.write(
                    hosts: names ?? journal.hosts, hasCopies: hasCopies ?? journal.hasCopies, isShared: isShared ?? journal.isShared)
            }
        }
        if case .failure(let error) = outcome {
            logger.warning(
                "the name of this host cannot be kept with its services", metadata: ["path": journal.path, "reason": error.reason])
        }
    }

    /// Takes back what stands under former names, and looks whether another host has the present one.
    func lookAtNames() async {
        // Before that little is known of the others.
        guard !isEnding, await backend.hasCaughtUp() else { return }
        do {
            try await carryMaintenance()
            for name in journal.hosts where name != rows.host {
                let members = try await members(called: name)
                guard let isTaken = members.isTaken else { continue }
                // Whoever has it now looks after its rows.
                if !isTaken {
                    try await write(deletions(under: name, "source = 'patina'"))
                    if journal.hasCopies { try await write(deletions(under: name, "source IS NULL")) }
                    logger.notice("services are found under the new name of this host alone", metadata: ["former": name, "new": rows.host])
                }
                await keep(names: journal.hosts.filter { $0 != name })
            }
            let members = try await members(called: rows.host)
            hasNamesakes = members.isTaken
            if let isTaken = members.isTaken, isTaken != journal.isShared { await keep(isShared: isTaken) }
            if !copiesConsul, journal.hasCopies, members.isTaken == false {
                // Nobody looks after it any more.
                try await write(deletions(under: rows.host, "source IS NULL"))
                await keep(hasCopies: false)
                logger.notice("what was copied from Consul is taken back: consul.sync is off")
            }
            // Agents on one machine have one name rightly: their services are where it says.
            tell(services.isEmpty ? nil : members.elsewhere)
        } catch {
            if !isEnding { logger.warning("the names of hosts cannot be looked at", metadata: ["reason": "\(error)"]) }
        }
    }

    private func deletions(under name: String, _ condition: String) -> [Statement] {
        [CatalogueTable.services, .checks].map {
            Statement("DELETE FROM \($0.rawValue) WHERE node = ? AND \(condition)", .positional([.text(name)]))
        }
    }

    /// What an operator said of this host and its services goes on under its new name. Once, because an operator may end it.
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

    /// Whether other members have a name, nil while that is not certain; and the address of one that is there, on another machine.
    ///
    /// One that restarts, or is cut off, has it still: what it registered is not ours to take back.
    private func members(called name: String) async throws(StoreError) -> (isTaken: Bool?, elsewhere: Address?) {
        let own = Value.blob(backend.actor.bytes)
        let query = Statement(
            """
            SELECT address, actor = ?2, state IN ('alive', 'suspect') FROM __patina_members WHERE host = ?1 OR actor = ?2
            ORDER BY address
            """, .positional([.text(name), own]))
        var ownHost: String?
        var (here, away): ([Address], [Address]) = ([], [])
        for row in try await all(query) {
            guard let address = Address(row[0].name) else { continue }
            if row[1] == .integer(1) {
                ownHost = address.host
            } else if row[2] == .integer(1) {
                here.append(address)
            } else {
                away.append(address)
            }
        }
        let now = rounds.now()
        let firstLook = firstLook ?? now
        self.firstLook = firstLook
        if !here.isEmpty { seenNames[name] = now }
        let wasSeen = seenNames[name].map { now - $0 < rounds.absence } ?? false
        if !here.isEmpty || wasSeen { return (true, here.first { $0.host != ownHost }) }
        guard now - firstLook < rounds.absence else { return (false, nil) }
        let others = Statement(
            "SELECT count(*), count(host) FROM __patina_members WHERE state IN ('alive', 'suspect') AND actor IS NOT ?",
            .positional([own]))
        let counts = try await all(others).first ?? []
        // Whoever had this address before is this host itself, set up anew.
        let isCertain = counts.first != .integer(0) && counts.first == counts.last && away.allSatisfy { $0.host == ownHost }
        return (isCertain ? false : nil, nil)
    }

    private func all(_ query: Statement) async throws(StoreError) -> [[Value]] {
        let batches = try await backend.sql(for: .anonymous).query(query, timeout: .seconds(30))
        var rows: [[Value]] = []
        while let batch = try await batches.next() { rows += batch }
        return rows
    }

    private func tell(_ namesake: Address?) {
        let news = namesake.map { address in
            "another host is called \(rows.host) too, at \(address.host): the services of both are found as if they were on one. "
                + "Give each host a name of its own (gossip.host_name)"
        }
        let isNew = problems.withLock { problems in
            defer { problems = news.map { [$0] } ?? [] }
            return problems.first != news
        }
        if isNew, let news { logger.warning("\(news)") }
    }
}
