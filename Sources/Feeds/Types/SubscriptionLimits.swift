/// The resource limits and timing of subscriptions. A client that reaches a limit gets an error.
public struct SubscriptionLimits: Hashable, Sendable {
    /// The maximum number of distinct subscribed queries.
    public var queries = 20_000
    /// The total memory of all results.
    public var resultBytes = 1 << 30
    /// How many recent changes of a query a client can resume from. Older ones are trimmed periodically.
    public var history: UInt64 = 10_000
    /// The number of rows in one message to a client.
    public var rowsAtOnce = 512
    /// The bytes of logged changes in one message to a client.
    public var changesAtOnce = 256 << 10
    /// A query without subscribers stops being updated after `idleTime`, and is removed after `lifetime`.
    public var idleTime: Duration = .seconds(30)
    public var lifetime: Duration = .seconds(600)
    /// How long one query may use the shared thread. It is then restarted on its own thread.
    public var timeSlice = Duration.milliseconds(20)
    /// How long a turn evaluates queries before it notifies clients. The next turn continues with the rest.
    public var turn = Duration.milliseconds(100)
    /// The time slice of a query after the turn's time is used up.
    public var shortTimeSlice = Duration.milliseconds(1)
    /// How long a query is kept off the shared thread after it has twice far exceeded its time slice.
    public var away = Duration.seconds(600)
    /// The time limit for a run on its own thread. A slower query cannot be subscribed to.
    public var longRun = Duration.seconds(60)
    /// How often a query is retried for lack of memory, disk space or file descriptors. The delay doubles from one second.
    public var tries = 5
    /// The limit in SQLite VM steps, which replaces the time limits in the simulator.
    public var work = 400_000_000
    /// After a full run, the query is delayed by this multiple of its run time.
    public var restFactor = 10
    /// How many queries are remembered as having had a subscription. Beyond it, no new subscription starts at the change id 0.
    package var pastQueries = 100_000
    /// The minimum time between the starts of two rounds of audits, each of which reruns every result in full.
    package var auditInterval = Duration.seconds(30)
    /// A turn starts no further audit once it has spent this time on them.
    package var auditSlice = Duration.milliseconds(4)
    /// After such a slice, audits pause for `auditRestFactor` times as long as they ran, and at least for `auditPause`.
    package var auditRestFactor = 100
    package var auditPause = Duration.milliseconds(500)

    public init() {}
}
