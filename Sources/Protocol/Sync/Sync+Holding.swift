/// Connects `CatchUp` to the apply queue and to broadcast.
extension Sync {
    /// True while rows that a live peer has are held back, are in a long transfer, or are not yet recorded as being in the apply queue.
    @inline(__always) var keepsBack: Bool { !arrived.isEmpty || !catchUp.isIdle && catchUp.isUnderway }

    /// Marks a session as far behind if it lacks more than `few` versions.
    mutating func judgeDistance(at index: Int, few: UInt64, ledger: VersionLedger) {
        let history = isNewcomer ? 0 : configuration.rangeVersions
        own[index].isFarBehind = catchUp.judgeDistance(of: own[index].id, few: few, history: history, ledger)
    }

    /// Holds back a chunk from broadcast if it would expose rows whose other cells are still missing. Returns false if it is not held.
    mutating func keep(_ chunk: Chunk, ledger: VersionLedger, now: Instant) -> Bool {
        guard !catchUp.isIdle || isNewcomer, !catchUp.isOverflown else { return false }
        let id = chunk.id
        let isBehind =
            catchUp.awaitsHistory(of: id.actor, before: id.version, isStarting: !caughtUp.isComplete, ledger)
            || isNewcomer && id.version > configuration.rangeVersions + (ledger[id.actor]?.contiguous ?? 0)
        // A revocation must not wait for the end of the catch-up.
        guard ControlTable.changed(by: chunk.body) != .clusterRecords else { return false }
        if builtIns != nil, BuiltInTableNames.areAll(in: chunk.body) { return false }
        let thrown = PauseSwitches.thrown(by: chunk.body)
        if thrown == .pause { snapshotReceiver.tableWasPaused() }
        // A pause must apply to the versions being caught up on, so it is never held. A resume stays with the held chunks, because they may
        // include the fix that preceded it.
        let isHeld = thrown == nil ? isBehind : thrown == .resumption && (isBehind || catchUp.isUnderway)
        guard isHeld, !catchUp.isFull else { return false }
        catchUp.hold(chunk, from: nil, now: now)
        return true
    }

    /// Releases the held chunks that wait for nothing more.
    mutating func releaseIfWhole(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let isFetching = own.contains(where: \.isFetching)
        if !isFetching { catchUp.reset() }
        // A group may rely on an earlier one, so it waits until the store has reported what it refuses of that.
        guard !catchUp.isIdle, !context.applyQueue.hasGroups, arrived.isEmpty else { return }
        let expectsSession = isNewcomer && (isFetching || catchUp.broadcast.since.map { now - $0 < configuration.retryAfter } ?? false)
        let position = context.applyQueue.answeredFor
        if let whole = catchUp.takeWhole(at: position, isStarting: !caughtUp.isComplete, expectsSession: expectsSession, context.ledger) {
            release(whole, now: now, context: context, into: &outputs)
        }
    }

    mutating func release(_ whole: CatchUp.Release, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        for server in whole.finished { markCaughtUp(with: server) }
        guard !whole.content.isEmpty else { return }
        arrived.insert(whole.content.versions)
        submit(whole, now: now, context: context, into: &outputs)
    }

    /// The apply queue had no room for a chunk from a session, so the current sessions will not have delivered everything.
    mutating func chunkWasDropped(_ id: ChunkID, now: Instant) {
        if !caughtUp.isComplete { caughtUp.wasDropped(id, now: now) }
        for index in own.indices { own[index].hasLostChunks = true }
    }

    /// Resets the client sessions after a store failure, because the chunks in flight would fail too.
    mutating func storeFailed(now: Instant, into outputs: inout [Output]) {
        for session in own where session.isActive { reset(session.id, now: now, into: &outputs) }
        // The failed batch may have held versions that were counted as received.
        catchUp.reopenFinishedGroups()
        caughtUp.forget()
    }
}
