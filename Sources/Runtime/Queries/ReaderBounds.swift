/// What queries, and the reads that other nodes ask for, may take.
public struct ReaderBounds: Hashable, Sendable {
    /// Connections, and threads, at most; at least 2.
    public var connections = 64
    /// Queries that wait for a connection. The next one gets `StoreError.busy`.
    public var waitingQueries = 1_024
    /// Sync reads that wait; the node asks for no more than it serves sessions, this is the last resort.
    var waitingReads = 256
    /// A query whose client takes nothing for so long is ended: an open statement keeps the write-ahead log from being cut.
    public var patience = Duration.seconds(300)
    /// The same while others wait because all connections are taken.
    var pressedPatience = Duration.seconds(5)

    public init() {}

    /// Connections that queries never get.
    var reserved: Int { connections > 4 ? 2 : 1 }
}
