// What other programs commit to the database while the store has it open.

extension Store {
    /// Somebody else committed, past the guards: what we know from reading earlier may be stale.
    func noticeOtherWriters() throws(StoreError) {
        // Where nobody needs to be kept from writing, nobody writes.
        guard options.guardsTables, let commits = try files.commitsOfOthers(connection) else { return }
        context.recorder?.hasForeignChanges = true
        let (known, actors) = (ledger, sites.actors)
        do throws(StoreError) {
            try sites.reload(connection)
            // A number is never given to another actor, so anything else is another database.
            guard sites.actors.starts(with: actors), try Bookkeeping.readMeta(connection, "site") == Int64(ownSite) else { throw putBack }
            try reloadMemory()
            guard ledger.covers(known) else { throw putBack }
        } catch {
            // Whoever writes next looks again, and compares with the same.
            ledger = known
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
