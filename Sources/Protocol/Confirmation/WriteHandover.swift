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
/// Broadcast and sync carry the writes as always. This machine only observes: a peer with this node's digest has all of them, and the rest
/// are asked about with the questions of `Confirmations`, which older releases answer too.
struct WriteHandover: Sendable {
    /// Long enough for a peer to notice the difference and open a sync session.
    static let stallTimeout = Duration.seconds(3)
    /// How often the question is repeated, and to how many peers. Each round takes the next ones.
    static let questionInterval = Duration.seconds(1)
    static let askedPeers = 3
    /// This many of the newest versions are asked about one by one.
    static let exactVersions: UInt64 = 512
    /// The node cannot see bytes leave that it has given to the transport. They count as progress for as long as they take at 256 kbit/s.
    private static let nanosecondsPerByte: Int64 = 32_000
    private static let longestTransfer = Duration.seconds(3_600)
    /// The same for small writes, in nanoseconds. The transport drops those that have queued for long, and sync then fetches them.
    private static let longestBacklog: Int64 = 60_000_000_000

    private struct Wait: Sendable {
        /// The unconfirmed versions. Each group is represented by its lowest version, which sync delivers last.
        var groups: [ClosedRange<UInt64>]
        let deadline: Instant
        var activeUntil: Instant
        var nextQuestion: Instant
        var asked = 0
        var timerAt = Instant.zero
    }

    private let actor: ActorID
    private let envelope: Envelope
    /// The last digest that a peer shared with this node, and this node's highest version at that time.
    private var agreed = (digest: Fingerprint.zero, version: UInt64(0))
    /// Until this time, large local writes may still be on their way to a peer that does not pull them.
    private var pushingUntil = Instant.zero
    /// The same for sync responses, and for the other writes, which are pushed to every peer. The questions queue behind those.
    private var backlogUntil = Instant.zero
    private var wait: Wait?

    init(configuration: NodeConfiguration) {
        actor = configuration.actor
        envelope = Envelope(cluster: configuration.cluster, kind: .broadcast)
    }

    @inline(__always) var isWaiting: Bool { wait != nil }

    // MARK: Observations

    @inline(__always)
    mutating func heard(_ digest: Fingerprint, _ ledger: borrowing VersionLedger) {
        guard digest == ledger.fingerprint, digest != agreed.digest else { return }
        (agreed, pushingUntil, backlogUntil) = ((digest, ledger.head(of: actor)), .zero, .zero)
    }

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

    mutating func confirmed(_ list: VersionList, now: Instant) {
        guard let before = wait?.groups.count, list.actor == actor else { return }
        let versions = Set(list.versions)
        wait?.groups.removeAll { versions.contains($0.lowerBound) }
        if wait?.groups.count != before { served(at: now) }
    }

    // MARK: Waiting

    /// - Parameter isPushing: some peer gets large writes pushed, so their progress is invisible.
    mutating func begin(timeout: Duration, ledger: VersionLedger, isPushing: Bool, now: Instant) {
        wait = Wait(
            groups: Self.groups(of: unconfirmed(in: ledger)), deadline: now + min(timeout, Self.longestTransfer),
            activeUntil: max(now, backlogUntil, isPushing ? pushingUntil : now), nextQuestion: now)
    }

    private func unconfirmed(in ledger: VersionLedger) -> IntervalSet {
        var versions = ledger[actor]?.complete ?? IntervalSet()
        versions.remove(0...agreed.version)
        return versions
    }

    /// Divides versions into as many groups as one question can name. Groups grow with their age, because a peer that lacks an old version
    /// missed a long run of them.
    static func groups(of versions: IntervalSet) -> [ClosedRange<UInt64>] {
        var groups: [ClosedRange<UInt64>] = []
        var rest = versions
        var newer: UInt64 = 0
        while let range = rest.ranges.last, let lowest = rest.min {
            let size = newer < exactVersions ? 1 : newer / 16
            let start = range.upperBound - min(size - 1, range.upperBound - range.lowerBound)
            let group = (groups.count + 1 < VersionList.readLimit ? start : lowest)...range.upperBound
            groups.append(group)
            rest.remove(group)
            newer += range.upperBound - start + 1
        }
        return groups
    }

    /// Repeats the question if that is due. Returns the outcome once the node should stop waiting.
    ///
    /// - Parameter peers: the other present members, nearest first. Evaluated only for a question.
    mutating func advance(
        address: Address, ledger: VersionLedger, hasPeers: Bool, peers: () -> [Address], now: Instant, into effects: inout some EffectSink
    ) -> HandoverOutcome? {
        guard var wait = wait.take() else { return nil }
        if let newest = wait.groups.first, newest.upperBound <= agreed.version { wait.groups = [] }
        if let reason = reasonToStop(wait, hasPeers: hasPeers, now: now) {
            var versions = IntervalSet()
            for group in wait.groups.reversed() { versions.insert(group) }
            return HandoverOutcome(reason: reason, unconfirmed: versions.intersection(unconfirmed(in: ledger)))
        }
        if wait.nextQuestion <= now {
            var writer = envelope.writer()
            writer.write(.question, VersionList(address: address, actor: actor, versions: wait.groups.map(\.lowerBound)))
            let peers = peers()
            for _ in 0..<min(Self.askedPeers, peers.count) {
                effects.send(writer.bytes, to: peers[wait.asked % peers.count], as: .broadcast)
                wait.asked += 1
            }
            wait.nextQuestion = now + Self.questionInterval
        }
        if wait.timerAt <= now {
            wait.timerAt = min(wait.nextQuestion, wait.deadline, wait.activeUntil + Self.stallTimeout)
            effects.scheduleConfirmationTimer(at: wait.timerAt)
        }
        self.wait = wait
        return nil
    }

    private func reasonToStop(_ wait: Wait, hasPeers: Bool, now: Instant) -> HandoverOutcome.Reason? {
        if wait.groups.isEmpty { return .complete }
        if !hasPeers { return .noPeer }
        if now >= wait.deadline { return .timedOut }
        return now >= wait.activeUntil + Self.stallTimeout ? .stalled : nil
    }
}
