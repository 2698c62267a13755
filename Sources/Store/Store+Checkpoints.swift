import PatinaCore

extension Store {
    /// Pages of the write-ahead log from which on somebody should move them: 4 MB. A longer log makes reads slower and opening longer.
    public static var checkpointPages: Int { Checkpointer.thresholdPages }

    /// Pages that the writer moves at once, so that the log can begin anew: half a megabyte to copy, and two syncs of as much. More only
    /// when the log has become long because the disk does not keep up with the writer: a thirty-second of the log, at most 2 MB.
    public static func ownCheckpointPages(logPages: Int) -> Int { Checkpointer.writerPages(logPages: logPages) }

    /// A connection that moves the log's pages beside this one; see `StoreOptions.leavesCheckpoints`.
    public func makeCheckpointer() throws(StoreError) -> Checkpointer {
        try checkUsable()
        return try Checkpointer(location, options: options, watch: files.pages)
    }

    /// `StoreOptions.leavesCheckpoints`, of a database that has a log.
    public var leavesCheckpoints: Bool {
        if case .memory = location { return false }
        return options.leavesCheckpoints
    }

    /// Pages in the write-ahead log after our last commit.
    public var logPages: Int { context.logPages }

    /// The last part of a checkpoint: moves what was written while a `Checkpointer` moved the rest. When nothing is left and no reader
    /// is in the log, the next commit begins it anew. Not to be called while a `Checkpointer` runs. Does nothing when so much has been
    /// written since that it would take long: then that is for the `Checkpointer` again.
    public func finishCheckpoint() throws(StoreError) -> Checkpointer.Outcome {
        try checkUsable()
        if let index = WALIndex(connection) {
            let outcome = Checkpointer.Outcome(logPages: Int(index.frames), waitingPages: Int(index.frames) - Int(index.backfilled))
            guard outcome.isLeftToWriter else { return outcome }
        }
        do throws(StoreError) {
            return try moveLog()
        } catch {
            note(error)
            throw error
        }
    }

    func moveLog() throws(StoreError) -> Checkpointer.Outcome {
        try connection.checkpoint(noting: replica.numbers.reservation, index: WALIndex(connection), options.synchronous, files.pages)
    }

    /// Right after a commit, where nobody else moves the log. The transaction has succeeded, whatever comes of it; what failed is tried
    /// again after the next.
    func moveLongLog() {
        guard !options.leavesCheckpoints, context.logPages >= options.scale.checkpointPages else { return }
        context.forgetLog()
        do throws(StoreError) { _ = try moveLog() } catch { note(error) }
    }

    /// SQLite takes the log away with the last connection, and moves it before. Then it is moved with its mark, as always.
    func moveLogAtEnd() {
        guard failure == nil, replica.numbers.reservation != nil, !connection.isInTransaction else { return }
        _ = try? moveLog()
        if !connection.hasRoomForLog { connection.disableCheckpointOnClose() }
    }
}
