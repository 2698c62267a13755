/// What may wait for the writer, and keep others waiting.
public struct WriterBounds: Hashable, Sendable {
    /// Local transactions that wait. The next one gets `StoreError.busy`.
    public var local = 1_024
    /// Operations of the node, which keeps its own, tighter bounds; this one is the last resort.
    var operations = 4_096
    /// Local transactions that run in a row while a merge waits. Without it, busy clients would keep a node from hearing of others.
    var localStreak = 16
    /// Local transactions that share one commit. The first has to wait for the last one's answer, and a merge for all of them.
    var group = 64
    /// No transaction joins a group that began so long ago.
    var groupDuration = Duration.milliseconds(20)
    /// How long a local transaction may keep others from writing, merges included, whatever its own timeout; nil: as long as it needs.
    /// While nobody else wants to write it goes on.
    public var turn: Duration? = .seconds(60)

    public init() {}
}
