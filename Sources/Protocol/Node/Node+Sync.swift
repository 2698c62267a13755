/// Queries about the state of sync, the anti-entropy protocol.
extension Node {
    /// Whether, at this moment, no member is known or likely to have a version that is missing here. Tombstones may be removed only then.
    ///
    /// This is stricter than `isLevel`, and it becomes false again when the node falls behind. O(members).
    package var hasFullHistory: Bool {
        guard ownRemoval == nil, sync.backlog.isStored(in: ledger) else { return false }
        let present = Set(membership.alive.map(\.address))
        let hasAbsentMembers = (membership.all.map(\.record) + membership.unheard).contains { !present.contains($0.address) }
        let expectsPeers = membership.discovery.bootstrap.contains { !present.contains($0) && !removalState.ignores($0) }
        if membership.members.count == 1, !hasAbsentMembers, !expectsPeers { return true }
        // A present writer offers whatever can fill its own gaps. The gaps of another writer may need a member that is absent.
        return isLevel && (!hasAbsentMembers || ledger.scattered.allSatisfy { membership.members.member($0) != nil })
    }

    /// The number of versions that the node lacks and can still get, and how many of them its store has withheld or refused.
    package var expectedVersions: (all: UInt64, seen: UInt64) {
        let withheld = withheldVersions.reduce(0) { $0 &+ ledger.lacking($1.value, of: $1.key).count }
        let seen = refusedWrites.reduce(withheld) { $0 &+ $1.versions }
        return (!sync.catchUp.isEmpty || hasUnfinishedSnapshot ? .max : max(lack.versions, seen), seen)
    }

    /// The bytes that have been received and wait in memory for the rest of a catch-up. They survive broken sessions.
    package var unstoredBytes: Int { sync.catchUp.bytes + sync.partialValues.bytes }

    /// The versions that the store refused and still lacks, by writer.
    package var refusedWrites: [RefusedWrites] { sync.refusals.summary(ledger) }

    /// The transactions whose rows are missing here because a version that may have overwritten them is not applied yet. Nil if there are
    /// none, or if the cause may be a refusal that never ends; `refusedWrites` has those.
    package func withheldWrites(at now: Instant) -> (versions: UInt64, since: Instant)? {
        guard let since = sync.refusals.withheld.since, !skipsRefusals(at: now) else { return nil }
        let count = sync.refusals.withheld.withRows.reduce(0) { $0 &+ ledger.lacking($1.value, of: $1.key).count }
        return count == 0 ? nil : (count, since)
    }

    /// Whether the node has begun to receive a snapshot, and has neither installed nor abandoned it.
    package var hasUnfinishedSnapshot: Bool { sync.snapshotReceiver.isUnfinished }

    /// See `Sync.refetchesOverflow`.
    package var refetchesOverflow: Bool { sync.refetchesOverflow(ledger) }

    /// The withheld versions, including the empty ones.
    package var withheldVersions: VersionSets { sync.refusals.withheld.all }

    /// Whether groups may be committed without versions that the store keeps refusing, so that readers see parts of transactions.
    package func skipsRefusals(at now: Instant) -> Bool { sync.refusals.hasRejections(at: now) }

    /// Whether the node was ever too far behind to wait for the rest of a group, so that readers may have seen parts of transactions.
    package var hasSplitGroups: Bool { sync.catchUp.hasSplitGroups }

    /// At most one other member is known, alive or not. Identities that have shared an address count as one member.
    var hasOnePeer: Bool {
        guard membership.members.count <= 2 else { return false }
        let addresses = Set(membership.all.map(\.record.address) + membership.unheard.map(\.address))
        return addresses.subtracting([configuration.address]).count <= 1
    }
}
