import PatinaAccess
import PatinaCore
import PatinaIO

/// The hosts whose services and checks the catalog omits, because they left the cluster or were forgotten. Their rows stay in the tables,
/// because the host may return.
struct DepartedHosts: Sendable {
    /// Selects the hosts that have rows of an agent, but are neither members nor external hosts.
    static let forgottenQuery = """
        SELECT node FROM consul_services WHERE source = 'patina' UNION SELECT node FROM consul_checks WHERE source = 'patina'
        EXCEPT SELECT host FROM __patina_members EXCEPT SELECT node FROM consul_nodes
        """

    var names: Set<String> = []
    /// Those that no member row names. Nil if they must be searched for, which scans the tables.
    var forgotten: Set<String>?
    /// Hosts that are back, and whose rows have yet to be loaded.
    var returned: Set<String> = []
    /// The members as they were last loaded.
    var members: [String: ServiceNode.MemberFacts] = [:]
}

/// Loads the members, together with what the node knows about their reliability.
extension CatalogueFeed {
    /// The time limit of `reload`, in case the feed has stopped.
    private static let reloadTimeout = Duration.seconds(60)

    /// Returns when the catalog has everything that the database has now. The node must know its members.
    func reload() async {
        let done = OneShot<Void>()
        inbox.put(.reload(done), of: CatalogueTable.members.rawValue)
        _ = await done.wait(atMost: Self.reloadTimeout)
    }

    /// - Parameter areComplete: the node has caught up, although it may not have published that yet.
    func readMembers(areComplete: Bool = false) async throws(CatalogueError) {
        var members = CatalogueTable.members(try await all(Statement(CatalogueTable.members.query)))
        // The node publishes a doubt before it writes the rows that it concerns.
        let availability = catalogue.availability.current
        for (name, member) in members where !member.isPresent && !member.hasLeft && availability.lostMembers.contains(member.actor) {
            members[name]?.doubt = availability.servesLastKnown ? .lastKnown : .expired
        }
        let old = departed.withLock { $0 }
        let knowsMembers = areComplete || availability.knowsMembers || old.forgotten != nil
        var forgotten = areComplete || old.members.keys.contains { members[$0] == nil } ? nil : old.forgotten
        if forgotten == nil, knowsMembers {
            // Tables of a user's own schema files may lack the column `source`, and then have no such rows.
            forgotten = Set(((try? await all(Statement(DepartedHosts.forgottenQuery))) ?? []).map { $0[0].name })
        }
        forgotten?.subtract(members.keys)
        let names = (forgotten ?? []).union(members.filter(\.value.hasLeft).keys)
        let returned = old.returned.union(old.names).subtracting(names)
        departed.withLock { [members, forgotten] in
            $0 = DepartedHosts(names: names, forgotten: forgotten, returned: returned, members: members)
        }
        // In a rolling restart one host returns as the next leaves, so the services of the first must be back before the others go.
        if !returned.isEmpty {
            let early = old.members.merging(members.filter { returned.contains($0.key) }) { $1 }
            catalogue.update { $0.setMembers(early) }
        }
        do {
            defer { remove(hosts: names.subtracting(old.names)) }
            try await load(hosts: returned)
        }
        catalogue.update { state in
            state.setMembers(members)
            if knowsMembers { state.membersAreKnown() }
        }
    }

    private func load(hosts: Set<String>) async throws(CatalogueError) {
        for name in hosts {
            // A service without its checks would look healthy.
            for table in [CatalogueTable.checks, .services] {
                try await read(Statement(table.query + " WHERE node = ?", .positional([.text(name)])), of: table, insteadOf: [])
            }
            departed.withLock { _ = $0.returned.remove(name) }
        }
    }

    private func remove(hosts: Set<String>) {
        guard !hosts.isEmpty else { return }
        for table in [CatalogueTable.services, .checks] {
            for part in catalogue.places(of: table).filter({ hosts.contains($0.node) }).parts(of: Self.batch) {
                catalogue.update { state in for place in part { table.remove(place, from: &state) } }
            }
        }
    }

    /// A new row of `consul_nodes` may name a forgotten host.
    func readForgottenHosts() async throws(CatalogueError) {
        guard departed.withLock({ $0.forgotten?.isEmpty == false }) else { return }
        try await readMembers(areComplete: true)
    }
}
