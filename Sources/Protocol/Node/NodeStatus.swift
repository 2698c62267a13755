/// A point-in-time summary of a node's queues and sessions, for the admin socket and for reports.
public struct NodeStatus: Hashable, Sendable {
    /// The number and size of the chunks in the apply queue, including those that the store is working on.
    public var pendingChunks: Int
    public var pendingBytes: Int
    /// How many of those belong to groups for one transaction, which do not count against the queue's limits.
    public var joinedChunks = 0
    /// The number of outstanding store operations.
    public var storeOperations: Int
    /// The number and size of the chunks cached to answer grafts.
    public var cachedChunks: Int
    public var cachedBytes: Int
    /// The number of chunks that were announced and have not arrived.
    public var missingChunks: Int
    public var ownSessions: Int
    public var servedSessions: Int
    /// The number of peers known to have versions that this node lacks.
    public var differingPeers: Int
    /// Alive and suspected members, this node included.
    public var aliveMembers: Int
    public var digest: Fingerprint
    public var audit = AuditStatus()
}

extension Node {
    /// The ledger's digest. Nodes with equal digests have the same versions.
    public var digest: Fingerprint { ledger.fingerprint }

    /// True once this node has caught up: at some moment since its start, it had stored everything that its peers knew.
    public var isLevel: Bool { sync.caughtUp.isComplete || isCaughtUpNow }

    /// Evaluated after every event until it is true. It is inlined because a call from a mutating method would copy the whole node.
    @inline(__always)
    var isCaughtUpNow: Bool {
        hasStoredFetchedVersions
            && sync.caughtUp.suffice(
                among: membership.members, ledger, hasDifferences: !sync.peerDigests.differences.isEmpty,
                bootstrap: membership.discovery.bootstrap.count, persisted: membership.discovery.persisted)
    }

    /// The present members that answered no session while this node was catching up, and have sent it nothing since. Empty in a large
    /// cluster, whose members may not address this node for a long time.
    package var unreachablePeers: [(peer: ActorID, since: Instant)] {
        guard membership.members.count - 1 <= CaughtUpTracker.wantedOfAny else { return [] }
        return sync.caughtUp.unreachable.filter { member($0.peer)?.state == .alive }
    }

    @inline(__always)
    var hasStoredFetchedVersions: Bool {
        !sync.keepsBack && !applyQueue.hasGroups && !sync.snapshotReceiver.excludesVersions
            && sync.landing.allSatisfy { $0.taken <= applyQueue.answeredFor }
    }

    /// Distinguishes missing versions from version numbers that were skipped.
    public var absentVersions: AbsentVersions { sync.absent.believing(membership.all) }
    /// Restores the `AbsentVersions.bytes` that an earlier process of this node saved.
    public mutating func recall(absentVersions bytes: [UInt8]) { sync.absent.recall(bytes, ledger) }

    /// Changes whenever `absentVersions` does.
    public var absentRevision: Int { sync.absent.revision }

    /// Another process that is using this node's actor ID, on a clone of its database.
    public var twin: Membership.Twin? { membership.twin }
    /// The clones that have since taken their own actor IDs, newest last.
    public var copies: [FormerIdentity] { membership.copies }

    /// The findings of the row-by-row comparison with other replicas. Cheap enough to read after every event.
    public var auditStatus: AuditStatus { sync.audit.status }

    /// The size of the large transactions that are kept for peers to pull.
    package var offeredBytes: Int { broadcast.offered.cache.bytes }

    public var status: NodeStatus {
        NodeStatus(
            pendingChunks: applyQueue.count, pendingBytes: applyQueue.bytes, joinedChunks: applyQueue.together,
            storeOperations: operations.count, cachedChunks: broadcast.cache.count, cachedBytes: broadcast.cache.bytes,
            missingChunks: broadcast.missing.count, ownSessions: sync.own.count,
            servedSessions: sync.served.count, differingPeers: sync.peerDigests.differences.count, aliveMembers: membership.members.count,
            digest: ledger.fingerprint, audit: sync.audit.status)
    }

    /// Traps if an invariant is violated. Cheap enough to call after every event.
    public func checkInvariants() {
        membership.checkInvariants()
        broadcast.checkInvariants()
        sync.checkInvariants()
        applyQueue.checkInvariants()
        confirmations.checkInvariants()
        let isLate = configuration.chaos.isOn
        precondition(isLate || membership.digest == ledger.fingerprint, "membership must advertise the current ledger digest")
        precondition(applyQueue.operations <= max(1, configuration.applyOperations), "the store has more batches than configured")
        precondition(isLate || !applyQueue.hasWaiting || applyQueue.operations > 0, "the store must not be idle while chunks are queued")
    }

    /// Like `checkInvariants()`, and also recomputes the whole ledger. Meant for the end of a run.
    public func checkThoroughly() {
        checkInvariants()
        ledger.checkInvariants()
        healthGossip?.checkInvariants()
        sync.sketcher.checkInvariants(ledger)
    }
}
