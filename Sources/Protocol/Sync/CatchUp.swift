/// Holds back chunks while a node catches up, so that readers never see a partly applied state.
///
/// A sync server omits cells that later versions have overwritten. A version reduced in this way, or reported as empty, is consistent only
/// together with those later versions. Both therefore wait in a `HeldGroup`, with all other chunks for rows that several versions wrote,
/// until everything that the server had has arrived. They then go to the store in one transaction.
///
/// A group outlives its session. Any session whose server has the group's missing versions takes it over, so a broken session loses
/// nothing. If no server has them, the group is never merged, and its versions are fetched from other peers
/// (`docs/internals/anti-entropy.md`, "Catching up").
struct CatchUp: Sendable {
    /// What goes to the store in one transaction.
    struct Release {
        var content = HeldChunks()
        /// The versions that may have overwritten a part of it.
        var required = VersionSets()
        /// The same for *split* groups, which could not wait until all of those had arrived.
        var requiredBySplit = VersionSets()
        /// The servers that have nothing more for this node.
        var finished: [ActorID] = []
    }

    /// More groups than this count as an overflow.
    static let groupLimit = 64
    /// How long broadcast chunks and readiness wait for a suspended group.
    static let dormantAfter = Duration.seconds(30)
    /// After a short absence from a cluster with many writers, a node lacks a few versions of each. It holds back no broadcasts for those
    /// unless it needs longer than this, because every restart would otherwise delay all writes by several round trips.
    static let briefTime = Duration.seconds(1)
    /// How long a suspended group is kept.
    static let expiry = Duration.seconds(600)
    /// A session fetches up to this many bytes a second time rather than wait for a long transfer from another server. If that server is
    /// much slower, it repeats any amount.
    static let duplicateBytes = 128 * 1_024

    private let chunkLimit: Int
    private let byteLimit: Int
    private let stallTimeout: Duration
    private(set) var groups: [HeldGroup] = []
    /// Chunks from broadcast. They have all their cells, but may change rows that are still missing.
    private(set) var broadcast = HeldChunks()
    /// Something may have become releasable since the last call of `takeWhole`.
    private var needsReview = false
    /// The limit was exceeded. Until the current sessions end, chunks are merged as they arrive.
    private(set) var isOverflown = false
    /// A group has ever overflowed or been outrun.
    private(set) var hasSplitGroups = false

    init(limits: Limits, stallTimeout: Duration) {
        chunkLimit = limits.heldChunks
        byteLimit = limits.heldBytes
        self.stallTimeout = stallTimeout
    }

    // MARK: Queries

    @inline(__always) var isIdle: Bool { groups.isEmpty && broadcast.isEmpty }
    /// True if nothing is held, apart from dormant groups.
    var isEmpty: Bool { broadcast.isEmpty && groups.allSatisfy { $0.isDormant || $0.content.isEmpty } }
    /// When the first chunk that is held arrived.
    var since: Instant { (groups.filter { !$0.isDormant }.map(\.content.since) + [broadcast.since]).compactMap { $0 }.min() ?? .zero }
    var bytes: Int { groups.reduce(broadcast.bytes) { $0 + $1.content.bytes } }

    /// True while rows that a live peer has are held back, or are the subject of a long transfer.
    var isUnderway: Bool {
        !broadcast.isEmpty || groups.contains { !$0.isDormant && !$0.isServerDown && ($0.isFar || $0.isLong || !$0.content.isEmpty) }
    }

    /// True if a limit has been reached.
    var isFull: Bool {
        bytes >= byteLimit || groups.count >= Self.groupLimit
            || groups.reduce(broadcast.chunks.count) { $0 + $1.content.chunks.count } >= chunkLimit
            || groups.reduce(0) { $0 + $1.content.empties.count } >= chunkLimit
    }

    /// The servers whose sessions ended early a moment ago.
    var interruptedServers: [ActorID] { groups.filter { $0.phase == .suspended && !$0.isStalled }.map(\.server) }

    func contains(_ id: ChunkID) -> Bool { broadcast.versions.contains(id) || groups.contains { $0.content.versions.contains(id) } }

    func holdsAnything(from session: SessionID) -> Bool { index(of: session).map { !groups[$0].content.isEmpty } ?? false }

