import PatinaCore

/// Publishes committed changes to subscribers and to the change history.
extension Store {
    /// Starts or extends the `ChangeHistory` for clients of the change stream. It is dropped after a week without a call.
    public func keepChangeHistory() throws(StoreError) {
        try checkUsable()
        guard context.recorder != nil else { return }
        let now = options.wallClock() / 1_000_000_000
        guard history.floor == nil || history.isAgeing(now) else { return }
        try write { () throws(StoreError) in try history.keep(connection, generation: generation, now: now) }
        context.recorder?.invalidateTables()
    }

    /// Commits, and publishes the commit's changes to the feed.
    func commitAndPublish() throws(StoreError) {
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
