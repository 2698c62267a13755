import PatinaProtocol

/// A member, with what the node has seen of it over time.
package struct MemberReport: Hashable, Sendable {
    package enum Standing: Hashable, Sendable {
        /// It is of the node's cluster, in the state that `member` has.
        case remembered
        /// The last run knew it, and this one has not heard of it: only `member.record` says anything.
        case unheard
        /// It was a member when the node left that cluster a moment ago, and is told as it was then.
        case leftBehind(cluster: UInt16)
    }

    package var member: Member
    package var standing = Standing.remembered
    /// When its process was started, and a little more for each generation since: a later generation has a greater stamp. When it was
    /// first seen, for a member that does not say.
    package var identity = HybridTimestamp.zero
    /// Milliseconds since 1970 at which this node saw it come into its state.
    package var since: Int64?
    /// Of its latest probes, the newest first.
    package var roundTrips: [Duration] = []
    /// `MemberChanges.Row.roundTripClass`
    package var roundTripClass: Int?
    /// When the two last compared what they have: by the digest in the answer to a probe, or by a session that brought something.
    package var lastCompared: HybridTimestamp?

    package init(_ member: Member, standing: Standing = .remembered) {
        self.member = member
        self.standing = standing
    }
}
