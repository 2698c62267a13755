/// Passes batches of received chunks to the store, and handles the store's results.
extension Node {
    /// Gives the store further batches until it has the configured number of operations.
    mutating func fillStore(into effects: inout Effects) {
        while applyQueue.hasWaiting, applyQueue.operations < max(1, configuration.applyOperations) {
            if chaos.point(.batchLate) { return }
            let token = operations.give(.apply)
            let limit = chaos.point(.batchOfOne) ? 1 : Int.max
            guard let operation = applyQueue.nextOperation(token: token, limit: limit) else {
                preconditionFailure("a non-empty apply queue must produce an operation")
            }
            effects.append(.store(operation, token))
        }
    }

    mutating func storeReplied(_ token: StoreToken, _ reply: StoreReply, now: Instant, into effects: inout Effects) {
        if case .failed(let reason) = reply { effects.append(.notify(.storeFailed(reason: reason))) }
        noteServed(reply, now: now)
        switch (operations.take(token), reply) {
        case (.apply, .applied(let changes, let refused)):
            let batch = answered(token)
            isMergeFailing = false
            sync.absent.storeSucceeded()
            var isComplete = batch.chunks.map { ledger.isComplete($0.actor, $0.version) }
            note(changes, now: now)
            // Report each version that this batch completed once, whichever of its chunks came last.
            for (index, id) in batch.chunks.enumerated() where !isComplete[index] && ledger.isComplete(id.actor, id.version) {
                effects.append(.notify(.versionApplied(id.actor, version: id.version)))
                for later in index..<batch.chunks.count where batch.chunks[later].isSameVersion(as: id) { isComplete[later] = true }
            }
            if batch.isTogether { sync.storeAnswered(group: batch, refusing: refused, now: now, ledger: ledger) }
            guard !refused.isEmpty else { return }
            sync.storeRefused(refused, now: now, ledger: ledger)
            let hasOnePeer = self.hasOnePeer
            sync.refusals.hasOnePeer = hasOnePeer
            for chunk in refused { effects.append(.notify(.chunkRefused(chunk.id, reason: chunk.reason))) }
        case (.apply, .failed):
            isMergeFailing = true
            sync.absent.storeFailed(answered(token).chunks)
            toSync(.storeFailed, now)
        case (.read(let session), .read), (.read(let session), .failed): toSync(.read(reply, for: session), now)
        case (.audit(let serial), .audit), (.audit(let serial), .unsupported), (.audit(let serial), .failed):
            toSync(.audited(reply.auditResult, serial: serial), now)
        case (.examine(let session), .audit), (.examine(let session), .unsupported), (.examine(let session), .failed):
            toSync(.examined(reply.auditResult, for: session), now)
        case (.snapshot(let purpose), .snapshot(let result)):
            // A snapshot reports no `versionApplied`: it may contain millions of versions, and none was merged individually.
            if case .installed(let changes) = result { note(changes, now: now) }
            toSync(.snapshotAnswered(result, purpose), now)
        case (.snapshot(let purpose), .unsupported): toSync(.snapshotAnswered(.refused("the store knows nothing of copies"), purpose), now)
        case (.snapshot(let purpose), .failed(let reason)): toSync(.snapshotAnswered(.refused(reason), purpose), now)
        case (.saveMembers(let members), .savedMembers):
            persistedMembers.saved(members, by: configuration.actor)
            saveRaisedGeneration(now: now, into: &effects)
        case (.saveMembers, .failed): persistedMembers.failed()
        case (.apply, _), (.read, _), (.audit, _), (.examine, _), (.snapshot, _), (.saveMembers, _):
            preconditionFailure("the store answered token \(token.number) with the result of another kind of operation")
        }
    }

    private mutating func answered(_ token: StoreToken) -> ApplyQueue.Batch {
        guard let batch = applyQueue.answered(token) else { preconditionFailure("an outstanding apply operation must have a batch") }
        return batch
    }

    /// Handles changes that the store made in the background, such as merging deferred versions.
    mutating func storeUpdated(_ update: StoreUpdate, now: Instant, into effects: inout Effects) {
        if update.mayAcceptRefused { toSync(.schemaChanged, now) }
        if let records = update.clusterRecords { apply(clusterRecords: records, now: now, into: &effects) }
        let changes = update.changes
        var applied: [(actor: ActorID, version: UInt64)] = []
        for case .completed(let actor, let versions) in changes {
            for range in ledger[actor]?.incomplete(in: versions).ranges ?? [versions] {
                for version in range { applied.append((actor, version)) }
            }
        }
        note(changes, now: now)
        for (actor, version) in applied { effects.append(.notify(.versionApplied(actor, version: version))) }
    }

    /// Applies committed changes to the ledger, and notifies the state machines.
    mutating func note(_ changes: [LedgerChange], now: Instant) {
        for change in changes { sync.apply(change, to: &ledger) }
        if !chaos.point(.digestLate) { publishDigest(now: now) }
    }

    /// Passes the ledger's digest to membership and sync.
    mutating func publishDigest(now: Instant) {
        guard membership.digest != ledger.fingerprint else { return }
        membership.digest = ledger.fingerprint
        sync.ledgerChanged(to: ledger.fingerprint, now: now, into: &syncOutputs)
    }
}

extension ChunkID {
    fileprivate func isSameVersion(as other: ChunkID) -> Bool { actor == other.actor && version == other.version }
}
