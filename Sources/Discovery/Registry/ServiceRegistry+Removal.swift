import PatinaCore
import PatinaHost
import PatinaStore

/// Makes the cluster forget a dead host, and deletes the rows of removed hosts.
extension ServiceRegistry {
    /// How long `forceLeave` watches a host that counts as alive. It covers the time in which a failure is detected.
    private static let failureTimeout = Duration.seconds(15)
    private static let failureCheckInterval = Duration.milliseconds(500)

    /// Consul's `force-leave`: every node forgets the members with this name that have failed or left. Nothing is revoked, so they can
    /// return. A member that is alive is not affected, unless it turns out to have just failed.
    ///
    /// - Parameter prunes: also deletes the host's rows now, unless another member has its name.
    package func forceLeave(_ name: String, prunes: Bool) async throws(RegistryError) {
        guard let hosts = await backend.hosts() else { throw RegistryError("shutting down", .failed) }
        let named = hosts.map(\.member.member).filter { $0.attributes.host === name }
        if named.isEmpty, await !backend.hasKnownHost(named: name) {
            throw RegistryError("agent: No node found with name '\(name)'", .failed)
        }
        guard try await forget(name, hosts, prunes: prunes) == nil, named.contains(where: { $0.record.actor != backend.actor }),
            leavingHosts.insert(name).inserted
        else { return }
        backend.start { await self.forgetOnceFailed(name, prunes: prunes) }
    }

    /// Like `forceLeave`, but it does not watch a member that is alive.
    ///
    /// - Returns: the forgotten members; nil if every member with this name may be alive.
    package func forgetDeparted(_ name: String, prunes: Bool) async throws(RegistryError) -> [MemberRecord]? {
        guard let hosts = await backend.hosts() else { throw RegistryError("shutting down", .failed) }
        return try await forget(name, hosts, prunes: prunes)
    }

    private func forgetOnceFailed(_ name: String, prunes: Bool) async {
        defer { leavingHosts.remove(name) }
        let deadline = backend.now + Self.failureTimeout
        while backend.now < deadline, await backend.sleep(for: Self.failureCheckInterval), !isEnding, let hosts = await backend.hosts() {
            do throws(RegistryError) { if try await forget(name, hosts, prunes: prunes) != nil { return } } catch {
                return backend.log(.warning, "force-leave failed", ["host": name, "reason": "\(error)"])
            }
        }
    }

    /// Returns nil if every member with this name is present.
    private func forget(_ name: String, _ hosts: [HostReport], prunes: Bool) async throws(RegistryError) -> [MemberRecord]? {
        let members = hosts.map(\.member).filter { $0.member.attributes.host === name }
        // Right after this agent has restarted, a live member is listed as down until it is heard from.
        let departed = members.filter { !$0.member.state.isPresent && $0.standing != .unheard }.map(\.member)
        guard members.isEmpty || !departed.isEmpty else { return nil }
        await claimAgentNames()
        let removals = departed.map { member in
            HostRemoval(
                actor: member.record.actor, name: name, scope: .forgotten(throughGeneration: member.record.generation),
                author: backend.actor, authorName: rows.host, time: UInt64(clamping: backend.wall))
        }
        do throws(StoreError) { if !removals.isEmpty { try await backend.record(removals) } } catch {
            throw RegistryError("\(error)", .failed)
        }
        if prunes { try await deleteRows(of: name, where: "true", unlessHeldByOtherThan: departed.map(\.record.actor)) }
        return departed.map(\.record)
    }

