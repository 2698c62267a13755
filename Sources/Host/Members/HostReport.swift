import PatinaProtocol

/// A member as the status page shows it: this node's observations combined with the member's own health report.
package struct HostReport: Hashable, Sendable {
    package var member: MemberReport
    package var isSelf = false
    /// It is not present, and has a successor.
    package var isReplaced = false
    /// When this node last learned, directly or through gossip, that the member was alive, in milliseconds since 1970. For a member that is
    /// not suspected this is the current time.
    package var lastHeard: Int64?
    /// Nil until the first report arrives, and for releases that send none. A remote member's report may have truncated texts and omit its
    /// last problems, and never includes `HealthProblem.Kind.cutOff`.
    package var condition: NodeHealth?
    /// When the report arrived, in milliseconds since 1970 on this node's clock. Members report only when something changes.
    package var reportedAt: Int64?
    /// The member's replication lag over the last two minutes, by origin of the writes; empty if it has not been reported.
    package var lags: [ArrivalLag] = []
    /// Local node only: the writes received since it started, by region.
    package var lagTotals: [String: LagTotal] = [:]
    /// Local node only: what currently prevents it from reaching members, one sentence each. Its other `HealthProblem.Kind.cutOff` problems
    /// concern members that are down, or have already cleared.
    package var obstacles: [String] = []
    /// Local node only: it has been removed from the cluster, which is then its only obstacle.
    package var isRemoved = false

    package init(_ member: MemberReport) { self.member = member }
}

/// The count and total replication lag of a set of writes, for a Prometheus summary.
package struct LagTotal: Hashable, Sendable {
    package var count: UInt64
    package var sum: Duration

    package init(count: UInt64 = 0, sum: Duration = .zero) { (self.count, self.sum) = (count, sum) }

    package mutating func add(_ other: LagTotal) { (count, sum) = (count &+ other.count, sum + other.sum) }
}

extension NodeHealth {
    /// The reported problems. A kind that only a newer release knows becomes `other`.
    package var healthProblems: [HealthProblem] {
        get {
            problems.map {
                HealthProblem(.init(rawValue: $0.kind) ?? .other, $0.text, since: $0.since > 0 ? Int64(clamping: $0.since) : nil)
            }
        }
        set { problems = newValue.map { Problem(kind: $0.kind.rawValue, text: $0.text, since: UInt64(clamping: $0.since ?? 0)) } }
    }
}
