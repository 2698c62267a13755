import PatinaProtocol
import PatinaSimDisk
import PatinaSimScenario
import PatinaStore

/// Gives the `Referee`, which evaluates the checks, read access to a simulated host.
extension SimulatedHost: ObservedNode {
    package var isUp: Bool { process != nil }
    package var generation: UInt64? { process.flatMap { $0.store?.generation ?? light?.generation } }
    /// For a light store this is the node's ledger. See `StoreChecker.checkLightStore`.
    package var ledger: VersionLedger? { process.map { $0.leases.syncedLedger ?? $0.store?.ledger ?? $0.node.ledger } }
    /// The highest version of the host's own actor in its store.
    var ownHead: UInt64 { process?.store?.ledger.head(of: identity) ?? UInt64(light?.versionLog.places(of: identity).count ?? 0) }
    package var believedLedger: VersionLedger? { process?.node.ledger }
    package var status: NodeStatus? { process?.node.status }
    package var unstoredBytes: Int { process?.node.unstoredBytes ?? 0 }
    package var limits: Limits { settings.limits }
    package var members: [Member] { process?.node.members ?? [] }
    package var aliveMembers: [MemberRecord] { process?.node.aliveMembers ?? [] }
    package var ownAttributes: MemberAttributes? { wire == .earlier ? nil : process?.node.configuration.attributes }
    package func condition(of actor: ActorID) -> NodeHealth? { process?.node.health(of: actor)?.health }
    package var reportsHealth: Bool { settings.machine.reportsHealth && wire != .earlier }
}

extension SimulatedHost {
    /// The transactions that wait for a sync, hold the writer or wait for it, in that order.
    package var uncommitted: [PlannedTransaction] { (process?.leases.startedClients.map(\.transaction) ?? []) + waiting }

    package func dropWaitingTransactions() {
        waiting = []
        process?.leases.waiting = []
    }

    /// Makes the transactions that wait for the writer change nothing.
    package func emptyWaitingTransactions() {
        for place in waiting.indices {
            (waiting[place].statements, waiting[place].isInteractive, waiting[place].dialogue) = ([Statement("SELECT 1")], false, nil)
        }
        process?.leases.waiting = []
    }

    /// Whether `/v1/ready` returns 200.
    var isReady: Bool { process?.core.controllers?.view.isReady == true }

    /// The scenario accepts that its rows do not match their bookkeeping until an audit has repaired them.
    var awaitsRepair: Bool { foreignRows > 0 && settings.acceptsLimits }

    /// True if the store may fail or be corrupt. Reading such a disk consumes random numbers and so changes the run.
    package var hasFailingDisk: Bool { isDamaged || disk.map { $0.isDead || $0.faults != SimulatedDisk.Faults() } == true }

    func contentDigest() throws(UnreadableContent) -> Fingerprint? {
        guard let process, let store = process.store else { return nil }
        guard !isLeased else { throw UnreadableContent("an interactive transaction is open") }
        // Do not cache for a failing disk, where every read consumes random numbers.
        let state = hasFailingDisk ? nil : VerifiedState(store)
        if let known = process.content, known.of == state { return known.digest }
        do throws(StoreError) {
            let digest = try store.contentFingerprint()
            process.content = state.map { (digest, $0) }
            return digest
        } catch {
            throw UnreadableContent("\(error)")
        }
    }

    func visitRows(of table: WorkloadTable, losses: SchemaLosses, _ visit: ([Value]) -> Void) throws(UnreadableContent) -> Bool {
        guard let store = process?.store, !losses.wasDropped(table.name) else { return false }
        do throws(StoreError) {
            let reader = try store.makeReader()
            defer { reader.close() }
            guard let copy = try TableCopy(of: table.name, in: reader) else { return false }
            let keys = table.keys.map(\.name)
            let columns = table.values.map { column in
                copy.has(column.name) && !losses.wasDropped(table.name, column: column.name) ? WorkloadTable.quote(column.name) : "NULL"
            }
            let names = (keys.map(WorkloadTable.quote) + columns).joined(separator: ", ")
            let cursor = try reader.prepare(Statement("SELECT \(names) FROM \(WorkloadTable.quote(table.name))"))
            var defaults: [Value?] = []
            while var row = try cursor.next() {
                let key = Array(row.prefix(keys.count))
                if defaults.isEmpty { defaults = table.values.map { copy.stored(nil, in: $0.name, keys: keys, key) } }
                // A column that was never written holds its default, which may look like the number of a write.
                for (place, value) in defaults.enumerated() where row[keys.count + place] == value { row[keys.count + place] = .null }
                visit(row)
            }
        } catch {
            throw UnreadableContent("\(error)")
        }
        return true
    }
}
