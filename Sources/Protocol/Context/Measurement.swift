/// Numbers for dashboards and reports. The same schema in simulation and in production.
public enum Measurement: Hashable, Sendable {
    case sent(MessageClass, bytes: Int)
    case received(MessageClass, bytes: Int)
    /// A chunk arrived that was known, or already waiting for the store.
    case duplicate(ChunkID)
    /// A chunk arrived that was new, after this many hops (1 = from its origin).
    case delivered(ChunkID, hops: UInt64)
    /// A bound of `Limits` was reached and something was dropped.
    case dropped(Bound)
    /// A probe was acknowledged after this long.
    case probed(ActorID, roundTrip: Duration)
    /// A sync session ended, having brought this many versions or pieces of versions.
    case synced(with: ActorID, chunks: Int, bytes: Int)
    /// A field or kind of a later wire version was skipped.
    case skipped(MessageClass)
    /// Something of another cluster arrived and was ignored.
    case foreignCluster
    /// Peers were told of this many chunks by announcement.
    case announced(chunks: Int)
    /// An announcer was asked for this many chunks that the tree had not brought in time.
    case graftSent(chunks: Int)
    /// Nobody who announced these chunks delivered them; sync will.
    case leftToSync(chunks: Int)
    /// A chunk that was new came in answer to a graft.
    case repaired(ChunkID)
    /// A server was full and told us to come back later.
    case syncRefused(by: ActorID)
    /// Chaos struck at the point with this number; in simulations only.
    case chaos(point: UInt8)

    /// What a message is for. `unknown` is a kind of a later build.
    public enum MessageClass: UInt8, Hashable, Sendable, CaseIterable { case membership, broadcast, sync, unknown }

    /// Which bound of `Limits` was reached.
    public enum Bound: UInt8, Hashable, Sendable, CaseIterable {
        case members, pendingChunks, pendingBytes, cachedChunks, announcedChunks, missingChunks, servedSessions, messageBytes
        case confirmations
    }
}
