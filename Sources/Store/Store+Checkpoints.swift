import PatinaCore

/// Checkpoints of the WAL.
extension Store {
    /// The WAL size, in pages, at which a checkpoint is due: 4 MB. A longer WAL slows down reads and opening.
    public static var checkpointPages: Int { Checkpointer.thresholdPages }

    /// The most pages that the writer checkpoints itself so that the WAL can be reset. That is normally 512 KiB. When the disk falls behind
    /// and the WAL grows, it rises to 1/32 of the WAL, up to 2 MB.
    public static func ownCheckpointPages(logPages: Int) -> Int { Checkpointer.writerPages(logPages: logPages) }

    /// Opens a connection for background checkpoints; see `StoreOptions.leavesCheckpoints`.
    public func makeCheckpointer() throws(StoreError) -> Checkpointer {
        try checkUsable()
        return try Checkpointer(location, options: options, watch: files.pages)
    }

    /// `StoreOptions.leavesCheckpoints`, or false for a database without a WAL.
    public var leavesCheckpoints: Bool {
        if case .memory = location { return false }
        return options.leavesCheckpoints
    }

    /// The number of pages in the WAL after this connection's last commit.
    public var logPages: Int { context.logPages }

    /// Checkpoints the frames that were written while a `Checkpointer` ran. If none remain and no reader uses the WAL, the next commit
    /// resets it.
    ///
    /// It must not be called while a `Checkpointer` runs. It does nothing when too many frames remain; the `Checkpointer` should then run
    /// again.
    public func finishCheckpoint() throws(StoreError) -> Checkpointer.Outcome {
        try checkUsable()
        if let index = WALIndex(connection) {
            let outcome = Checkpointer.Outcome(logPages: Int(index.frames), waitingPages: Int(index.frames) - Int(index.backfilled))
            guard outcome.isLeftToWriter else { return outcome }
        }
        do throws(StoreError) {
            return try checkpoint()
        } catch {
            note(error)
            throw error
        }
    }

    func checkpoint() throws(StoreError) -> Checkpointer.Outcome {
        try connection.checkpoint(noting: replica.numbers.reservation, index: WALIndex(connection), options.synchronous, files.pages)
    }

    /// Checkpoints a long WAL after a commit, unless a `Checkpointer` is responsible. An error does not fail the transaction, and the
    /// checkpoint is retried after the next one.
    func checkpointIfLong() {
        guard !options.leavesCheckpoints, context.logPages >= options.scale.checkpointPages else { return }
        context.forgetLog()
        do throws(StoreError) { _ = try checkpoint() } catch { note(error) }
    }

    /// Checkpoints before closing. SQLite would do so itself, but without updating the `LogMark`.
    func checkpointBeforeClose() {
        guard failure == nil, replica.numbers.reservation != nil, !connection.isInTransaction else { return }
        _ = try? checkpoint()
        if !connection.hasSpaceForCheckpoint { connection.disableCheckpointOnClose() }
    }
}
