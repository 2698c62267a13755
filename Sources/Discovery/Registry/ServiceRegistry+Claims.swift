import PatinaCore
import PatinaHost
import PatinaStore

/// Writes and deletes the `AgentClaim`s, which tell the services of a former member from those of an external host.
extension ServiceRegistry {
    /// Claims this host's name if it has services or checks, and those of all members with a row in `consul_nodes`. Such a member may run
    /// an earlier release, or only sync from Consul.
    func claimAgentNames() async {
        // The claims are read first, so that one which a registration deletes meanwhile is not written again.
        let claimed = (try? await claimedNames()) ?? []
        let names = (try? await memberNames(where: "host IN (SELECT node FROM consul_nodes)")) ?? []
        let hasRows = !services.isEmpty || !checks.isEmpty || !maintenanceReasons.isEmpty
        await claim(names.filter { !claimed.contains($0) } + (hasRows ? [rows.host] : []))
    }

    /// A failure is not the caller's, because each round tries again.
    func claim(_ names: [String]) async {
        // Before the node has caught up, it may know neither the older members nor the existing claims.
        guard !names.isEmpty, !isEnding, backend.availability.current.mayRepairCatalog else { return }
        do throws(RegistryError) {
            if try await writeClaims(names), names.contains(rows.host) { hasClaimedName = true }
        } catch {
            if !isEnding { backend.log(.warning, "failed to record which hosts run an agent", ["reason": "\(error)"]) }
        }
    }

    /// Returns false if the claims have to wait until all members are upgraded.
    @discardableResult
    private func writeClaims(_ names: [String]) async throws(RegistryError) -> Bool {
        guard backend.mutant != .claimsIgnored, await !hasOlderMembers() else { return false }
        let missing = Set(names).subtracting(try await claimedNames()).sorted()
        for part in missing.parts(of: Limits.statements) { try await write(part.map(AgentClaim.insertion)) }
        return true
    }

    func claimedNames() async throws(RegistryError) -> Set<String> { Set(try await select(AgentClaim.query, []).compactMap(\.first?.name)) }

    private func isClaimed(_ name: String) async throws(RegistryError) -> Bool {
        try await !select(AgentClaim.query + " AND node = ?", [.text(name)]).isEmpty
    }

    /// Call before `catalog/register` writes under a name. A member's name is claimed. A former member becomes an external host,
    /// without the services that its agent left behind. If it may return, that takes a request with a service or check.
    func settleClaim(of name: String, before changes: [ServiceRowChange]) async throws(RegistryError) {
        guard try await isClaimed(name) else {
            guard changes.contains(where: { $0.table == .nodes }) else { return }
            // This host may be gone before it has caught up, so it does not wait. At worst, an older member defers the claim.
            if name === rows.host { try await writeClaims([name]) } else if try await isMember(name) { await claim([name]) }
            return
        }
        guard name != rows.host, try await !isMember(name) else { return }
        if changes.allSatisfy({ $0.table == .nodes }), try await !isDueForCleanup(claimed: name) { return }
        // The protocol's view is asked too, because `__patina_members` withholds the name of a successor at first.
        let members = await backend.hosts()?.map(\.member.member)
        if members?.contains(where: { $0.attributes.host == name }) == true { return }
        // Under the claim, the new rows would not be served, so the client has to know.
        let hasAllNames = members?.contains { $0.state.isPresent && $0.attributes.isEmpty } == false
        guard backend.availability.current.mayDestroy, hasAllNames else {
            throw RegistryError(
                "the node \(name) ran an agent, and this host cannot tell whether it is still a member: retry later, or at another host",
                .failed)
        }
        // Once a peer has taken over the name, the rows are those of its clients.
        try await write(deletions(ofFormerMember: name, AgentClaim.rows, if: AgentClaim.exists) + [AgentClaim.deletion(name)])
        try await removeOrphanedDetails(on: name)
    }

    /// The `FROM` and `WHERE` clauses for the services and for the checks of the host `?1` that meet a condition. They omit the checks that
    /// apply to any other service, which would look healthy without them.
    static func leftovers(where condition: String) -> [String] {
        let otherServices = """
            SELECT 1 FROM consul_services AS s
            WHERE s.node = ?1 AND coalesce(consul_checks.service_id, '') IN ('', s.id) AND NOT coalesce(\(condition), 0)
            """
        return [
            "FROM consul_services WHERE node = ?1 AND \(condition)",
            "FROM consul_checks WHERE node = ?1 AND \(condition) AND NOT EXISTS (\(otherServices))",
        ]
    }

    private func deletions(ofFormerMember name: String, _ condition: String, if precondition: String) -> [Statement] {
        Self.leftovers(where: condition).map { Statement("DELETE \($0) AND \(precondition)", .positional([.text(name)])) }
    }

    /// Deletes the services and checks of a former member that meet a condition, and then its row and its claim unless others need them.
    ///
    /// - Parameter precondition: SQL about the host `?1`. The transaction evaluates it, because a registration may arrive at any moment.
    func deleteRows(ofFormerMember name: String, where condition: String, if precondition: String = "true") async throws(RegistryError) {
        func lacks(_ table: String, _ condition: String = "true") -> String {
            "NOT EXISTS (SELECT 1 FROM \(table) WHERE node = ?1 AND \(condition))"
        }
        let isClaimed = try await isClaimed(name)
        var statements = deletions(ofFormerMember: name, condition, if: precondition)
        if try await !select("SELECT 1 FROM consul_nodes WHERE node = ?", [.text(name)]).isEmpty {
            let isExternal = isClaimed ? "NOT \(AgentClaim.rows)" : "true"
            let isUnused = lacks("consul_services", isExternal) + " AND " + lacks("consul_checks", isExternal) + " AND " + precondition
            statements.append(Statement("DELETE FROM consul_nodes WHERE node = ?1 AND \(isUnused)", .positional([.text(name)])))
        }
        // In the same transaction, so that no host sees the agent's services without their claim.
        if isClaimed {
            let isUnused = "(\(lacks("consul_nodes")) OR \(lacks("consul_services", AgentClaim.rows)))"
            statements.append(AgentClaim.deletion(name, where: "\(isUnused) AND \(precondition)"))
        }
        try await write(statements)
        try await removeOrphanedDetails(on: name)
        backend.log(.notice, "removed the services of a host that is no longer a member", ["host": name])
    }
}
