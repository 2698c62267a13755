/// How sync handles versions that the store refuses or withholds.
extension Sync {
    /// The store refused chunks. The ledger already has what the store did commit.
    mutating func storeRefused(_ chunks: [RefusedChunk], now: Instant, ledger: VersionLedger) {
        refusals.prune(ledger)
        for chunk in chunks {
            let (actor, version) = (chunk.id.actor, chunk.id.version)
            switch chunk.cause {
            case .incomplete: incomplete.lacked(version, of: actor, now: now)
            case .deferralLimit, .quarantined: refused.add(unfitting: version, of: actor, beside: ledger[actor])
            case .forgottenDeletion, .unknownPause, .other: refused.add(actor, version, now: now)
            }
            if chunk.mayHaveOverwritten, refusals.add(chunk, now: now) { absent.storeRefused(IntervalSet(chunk.id.versions), of: actor) }
        }
    }

    /// The store has answered for a group. What it has neither stored nor refused, it has left out because the group was not whole.
    mutating func storeAnswered(group batch: ApplyQueue.Batch, refusing chunks: [RefusedChunk], now: Instant, ledger: VersionLedger) {
        if !refusals.isEmpty { refusals.prune(ledger) }
        if refetchesOverflow(ledger) { caughtUp.forget() }
        let named = Set(chunks.map(\.id))
        var (withRows, empty) = (VersionSets(), VersionSets())
        for id in batch.chunks where !named.contains(id) && !ledger.contains(id) {
            withRows.insert(IntervalSet(id.versions), of: id.actor)
        }
        for range in batch.empties where !range.discardsPieces { empty.insert(IntervalSet(range.versions), of: range.actor) }
        for (sets, haveRows) in [(withRows, true), (empty, false)] {
            for (actor, versions) in sets {
                let missing = ledger.lacking(versions, of: actor)
                guard refusals.withheld.add(missing, of: actor, haveRows: haveRows, now: now) else { continue }
                absent.storeRefused(missing, of: actor)
                // The node is not ready before its peers have had a chance to supply these versions.
                caughtUp.forget()
            }
        }
    }

    /// Versions were refused because too many were deferred. None is deferred any longer, so they are about to be fetched again.
    func refetchesOverflow(_ ledger: VersionLedger) -> Bool {
        refusals.summary(ledger).contains { $0.example.cause == .deferralLimit }
            && ledger.scattered.allSatisfy { ledger[$0]?.deferred.isEmpty != false }
    }

    /// Once a server has sent its state, decides how the session treats refused and withheld versions.
    mutating func planAroundRefusals(at index: Int, now: Instant, context: NodeContext) {
        refusals.prune(context.ledger)
        refusals.compared(with: own[index].offer, of: own[index].server.actor, now: now)
        let blockers = refusals.blockers(at: own[index].offer, context, now: now)
        own[index].approach = refusals.approach(given: blockers, unfitting: refused.unfitting, now: now)
        guard own[index].approach == .retry else { return }
        // The server may have dropped the table or column that they wait for, and says so only in their chunks.
        let wants = blockers.flatMap { actor, versions in
            versions.intersection(context.ledger[actor]?.deferred ?? IntervalSet()).ranges.map { ReadRequest.Want.versions(actor, $0) }
        }
        own[index].blockers = Array(wants.prefix(limits.syncRequestRanges))
    }

    /// The refused and withheld versions that a session must not request now.
    func avoided(by session: ClientSession, now: Instant) -> [[ActorID: IntervalSet]] {
        switch session.approach {
        case .fetch: [refused.resting(at: now)]
        case .retry: [refused.unfitting]
        case .skip: [refused.resting(at: now), Dictionary(uniqueKeysWithValues: refusals.withheld.all.map { ($0.key, $0.value) })]
        }
    }

    /// Hands a group to the store, which commits its dependent part only if the required versions are applied by then.
    func submit(_ release: CatchUp.Release, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        var group = VersionGroup(chunks: release.content.chunks, empties: release.content.empties)
        let dispensable = refusals.dispensable(among: context.members, now: now)
        if group.omitsCells {
            group.required = requiredVersions(of: release, context.ledger)
            for (actor, versions) in dispensable { group.required.remove(versions, of: actor) }
        }
        guard !dispensable.isEmpty else { return outputs.append(.arrivedTogether(group)) }
        // The dispensable chunks get a transaction of their own, so that their next refusal does not roll back the group.
        let doubtful = VersionGroup(chunks: group.chunks.filter { dispensable.contains($0.id) }, empties: [], required: group.required)
        group.chunks.removeAll { dispensable.contains($0.id) }
        outputs.append(.arrivedTogether(group))
        if !doubtful.chunks.isEmpty { outputs.append(.arrivedTogether(doubtful)) }
    }

    /// The versions that a release must wait for. Waiting for one that has never arrived could last for ever, because a server does not
    /// send the versions of a table that it has lost.
    private func requiredVersions(of release: CatchUp.Release, _ ledger: VersionLedger) -> VersionSets {
        var result = VersionSets()
        for (required, isSplit) in [(release.required, false), (release.requiredBySplit, true)] {
            let held = isSplit ? release.content.versions.whole : release.content.versions.all
            for (actor, versions) in ledger.unapplied(among: required) {
                let entry = ledger[actor] ?? LedgerEntry()
                var arrived = refusals.refused(of: actor)
                arrived.insert(held[actor] ?? IntervalSet())
                arrived.insert(entry.deferred)
                // The rest of a split group, and what was withheld of it, comes only after this part.
                if !isSplit { for rest in [entry.unfinished, refusals.withheld.all[actor] ?? IntervalSet()] { arrived.insert(rest) } }
                result.insert(versions.intersection(arrived), of: actor)
            }
        }
        return result
    }

    /// Called in every round. A refused version that no member holds any more stops counting as a gap, and is requested immediately if it
    /// reappears.
    mutating func expireRefusals(now: Instant, context: NodeContext) {
        refusals.prune(context.ledger)
        for (actor, versions) in refusals.expire(among: context.members, now: now) {
            absent.forgetRefusal(versions, of: actor)
            refused.forget(versions, of: actor)
        }
    }
}
