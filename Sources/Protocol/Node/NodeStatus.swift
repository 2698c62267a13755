/// A look at a node from outside, for the admin socket and for reports.
public struct NodeStatus: Hashable, Sendable {
    /// Chunks that wait for the store or are in its hands, and their bytes.
    public var pendingChunks: Int
    public var pendingBytes: Int
    /// Those of them that came together, for one transaction: they were counted where they were kept.
    public var joinedChunks = 0
    /// Store operations that are not answered.
    public var storeOperations: Int
    /// Chunks that are kept to answer grafts, and their bytes.
    public var cachedChunks: Int
    public var cachedBytes: Int
    /// Chunks that were announced and have not come.
    public var missingChunks: Int
    public var ownSessions: Int
    public var servedSessions: Int
    /// Peers that are known to have something that this node lacks.
    public var differingPeers: Int
    /// Alive and suspected members, this node included.
    public var aliveMembers: Int
    public var digest: Fingerprint
    public var audit = AuditStatus()
}

extension Node {
    /// Digest of everything that is known here; equal digests mean equal contents.
    public var digest: Fingerprint { ledger.fingerprint }

    /// True when this node has, or has had since it started, everything that its peers knew at some moment since then, written and to be
    /// read.
    public var isLevel: Bool { notified.isLevel || isCaughtUpNow }

    /// Evaluated after every event until it is true. It is inlined because a call from a mutating method would copy the whole node.
    @inline(__always)
    var isCaughtUpNow: Bool {
        !sync.keepsBack && !intake.hasGroups && !sync.snapshotReceiver.excludesVersions
            && sync.landing.allSatisfy { $0.taken <= intake.answeredFor }
            && sync.levelPeers.suffice(among: membership.members, ledger, hasDifferences: !sync.book.differences.isEmpty)
    }

    /// What tells missing versions from numbers that were never given out.
    public var absentVersions: AbsentVersions { sync.absent.believing(membership.all) }
    /// Tells what an earlier process of this node knew, as `AbsentVersions.bytes` had it.
    public mutating func recall(absentVersions bytes: [UInt8]) { sync.absent.recall(bytes, ledger) }

    /// Moves with each change of `absentVersions`.
    public var absentRevision: Int { sync.absent.revision }

    /// Another process that lives under this node's identity, on a copy of its database.
    public var twin: Membership.Twin? { membership.twin }
    /// Those that have given that up, the newest last.
    public var copies: [FormerIdentity] { membership.copies }

    /// What the comparison with other replicas has found. Cheap enough for each event.
    public var auditStatus: AuditStatus { sync.audit.status }

    public var status: NodeStatus {
        NodeStatus(
            pendingChunks: intake.count, pendingBytes: intake.bytes, joinedChunks: intake.together,
            storeOperations: operations.count, cachedChunks: broadcast.cache.count, cachedBytes: broadcast.cache.bytes,
            missingChunks: broadcast.missing.count, ownSessions: sync.own.count,
            servedSessions: sync.served.count, differingPeers: sync.book.differences.count, aliveMembers: membership.members.count,
            digest: ledger.fingerprint, audit: sync.audit.status)
    }

    /// Traps with a sentence when a state that must never occur has occurred. Costs little: for after every event.
    public func checkInvariants() {
        membership.checkInvariants()
        broadcast.checkInvariants()
        sync.checkInvariants()
        intake.checkInvariants()
        confirmations.checkInvariants()
        let isLate = configuration.chaos.isOn
        precondition(isLate || membership.digest == ledger.fingerprint, "peers are told the digest of the present ledger")
        precondition(intake.operations <= max(1, configuration.applyOperations), "the store has no more batches than configured")
        precondition(isLate || !intake.hasWaiting || intake.operations > 0, "nothing waits while the store's hands are free")
    }

    /// As `checkInvariants()`, and recomputes the whole ledger: for the end of a run.
    public func checkThoroughly() {
        checkInvariants()
        ledger.checkInvariants()
        conditions?.checkInvariants()
        sync.sketcher.checkInvariants(ledger)
    }
}
