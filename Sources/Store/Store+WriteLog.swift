import PatinaCore

/// Maintains the `WriteLog`, which records the tokens that changed each table.
extension Store {
    private var writeLog: WriteLog? {
        options.writeLog.map { WriteLog(connection: connection, lifetime: $0, entryLimit: options.writeLogEntries) }
    }

    /// Creates the write log's table if the log is enabled and the table is missing.
    func openWriteLog() throws(StoreError) {
        guard logsWrites, try !WriteLog.exists(connection) else { return }
        try write(changesMemory: true) { () throws(StoreError) in
            try WriteLog.make(connection)
            try replica.reloadCatalog()
        }
    }

    /// Like `LocalVersionWriter.flush`, and adds entries to the write log.
    func flushLogging(_ results: [StatementResult]) throws(StoreError) -> TransactionOutcome {
        let counts = WriteLog.counts(of: context.buffer.events)
        let outcome = try localVersions.flush(results)
        guard let version = outcome.version else { return outcome }
        context.setCapturing(false)
        defer { context.setCapturing(true) }
        let token = context.bearer?.rights.name ?? Rights.anonymous
        try writeLog?.record(counts, of: catalog.tables, by: token, version: version, now: options.wallClock() / 1_000_000)
        return outcome
    }

    /// Deletes some expired entries, which matters on a node without writes. Returns false when none had expired.
    func pruneWriteLog() throws(StoreError) -> Bool {
        guard let log = writeLog else { return false }
        let now = options.wallClock() / 1_000_000
        guard try log.needsPruning(among: MaintenanceStep.rows, now: now) else { return false }
        try write { () throws(StoreError) in try log.prune(atMost: MaintenanceStep.rows, now: now) }
        return true
    }
}
