/// How sync handles versions that the store refuses.
extension Sync {
    /// The store refused chunks of a batch. The ledger already has what the store did commit.
    mutating func storeRefused(_ chunks: [RefusedChunk], of batch: ApplyQueue.Batch, now: Instant, ledger: VersionLedger) {
        refusals.prune(ledger)
        for chunk in chunks {
            let (actor, version) = (chunk.id.actor, chunk.id.version)
            switch chunk.cause {
            case .incomplete: incomplete.lacked(version, of: actor, now: now)
            case .deferralLimit, .quarantined: refused.add(unfitting: version, of: actor, beside: ledger[actor])
            case .forgottenDeletion, .other: refused.add(actor, version, now: now)
            }
            if chunk.mayHaveOverwritten, refusals.add(chunk, now: now) { absent.storeRefused(IntervalSet(chunk.id.versions), of: actor) }
        }
        guard batch.isTogether, chunks.contains(where: \.mayHaveOverwritten) else { return }
        // The store has left out the rest of a group that is not whole without the refused chunks.
        let named = Set(chunks.map(\.id))
        withhold(batch.chunks.filter { !named.contains($0) && !ledger.contains($0) }, batch.empties, ledger)
    }

    private mutating func withhold(_ chunks: [ChunkID], _ empties: [EmptyVersions], _ ledger: VersionLedger) {
        var all = VersionSets()
        for id in chunks { all.insert(IntervalSet(id.versions), of: id.actor) }
        for empty in empties { all.insert(IntervalSet(empty.versions), of: empty.actor) }
        for (actor, versions) in all {
            let missing = ledger.lacking(versions, of: actor)
            guard refusals.withhold(missing, of: actor) else { continue }
            absent.storeRefused(missing, of: actor)
            // The node is not ready before its peers have had a chance to supply these versions.
            caughtUp.forget()
        }
    }

    /// Once a server has sent its state, decides how the session treats refused and withheld versions.
    mutating func planAroundRefusals(at index: Int, now: Instant, context: NodeContext) {
        refusals.prune(context.ledger)
        refusals.compared(with: own[index].offer, of: own[index].server.actor, now: now)
        let blockers = refusals.blockers(at: own[index].offer, context, now: now)
        own[index].approach = refusals.approach(given: blockers, unfitting: refused.unfitting, now: now)
    }

    /// The refused and withheld versions that a session must not request now.
    func avoided(by session: ClientSession, now: Instant) -> [[ActorID: IntervalSet]] {
        switch session.approach {
        case .fetch: [refused.resting(at: now)]
        case .retry: [refused.unfitting]
        case .skip: [refused.resting(at: now), Dictionary(uniqueKeysWithValues: zip(refusals.withheld.keys, refusals.withheld.values))]
        }
    }

    /// Hands a group to the store, without the part that depends on versions which were refused earlier and are not in it.
    ///
    /// - Parameter offers: the states of the servers that the group came from.
    mutating func releaseAroundRefusals(
        _ group: VersionGroup, offers: [PeerState], now: Instant, context: NodeContext, into outputs: inout [Output]
    ) {
        var missing = VersionSets()
        for offer in offers {
            let blockers = refusals.blockers(at: offer, context, now: now)
            guard !blockers.isEmpty else { continue }
            for (actor, versions) in blockers { missing.insert(versions, of: actor) }
            for (actor, versions) in refusals.withheld {
                missing.insert(context.ledger.lacking(versions.intersection(offer.complete(of: actor)), of: actor), of: actor)
            }
        }
        // The store itself checks the versions that are in the group.
        for chunk in group.chunks { missing.remove(chunk.id.versions, of: chunk.id.actor) }
        for empty in group.empties { missing.remove(empty.versions, of: empty.actor) }
        guard group.isWhole(without: missing) else {
            withhold(group.chunks.filter { !$0.isIndependent }.map(\.id), group.empties, context.ledger)
            return outputs.append(.arrivedTogether(group.independentChunks, []))
        }
        // The dispensable chunks get a transaction of their own, so that their next refusal does not roll back the group.
        let dispensable = refusals.dispensable(among: context.members, now: now)
        outputs.append(.arrivedTogether(group.chunks.filter { !dispensable.contains($0.id) }, group.empties))
        let doubtful = group.chunks.filter { dispensable.contains($0.id) }
        if !doubtful.isEmpty { outputs.append(.arrivedTogether(doubtful, [])) }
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
