/// Holds back chunks while a node catches up, so that readers never see a partly applied state.
///
/// A sync server omits cells that later versions have overwritten. A version reduced in this way, or reported as empty, is consistent only
/// together with those later versions. Both therefore wait here until everything that the server had has arrived. They then go to the store
/// in one transaction, together with all other chunks for rows that several versions wrote. If the server is lost before that, its reduced
/// and empty versions are discarded and requested from other peers (`docs/internals/merging.md`, "Catching up").
struct CatchUp: Sendable {
    private struct Part: Sendable {
        var chunk: Chunk
        /// The session that delivered the chunk, while that session is unfinished.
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
    /// All versions of which something is held.
    private(set) var versions: [ActorID: IntervalSet] = [:]
    /// The states of the servers whose finished sessions delivered held chunks.
    private(set) var offers: [PeerState] = []
    /// When the first held chunk arrived.
    private(set) var since = Instant.zero
    /// The limit was exceeded. Until the current sessions end, chunks are merged as they arrive.
    private(set) var isOverflown = false

    init(limits: Limits) {
        chunkLimit = limits.heldChunks
        byteLimit = limits.heldBytes
    }

    var isEmpty: Bool { parts.isEmpty && empties.isEmpty }

    func contains(_ id: ChunkID) -> Bool { !names.isEmpty && names.contains(id) }

    /// - Parameter session: the session that delivered the chunk; nil if broadcast did.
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

    /// True if a limit has been reached.
    var isFull: Bool { parts.count >= chunkLimit || bytes >= byteLimit || empties.count >= chunkLimit }

    /// Stops holding chunks back until `reset`.
    mutating func overflow() { isOverflown = true }

    /// Called when the current sessions have ended.
    mutating func reset() { isOverflown = false }

    /// Records that a session has delivered everything that its server had.
    mutating func settle(_ session: SessionID, offer: PeerState) {
        guard holdsAnything(from: session) else { return }
        offers.append(offer)
        for index in parts.indices where parts[index].session == session { parts[index].session = nil }
        for index in empties.indices where empties[index].session == session { empties[index].session = nil }
    }

    /// Discards the reduced and empty versions of a session that ended early, because the versions that overwrote them may never arrive.
    mutating func abandon(_ session: SessionID) {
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

    /// Removes and returns everything that is held.
    mutating func take() -> VersionGroup {
        defer { (parts, empties, names, bytes, versions, offers) = ([], [], [], 0, [:], []) }
        return VersionGroup(chunks: parts.map(\.chunk), empties: empties.map(\.versions))
    }

    func checkInvariants() {
        precondition(names.count == parts.count, "each chunk is held once")
        precondition(
            parts.isEmpty == (bytes == 0) || parts.allSatisfy(\.chunk.body.isEmpty), "the held byte count must match the held chunks")
    }
}
