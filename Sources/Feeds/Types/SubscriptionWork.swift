/// Counters for the work of keeping results up to date.
public struct SubscriptionWork: Hashable, Sendable {
    /// Full runs, including first runs.
    public var wholeRuns = 0
    /// Runs over some partitions only.
    public var partialRuns = 0
    public var changes = 0
    /// Comparisons of a result with a full run, which `wholeRuns` does not count.
    package var audits = 0
    /// The audits that found a difference.
    package var repairs = 0

    public init() {}

    public static func += (left: inout SubscriptionWork, right: SubscriptionWork) {
        left.wholeRuns += right.wholeRuns
        left.partialRuns += right.partialRuns
        left.changes += right.changes
        left.audits += right.audits
        left.repairs += right.repairs
    }
}
