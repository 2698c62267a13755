/// The topology, fan-out and timeouts with which changes are broadcast to the cluster.
public struct BroadcastConfiguration: Hashable, Sendable {
    /// How the receivers of a chunk are chosen. All nodes of a cluster should use the same kind. Mixing them causes duplicates, but never
    /// loses a change.
    public var kind: Kind = .trees
    /// The kind of trees, if `kind` is `.trees`. The non-default shapes are baselines for measurements.
    public var shape: Shape = .regions
    /// The number of regional trees that carry each chunk: 1 or 2. The second doubles the traffic and saves the round trip of a repair.
    public var trees = 2
    /// For trees, the number of children per node, at least 2; clusters of up to twice this size are reached directly. For flooding, the
    /// number of random members that a new chunk is pushed to.
    public var fanout = 8
    /// How long announcements are collected before they are sent.
    public var announceInterval: Duration = .milliseconds(50)
    /// The maximum time that a node waits for an announced chunk before it requests it. In the regional trees it waits one round trip. A
    /// value below the spread of the path latencies causes requests for chunks that are still in flight.
    public var graftDelay: Duration = .milliseconds(200)
    /// How long to wait for the response to a graft before asking the next announcer.
    public var graftTimeout: Duration = .milliseconds(500)
    /// How many announcers are asked for a chunk, and how many further members are given an assignment, before the chunk is left to sync.
    public var graftAttempts = 3
    /// How long a chunk is cached to answer grafts, unless the cache's limits evict it sooner.
    public var cacheLifetime: Duration = .seconds(15)
    /// The size at which a message with several chunks is split. A larger chunk is sent alone.
    public var messageBytes = 256 * 1_024
    /// The number of hops after which a chunk is no longer forwarded. This guards against loops while member lists differ.
    public var hopLimit: UInt64 = 32

    public init() {}

    /// The configuration with every invalid value replaced by the nearest valid one.
    var validated: BroadcastConfiguration {
        var result = self
        // With a fan-out of 1 the tree would be a chain, longer than the hop limit.
        result.fanout = max(fanout, kind == .trees ? 2 : 1)
        result.trees = min(max(trees, 1), 2)
        result.announceInterval = max(announceInterval, .zero)
        result.graftDelay = max(graftDelay, .zero)
        result.graftTimeout = max(graftTimeout, .milliseconds(1))
        return result
    }

    public enum Kind: UInt8, Hashable, Sendable, CaseIterable {
        /// Push down trees of the configured `Shape`, and repair losses lazily.
        case trees
        /// The baseline: push each new chunk once to random members ("infect and die"; Demers et al., 1987).
        case flood
    }

    public enum Shape: UInt8, Hashable, Sendable, CaseIterable {
        /// Send directly to every region, then within each (`docs/internals/broadcast.md`). Behaves like `ring` in a small cluster and
        /// towards older releases.
        case regions
        /// Push chunks down one tree per origin, ignoring regions, and announcements down a second one.
        case ring
        /// Plumtree: one tree for all origins, learnt from duplicates.
        case learnt
    }
}
