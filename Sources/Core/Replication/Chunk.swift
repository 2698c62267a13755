/// The unit of replication: the cells of one transaction (a *version*) whose sequence numbers lie in a range.
///
/// A transaction that fits in a message is a single chunk with `sequences == 0...lastSequence`. The body is a `Changeset` encoded by
/// `ChangesetCodec`. Only the store decodes it; everything else forwards it unchanged. A chunk may hold fewer cells than its range
/// suggests, or none, because cells that later versions have overwritten are not sent.
public struct Chunk: Hashable, Sendable {
    public var id: ChunkID
    public var timestamp: HybridTimestamp
    public var body: [UInt8]
    /// Set by a peer that reads the chunk from its database. It has no meaning in a chunk that comes straight from its writer.
    public var ties: ChunkTies
    /// The peer that read the chunk lacks the insert of a row that this version updates, so its response cannot contain that insert.
    package var lacksInserts = false
    /// Set only in a reduced chunk on its way to the store.
    package var overwriters: Overwriters?

    public init(id: ChunkID, timestamp: HybridTimestamp, body: [UInt8], ties: ChunkTies = .none) {
        self.id = id
        self.timestamp = timestamp
        self.body = body
        self.ties = ties
    }

    /// A chunk without ties.
    public init(id: ChunkID, timestamp: HybridTimestamp, body: [UInt8]) { self.init(id: id, timestamp: timestamp, body: body, ties: .none) }

    /// A chunk that differs only in its body.
    package func with(body: [UInt8]) -> Chunk {
        var chunk = self
        chunk.body = body
        return chunk
    }
}

/// How the rows of a chunk depend on other versions (`docs/internals/anti-entropy.md`, "Catching up").
public enum ChunkTies: UInt8, Hashable, Sendable {
    /// The version inserted its rows, and no other version has changed them.
    case none = 0
    /// Other versions have written the same rows, but the chunk still has all its cells.
    case shared = 1
    /// Cells that later versions overwrote were left out. The chunk is consistent only together with those versions.
    case reduced = 2
}

/// The versions that may have overwritten the cells which a server left out. The store commits the rest only together with them. It is
/// boxed, so that it adds only one word to a chunk.
package indirect enum Overwriters: Hashable, Sendable {
    case among(VersionSets)
}

/// Identifies a chunk by actor, version and range of sequence numbers. Each actor's versions count from 1, and each version's sequence
/// numbers from 0.
public struct ChunkID: Hashable, Sendable, Comparable, CustomStringConvertible {
    public let actor: ActorID
    public let version: UInt64
    public let sequences: ClosedRange<UInt64>
    /// The last sequence number of the whole version, so that a receiver knows when it is complete.
    public let lastSequence: UInt64

    /// Nil unless `version >= 1` and `sequences` ends at or before `lastSequence`.
    @inlinable
    public init?(actor: ActorID, version: UInt64, sequences: ClosedRange<UInt64>, lastSequence: UInt64) {
        guard version >= 1, sequences.upperBound <= lastSequence else { return nil }
        self.actor = actor
        self.version = version
        self.sequences = sequences
        self.lastSequence = lastSequence
    }

    /// True when the chunk is the whole version.
    @inlinable
    public var isComplete: Bool { sequences == 0...lastSequence }

    @inlinable
    public static func == (left: ChunkID, right: ChunkID) -> Bool {
        left.version == right.version && left.actor == right.actor && left.sequences == right.sequences
            && left.lastSequence == right.lastSequence
    }

    @inlinable
    public static func < (left: ChunkID, right: ChunkID) -> Bool {
        if left.actor != right.actor { return left.actor < right.actor }
        return (left.version, left.sequences.lowerBound, left.sequences.upperBound, left.lastSequence)
            < (right.version, right.sequences.lowerBound, right.sequences.upperBound, right.lastSequence)
    }

    public var description: String { "\(actor)/\(version)[\(sequences.lowerBound)-\(sequences.upperBound) of \(lastSequence)]" }
}

/// A range of versions that have no cells left, because later versions overwrote them all or because nothing was written.
public struct EmptyVersions: Hashable, Sendable {
    public var actor: ActorID
    public var versions: ClosedRange<UInt64>
    /// Set only on the way to the store.
    package var overwriters: Overwriters?

    public init(actor: ActorID, versions: ClosedRange<UInt64>) {
        self.actor = actor
        self.versions = versions
    }
}

extension ChunkID {
    @inlinable
    public func _rawHashValue(seed: Int) -> Int { Int(truncatingIfNeeded: mixed(digest ^ UInt64(truncatingIfNeeded: seed))) }

    /// A hash that is the same in every process.
    @inlinable
    package var digest: UInt64 {
        mixed(mixed(mixed(actor.high ^ version) ^ actor.low) ^ sequences.lowerBound ^ sequences.upperBound.rotated(by: 32))
    }
}
