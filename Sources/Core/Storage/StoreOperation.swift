/// Storage work that a node requests. The engine (the simulator or the runtime) reports the result as `Event.stored` with the same token.
public enum StoreOperation: Hashable, Sendable {
    /// Merges or buffers chunks from peers and records empty versions, in one transaction.
    case apply(chunks: [Chunk], empties: [EmptyVersions])
    /// Reads versions for a peer that is syncing.
    case read(ReadRequest)
    /// Replaces the persisted member list, from which a restarted node finds its peers.
    case saveMembers([MemberRecord])
}

/// Matches a `StoreResult` to its operation. Never reused within a node's run.
public struct StoreToken: Hashable, Sendable, Comparable {
    public let number: UInt64
    public init(_ number: UInt64) { self.number = number }
    public static func < (left: StoreToken, right: StoreToken) -> Bool { left.number < right.number }
}

/// A request to read the versions that a peer lacks, with a limit on the size of the response.
public struct ReadRequest: Hashable, Sendable {
    public var wants: [Want]
    /// Stop before the chunk that would exceed this many body bytes, but send at least one.
    public var byteLimit: Int
    /// Serves only complete versions that wrote to built-in tables. One that also wrote to other tables becomes a chunk without a body.
    package var selectsBuiltIns = false
    /// Set only in the public form of a task that `StoreOperation` has no case for.
    var enclosed: EnclosedTask?

    public init(wants: [Want], byteLimit: Int) {
        self.wants = wants
        self.byteLimit = byteLimit
    }

    /// Some versions, or part of one version. Wants are served in order, and within a want the highest version comes first.
    public enum Want: Hashable, Sendable {
        case versions(ActorID, ClosedRange<UInt64>)
        case sequences(ActorID, version: UInt64, IntervalSet)
    }
}

/// The outcome of a `StoreOperation`.
public enum StoreResult: Hashable, Sendable {
    /// The transaction committed. The node applies `changes` to its ledger. The `refused` chunks were malformed or do not fit the schema;
    /// they stay unknown and may be offered again.
    case applied(changes: [LedgerChange], refused: [RefusedChunk])
    /// Chunks and empty versions for the peer. `remaining` did not fit the byte limit.
    case read(chunks: [Chunk], empties: [EmptyVersions], remaining: [ReadRequest.Want])
    case savedMembers
    /// The operation had no effect. The node may retry it.
    case failed(reason: String)
}

/// A chunk that the store refused to merge, and the reason.
public struct RefusedChunk: Hashable, Sendable {
    /// What the node needs to know about a refusal. The raw values are written to event logs.
    package enum Cause: UInt8, Hashable, Sendable {
        /// The chunk is requested again after growing pauses.
        case other = 0
        /// The chunk has to wait for a schema or a paused table, and no more chunks are kept. It is requested again when that changes.
        case deferralLimit = 1
        /// The peer had dropped columns that the chunk should have included. Another peer may have them; otherwise the store accepts the
        /// chunk as it is after 30 seconds.
        case incomplete = 2
        /// The chunk changes a row whose tombstone may have been removed. It is requested again after growing pauses.
        case forgottenDeletion = 3
        /// Merging the version crashed the process. It is requested again after `StoreUpdate.mayAcceptRefused`.
        case quarantined = 4
        /// The sender has paused one of the chunk's tables, and this node has not learned of the pause yet.
        case unknownPause = 5
    }

    public var id: ChunkID
    /// The reason as a message, for display only. No code depends on its wording.
    public var reason: String
    package var cause: Cause

    public init(id: ChunkID, reason: String) { self.init(id: id, reason: reason, cause: .other) }

    package init(id: ChunkID, reason: String, cause: Cause) {
        self.id = id
        self.reason = reason
        self.cause = cause
    }

    /// False for an incomplete chunk, which has no cells that could have overwritten others.
    package var mayHaveOverwritten: Bool { cause != .incomplete }
}
