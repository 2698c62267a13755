import PatinaCore

/// Pausing a table stops all nodes from merging remote changes to it (`docs/guides/pause-a-table.md`).
extension Store {
    /// Pauses a table on this node, and on the others once the version reaches them. An already paused table keeps the time and host of its
    /// pause.
    ///
    /// - Parameter host: this host's name, for operators.
    /// - Throws: `StoreError.statementRefused` when there is no such replicated table.
    package func pause(_ name: String, host: String) throws(StoreError) -> TransactionOutcome {
        try checkUsable()
        guard let table = catalog.table(named: name).map({ folded($0.wireID) }), !Table.isInternal(folded(name)) else {
            throw .statementRefused(message: "there is no replicated table \(name)", sql: "")
        }
        try SchemaEditor(replica).create(.pauses, self)
        try replica.readPauses()
        let now = options.wallClock()
        let pause = replica.pauses.active.first { $0.table === table } ?? TablePause(table: table, since: now / 1_000_000, host: host)
        let id = "\(actor.hexadecimal)-\(ledger.head(of: actor))-\(now)"
        return try replaceSwitches(of: table, by: [.text(table), .text(id), .integer(pause.since), .text(pause.host)])
    }

    /// Ends all pauses of a table that this node knows. After one second, `upkeep` starts to merge the deferred versions.
    ///
    /// - Returns: nil when the table is not paused here.
    package func resume(_ name: String) throws(StoreError) -> TransactionOutcome? {
        try checkUsable()
        try replica.readPauses()
        // A table that was dropped while it was paused is still resumed by its name.
        let known = [catalog.table(named: name)].compactMap(\.self) + catalog.tables(configuredAs: name)
        let table = known.map { folded($0.wireID) }.first { id in replica.pauses.active.contains { $0.table === id } } ?? folded(name)
        guard replica.pauses.active.contains(where: { $0.table === table }) else { return nil }
        return try replaceSwitches(of: table, by: nil)
    }

    /// Replaces a table's rows in the pause table.
    private func replaceSwitches(of table: String, by row: [Value]?) throws(StoreError) -> TransactionOutcome {
        var steps: [(sql: String, values: [Value])] = [("DELETE FROM \(PauseSwitches.table) WHERE name = ?1", [.text(table)])]
        if let row { steps.append(("INSERT INTO \(PauseSwitches.table) VALUES (?1, ?2, ?3, ?4)", row)) }
        let outcome = try writeControlTable(steps)
        // The version must be returned even if this fails. The next merge reads the pauses again.
        try? replica.readPauses()
        return outcome
    }

    // MARK: Opening

    func openPauses() throws(StoreError) {
        if backlog.deferred.versions > 0 { replica.pauses.phase = .opened }
        if catalog.hasPauses { try replica.readPauses() }
    }

    // MARK: For operators

    /// A table is paused, or its deferred versions are not merged yet.
    package var isPausing: Bool { replica.pauses.isPausing }

    /// A table is being resumed, so `needsUpkeep` may become true by time alone.
    package var isResuming: Bool { replica.pauses.isResuming }

    /// The replication state of every replicated table, and of paused tables that the schema lacks, sorted by name. While a table is
    /// paused, this reads one row for each deferred version.
    ///
    /// - Returns: the tables, and the number of versions that are deferred for any of them.
    package func tableReplication() throws(StoreError) -> (tables: [TableReplication], waitingVersions: Int) {
        try checkUsable()
        try replica.readPauses()
        return try replica.pauses.tableReplication(catalog, connection)
    }
}
