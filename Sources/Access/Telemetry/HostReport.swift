import PatinaProtocol

/// A member as an operator sees it: what this node has seen of it, and what it has said of itself.
package struct HostReport: Hashable, Sendable {
    package var member: MemberReport
    package var isSelf = false
    /// When this node last heard from it or, by way of others, of its being alive, in milliseconds since 1970: now, for a member
    /// that nobody suspects.
    package var lastHeard: Int64?
    /// Nil for a build that does not tell, and before it has. Of another member texts may be cut short and the last problems left out;
    /// those of `HealthProblem.Kind.cutOff` are not told.
    package var condition: MemberCondition?
    /// When the member said that, in milliseconds since 1970 by this node's clock. It says nothing while nothing changes.
    package var toldAt: Int64?
    /// How long writes took to get to it over the last two minutes, by where they were made; empty where it has not told.
    package var lags: [ArrivalLag] = []
    /// Of this node: the writes that have arrived since its start, by region.
    package var lagTotals: [String: LagTotal] = [:]
    /// Of this node: what stands between it and members now, a sentence each. Its other troubles of `HealthProblem.Kind.cutOff` are about
    /// members that are down, or are over.
    package var obstacles: [String] = []

    package init(_ member: MemberReport) { self.member = member }
}

/// A number of writes, and the sum of the times that they took to arrive.
package struct LagTotal: Hashable, Sendable {
    package var count: UInt64
    package var sum: Duration

    package init(count: UInt64 = 0, sum: Duration = .zero) { (self.count, self.sum) = (count, sum) }

    package mutating func add(_ other: LagTotal) { (count, sum) = (count &+ other.count, sum + other.sum) }
}

extension MemberCondition {
    /// Its problems. A kind of a later build is `other`.
    package var healthProblems: [HealthProblem] {
        get {
            problems.map {
                HealthProblem(.init(rawValue: $0.kind) ?? .other, $0.text, since: $0.since > 0 ? Int64(clamping: $0.since) : nil)
            }
        }
        set { problems = newValue.map { Problem(kind: $0.kind.rawValue, text: $0.text, since: UInt64(clamping: $0.since ?? 0)) } }
    }
}
