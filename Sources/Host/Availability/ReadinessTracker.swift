import PatinaProtocol
import PatinaStore

/// Decides whether a node has ever synced with its cluster, and whether it has caught up since it started. It is a pure state machine.
///
/// The protocol only reports that the versions have arrived. Before either state is reached, the members must be in their table, and a
/// *preparation* must have run, in which the agent loads the new rows into its service catalog.
struct ReadinessTracker: Sendable {
    /// How long a first node waits for former peers that may be gone for good, because it was restored or they have left. They call their
    /// bootstrap addresses every 5 to 10 seconds.
    static let formerPeersTimeout = Duration.seconds(15)
    /// How long a preparation waits for the members' host names. Very old releases never send one.
    static let namesTimeout = Duration.seconds(2)
    /// How long deferred versions are awaited once their schema change seems to be lost. The node syncs several times in this period.
    static let lostSchemaTimeout = Duration.seconds(15)

    /// The state of the node, as far as readiness depends on it.
    struct Facts {
        /// The node has no peer from which it could catch up.
        var isAlone: Bool
        /// `__patina_members` is up to date, and has the attributes of all present members.
        var areMembersListed: Bool
        /// The number of versions that are deferred until the schema accepts them.
        var deferredVersions: Int
        /// The node is still creating the tables of a shared schema.
        var awaitsSchema = false
        /// Rows are missing because a version that may have overwritten them is not applied yet.
        var withholdsRows = false
        /// Every deferred version follows a missing one of a writer that is gone, which may have had the DDL that it needs.
        var isSchemaChangeLost = false
    }

    private enum Preparation { case catalog, alone, withPeers, obsolete }

    private let isStrict: Bool
    /// The previous run knew other members.
    private var hasContacts: Bool
    /// Some of them had not left gracefully.
    private var expectsContacts: Bool
    /// The node has certificates for a cluster, so a restored database probably has peers, whatever the bootstrap list says.
    private let hasCredentials: Bool
    private var cluster: UInt16
    private var startedAt: Instant
    /// The bootstrap list names no other node.
    private(set) var isFirst = false
    private var hasMetPeers = false
    private var dueSince: Instant?
    private var schemaLostSince: Instant?
    private var preparation: Preparation?
    /// The mark that the database should have.
    private(set) var mark: SyncMark
    /// The node has received its peers' versions, or has stopped waiting for peers.
    private(set) var isCurrent = false
    /// The built-in tables have caught up ahead of the others, and a preparation has finished since.
    private(set) var isCatalogCurrent = false
    private(set) var isCatalogPrepared = false
    /// A preparation has finished since the node joined this cluster.
    private(set) var isPrepared = false
    /// A preparation has finished after the node received its peers' versions.
    private(set) var isPreparedWithPeers = false
    /// Once true, it stays true.
    private(set) var isReady = false

    /// - Parameters:
    ///   - mark: the stored mark.
    ///   - isFirst: the bootstrap list is empty or has only this node's address.
    ///   - contacts: the last known states of the other members that the previous run persisted; nil where unknown.
    init(
        mark: SyncMark?, cluster: UInt16, isFirst: Bool, contacts: [Member.State?], isStrict: Bool, hasCredentials: Bool = false,
        now: Instant
    ) {
        self.isStrict = isStrict
        self.hasCredentials = hasCredentials
        hasContacts = !contacts.isEmpty
        expectsContacts = contacts.contains { $0 != .left }
        self.cluster = cluster
        self.isFirst = isFirst
        startedAt = now
        switch mark {
        // A database without a mark is assumed to have synced, unless it is known to have had no peer to sync with.
        case nil: self.mark = isFirst && contacts.isEmpty ? .never : .cluster(cluster)
        case .cluster(let other)? where other != cluster: self.mark = .never
        case let mark?: self.mark = mark
        }
    }

    // MARK: Results

    var hasSynced: Bool { (isFirst && !(hasCredentials && mark == .restored)) || mark == .cluster(cluster) }

    /// The node has no peers to wait for.
    var isStandalone: Bool { isFirst && !hasContacts && mark != .restored }

    /// Whether the passing of time, or a change of the facts, can change the results.
    var needsClock: Bool { dueSince != nil || (isPrepared && !isReady) || (!isCurrent && peerTimeout != nil) }

    /// How long the node waits for a peer; nil if it waits for ever.
    private var peerTimeout: Duration? {
        if isStandalone { return .zero }
        if !isStrict { return AvailabilitySettings.aloneTimeout }
        return isFirst && !expectsContacts ? Self.formerPeersTimeout : nil
    }

    // MARK: Inputs

    /// The names in the bootstrap list have resolved to this node alone.
    mutating func foundToBeFirst() { isFirst = true }

    /// All other members were removed or have left, so the node has no peer to call.
    mutating func foundToBeLast(hasStoppedPeers: Bool) { (isFirst, hasContacts, expectsContacts) = (true, hasStoppedPeers, false) }

    /// The protocol has stored everything that the peers had.
    mutating func caughtUp(now: Instant) { (hasMetPeers, isCurrent, dueSince) = (true, true, now) }

    mutating func builtInsCaughtUp(now: Instant) { if !isCurrent, !isCatalogCurrent { (isCatalogCurrent, dueSince) = (true, now) } }

    /// The node has moved to another cluster, with which it has not synced.
    mutating func move(to cluster: UInt16, now: Instant) {
        (self.cluster, mark, startedAt) = (cluster, .never, now)
        (hasMetPeers, isCurrent, isPrepared, isPreparedWithPeers, dueSince) = (false, false, false, false, nil)
        (isCatalogCurrent, isCatalogPrepared) = (false, false)
        if preparation != nil { preparation = .obsolete }
    }

    /// - Returns: true if a preparation must start now. Call `prepared` when it has finished.
    mutating func advance(to now: Instant, _ facts: Facts) -> Bool {
        if !isCurrent, facts.isAlone || isStandalone, let peerTimeout, now - startedAt >= peerTimeout {
            (isCurrent, dueSince) = (true, now)
        }
        schemaLostSince = isPrepared && facts.isSchemaChangeLost ? schemaLostSince ?? now : nil
        let hasGivenUp = now - (schemaLostSince ?? now) >= Self.lostSchemaTimeout
        let isApplied = (facts.deferredVersions == 0 || hasGivenUp) && !facts.withholdsRows
        if isPrepared, !facts.awaitsSchema, isApplied || !isStrict || isStandalone { isReady = true }
        guard let dueSince, preparation == nil, facts.areMembersListed || now - dueSince >= Self.namesTimeout else { return false }
        (self.dueSince, preparation) = (nil, hasMetPeers ? .withPeers : isCurrent ? .alone : .catalog)
        return true
    }

    mutating func prepared() {
        guard let finished = preparation.take(), finished != .obsolete else { return }
        guard finished != .catalog else {
            isCatalogPrepared = true
            return
        }
        isPrepared = true
        if finished == .withPeers {
            (mark, isPreparedWithPeers) = (.cluster(cluster), true)
        } else if isFirst, mark == .restored {
            mark = .never
        }
    }
}
