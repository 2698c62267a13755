/// How far a node's versions can stand for those of its cluster. Its engine decides this, and the node tells it in each sync session that
/// it serves.
package enum SyncStanding: UInt8, Hashable, Sendable {
    /// It has never synced, or is leaving.
    case unsynced = 0
    /// It has synced in this run, but only with peers that had not caught up themselves.
    case copied = 1
    /// It had synced before its start, and still waits for its peers.
    case synced = 2
    /// It answers for its cluster, but has no witness or is cut off.
    case serving = 3
    case current = 4
    /// It sends no versions and confirms none. It still fetches them, because one may lift its removal.
    case removed = 5
    /// It has caught up, but only with peers that had just started too, and so may have been rolled back together with it.
    case unconfirmed = 6
    /// It has lost its database, and waits for former peers that may have the data. Other empty hosts must wait with it.
    case seeking = 7

    package var isUnsynced: Bool { self == .unsynced || self == .seeking }
    package var hasCaughtUp: Bool { self == .current || self == .unconfirmed }
}

extension MemberFeatures {
    /// The member reads a `SyncStanding` in sync sessions.
    package static let standings = MemberFeatures(rawValue: 1 << 30)
}

/// A peer that had no version which this node lacks, at some moment since this node's start.
package struct LevelPeer: Hashable, Sendable {
    package var actor: ActorID
    /// Nil for a release or an engine that does not tell.
    package var standing: SyncStanding?

    package init(_ actor: ActorID, _ standing: SyncStanding?) { (self.actor, self.standing) = (actor, standing) }

    /// Its versions may include those that this node has missed or lost. Others may only have what this node gave them.
    package var isWitness: Bool { standing.map { [.synced, .serving, .current, .unconfirmed].contains($0) } ?? true }
}