    /// The held versions that a session need not request.
    func versions(skippedBy session: SessionID) -> [ReceivedVersions] {
        let own = index(of: session).map { groups[$0] }
        let held = own?.isSelfContained == true ? groups.filter { $0.session == session } : groups
        return (held.map(\.content.versions) + [broadcast.versions]).filter { !$0.isEmpty }
    }

    /// Whether a chunk from broadcast may change rows that are still being fetched.
    ///
    /// - Parameter isStarting: the node has not caught up since its start, so any row may be missing. Afterwards, only the earlier versions
    ///   of the chunk's own actor count, so that a slow server does not delay the writes of others.
    func awaitsHistory(of actor: ActorID, before version: UInt64, isStarting: Bool, _ ledger: VersionLedger) -> Bool {
        groups.contains { group in
            guard group.holdsBroadcasts, !group.isDormant else { return false }
            return isStarting || group.required[actor].flatMap { ledger.lacking($0, of: actor).min }.map { $0 < version } ?? false
        }
    }

    private func index(of session: SessionID) -> Int? { groups.firstIndex { $0.session == session && $0.phase == .open } }

    // MARK: A session

    /// Starts a session's group, and lets it take over suspended groups.
    mutating func open(
        _ session: SessionID, with server: ActorID, offer: PeerState, needs: [ActorNeeds], ledger: VersionLedger, now: Instant
    ) {
        guard !needs.isEmpty || !isIdle else { return }
        groups.append(HeldGroup(session: session, server: server, required: VersionSets(), openedAt: now, progressAt: now))
        require(offer, at: groups.count - 1, ledger)
        adopt(into: session, ledger)
    }

    /// A version that the server has only in part has overwritten nothing there.
    private mutating func require(_ state: PeerState, at index: Int, _ ledger: VersionLedger) {
        var merged = VersionSets()
        for each in state.actors { merged.insert(state.complete(of: each.actor), of: each.actor) }
        groups[index].required.insert(ledger.unapplied(among: merged))
    }

    /// Records whether the session lacks more than `few` versions, and returns that.
    ///
    /// - Parameter history: broadcasts are held back at once if one actor lacks more versions than this, and otherwise after `briefTime`.
    mutating func judgeDistance(of session: SessionID, few: UInt64, history: UInt64, _ ledger: VersionLedger) -> Bool {
        guard let index = index(of: session) else { return false }
        guard groups[index].missingVersions(ledger) > few else { return groups[index].isFar }
        groups[index].isFar = true
        if groups[index].required.contains(where: { ledger.lacking($0.value, of: $0.key).count > history }) {
            groups[index].holdsBroadcasts = true
        }
        return true
    }

    /// - Parameter session: the session that delivered the chunk; nil if broadcast did.
    mutating func hold(_ chunk: Chunk, from session: SessionID?, now: Instant) {
        guard let session else { return broadcast.append(chunk, now: now) }
        if let index = index(of: session) { groups[index].content.append(chunk, now: now) }
    }

    mutating func hold(_ empty: EmptyVersions, from session: SessionID, now: Instant) {
        if let index = index(of: session) { groups[index].content.append(empty, now: now) }
    }

    /// Records the end of a response.
    ///
    /// - Parameter updates: the states that have changed at the server.
    mutating func responseEnded(on session: SessionID, isCut: Bool, updates: PeerState?, _ ledger: VersionLedger) {
        guard let index = index(of: session) else { return }
        groups[index].confirm()
        if isCut { groups[index].isLong = true }
        if let updates { require(updates, at: index, ledger) }
    }

    /// Called when a session has nothing left to request. Returns true if it must go through its server's versions again, because it has
    /// skipped some that it can no longer rely on.
    mutating func needsAnotherPass(_ session: SessionID, rates: DeliveryRates, _ ledger: VersionLedger) -> Bool {
        adopt(into: session, ledger)
        guard let index = index(of: session) else { return false }
        let group = groups[index]
        let blockers = groups.filter { $0.session != session && $0.isUnfinished && group.depends(on: $0.content) }
        func isCheaperToRepeat(_ other: HeldGroup) -> Bool {
            guard other.isLong else { return false }
            if rates.isMuchFaster(group.server, than: other.server), other.awaitsMore(than: group.required, ledger) { return true }
            return other.content.chunks.reduce(0) { $0 + (group.required.contains($1.id) ? $1.body.count : 0) } <= Self.duplicateBytes
        }
        let goesAlone = !blockers.isEmpty && (blockers.contains(where: \.isStalled) || blockers.allSatisfy(isCheaperToRepeat))
        if goesAlone { groups[index].isSelfContained = true }
        groups[index].needsRecheck = false
        return goesAlone || group.needsRecheck
    }

