import PatinaCore

/// Keeps a catch-up group from being committed without the versions that may have overwritten it (`Sources/Store/merge-rules.md`, "Withheld
/// versions").
extension ApplyBatch {
    /// The versions that `mergeDeferred` may merge, as far as they matter for the shared schema.
    func deferredVersions(requiredBy group: VersionGroup, _ merger: DeferredVersionMerger<some TransactionOwner>) throws(StoreError)
        -> [DeferredPosition]
    {
        guard replica.shared.isActive, usesSavepoints, backlog.deferred.versions > 0, !group.required.isEmpty else { return [] }
        return try merger.places().filter {
            replica.pauses.isResuming || group.required[replica.sites.actors[$0.site]]?.contains($0.version) == true
        }
    }

    /// Merges the deferred versions that a group requires in the group's transaction, because each may be waiting for the other: a deferred
    /// update needs the insertion that it has reduced, and the queue of a resumed table waits for the versions that were refused.
    mutating func mergeDeferred(requiredBy group: inout VersionGroup, _ merger: DeferredVersionMerger<some TransactionOwner>)
        throws(StoreError)
    {
        let isResuming = replica.pauses.isResuming
        guard !isResuming || areAwaitedVersionsHere, !replica.ledger.hasApplied(group.required) else { return }
        let places = try merger.places()
        for place in replica.options.forgetsDeletions ? places : places.reversed() {
            let actor = replica.sites.actors[place.site]
            // A queue is merged as a whole.
            guard isResuming || group.required[actor]?.contains(place.version) == true else { continue }
            switch try retry(site: place.site, version: place.version) {
            case .merged: break
            case .waits: if !isResuming { return }
            // It may never be accepted, and must not stop replication.
            case .refused: group.required.remove(place.version...place.version, of: actor)
            }
        }
    }

    /// A version that this batch has refused for lack of a row counts as here, because the row may be in the queue.
    private var areAwaitedVersionsHere: Bool {
        var arrived = VersionSets()
        for chunk in refused where chunk.cause == .forgottenDeletion { arrived.insert(IntervalSet(chunk.id.versions), of: chunk.id.actor) }
        return replica.pauses.areRefusedVersionsHere(replica.ledger, besides: arrived)
    }

    /// With a tombstone retention, a group stops waiting for deferred versions once one of them is a quarter of it old. Deletions that were
    /// withheld for longer could become late, and replicas would then differ for good.
    func waiveOverdue(requiredBy group: inout VersionGroup, _ merger: DeferredVersionMerger<some TransactionOwner>) throws(StoreError) {
        guard !replica.pauses.isResuming, let retention = replica.catalog.tables.compactMap(\.retention?.duration).min() else { return }
        let places = try merger.places().filter { group.required[replica.sites.actors[$0.site]]?.contains($0.version) == true }
        let oldest = places.map { HybridTimestamp(ntp64: UInt64(bitPattern: $0.written)).unixNanoseconds }.min()
        guard let oldest, Duration.nanoseconds(replica.options.wallClock() - oldest) > retention / 4 else { return }
        for place in places { group.required.remove(place.version...place.version, of: replica.sites.actors[place.site]) }
        backlog.hasWaivedOverdue = true
    }

    /// Whether the batch has applied a schema change, or has stored the first chunk of one.
    func advancesMigration(with chunks: [Chunk]) -> Bool {
        schema.failure == nil
            && (!schema.expected.isEmpty || chunks.contains { !$0.id.isComplete && ChunkHeader.beginsWithRecords($0.body) })
    }

    /// Splits a group that this batch has found not to be whole. What is in neither part is withheld.
    ///
    /// - Returns: the chunks that depend on no other version, stay invisible or cannot wait, and those to report as refused.
    func salvage(_ group: VersionGroup) -> (chunks: [Chunk], refused: [RefusedChunk]) {
        let (thin, named) = (Set(thin), Set(refused.map(\.id)))
        var (chunks, paused) = ([Chunk](), [RefusedChunk]())
        // If these were withheld, their timeout could expire, and a peer without the cells would then complete them.
        var urgent = VersionSets()
        for chunk in group.chunks where backlog.suppliesMissingCells(chunk) && !deferred.contains(chunk.id) {
            urgent.insert(IntervalSet(chunk.id.versions), of: chunk.id.actor)
        }
        for chunk in group.chunks {
            // It would later be merged without its group.
            if deferred.contains(chunk.id), chunk.staysInGroup(replica.catalog.isShared) { continue }
            // A reduced version is not deferred, because it would later be merged, and served to peers, without what overwrote it. Only a
            // thin chunk is, since other peers complete it.
            let staysInvisible = deferred.contains(chunk.id) && (chunk.ties != .reduced || thin.contains(chunk.id))
            if chunk.isIndependent || staysInvisible || urgent.contains(chunk.id) {
                chunks.append(chunk)
            } else if deferred.contains(chunk.id), !named.contains(chunk.id), let table = replica.pauses.heldTables(of: chunk).first {
                // The table's resumption waits for this version. Sync does not request a refused one before that, but with a tombstone
                // retention, `waiveOverdue` has to see it again.
                if replica.options.forgetsDeletions {
                    for held in replica.pauses.heldTables(of: chunk) {
                        replica.pauses.noteRefused(chunk.id, of: held, actorLimit: replica.options.limits.members)
                    }
                } else {
                    paused.append(RefusedChunk(id: chunk.id, reason: DeferralReason.pausedTable(table).description, cause: .deferralLimit))
                }
            }
        }
        let kept = Set(chunks.map(\.id))
        return (chunks, refused.filter { !kept.contains($0.id) } + paused)
    }
}

extension MergeBacklog {
    /// Stops waiting for the tables and columns that a peer has dropped, if it says so in the chunks of deferred versions. That ends the
    /// wait when a rollout is taken back.
    func noteDroppedNames(in chunks: [Chunk], _ owner: some TransactionOwner) throws(StoreError) {
        guard deferred.versions > 0, !replica.shared.isActive else { return }
        for chunk in chunks where chunk.ties == .reduced && replica.ledger.contains(chunk.id) {
            guard !replica.ledger.isComplete(chunk.id.actor, chunk.id.version), let site = replica.sites.ordinal(of: chunk.id.actor),
                let names = try? ChangesetCodec.decode(chunk.body).omittedNames
            else { continue }
            let unknown = Set(names.filter { !replica.catalog.has($0) && !replica.catalog.dropped.contains($0) })
            guard !unknown.isEmpty else { continue }
            try owner.write(changesMemory: true) { () throws(StoreError) in
                replica.context.stopCapturing()
                try noteLost(unknown, site: site, version: chunk.id.version)
                replica.context.setCapturing(true)
            }
        }
    }
}

extension ReplicaState {
    /// The part of a peer's group that the ledger does not have yet. Its ranges are clamped to the valid version numbers.
    func unknownPart(of group: VersionGroup) -> VersionGroup {
        var unknown = group
        unknown.chunks = group.chunks.filter { !ledger.contains($0.id) }
        unknown.empties = group.empties.compactMap { empty in
            let (first, last) = (max(empty.versions.lowerBound, 1), min(empty.versions.upperBound, numbers.accepted(of: empty.actor)))
            guard first <= last, ledger[empty.actor]?.incomplete(in: first...last).isEmpty != true else { return nil }
            return EmptyVersions(actor: empty.actor, versions: first...last)
        }
        return unknown
    }
}
