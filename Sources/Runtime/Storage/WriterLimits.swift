import PatinaHost

/// The limits of the writer's queues and of group commits.
public struct WriterLimits: Hashable, Sendable {
    /// Local transactions that may wait. Further ones fail with `StoreError.busy`.
    public var local = 1_024
    /// Store tasks that may wait. This is a last resort, since the node has tighter limits.
    var operations = 4_096
    /// Local transactions that may run in a row while a merge waits. Without this limit, busy clients would starve replication.
    var localStreak = 16
    var group = CommitSchedule.Limits()
    /// How long a local transaction may block other writes, including merges, whatever its own timeout; nil for no limit. It may run longer
    /// while nothing else waits.
    public var turn: Duration? = .seconds(60)

    public init() {}
}