    /// Records that a session has delivered everything that its server had. Returns false if the session has no group.
    ///
    /// - Parameter position: the position of the apply queue behind the independent chunks that have arrived so far.
    mutating func settle(_ session: SessionID, after position: UInt64, isOutrun: Bool = false) -> Bool {
        guard let index = index(of: session) else { return false }
        (groups[index].phase, groups[index].isOutrun) = (.landing(position), isOutrun)
        if isOutrun { hasSplitGroups = true }
        return true
    }

    /// Keeps the group of a session that has ended. Returns true if the session left work undone.
    ///
    /// - Parameter progressAt: when the session last made progress; nil if it made none.
    mutating func suspend(_ session: SessionID, progressAt: Instant?) -> Bool {
        guard let index = index(of: session) else { return false }
        groups[index].phase = .suspended
        if let progressAt { groups[index].progressAt = progressAt }
        if groups[index].content.isEmpty, !groups[index].isFar, !groups[index].isLong { groups.remove(at: index) }
        return true
    }

    /// Moves every suspended group whose missing versions the session will deliver into the session's group.
    private mutating func adopt(into session: SessionID, _ ledger: VersionLedger) {
        for old in groups where old.phase == .suspended {
            guard let index = index(of: session) else { return }
            // The server's new state covers whatever it had merged when the old session broke.
            let isSameServer = old.server == groups[index].server
            let content = isSameServer ? old.content : old.confirmedContent
            let isCovered = old.required.allSatisfy { actor, versions in
                let missing = broadcast.versions.lacking(
                    content.versions.lacking(ledger.lacking(versions, of: actor), of: actor), of: actor)
                return missing.subtracting(groups[index].required[actor] ?? IntervalSet()).isEmpty
            }
            guard isCovered else { continue }
            for (actor, versions) in old.required { groups[index].required.insert(versions, of: actor) }
            groups[index].content.append(content)
            groups[index].confirm()
            groups[index].isFar = groups[index].isFar || old.isFar
            groups[index].holdsBroadcasts = groups[index].holdsBroadcasts || old.isFar
            groups[index].isLong = groups[index].isLong || old.isLong
            // Reconnecting to a server that delivers nothing is not progress.
            if isSameServer { groups[index].progressAt = old.progressAt }
            groups.removeAll { $0.session == old.session }
            if content.chunks.count + content.empties.count < old.content.chunks.count + old.content.empties.count { lose(old.content) }
        }
    }

    /// Makes the groups that relied on some of this content fetch it themselves.
    private mutating func lose(_ content: HeldChunks) {
        for index in groups.indices where groups[index].phase != .suspended {
            if groups[index].phase == .open {
                groups[index].needsRecheck = true
            } else if groups[index].depends(on: content) {
                groups[index].phase = .suspended
            }
        }
    }

    // MARK: Releasing

    /// A chunk did not reach the store, and may have been one that a finished group requires.
    mutating func reopenFinishedGroups() {
        for index in groups.indices where !groups[index].isUnfinished { groups[index].phase = .suspended }
    }

    mutating func ledgerChanged() { if !broadcast.isEmpty { needsReview = true } }

    /// Called in every sync round to age the suspended groups.
    mutating func tick(now: Instant, few: UInt64, members: MemberTable, _ ledger: VersionLedger) {
        needsReview = true
        for index in groups.indices where groups[index].isFar && now - groups[index].openedAt >= Self.briefTime {
            groups[index].holdsBroadcasts = true
        }
        for index in groups.indices where groups[index].phase == .suspended {
            let idle = now - groups[index].progressAt
            groups[index].isServerDown = members.member(groups[index].server) == nil
            groups[index].isStalled = groups[index].isServerDown || idle >= stallTimeout
            groups[index].isDormant = idle >= Self.dormantAfter
            if groups[index].isStalled { groups[index].forgetStoredVersions(few: few, ledger) }
        }
        for stalled in groups where stalled.isStalled {
            let isExpired = now - stalled.progressAt >= Self.expiry || stalled.isDormant && stalled.content.isEmpty
            if isExpired {
                groups.removeAll { $0.session == stalled.session }
                if !stalled.content.isEmpty { lose(stalled.content) }
            }
            // The next session of a finished group fetches what the stalled one holds.
            for index in groups.indices where groups[index].phase == .settled && groups[index].depends(on: stalled.content) {
                groups[index].phase = .suspended
            }
        }
    }

