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
        try makePauseTable()
        try readPauses()
        let now = options.wallClock()
        let pause = pauses.thrown.first { $0.table == table } ?? TablePause(table: table, since: now / 1_000_000, host: host)
        let id = "\(actor.hexadecimal)-\(ledger.head(of: actor))-\(now)"
        return try replaceSwitches(of: table, by: [.text(table), .text(id), .integer(pause.since), .text(pause.host)])
    }

    /// Ends the pauses of a table that are known here. `upkeep` merges what has waited, from a second later on.
    ///
    /// - Returns: nil when the table is not paused here.
    package func resume(_ name: String) throws(StoreError) -> TransactionOutcome? {
        try checkUsable()
        try readPauses()
        let table = folded(name)
        guard pauses.thrown.contains(where: { $0.table == table }) else { return nil }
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
            let outcome = try flush([])
            if let version = outcome.version { context.recorder?.endVersion(actor, version) }
            return outcome
        }
        committed(outcome)
        // The version has to be told whatever happens now, and every merge looks again.
        try? readPauses()
        return outcome
    }

    func makePauseTable() throws(StoreError) {
        guard !catalog.hasPauses else { return }
        try write(changesMemory: true) { () throws(StoreError) in
            try clocks.fold()
            try ExactValues.unwatch(connection)
            try forgetIfLost(PauseSwitches.table)
            try connection.execute(PauseSwitches.definition)
            guard let shape = try connection.shape(of: PauseSwitches.table) else { preconditionFailure("the table was made just now") }
            try makeReplicated(shape)
            try reloadCatalog()
        }
    }

    // MARK: What is kept in memory

    func openPauses() throws(StoreError) {
        if waiting.versions > 0 { pauses.phase = .opened }
        if catalog.hasPauses { try readPauses() }
    }

    /// Not within a transaction: what is taken back must not look like a resumption.
    func readPauses() throws(StoreError) {
        let thrown = try PauseSwitches.read(connection, catalog)
        guard thrown != pauses.thrown else { return }
        pauses.take(thrown, now: options.wallClock())
        markPausedTables()
    }

    /// Lets merges know which tables to leave alone.
    func markPausedTables() {
        for table in catalog.tables where table.isPaused != pauses.holds(folded(table.name)) {
            table.isPaused.toggle()
            // Pieces that were found to fit would not be looked at again.
            separatePieces = SeparatePieces()
        }
    }

    // MARK: For operators

    /// Some table is paused, or what has waited for one is not merged yet.
    package var isPausing: Bool { !pauses.thrown.isEmpty || isResuming }

    /// `needsUpkeep` may become true by the passing of time alone.
    package var isResuming: Bool { !pauses.resumed.isEmpty }

    /// Every replicated table, and those that are paused and not in the schema here, in the order of their names. While one is paused, it
    /// costs a row for each version that waits.
    ///
    /// - Returns: also how many versions wait for any of them.
    package func tableSpreads() throws(StoreError) -> (tables: [TableSpread], waitingVersions: Int) {
        try checkUsable()
        try readPauses()
        var spreads = SortedDictionary<String, TableSpread>()
        for table in catalog.tables where table.name != PauseSwitches.table { spreads[folded(table.name)] = TableSpread(name: table.name) }
        let states = pauses.resumed.map { ($0, TableSpread.State.resuming) } + pauses.thrown.map { ($0.table, .paused($0)) }
        for (table, state) in states {
            spreads[table] = TableSpread(name: spreads[table]?.name ?? table, state: state, isOverflown: pauses.refused[table] != nil)
        }
        var total = 0
        for version in states.isEmpty ? [] : try tablesOfWaitingVersions() {
            let held = version.tables.filter { (spreads[$0]?.state ?? .flowing) != .flowing }
            for table in held {
                spreads[table]?.waitingVersions += 1
                spreads[table]?.waitingBytes += version.bytes
            }
            if !held.isEmpty { total += 1 }
        }
        return (spreads.values, total)
    }

    private func tablesOfWaitingVersions() throws(StoreError) -> [(bytes: Int, tables: [String])] {
        let statement = try connection.statement("SELECT site, version, bytes FROM __patina_waiting")
        defer { statement.reset() }
        let chunks = try connection.statement("SELECT body FROM __patina_chunks WHERE site = ?1 AND version = ?2")
        var found: [(id: Int64, version: (bytes: Int, tables: [String]))] = []
        while try statement.step() {
            let id = Bookkeeping.versionID(Int(statement.integer(0)), statement.unsigned(1))
            let bytes = Int(statement.integer(2))
            if let known = pauses.counted[id], known.bytes == bytes {
                found.append((id, known))
                continue
            }
            try chunks.bind(1, statement.integer(0))
            try chunks.bind(2, statement.integer(1))
            defer { chunks.reset() }
            var tables = Set<String>()
            while try chunks.step() { tables.formUnion(PauseMark.tableNames(in: chunks.blob(0))) }
            found.append((id, (bytes, tables.sorted())))
        }
        pauses.counted = Dictionary(found.map { ($0.id, $0.version) }, uniquingKeysWith: { first, _ in first })
        return found.map(\.version)
    }
}
