/// A sample that a node emits for metrics and reports. The simulator and the agent use the same ones.
public enum Measurement: Hashable, Sendable {
    case sent(MessageClass, bytes: Int)
    case received(MessageClass, bytes: Int)
    /// A chunk arrived that was already stored or in the apply queue.
    case duplicate(ChunkID)
    /// A new chunk arrived after this many hops (1 means directly from its origin).
    case delivered(ChunkID, hops: UInt64)
    /// A bound of `Limits` was reached and something was dropped.
    case dropped(Bound)
    /// A probe was acknowledged after this long.
    case probed(ActorID, roundTrip: Duration)
    /// A sync session ended after fetching this many chunks.
    case synced(with: ActorID, chunks: Int, bytes: Int)
    /// A field or kind of a later wire version was skipped.
    case skipped(MessageClass)
    /// Something of another cluster arrived and was ignored.
    case foreignCluster
    /// This many chunks were announced to a peer.
    case announced(chunks: Int)
    /// This many announced chunks did not arrive in time and were requested from the announcer.
    case graftSent(chunks: Int)
    /// Broadcast gave up on this many chunks; sync will fetch them.
    case leftToSync(chunks: Int)
    /// A new chunk arrived in response to a graft.
    case repaired(ChunkID)
    /// A sync server was busy and asked this node to retry later.
    case syncRefused(by: ActorID)
    /// The chaos point with this number fired. This happens only in simulations.
    case chaos(point: UInt8)

    /// The protocol that a message belongs to. `unknown` is a kind from a newer release.
    public enum MessageClass: UInt8, Hashable, Sendable, CaseIterable { case membership, broadcast, sync, unknown }

    /// Which bound of `Limits` was reached.
    public enum Bound: UInt8, Hashable, Sendable, CaseIterable {
        case members, pendingChunks, pendingBytes, cachedChunks, announcedChunks, missingChunks, servedSessions, messageBytes
        case confirmations
    }
}
