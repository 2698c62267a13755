import PatinaCore

/// Replaces a row and its clock with the state that an audit has found on most other nodes.
struct RowRepairer {
    let replica: ReplicaState

    private var connection: Connection { replica.connection }
    private var catalog: Catalog { replica.catalog }
    private var clocks: ClockTables { replica.clocks }

    /// Replaces a row and its clock with the audit's majority state, unless the row has changed since the audit read it.
    ///
    /// - Returns: `repaired`, `outdated`, or `unproven` when this node lacks the evidence to verify the row.
    func repair(_ tableName: String, present: UInt64, _ wanted: AuditedRow, _ owner: some TransactionOwner) throws(StoreError)
        -> AuditResult
    {
        guard let table = catalog.table(onWire: tableName) else { return .outdated }
        if table.isPaused || replica.pauses.resumed.containsBytewise(folded(table.wireID)) { return .outdated }
        guard let key = try? KeyFit.values(wanted.key, in: table), !key.isEmpty else { return .repaired("the key does not fit the table") }
        // The other nodes may have given up on an insert that can still arrive.
        if catalog.held.waiting > 0, try !HeldRows(clocks: clocks).readWaiting(table.wireID, key: wanted.key).isEmpty { return .outdated }
        let audited = AuditedTable(table)
        var isOutdated = false
        var uncertainty: AuditUncertainty?
        do throws(StoreError) {
            try owner.write(changesMemory: true) { () throws(StoreError) in
                guard replica.crashGuard.admit(GuardedWork(table: table.wireID, key: wanted.key)) else {
                    throw .statementRefused(message: "the row is quarantined", sql: "")
                }
                guard let own = try RowAuditor(clocks: clocks).row(wanted.key, of: audited, withOrigins: false), own.stamp == present else {
                    isOutdated = true
                    return
                }
                guard wanted.stamp != present else { return }
                uncertainty = try AuditEvidence(table, clocks).uncertainty(
                    about: own, madeOf: wanted.isThere ? wanted.marks : [], causalLength: wanted.causalLength, times: wanted.origins,
                    reach: tombstoneReach(of: table))
                if uncertainty != nil { return }
                replica.context.stopCapturing()
                defer { replica.context.setCapturing(true) }
                replica.tally?.noteRepair(table.place)
                try remove(wanted, key, from: table)
                var repair = RowRepair(replica: replica, table: table, key: key, wanted: wanted)
                // A partly repaired row would be worse than the old one.
                if let refusal = try wanted.isThere ? repair.insert(audited) : repair.writeTombstone() {
                    throw .statementRefused(message: refusal, sql: "")
                }
            }
        } catch {
            guard case .statementRefused(let message, _) = error else { throw error }
            return .repaired(message)
        }
        if let uncertainty { return .unproven(uncertainty) }
        return isOutdated ? .outdated : .repaired(nil)
    }

    /// The longest delay of a change, in nanoseconds. It is practically unbounded when the table no longer has a retention.
    private func tombstoneReach(of table: Table) -> Int64 {
        table.retention.map { TombstoneWindow(retention: $0.duration, at: TombstoneWindow.Times(wall: 0)).reach } ?? .max / 4
    }

    /// Removes a row, its clock and its tombstone without a trace.
    private func remove(_ wanted: AuditedRow, _ key: [Value], from table: Table) throws(StoreError) {
        let packedKey = wanted.key
        let all = 0..<packedKey.count
        let find = try table.statements(.findRow)
        for (offset, value) in key.enumerated() { try find.bind(Int32(offset + 1), value) }
        let isThere = try find.step()
        var rowid = isThere ? find.integer(0) : 0
        find.reset()
        if isThere {
            let delete = try table.statements(.deleteRow)
            _ = try table.bindRow(delete, rowid, key)
            try delete.run()
        } else if case .integer(let number)? = key.first, table.keying == .rowidAlias {
            rowid = number
        }
        if isThere || table.keying != .rowid {
            try clocks.delete(table, rowid: rowid, packedKey, all)
        } else {
            try removeOrphans(of: wanted, table)
        }
        if table.mayHaveTombstones { try clocks.deleteTombstone(table, packedKey, all) }
        if table.mayHaveHeld { try HeldCells(clocks: clocks).drop(table: table.id, key: packedKey) }
    }

