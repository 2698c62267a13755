/// The limits of the reader pool, which serves client queries and peers' sync reads.
public struct ReaderLimits: Hashable, Sendable {
    /// The maximum number of connections and of threads. At least 2.
    public var connections = 64
    /// Queries that wait for a connection. The next one gets `StoreError.busy`.
    public var waitingQueries = 1_024
    /// Sync reads that may wait. This is a last resort, since the node issues at most one per served session.
    var waitingReads = 256
    /// A query whose client reads nothing for this long is cancelled, because an open statement prevents WAL checkpoints.
    public var idleTimeout = Duration.seconds(300)
    /// The same timeout while other queries wait for a connection.
    var contendedIdleTimeout = Duration.seconds(5)

    public init() {}

    /// The connections reserved for sync reads.
    var reserved: Int { connections > 4 ? 2 : 1 }
}
