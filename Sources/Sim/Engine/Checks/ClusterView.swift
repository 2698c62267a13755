import PatinaProtocol

/// A cluster as the referee sees it. The simulator and the live engine show theirs in this way, and are judged by the same rules.
package protocol ClusterView: AnyObject {
    associatedtype Observed: ObservedNode

    /// Since the scenario began; negative before.
    var now: Instant { get }
    /// All nodes, in the order of their numbers.
    var observed: [Observed] { get }
    /// The number of the node that writes, or once wrote, under this name; nil for a stranger.
    func node(of actor: ActorID) -> Int?
    /// Whether several machines have, or had, this identity, because one is a copy of another.
    func isShared(_ actor: ActorID) -> Bool
    /// True when the two have heard each other all the time since `start`.
    func wasWhole(between left: Int, and right: Int, since start: Instant) -> Bool

    /// A digest of all rows at a node; nil when there is none to ask.
    func contentDigest(at node: Observed) throws(UnreadableContent) -> Fingerprint?
    /// Shows the rows of one of the scenario's tables: the key columns, then the others, with NULL where nothing can be said of a value.
    /// Returns false when nothing can be said of the table, because schema files have taken it away somewhere.
    func visitRows(ofTable table: Int, at node: Observed, _ visit: ([Value]) -> Void) throws(UnreadableContent) -> Bool

    /// Calls `Referee.poll` at the given time.
    func schedulePoll(at time: Instant)
}

/// Why a node's rows cannot be looked at.
package struct UnreadableContent: Error {
    package let reason: String

    package init(_ reason: String) { self.reason = reason }
}

/// A node as the referee sees it.
package protocol ObservedNode: AnyObject {
    var index: Int { get }
    var isUp: Bool { get }
    /// What kept it down is over, and its process is on its way. Nobody waits for that in a simulation.
    var isStarting: Bool { get }
    /// Counts the processes of this machine; those of one that has ended are stale.
    var life: Int { get }
    /// Who writes here at present: somebody else once the disk was wiped.
    var identity: ActorID { get }
    /// When the present process was started.
    var upSince: Instant { get }
    /// It stands still, is slow, or has not caught up since; and when that last ended.
    var isHindered: Bool { get }
    var lastHindered: Instant { get }
    /// Its disk may have lost what was acknowledged.
    var hasLostData: Bool { get }

    // Of the present process; nil or empty while there is none.

    /// How its store counts it.
    var generation: UInt64? { get }
    /// The versions that its store has.
    var ledger: VersionLedger? { get }
    /// The versions that the node believes to have. The store may be ahead of it.
    var believedLedger: VersionLedger? { get }
    var status: NodeStatus? { get }
    var limits: Limits { get }
    /// Whom the node remembers, itself included, in ascending order.
    var members: [Member] { get }
    /// Those of them that take part.
    var aliveMembers: [MemberRecord] { get }
    /// What it says of itself; nil for a build that knows no attributes.
    var ownAttributes: MemberAttributes? { get }
    /// Whether it tells how it is, as far as the engine can look; and what it has heard, or told, of a member.
    var tellsCondition: Bool { get }
    func condition(of actor: ActorID) -> NodeHealth?
}

extension ObservedNode {
    package var isStarting: Bool { false }
    package var tellsCondition: Bool { false }
    package func condition(of actor: ActorID) -> NodeHealth? { nil }
}
