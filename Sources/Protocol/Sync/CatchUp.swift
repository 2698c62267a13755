/// What a node that catches up keeps back, so that nobody sees half of it.
///
/// A peer leaves out what later versions have overwritten. What it sends of such a version is whole only together with those, and what it
/// calls empty is so only where they are. So both wait here until all that the peer had has come, and go to the store in one transaction,
/// together with whatever else is about rows that several versions wrote. If the peer is gone before that, what it had left out counts as
/// never heard of, and others are asked for it: `docs/internals/merging.md`, "Catching up".
struct CatchUp: Sendable {
    private struct Part: Sendable {
        var chunk: Chunk
        /// Whose answer it is, while that is not over.
        var session: SessionID?
    }

    private struct Empty: Sendable {
        var versions: EmptyVersions
        var session: SessionID?
    }

    private let chunkLimit: Int
    private let byteLimit: Int
    private var parts: [Part] = []
    private var empties: [Empty] = []
    private var names: Set<ChunkID> = []
    private var bytes = 0
    /// Every version of which something is here.
    private(set) var versions: [ActorID: IntervalSet] = [:]
    /// The states of the servers whose finished sessions brought it.
    private(set) var offers: [PeerState] = []
    /// When the first of it came.
    private(set) var since = Instant.zero
    /// It was more than is kept back. Until the sessions at hand are over, what comes is merged as it comes.
    private(set) var isOverflown = false

    init(limits: Limits) {
        chunkLimit = limits.heldChunks
        byteLimit = limits.heldBytes
    }

    var isEmpty: Bool { parts.isEmpty && empties.isEmpty }

    func contains(_ id: ChunkID) -> Bool { !names.isEmpty && names.contains(id) }

    /// - Parameter session: whose answer the chunk is; nil when broadcast brought it.
    mutating func hold(_ chunk: Chunk, from session: SessionID?, now: Instant) {
        guard names.insert(chunk.id).inserted else { return }
        if isEmpty { since = now }
        parts.append(Part(chunk: chunk, session: session))
        bytes += chunk.body.count
        versions[chunk.id.actor, default: IntervalSet()].insert(chunk.id.version...chunk.id.version)
    }

    mutating func hold(_ empty: EmptyVersions, from session: SessionID, now: Instant) {
        if isEmpty { since = now }
        empties.append(Empty(versions: empty, session: session))
        versions[empty.actor, default: IntervalSet()].insert(empty.versions)
    }

    /// True when nothing more can be kept back.
    var isFull: Bool { parts.count >= chunkLimit || bytes >= byteLimit || empties.count >= chunkLimit }

    /// Nothing is kept back until `reset`.
    mutating func overflow() { isOverflown = true }

    /// The sessions at hand are over.
    mutating func reset() { isOverflown = false }

    /// A session has brought all that its server had.
    mutating func settle(_ session: SessionID, offer: PeerState) {
        guard holdsAnything(from: session) else { return }
        offers.append(offer)
        for index in parts.indices where parts[index].session == session { parts[index].session = nil }
        for index in empties.indices where empties[index].session == session { empties[index].session = nil }
    }

    /// A session ended before its time: what its server left out cannot be accounted for.
    mutating func forsake(_ session: SessionID) {
        guard holdsAnything(from: session) else { return }
        let kept = parts.filter { $0.session != session || $0.chunk.ties != .reduced }
        let rest = empties.filter { $0.session != session }
        (parts, empties, names, bytes, versions) = ([], [], [], 0, [:])
        let since = since
        for part in kept { hold(part.chunk, from: part.session == session ? nil : part.session, now: since) }
        for empty in rest {
            empties.append(empty)
            versions[empty.versions.actor, default: IntervalSet()].insert(empty.versions.versions)
        }
    }

    func holdsAnything(from session: SessionID) -> Bool {
        parts.contains { $0.session == session } || empties.contains { $0.session == session }
    }

    /// Takes everything out.
    mutating func take() -> VersionGroup {
        defer { (parts, empties, names, bytes, versions, offers) = ([], [], [], 0, [:], []) }
        return VersionGroup(chunks: parts.map(\.chunk), empties: empties.map(\.versions))
    }

    func checkInvariants() {
        precondition(names.count == parts.count, "each chunk is held once")
        precondition(parts.isEmpty == (bytes == 0) || parts.allSatisfy(\.chunk.body.isEmpty), "the bytes held are those of chunks")
    }
}
