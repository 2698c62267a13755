import PatinaCore

extension Store {
    /// Keeps all changes from now on, for programs that follow them (`Subscriptions.subscribeToChanges`), until nobody has asked for a week.
    public func keepChangeHistory() throws(StoreError) {
        try checkUsable()
        guard context.recorder != nil else { return }
        let now = options.wallClock() / 1_000_000_000
        guard history.floor == nil || history.isAgeing(now) else { return }
        try write { () throws(StoreError) in try history.keep(connection, generation: generation, now: now) }
        context.recorder?.lookAgain()
    }

    /// Commits, and tells the feed what the commit changed.
    func commitTold() throws(StoreError) {
        guard let recorder = context.recorder else { return try connection.commit() }
        let before = history
        recorder.feed.willCommit()
        do throws(StoreError) {
            if history.floor != nil {
                let kept = recorder.kept()
                try history.append(kept, limit: options.historyBytes, now: options.wallClock() / 1_000_000_000, connection)
            }
            try connection.commit()
        } catch {
            history = before
            recorder.feed.didCommit(nil)
            throw error
        }
        recorder.feed.didCommit(recorder.take(changesSchema: replica.hasNewSchema))
    }
}