    /// Removes and returns the groups that are whole, and the broadcast chunks that need not wait any longer.
    ///
    /// - Parameters:
    ///   - position: how far the apply queue has advanced.
    ///   - isStarting: as in `awaitsHistory`.
    ///   - expectsSession: the node is new, and a session is about to show what it lacks.
    mutating func takeWhole(at position: UInt64, isStarting: Bool, expectsSession: Bool, _ ledger: VersionLedger) -> Release? {
        for index in groups.indices {
            guard case .landing(let end) = groups[index].phase, end <= position else { continue }
            (groups[index].phase, needsReview) = (.settled, true)
        }
        guard needsReview else { return nil }
        needsReview = false
        var whole = groups.filter { $0.phase == .settled }
        var waiting = groups.filter { $0.phase != .settled }
        while let index = whole.firstIndex(where: { group in waiting.contains { group.depends(on: $0.content) } }) {
            waiting.append(whole.remove(at: index))
        }
        // A waiting group without content is useless, because the next session with its server starts a new one.
        groups = waiting.filter { $0.phase != .settled || !$0.content.isEmpty }
        var release = Release(finished: whole.map(\.server))
        for group in whole where !group.content.isEmpty {
            release.content.append(group.content)
            if group.isOutrun { release.requiredBySplit.insert(group.required) } else { release.required.insert(group.required) }
        }
        if !broadcast.isEmpty, !whole.isEmpty || !expectsSession {
            release.content.append(takeBroadcast(with: whole, isStarting: isStarting, ledger))
        }
        return release
    }

    /// Removes and returns the broadcast chunks that the released groups require, and those whose history is no longer being fetched.
    private mutating func takeBroadcast(with released: [HeldGroup], isStarting: Bool, _ ledger: VersionLedger) -> HeldChunks {
        let all = broadcast.versions.all
        let free = Set(all.filter { !awaitsHistory(of: $0.key, before: $0.value.min ?? 0, isStarting: isStarting, ledger) }.map(\.key))
        guard let since = broadcast.since, !free.isEmpty || !released.isEmpty else { return HeldChunks() }
        // A resume stays with the held chunks, because they may include the fix that preceded it.
        let holdsResumes = groups.contains { !$0.isDormant && ($0.isFar || !$0.content.isEmpty) }
        var (taken, kept) = (HeldChunks(), HeldChunks())
        for chunk in broadcast.chunks {
            let isFree = free.contains(chunk.id.actor) && !(holdsResumes && PauseSwitches.thrown(by: chunk.body) == .resumption)
            if isFree || released.contains(where: { $0.required.contains(chunk.id) }) {
                taken.append(chunk, now: since)
            } else {
                kept.append(chunk, now: since)
            }
        }
        broadcast = kept
        return taken
    }

    /// Called when a limit has been reached. Discards the stalled groups. If that does not help, it returns everything that is held, and
    /// nothing more is held until `reset`.
    mutating func overflow() -> Release? {
        for stalled in groups where stalled.isStalled {
            groups.removeAll { $0.session == stalled.session }
            lose(stalled.content)
        }
        guard isFull else { return nil }
        var release = Release()
        for index in groups.indices where !groups[index].content.isEmpty {
            release.content.append(groups[index].content)
            release.requiredBySplit.insert(groups[index].required)
            groups[index].content = HeldChunks()
            groups[index].confirm()
        }
        release.content.append(broadcast)
        groups.removeAll { $0.phase != .open }
        (broadcast, isOverflown, hasSplitGroups) = (HeldChunks(), true, true)
        return release
    }

    /// Called when the current sessions have ended.
    mutating func reset() { isOverflown = false }

    func checkInvariants(sessions: [ClientSession]) {
        for group in groups {
            precondition(
                group.phase != .open || sessions.contains { $0.id == group.session && $0.isFetching }, "an open group must have a session")
            precondition(group.phase == .suspended || !group.isStalled, "only a suspended group can stall")
        }
    }
}
