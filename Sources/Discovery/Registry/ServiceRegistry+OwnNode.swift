import PatinaCore
import PatinaHost
import PatinaJSON

/// Keeps this host's row of `consul_nodes` in line with its `NodeDefinition`.
///
/// The table does not say who wrote a row, and operators may write one for an agent too. The journal therefore records the rows that this
/// agent has written, and only a row that still has such values is deleted.
extension ServiceRegistry {
    /// Spaces out the corrections of a row that another writer keeps changing, because every write is replicated to every host.
    struct CorrectionBackoff {
        /// The number of corrections without a pause. Each further one doubles the pause.
        private static let promptCount = 3
        private static let maximumDoublings = 20
        /// The count starts again once the row has stayed right for this long.
        private static let quietTime = Duration.seconds(3_600)

        private var count = 0
        private var last: Instant?

        var isPausing: Bool { count >= Self.promptCount }

        func isDue(at now: Instant, firstPause: Duration) -> Bool {
            guard isPausing, let last else { return true }
            return now - last >= firstPause * (1 << min(count - Self.promptCount, Self.maximumDoublings))
        }

        mutating func corrected(at now: Instant) { (count, last) = (count + 1, now) }

        mutating func foundRight(at now: Instant) { if let last, now - last >= Self.quietTime { self = Self() } }
    }

    /// No service or external host has this lock.
    private static let ownNodeLock = "\u{0}"
    /// The maximum number of rows in the journal. There are several only if runs with different configurations have failed to write.
    private static let recordedRowLimit = 8

    /// Call after `checkHostNames`, which looks for namesakes.
    func reconcileOwnNode() async {
        // Before the node has caught up, its copy of the row may be old.
        guard !isEnding, backend.availability.current.mayRepairCatalog, !ownNode.isEmpty || !journal.nodeRows.isEmpty else { return }
        await enter(Self.ownNodeLock)
        defer { leave(Self.ownNodeLock) }
        do throws(RegistryError) {
            for row in journal.nodeRows where ownNode.isEmpty || row.name != rows.host { try await deleteIfUnchanged(row) }
            if !ownNode.isEmpty { try await writeOwnNode() }
        } catch {
            if !isEnding {
                backend.log(.warning, "failed to update this host's address and metadata in the catalog", ["reason": "\(error)"])
            }
        }
    }

    private func writeOwnNode() async throws(RegistryError) {
        let wanted = ServiceJournal.NodeRow(name: rows.host, node: ownNode)
        let found = try await storedRow(of: rows.host)?.row
        guard found != wanted else { return nodeCorrections.foundRight(at: backend.now) }
        // A namesake that is down has no say, because the catalog takes the live member for the name.
        if hasLiveNamesake, let found, !journal.nodeRows.contains(found) { return }
        guard nodeCorrections.isDue(at: backend.now, firstPause: rounds.pause * 2), try await claimOwnName() else { return }
        // The journal goes first, so that a crash cannot leave a row that is never deleted.
        let others = journal.nodeRows.filter { $0 != wanted }
        try await record(others.suffix(Self.recordedRowLimit - 1) + [wanted])
        try await write([rows.put(rows.host, address: ownNode.address, meta: ownNode.metaDocument)], isShown: false)
        nodeCorrections.corrected(at: backend.now)
        try await record([wanted])
        guard nodeCorrections.isPausing else { return }
        backend.log(
            .warning,
            "another writer keeps changing this host's row in consul_nodes, so the configured values are restored less and less often: "
                + "stop that writer, or remove consul.node_address and consul.node_meta", [:])
    }

    /// Without the claim, the row would make this host's services pass for external ones once it is no longer a member.
    private func claimOwnName() async throws(RegistryError) -> Bool {
        await claim([rows.host])
        if try await claimedNames().contains(rows.host) || backend.mutant == .claimsIgnored { return true }
        if await hasOlderMembers(), !hasLoggedNodeDelay {
            hasLoggedNodeDelay = true
            backend.log(.warning, "consul.node_address and consul.node_meta take effect only when all live members are upgraded", [:])
        }
        return false
    }

    private func deleteIfUnchanged(_ row: ServiceJournal.NodeRow) async throws(RegistryError) {
        if let stored = try await storedRow(of: row.name), stored.row == row {
            try await write([Statement("DELETE FROM consul_nodes WHERE node = ? AND address = ? AND meta = ?", .positional(stored.cells))])
            backend.log(.notice, "removed the address and metadata that are no longer configured from the catalog", ["host": row.name])
        }
        try await record(journal.nodeRows.filter { $0 != row })
    }

    private func storedRow(of name: String) async throws(RegistryError) -> (row: ServiceJournal.NodeRow, cells: [Value])? {
        try await select("SELECT node, address, meta FROM consul_nodes WHERE node = ?", [.text(name)]).first.map { cells in
            (.init(name: name, node: NodeDefinition(address: cells[1].name, meta: MetaEntry.list(json: cells[2].bytes))), cells)
        }
    }

    private func record(_ nodeRows: [ServiceJournal.NodeRow]) async throws(RegistryError) {
        guard nodeRows != journal.nodeRows else { return }
        let outcome = await backend.runBlocking { [journal] in Result { () throws(FileFailure) in try journal.write(nodeRows: nodeRows) } }
        if case .failure(let error) = outcome { throw RegistryError("failed to write \(journal.file.path): \(error.reason)", .failed) }
    }
}
