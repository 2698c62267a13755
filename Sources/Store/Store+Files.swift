/// Detects what other processes do to the database while the store has it open.
extension Store {
    /// Checks whether the database file or its WAL was deleted, replaced or overwritten. If so, the store saves what it can and fails,
    /// because later commits would be lost at the next start.
    public func lookAfterFile() {
        checkFiles(hasFailed: false)
        if indexAlarm.isRaised, !isClosed { repairIndexes() }
    }

    /// - Parameter hasFailed: the check is to explain an error, so other connections' commits are irrelevant.
    func checkFiles(hasFailed: Bool) {
        guard failure == nil, !isClosed, case .file(let path) = location, !options.simulated else { return }
        guard files.isWatching else { return files.watch(path, connection) }
        switch files.tampering(connection) {
        case .replaced(let loss): failure = rescue.rescueDatabase(path, isReplaced: true, loss)
        case .overwritten(let loss): failure = rescue.rescueDatabase(path, isReplaced: false, loss)
        case .log(let loss):
            failure = rescue.rescueLog(loss, path)
            if !hasFailed { checkForOtherWriters() }
        case nil: if !hasFailed { checkForOtherWriters() }
        }
    }

    private var rescue: FileRescue {
        FileRescue(
            connection: connection, files: files, reservation: replica.numbers.reservation, synchronous: options.synchronous,
            generation: generation)
    }

    // MARK: Other writers

    /// Reloads the in-memory state if another connection has committed despite the guards.
    func noticeOtherWriters() throws(StoreError) {
        // Guards are only disabled where no other program can reach the database.
        guard options.guardsTables, let commits = try files.foreignCommits(connection) else { return }
        context.recorder?.hasForeignChanges = true
        replica.tally?.activity.advanceEpoch()
        let (known, actors) = (ledger, replica.sites.actors)
        do throws(StoreError) {
            try replica.sites.reload(connection)
            // Site numbers are never reassigned, so a mismatch means that this is another database.
            guard replica.sites.actors.starts(with: actors), try Bookkeeping.readMeta(connection, "site") == Int64(replica.ownSite) else {
                throw rolledBack
            }
            try reloadMemory()
            replica.noticeSchemaRecords()
            guard ledger.covers(known) else { throw rolledBack }
        } catch {
            // The next transaction repeats the check against the same ledger.
            replica.ledger = known
            throw error
        }
        files.accept(commits)
    }

    private var rolledBack: StoreError {
        .corrupt(
            message:
                "\(connection.name) was rolled back to an earlier state or replaced while the agent had it open: versions that "
                + "it had are missing. The next start continues from its current content, and fetches the rest from other nodes")
    }

    /// Detects a restore that went through SQLite, which the file checks cannot see.
    func checkForOtherWriters() {
        guard files.hasForeignCommits(connection) else { return }
        do throws(StoreError) {
            try refreshStaleMemory()
            try connection.statement(.beginReading).run()
            try noticeOtherWriters()
            // A rollback would also drop the temporary triggers that were just created.
            try connection.statement(.commit).run()
        } catch {
            connection.rollBack()
            if error.isFatal { failure = failure ?? error }
        }
    }
}
