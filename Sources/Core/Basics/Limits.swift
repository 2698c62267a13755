/// The resource limits of the protocol. Whenever reaching one drops something, the node reports `Measurement.dropped`.
public struct Limits: Hashable, Sendable {
    /// The maximum payload of a datagram. QUIC guarantees 1,200 bytes of UDP payload, and its headers take about 40.
    public var datagramBytes = 1_150
    /// The target size of a chunk's row data. A single larger cell makes a larger chunk.
    public var chunkBytes = 16 * 1_024
    /// The maximum size of a message or frame. Larger ones are rejected without being read.
    public var messageBytes = 16 * 1_024 * 1_024
    /// The maximum size of a value that a local transaction may write, so that its chunk fits in a message.
    public var valueBytes = 15 * 1_024 * 1_024
    /// The maximum number of members tracked, including those that are down.
    public var members = 20_000
    /// The maximum number of members persisted for rejoining after a restart. A larger cluster is sampled.
    public var savedMembers = 128
    /// The maximum number of concurrent indirect probes for other members. Further requests get an immediate negative acknowledgement.
    public var relayedProbes = 1_024
    /// The maximum number of chunks in the apply queue. Further chunks are dropped, and sync fetches them later.
    public var pendingChunks = 20_000
    /// The maximum total size of the chunks in the apply queue.
    public var pendingBytes = 64 * 1_024 * 1_024
    /// The maximum number and total size of the chunks that are cached to answer grafts.
    public var cachedChunks = 4_096
    public var cachedBytes = 32 * 1_024 * 1_024
    /// The maximum total size of the chunks of large transactions that are kept for peers to pull. Sync delivers the rest.
    public var offeredBytes = 64 * 1_024 * 1_024
    /// The maximum number of chunk IDs in one announcement.
    public var announcedChunks = 256
    /// The maximum number of announced chunks that the node waits for.
    public var missingChunks = 4_096
    /// The maximum number of concurrent sync sessions as a server, and as a client.
    public var servedSessions = 3
    public var ownSessions = 2
    /// The maximum size of the chunks in the response to one sync request.
    public var syncRequestBytes = 1_024 * 1_024
    /// The maximum number of version ranges in one sync request.
    public var syncRequestRanges = 128
    /// The maximum number and total size of the chunks that a node holds back while catching up, so that it can merge them together. Beyond
    /// this, chunks are merged as they arrive.
    public var heldChunks = 65_536
    public var heldBytes = 32 * 1_024 * 1_024
    /// The maximum number and total size of deferred versions, which wait for a schema change. Further ones are refused, and sync fetches
    /// them later.
    public var waitingVersions = 4_096
    public var waitingBytes = 64 * 1_024 * 1_024
    /// The maximum number of chunks in one store operation.
    public var applyBatchChunks = 512

    public init() {}
}
