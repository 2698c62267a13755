/// Chunks and empty versions that are held back from the store.
struct HeldChunks: Sendable {
    private(set) var chunks: [Chunk] = []
    private(set) var empties: [EmptyVersions] = []
    private(set) var versions = ReceivedVersions()
    private(set) var bytes = 0
    /// When the first of them arrived; nil if there are none.
    private(set) var since: Instant?

    var isEmpty: Bool { since == nil }

    mutating func append(_ chunk: Chunk, now: Instant) {
        since = since ?? now
        chunks.append(chunk)
        bytes += chunk.body.count
        versions.insert(chunk.id)
    }

    mutating func append(_ empty: EmptyVersions, now: Instant) {
        since = since ?? now
        empties.append(empty)
        versions.insert(empty.versions, of: empty.actor)
    }

    mutating func append(_ other: HeldChunks) {
        guard let begun = other.since else { return }
        guard let since else {
            self = other
            return
        }
        self.since = min(since, begun)
        chunks += other.chunks
        empties += other.empties
        bytes += other.bytes
        versions.insert(other.versions)
    }
}

/// What one server has delivered that is correct only together with the rest of its versions.
struct HeldGroup: Sendable {
    enum Phase: Hashable, Sendable {
        /// A session is fetching the rest.
        case open
        /// The session ended early. The group waits for a session that takes it over.
        case suspended
        /// Everything has arrived. The independent chunks are stored or refused once the apply queue has advanced this far.
        case landing(UInt64)
        /// The group is released as soon as the groups that hold some of its required versions are.
        case settled
    }

    let session: SessionID
    let server: ActorID
    /// The versions that the server has merged and this node had not, including those that are deferred here.
    var required: VersionSets
    let openedAt: Instant
    /// When a session last made progress with the group.
    var progressAt: Instant
    var phase = Phase.open
    var content = HeldChunks()
    /// How much of `content` came in finished responses. Only the end of a response names the versions that the server merged while it
    /// responded, so `required` may lack the versions that overwrote the rest.
    var confirmed = (chunks: 0, empties: 0)
    /// The server has more than a few versions that are missing here.
    var isFar = false
    /// Broadcasts wait for the group, if they may change its rows.
    var holdsBroadcasts = false
    /// The missing versions did not fit in one response.
    var isLong = false
    /// The session also fetches the versions that other groups hold, so that it does not depend on them.
    var isSelfContained = false
    /// The server gained versions faster than the session could fetch them, so some of `required` were never requested.
    var isOutrun = false
    /// Another group has discarded versions that the session may have skipped.
    var needsRecheck = false
    /// The state of a suspended group, as of the last round: other groups no longer wait for a stalled one, and nothing waits for a
    /// dormant one.
    var isStalled = false
    var isDormant = false
    var isServerDown = false

    var isUnfinished: Bool { phase == .open || phase == .suspended }

    /// The content without the reduced and empty versions of an unfinished response.
    var confirmedContent: HeldChunks {
        guard let since = content.since, confirmed != (content.chunks.count, content.empties.count) else { return content }
        var result = HeldChunks()
        for (index, chunk) in content.chunks.enumerated() where index < confirmed.chunks || chunk.ties != .reduced {
            result.append(chunk, now: since)
        }
        for empty in content.empties.prefix(confirmed.empties) { result.append(empty, now: since) }
        return result
    }

    mutating func confirm() { confirmed = (content.chunks.count, content.empties.count) }

    /// The number of required versions that are not stored. Saturates.
    func missingVersions(_ ledger: VersionLedger) -> UInt64 {
        required.reduce(0) { $0 + min(ledger.lacking($1.value, of: $1.key).count, .max - $0) }
    }

    /// Whether the group still waits for versions other than these.
    func awaitsMore(than versions: VersionSets, _ ledger: VersionLedger) -> Bool {
        required.contains { actor, wanted in
            !content.versions.lacking(ledger.lacking(wanted, of: actor), of: actor).subtracting(versions[actor] ?? IntervalSet()).isEmpty
        }
    }

    /// Takes into account what other servers have delivered since the group stalled.
    mutating func forgetStoredVersions(few: UInt64, _ ledger: VersionLedger) {
        if missingVersions(ledger) <= few { (isFar, holdsBroadcasts) = (false, false) }
        guard content.versions.all.allSatisfy({ ledger.lacking($0.value, of: $0.key).isEmpty }) else { return }
        content = HeldChunks()
        confirm()
    }

    /// Whether this group relies on versions that another one holds.
    func depends(on other: HeldChunks) -> Bool {
        !isSelfContained && !other.isEmpty
            && other.versions.all.contains { actor, versions in
                required[actor].map { !content.versions.lacking($0, of: actor).intersection(versions).isEmpty } ?? false
            }
    }
}