    /// Removes the clock of a row that another program deleted. Its rowid is found through the key lists of its versions.
    private func removeOrphans(of wanted: AuditedRow, _ table: Table) throws(StoreError) {
        let hash = UInt32(truncatingIfNeeded: wanted.key.withUnsafeBytes { keyHash($0) })
        var listed: Set<Int64> = []
        for mark in wanted.marks {
            guard let site = replica.sites.ordinal(of: mark.actor),
                let stored = try Bookkeeping.readVersion(connection, site: site, mark.version, actor: mark.actor)
            else { continue }
            let id = Bookkeeping.versionID(site, mark.version)
            try KeyPages.forEachRow(connection, id: id, keys: stored.keys, in: catalog) { listedTable, row in
                if listedTable == table.id, case .rowid(let rowid) = row { listed.insert(rowid) }
            }
        }
        for rowid in listed.sorted() where try clocks.readUnchecked(table, rowid: rowid, [], 0..<0)?.hash == hash {
            try clocks.delete(table, rowid: rowid, [], 0..<0)
        }
    }
}

/// Rebuilds a row version by version, as the original merges would have.
private struct RowRepair {
    let replica: ReplicaState
    let table: Table
    let key: [Value]
    let wanted: AuditedRow

    /// Returns why the row cannot be written, or nil on success.
    mutating func insert(_ audited: AuditedTable) throws(StoreError) -> String? {
        var versions: [(actor: ActorID, version: UInt64)] = []
        for mark in wanted.marks where !versions.contains(where: { $0 == (mark.actor, mark.version) }) {
            versions.append((mark.actor, mark.version))
        }
        for (actor, version) in versions {
            func isOurs(_ mark: AuditedRow.Mark) -> Bool { mark.actor == actor && mark.version == version }
            var cells: [CellChange] = []
            for cell in wanted.cells where isOurs(cell.mark) {
                guard let column = audited.columns.first(where: { $0.name === cell.column }) else {
                    return "there is no column \(cell.column)"
                }
                cells.append(
                    CellChange(column: column.number, columnVersion: cell.columnVersion, sequence: cell.mark.sequence, value: cell.value))
            }
            cells.sort { $0.column < $1.column }
            let sentinel = wanted.sentinel.flatMap { mark in
                isOurs(mark) ? RowChange.Sentinel(columnVersion: wanted.causalLength, sequence: mark.sequence) : nil
            }
            let change = RowChange(table: 0, key: wanted.key, causalLength: wanted.causalLength, sentinel: sentinel, cells: cells)
            if let refusal = try merge(change, actor, version) { return refusal }
        }
        return nil
    }

    private func merge(_ change: RowChange, _ actor: ActorID, _ version: UInt64) throws(StoreError) -> String? {
        let site = try replica.sites.makeOrdinal(of: actor, replica.connection)
        var merger = RowMerger(catalog: replica.catalog, clocks: replica.clocks, site: site, version: version)
        do throws(MergeFailure) {
            try merger.merge(change, into: table, key: key)
        } catch {
            switch error {
            case .store(let error): throw error
            case .unknown(let reason): return reason.description
            case .refused(let reason), .constraint(let reason, _), .deferred(let reason, _): return reason
            }
        }
        guard merger.heldRows == 0 else { return "the table rejects the row" }
        return try list(merger.keys, change, actor, site, version)
    }

    /// Writes the tombstone of a deleted row, so that a late change does not bring it back.
    mutating func writeTombstone() throws(StoreError) -> String? {
        guard wanted.causalLength > 0, let mark = wanted.sentinel else { return nil }
        let site = try replica.sites.makeOrdinal(of: mark.actor, replica.connection)
        try replica.clocks.writeTombstone(
            table, wanted.key, 0..<wanted.key.count, causalLength: wanted.causalLength,
            SentinelClock(site: site, version: mark.version, sequence: mark.sequence))
        var keys = KeyListBuilder()
        wanted.key.withUnsafeBytes { keys.addDeleted(table, key: $0) }
        let sentinel = RowChange.Sentinel(columnVersion: wanted.causalLength, sequence: mark.sequence)
        let change = RowChange(table: 0, key: wanted.key, causalLength: wanted.causalLength, sentinel: sentinel, cells: [])
        return try list(keys, change, mark.actor, site, mark.version)
    }

    /// Adds the row to its version's key list, so that this node can serve it.
    private func list(
        _ keys: KeyListBuilder, _ change: RowChange, _ actor: ActorID, _ site: Int, _ version: UInt64
    ) throws(StoreError) -> String? {
        guard !keys.isEmpty else { return nil }
        if let stored = try Bookkeeping.readVersion(replica.connection, site: site, version, actor: actor) {
            try KeyPages.add(keys.finish(), to: stored, change, replica.connection)
            return nil
        }
        // The version is empty here, so it needs a new row.
        guard let origin = wanted.origins.first(where: { $0.actor == actor && $0.version == version }) else {
            return "version \(version) of \(actor) is empty here"
        }
        try Bookkeeping.insertVersion(
            replica.connection, site: site, version: version, timestamp: origin.timestamp, lastSequence: origin.lastSequence,
            keys: keys.finish())
        return nil
    }
}