    /// Deletes the rows of the hosts that were removed for good, unless a successor has their name or has written under it.
    ///
    /// - Parameter onlyListed: only the hosts in `consul_nodes`, which need no scan to find.
    func deleteRowsOfRemovedHosts(onlyListed: Bool = false) async throws {
        let times = try await removalTimes()
        guard !times.isEmpty else { return }
        let claimed = try await claimedNames()
        let listed = Set(try await select("SELECT node FROM consul_nodes", []).compactMap(\.first?.name))
        /// Under a name in `consul_nodes`, other writers may have registered services too.
        func condition(_ name: String) -> String {
            !listed.contains(name) ? "true" : claimed.contains(name) ? AgentClaim.rows : "source = 'patina'"
        }
        let scan = Statement("SELECT node FROM consul_services UNION SELECT node FROM consul_checks")
        let names = (onlyListed ? listed : claimed.union(try await backend.rows(of: scan).compactMap(\.first?.name))).filter {
            times[$0] != nil
        }
        guard !names.isEmpty, let hosts = await backend.hosts() else { return }
        for name in names.subtracting(hosts.compactMap(\.member.member.attributes.host)).sorted() {
            // A registration with `SkipNodeUpdate` relies on the host's row.
            await enter(Self.lock(of: name))
            defer { leave(Self.lock(of: name)) }
            let writes = Self.leftovers(where: condition(name)).map { "SELECT updated_at \($0)" }
            let query = "SELECT max(updated_at) FROM (\(writes.joined(separator: " UNION ALL ")))"
            let latest = try await select(query, [.text(name)]).first?[0] ?? .null
            guard latest == .null ? claimed.contains(name) : latest.number <= times[name] ?? 0 else { continue }
            let isUnchanged = Self.lacksWrites(after: times[name] ?? 0, where: condition(name))
            let precondition = claimed.contains(name) ? "\(isUnchanged) AND \(AgentClaim.exists)" : isUnchanged
            try await deleteRows(of: name, where: condition(name), if: precondition, unlessHeldByOtherThan: [])
        }
    }

    /// Whether `deleteRowsOfRemovedHosts` would delete the rows under a claimed name.
    func isDueForCleanup(claimed name: String) async throws(RegistryError) -> Bool {
        guard let time = try await removalTimes()[name] else { return false }
        return try await !select("SELECT 1 WHERE \(Self.lacksWrites(after: time, where: AgentClaim.rows))", [.text(name)]).isEmpty
    }

    /// For each name, when a host with it was last removed for good.
    private func removalTimes() async throws(RegistryError) -> [String: Int64] {
        let removals: [HostRemoval]
        do throws(StoreError) { removals = try await backend.removals() } catch { throw RegistryError("\(error)", .failed) }
        return Dictionary(removals.filter(\.isPermanent).map { ($0.name, Int64(clamping: $0.time)) }, uniquingKeysWith: max)
    }

    /// SQL that is true if no service or check of the host `?1` that meets a condition was written after a time.
    private static func lacksWrites(after time: Int64, where condition: String) -> String {
        leftovers(where: condition).map { "NOT EXISTS (SELECT 1 \($0) AND CAST(updated_at AS INTEGER) > \(time))" }
            .joined(separator: " AND ")
    }

    package func hasRows(of name: String) async throws(RegistryError) -> Bool {
        for table in ["consul_services", "consul_checks", "consul_nodes", "consul_details"] {
            if try await !select("SELECT 1 FROM \(table) WHERE node = ? LIMIT 1", [.text(name)]).isEmpty { return true }
        }
        return false
    }

    /// Does nothing if another member has the name, or may have it because its attributes have not arrived yet.
    private func deleteRows(
        of name: String, where condition: String, if precondition: String = "true", unlessHeldByOtherThan gone: [ActorID]
    ) async throws(RegistryError) {
        // A write would create the tables.
        guard try await hasRows(of: name) else { return }
        // The protocol's view is asked, because `__patina_members` withholds the name of a successor at first.
        guard let members = await backend.hosts()?.map(\.member.member) else { return }
        let others = members.filter { $0.state.isPresent || !gone.contains($0.record.actor) }
        guard !others.contains(where: { $0.attributes.host === name || $0.state.isPresent && $0.attributes.isEmpty }) else { return }
        try await deleteRows(ofFormerMember: name, where: condition, if: precondition)
    }
}
