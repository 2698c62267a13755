/// How the handover of a stopping node's writes ended.
package struct HandoverOutcome: Hashable, Sendable {
    package enum Reason: Hashable, Sendable {
        case complete
        case noPeer
        /// No peer has confirmed or fetched any of the writes for a while.
        case stalled
        case timedOut
    }

    package var reason: Reason
    /// The node's own versions that no peer is known to have.
    package var unconfirmed: IntervalSet

    package init(reason: Reason, unconfirmed: IntervalSet) {
        self.reason = reason
        self.unconfirmed = unconfirmed
    }
}

/// Decides how long a stopping node waits for its own writes to reach at least one peer (`docs/internals/runtime.md`, "Shutdown").
///
/// Broadcast and sync carry the writes as always. This machine only observes, and counts a version only if a peer has shown that it has
/// that very version, because versions arrive in any order. Digests and sync sessions show whole ranges. The remaining versions are asked
/// about with the questions of `Confirmations`, a page at a time. Every release provides all three.
struct WriteHandover: Sendable {
    /// Long enough for a peer to notice the difference and open a sync session.
    static let stallTimeout = Duration.seconds(3)
    /// How often the question is repeated, and to how many peers. Each round takes the next ones.
    static let questionInterval = Duration.seconds(1)
    static let askedPeers = 3
    /// A question names this many of the oldest unconfirmed versions. A peer keeps those that it lacks in a table that all writers share.
    static let pageSize = VersionList.readLimit
    /// The node cannot see bytes leave that it has given to the transport. They count as progress for as long as they take at 256 kbit/s.
    private static let nanosecondsPerByte: Int64 = 32_000
    private static let longestTransfer = Duration.seconds(3_600)
    /// The same for small writes, in nanoseconds. The transport drops those that have queued for long, and sync then fetches them.
    private static let longestBacklog: Int64 = 60_000_000_000

    private struct Wait: Sendable {
        /// Shrinks with each confirmation. It is recomputed for each round and before the outcome, because peers come and go.
        var unconfirmed = IntervalSet()
        let deadline: Instant
        var activeUntil: Instant
        var nextQuestion: Instant
        var asked = 0
        /// The highest version of the last question.
        var pageEnd: UInt64 = 0
        /// The peer that last reduced `unconfirmed`.
        var lastHolder: Address?
        /// Empty unless `isSampling`.
        var assumed = IntervalSet()
        var timerAt = Instant.zero
    }

    private let actor: ActorID
    private let envelope: Envelope
    /// The last digest that a peer shared with this node, and this node's own versions at that time.
    private var agreed = (digest: Fingerprint.zero, versions: IntervalSet())
    private var holdings = PeerHoldings()
    /// Until this time, large local writes may still be on their way to a peer that does not pull them.
    private var pushingUntil = Instant.zero
    /// The same for sync responses, and for the other writes, which are pushed to every peer. The questions queue behind those.
    private var backlogUntil = Instant.zero
    private var wait: Wait?
    /// A deliberate bug for the simulator's tests: the oldest unconfirmed version stands for all others but the newest 512.
    var isSampling = false

    init(configuration: NodeConfiguration) {
        actor = configuration.actor
        envelope = Envelope(cluster: configuration.cluster, kind: .broadcast)
    }

    @inline(__always) var isWaiting: Bool { wait != nil }
    var unconfirmedCount: UInt64 { wait?.unconfirmed.count ?? 0 }

    // MARK: Observations

    /// Records that a peer has this node's current digest.
    mutating func agrees(_ peer: MemberRecord, with ledger: borrowing VersionLedger, now: Instant) {
        if ledger.fingerprint != agreed.digest {
            (agreed, pushingUntil, backlogUntil) = ((ledger.fingerprint, ledger[actor]?.complete ?? IntervalSet()), .zero, .zero)
        }
        holds(peer, agreed.versions, now: now)
    }

    /// Records that a peer has these versions of this node.
    mutating func holds(_ peer: MemberRecord, _ versions: IntervalSet, now: Instant) {
        guard peer.actor != actor, !versions.isEmpty else { return }
        holdings.insert(versions, at: peer)
        guard let before = wait?.unconfirmed else { return }
        wait?.unconfirmed.remove(versions)
        guard wait?.unconfirmed != before else { return }
        wait?.lastHolder = peer.address
        served(at: now)
    }

    mutating func joined(_ member: MemberRecord) { holdings.forgetPredecessors(of: member) }

    /// Records a local transaction, of which `copies` share the node's uplink.
    mutating func wrote(bytes: Int, copies: Int, now: Instant) {
        let time = Self.nanosecondsPerByte * Int64(bytes * copies)
        if bytes > OfferedChunks.threshold {
            pushingUntil = min(max(pushingUntil, now) + .nanoseconds(time), now + Self.longestTransfer)
        } else {
            // Integers are cheaper than durations, and this runs for every write.
            let end = min(max(backlogUntil, now).nanoseconds &+ time, now.nanoseconds &+ Self.longestBacklog)
            backlogUntil = max(backlogUntil, Instant(nanoseconds: end))
        }
    }

