/// Detects what other processes do to the database while the store has it open.
extension Store {
    /// Finds out whether somebody deleted, replaced or overwrote the database's file, or those of its log. Then everything is saved, as far
    /// as it is there, and the store fails: what it acknowledged from here on would be lost with the next start.
    public func lookAfterFile() {
        lookAfterFile(hasFailed: false)
        if indexAlarm.isRaised, !isClosed { repairIndexes() }
    }

    /// - Parameter hasFailed: an error is looked into; whether others have written says nothing of it.
    func lookAfterFile(hasFailed: Bool) {
        guard failure == nil, !isClosed, case .file(let path) = location, !options.simulated else { return }
        guard files.isWatching else { return files.watch(path, connection) }
        switch files.harm(connection) {
        case .replaced(let loss): failure = rescue.rescueDatabase(path, isReplaced: true, loss)
        case .overwritten(let loss): failure = rescue.rescueDatabase(path, isReplaced: false, loss)
        case .log(let loss):
            failure = rescue.rescueLog(loss, path)
            if !hasFailed { lookForOtherWriters() }
        case nil: if !hasFailed { lookForOtherWriters() }
        }
    }

    private var rescue: FileRescue {
        FileRescue(
            connection: connection, files: files, reservation: replica.numbers.reservation, synchronous: options.synchronous,
            generation: generation)
    }

    // MARK: Other writers

    /// Somebody else committed, past the guards: what we know from reading earlier may be stale.
    func noticeOtherWriters() throws(StoreError) {
        // Where nobody needs to be kept from writing, nobody writes.
        guard options.guardsTables, let commits = try files.commitsOfOthers(connection) else { return }
        context.recorder?.hasForeignChanges = true
        let (known, actors) = (ledger, replica.sites.actors)
        do throws(StoreError) {
            try replica.sites.reload(connection)
            // A number is never given to another actor, so anything else is another database.
            guard replica.sites.actors.starts(with: actors), try Bookkeeping.readMeta(connection, "site") == Int64(replica.ownSite) else {
                throw putBack
            }
            try reloadMemory()
            guard ledger.covers(known) else { throw putBack }
        } catch {
            // Whoever writes next looks again, and compares with the same.
            replica.ledger = known
            throw error
        }
        files.accept(commits)
    }

    private var putBack: StoreError {
        .corrupt(
            message:
                "\(connection.name) was put back to an earlier state while the agent had it open, or is another one: versions are missing "
                + "that it had. The next start goes on from what is there, and gets from other nodes what they have")
    }

    /// Finds out whether somebody put the database back by way of SQLite, which no look at the files shows.
    func lookForOtherWriters() {
        guard files.haveOthersCommitted(connection) else { return }
        do throws(StoreError) {
            try refreshStaleMemory()
            try connection.statement(.beginReading).run()
            try noticeOtherWriters()
            // Taking it back would take the temporary triggers along that have just been made.
            try connection.statement(.commit).run()
        } catch {
            connection.rollBack()
            if error.isFatal { failure = failure ?? error }
        }
    }
}
