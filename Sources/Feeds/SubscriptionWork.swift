/// What keeping results up to date has cost.
public struct SubscriptionWork: Hashable, Sendable {
    /// Queries that ran for all of their result, the first time included.
    public var wholeRuns = 0
    /// Queries that ran for some partitions.
    public var partialRuns = 0
    public var changes = 0

    public init() {}

    public static func += (left: inout SubscriptionWork, right: SubscriptionWork) {
        left.wholeRuns += right.wholeRuns
        left.partialRuns += right.partialRuns
        left.changes += right.changes
    }
}