    /// Records that a peer has fetched some of this node's writes, of which `bytes` have yet to cross the link.
    mutating func served(bytes: Int = 0, at instant: Instant) {
        let end = instant + .nanoseconds(Self.nanosecondsPerByte * Int64(bytes))
        if let until = wait?.activeUntil { wait?.activeUntil = max(until, end) } else { backlogUntil = max(backlogUntil, end) }
    }

    mutating func confirmed(_ list: VersionList, by peer: MemberRecord, now: Instant) {
        guard isWaiting, list.actor == actor else { return }
        var versions = IntervalSet()
        for version in list.versions { versions.insert(version) }
        holds(peer, versions, now: now)
    }

    // MARK: Waiting

    /// - Parameter isPushing: some peer gets large writes pushed, so their progress is invisible.
    mutating func begin(timeout: Duration, isPushing: Bool, now: Instant) {
        holdings.isLimited = false
        wait = Wait(
            deadline: now + min(timeout, Self.longestTransfer), activeUntil: max(now, backlogUntil, isPushing ? pushingUntil : now),
            nextQuestion: now)
    }

    /// Sends the questions that are due. Returns the outcome once the node should stop waiting.
    ///
    /// - Parameters:
    ///   - peers: the other present members, nearest first. Evaluated only for a round of questions.
    ///   - member: the current entry of an actor, or nil if it has been removed or forgotten.
    mutating func advance(
        address: Address, ledger: VersionLedger, hasPeers: Bool, peers: () -> [Address], member: (ActorID) -> Member?, now: Instant,
        into effects: inout some EffectSink
    ) -> HandoverOutcome? {
        guard var wait = wait.take() else { return nil }
        if wait.nextQuestion <= now || reasonToStop(wait, hasPeers: hasPeers, now: now) != nil {
            wait.unconfirmed = holdings.missing(of: ledger[actor]?.complete ?? IntervalSet()) { peer in
                guard let member = member(peer.actor), member.record.generation == peer.generation else { return false }
                // A departed peer may be gone for good. It counts only if no other is left, as when a whole cluster stops.
                return member.state.isPresent || !hasPeers
            }
            if isSampling { sample(&wait) }
        }
        if let reason = reasonToStop(wait, hasPeers: hasPeers, now: now) {
            return HandoverOutcome(reason: reason, unconfirmed: wait.unconfirmed)
        }
        if wait.nextQuestion <= now {
            let (question, peers) = (nextQuestion(&wait, from: address), peers())
            for _ in 0..<min(Self.askedPeers, peers.count) {
                effects.send(question, to: peers[wait.asked % peers.count], as: .broadcast)
                wait.asked += 1
            }
            wait.nextQuestion = now + Self.questionInterval
        } else if let holder = wait.lastHolder, wait.unconfirmed.max ?? 0 > wait.pageEnd,
            wait.unconfirmed.intersection(IntervalSet(0...wait.pageEnd)).count <= Self.pageSize / 2
        {
            // A page then takes a round trip instead of a round.
            effects.send(nextQuestion(&wait, from: address), to: holder, as: .broadcast)
        }
        if wait.timerAt <= now {
            wait.timerAt = min(wait.nextQuestion, wait.deadline, wait.activeUntil + Self.stallTimeout)
            effects.scheduleConfirmationTimer(at: wait.timerAt)
        }
        self.wait = wait
        return nil
    }

    private func nextQuestion(_ wait: inout Wait, from address: Address) -> [UInt8] {
        var page: [UInt64] = []
        for range in wait.unconfirmed.ranges {
            for version in range {
                guard page.count < Self.pageSize else { break }
                page.append(version)
            }
        }
        wait.pageEnd = page.last ?? 0
        var writer = envelope.writer()
        writer.write(.question, VersionList(address: address, actor: actor, versions: page))
        return writer.bytes
    }

    private func sample(_ wait: inout Wait) {
        if wait.asked == 0, let oldest = wait.unconfirmed.min, let newest = wait.unconfirmed.max, newest - oldest > 512 {
            wait.assumed = IntervalSet((oldest + 1)...(newest - 512))
        }
        wait.unconfirmed.remove(wait.assumed)
    }

    private func reasonToStop(_ wait: Wait, hasPeers: Bool, now: Instant) -> HandoverOutcome.Reason? {
        if wait.unconfirmed.isEmpty { return .complete }
        if !hasPeers { return .noPeer }
        if now >= wait.deadline { return .timedOut }
        return now >= wait.activeUntil + Self.stallTimeout ? .stalled : nil
    }
}
