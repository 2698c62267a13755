import PatinaCore

/// The switch that keeps all nodes from merging what others write to a table (`docs/guides/pause-a-table.md`).
extension Store {
    /// Pauses a table here, and everywhere once the version has spread. A table that is paused keeps the time and host of its pause.
    ///
    /// - Parameter host: this one, as people know it.
    /// - Throws: `StoreError.statementRefused` when there is no such replicated table.
    package func pause(_ name: String, host: String) throws(StoreError) -> TransactionOutcome {
        try checkUsable()
        let table = folded(name)
        guard catalog.table(named: table) != nil, table != PauseSwitches.table else {
            throw .statementRefused(message: "there is no replicated table \(name)", sql: "")
        }
        try SchemaEditor(replica).makePauseTable(self)
        try replica.readPauses()
        let now = options.wallClock()
        let pause = replica.pauses.thrown.first { $0.table == table } ?? TablePause(table: table, since: now / 1_000_000, host: host)
        let id = "\(actor.hexadecimal)-\(ledger.head(of: actor))-\(now)"
        return try replaceSwitches(of: table, by: [.text(table), .text(id), .integer(pause.since), .text(pause.host)])
    }

    /// Ends the pauses of a table that are known here. `upkeep` merges what has waited, from a second later on.
    ///
    /// - Returns: nil when the table is not paused here.
    package func resume(_ name: String) throws(StoreError) -> TransactionOutcome? {
        try checkUsable()
        try replica.readPauses()
        let table = folded(name)
        guard replica.pauses.thrown.contains(where: { $0.table == table }) else { return nil }
        return try replaceSwitches(of: table, by: nil)
    }

    /// A local transaction like that of a client, who may not write this table.
    private func replaceSwitches(of table: String, by row: [Value]?) throws(StoreError) -> TransactionOutcome {
        var steps: [(sql: String, values: [Value])] = [("DELETE FROM \(PauseSwitches.table) WHERE name = ?1", [.text(table)])]
        if let row { steps.append(("INSERT INTO \(PauseSwitches.table) VALUES (?1, ?2, ?3, ?4)", row)) }
        let outcome = try write { () throws(StoreError) in
            context.beginTransaction()
            context.updates = nil
            for step in steps {
                let statement = try connection.prepareUncached(step.sql)
                for (offset, value) in step.values.enumerated() { try statement.bind(Int32(offset + 1), value) }
                context.phase = .user
                defer { context.phase = .own }
                try statement.run()
            }
            let outcome = try localVersions.flush([])
            if let version = outcome.version { context.recorder?.endVersion(actor, version) }
            return outcome
        }
        localVersions.committed(outcome)
        // The version has to be told whatever happens now, and every merge looks again.
        try? replica.readPauses()
        return outcome
    }

    // MARK: What is kept in memory

    func openPauses() throws(StoreError) {
        if backlog.waiting.versions > 0 { replica.pauses.phase = .opened }
        if catalog.hasPauses { try replica.readPauses() }
    }

    // MARK: For operators

    /// Some table is paused, or what has waited for one is not merged yet.
    package var isPausing: Bool { replica.pauses.isPausing }

    /// `needsUpkeep` may become true by the passing of time alone.
    package var isResuming: Bool { replica.pauses.isResuming }

    /// Every replicated table, and those that are paused and not in the schema here, in the order of their names. While one is paused, it
    /// costs a row for each version that waits.
    ///
    /// - Returns: also how many versions wait for any of them.
    package func tableSpreads() throws(StoreError) -> (tables: [TableSpread], waitingVersions: Int) {
        try checkUsable()
        try replica.readPauses()
        return try replica.pauses.tableSpreads(catalog, connection)
    }
}
