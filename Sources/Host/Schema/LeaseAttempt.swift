import PatinaProtocol
import PatinaStore

/// One request of this host for the migration lease, and the members' answers to it.
struct LeaseAttempt {
    struct Member {
        let actor: ActorID
        let name: String
        /// Its last answer; nil while it is silent.
        var reply: LeaseMessage.Content?
        /// It did not answer at the previous stage, so it is not awaited again.
        var wasSilent = false
    }

    enum Phase: Equatable {
        case asking
        /// The members renew their holds until the transaction has ended.
        case granted
    }

    enum Decision: Equatable {
        /// The names of the members that did not answer.
        case granted(silent: [String])
        /// With the name of the member that is the reason.
        case refused(StoreError, by: String?)
    }

    /// A member that has not answered by then counts as unreachable, and versions in transit no longer delay the migration.
    static let silence = Duration.seconds(2)
    /// How long a member that answers may take to hold its writes.
    static let patience = Duration.seconds(5)
    /// How long a member holds its writes after a request. It exceeds `patience` by the time that a commit may take until the next one.
    static let duration = Duration.seconds(10)

    let number: UInt64
    let holder: ActorID
    let claim: MigrationClaim
    let began: Instant
    /// Ordered by actor ID.
    var members: [Member]
    var phase = Phase.asking
    /// An earlier stage of the transaction was granted.
    var hasLease = false
    /// It asks only a member that was busy.
    var isProbe = false

    /// A member has versions that should be merged before the transaction begins.
    var awaitsWrites: Bool {
        claim.stage == .first && members.contains { $0.reply == .answer(.unseenWrites) || $0.reply == .answer(.unseenMigration) }
    }

    /// How many members get the claim's whole version vector. Sending it to all would be quadratic in the size of the cluster.
    var vectorReceivers: Int { LeaseMessage.vectorLimit / max(1, claim.seen.values.reduce(0) { $0 + $1.ranges.count }) }

    /// Nil while answers are awaited.
    func decision(at now: Instant) -> Decision? {
        let waited = now - began
        // This process was suspended, and the first holds may have ended.
        guard waited < Self.duration else { return .refused(.migrationTimedOut, by: nil) }
        var (isAwaited, blocker, writer): (Bool, Member?, Member?) = (false, nil, nil)
        for member in members {
            switch member.reply {
            // Only the commit knows whether such versions matter. A transaction that is open cannot merge them.
            case .answer(.unseenMigration) where claim.stage != .commit, .answer(.unseenWrites) where claim.stage != .commit:
                isAwaited = isAwaited || claim.stage == .first && waited < Self.silence
            case .answer(.behind) where claim.stage != .commit, nil where member.wasSilent: break
            case .answer(.unseenMigration): return .refused(.otherMigration, by: member.name)
            // Of two hosts that ask at once, the one with the greater actor ID gives way. A host that says no itself has the lease already.
            case .taken(let other) where other < holder || other == member.actor: return .refused(.otherMigration, by: member.name)
            case .taken, .answer(.busy): blocker = blocker ?? member
            case .answer(.unseenWrites): writer = writer ?? member
            case .answer(.granted): break
            case .answer(.behind), .request, .release, nil: isAwaited = isAwaited || waited < Self.silence
            }
        }
        if let blocker { return waited < Self.patience ? nil : .refused(.migrationTimedOut, by: blocker.name) }
        if let writer { return .refused(.migrationMissedWrites, by: writer.name) }
        return isAwaited ? nil : .granted(silent: members.filter { $0.reply == nil }.map(\.name))
    }
}
