import PatinaProtocol

/// A cluster member together with its history as observed by this node.
package struct MemberReport: Hashable, Sendable {
    package enum Standing: Hashable, Sendable {
        /// The member belongs to the node's cluster, and `member` has its state.
        case remembered
        /// The member was known before the restart and has not been heard from since. Its state is given as `down`.
        case unheard
        /// The member belongs to a cluster that the node has just left, and is reported with its last known state.
        case leftBehind(cluster: UInt16)
    }

    package var member: Member
    package var standing = Standing.remembered
    /// The start time of its process, advanced slightly for each later generation so that newer generations sort higher. For a member that
    /// does not report its start time, the time it was first seen.
    package var identity = HybridTimestamp.zero
    /// When this node saw it enter its current state, in milliseconds since 1970.
    package var since: Int64?
    /// The round-trip times of the latest probes, newest first.
    package var roundTrips: [Duration] = []
    /// `MemberChanges.Row.roundTripClass`
    package var roundTripClass: Int?
    /// When the two nodes last compared versions, either by the digest in a probe's ack or in a sync session that transferred data.
    package var lastCompared: HybridTimestamp?

    package init(_ member: Member, standing: Standing = .remembered) {
        self.member = member
        self.standing = standing
    }
}
