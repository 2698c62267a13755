/// How the handover of a stopping node's versions ended.
package struct HandoverOutcome: Hashable, Sendable {
    package enum Reason: Hashable, Sendable {
        case complete
        /// No permanent member that stays is present.
        case noPeer
        /// No peer has confirmed or fetched any of the versions for a while.
        case stalled
        case timedOut
    }

    package var reason: Reason
    /// The versions, of any writer, that may be lost with this node.
    package var unconfirmed: VersionSets

    package init(reason: Reason, unconfirmed: VersionSets) {
        self.reason = reason
        self.unconfirmed = unconfirmed
    }
}

/// A deliberate bug for the simulator's tests.
package enum HandoverMutant: Sendable {
    /// The oldest unconfirmed version of this node stands for all others but the newest 512.
    case sampled
    case ownVersionsOnly
}

extension VersionSets {
    package var versionCount: UInt64 { values.reduce(0) { $0 &+ $1.count } }
}

/// Decides how long a stopping node waits for other members to have everything that it had when it was told to stop
/// (`docs/internals/runtime.md`, "Shutdown").
///
/// Broadcast and sync carry the versions as always. This machine only asks for positions. A version is safe in two cases:
///
/// - A permanent member that is not leaving has shown it since the handover began. If that one stops next, it must hand it over in turn.
/// - Every other permanent host has shown it at some time, so whichever remains has it. That is how a whole cluster stops.
struct WriteHandover: Sendable {
    /// Long enough for a peer to notice the difference and open a sync session.
    static let stallTimeout = Duration.seconds(3)
    /// The pause between two rounds of questions doubles. Each round asks the next peers.
    static let questionPauses = Duration.microseconds(31_250)...Duration.milliseconds(500)
    static let askedPeers = 3
    /// The number of peers whose versions are remembered before a handover, and during one.
    static let (rememberedPeers, answeringPeers) = (32, 64)
    /// Up to this number of members, their digests are followed before a handover too.
    static let followedMembers = 16
    /// The node cannot see bytes leave that it has given to the transport. They count as progress for as long as they take at 256 kbit/s.
    private static let nanosecondsPerByte: Int64 = 32_000
    private static let longestTransfer = Duration.seconds(3_600)
    /// The same for small writes, in nanoseconds. The transport drops those that have queued for long, and sync then fetches them.
    private static let longestBacklog: Int64 = 60_000_000_000

    /// What one process of a peer has shown that it has. The peer may return from a backup or with an empty disk.
    private struct Holding: Sendable {
        let peer: MemberRecord
        /// Whenever it has shown them.
        var versions = VersionSets()
        /// Since the handover began, and before it was told to stop itself.
        var accepted = VersionSets()
        var isLeaving = false
    }

    private struct Wait: Sendable {
        let versions: VersionSets
        var unconfirmed: VersionSets
        var hasNewAnswer = true
        let hasUnlistedHosts: Bool
        let deadline: Instant
        var activeUntil: Instant
        var nextQuestion: Instant
        var pause = WriteHandover.questionPauses.lowerBound
        var asked = 0
        var timerAt = Instant.zero
    }

    /// It differs from the engine's numbers, and from those of earlier processes.
    let questionNumber: UInt64
    var mutant: HandoverMutant?
    private let actor: ActorID
    private let envelope: Envelope
    /// The last digest that a peer shared with this node, and its versions.
    private var agreed = (digest: Fingerprint.zero, versions: VersionSets())
    /// Oldest first.
    private var holdings: [Holding] = []
    /// Until this time, large local writes may still be on their way to a peer that does not pull them.
    private var pushingUntil = Instant.zero
    /// The same for sync responses, and for the other writes, which are pushed to every peer. The questions queue behind those.
    private var backlogUntil = Instant.zero
    private var wait: Wait?

    init(configuration: NodeConfiguration) {
        (actor, questionNumber) = (configuration.actor, 1 << 62 | configuration.generation)
        envelope = Envelope(cluster: configuration.cluster, kind: .broadcast)
    }

    @inline(__always) var isWaiting: Bool { wait != nil }
    var unconfirmedCount: UInt64 { wait?.unconfirmed.versionCount ?? 0 }

    // MARK: Observations

    /// Records that a permanent member has this node's current digest. That is all that a release without positions can show.
    mutating func agrees(_ peer: MemberRecord, with ledger: borrowing VersionLedger, tellsPosition: Bool, now: Instant) {
        if ledger.fingerprint != agreed.digest {
            (agreed, pushingUntil, backlogUntil) = ((ledger.fingerprint, ledger.completeVersions), .zero, .zero)
        }
        let (versions, accepts) = (agreed.versions, isWaiting && !tellsPosition)
        update(peer) { holding in
            holding.versions = versions
            if accepts { holding.accepted = versions }
        }
    }

    /// Takes the position of a permanent member.
    mutating func heard(_ answer: PositionAnswer, from peer: MemberRecord, now: Instant) {
        let accepts = isWaiting && answer.number == questionNumber && !answer.isLeaving
        guard accepts || answer.isLeaving else { return }
        // A process never loses versions, but its messages may arrive in any order.
        update(peer) { holding in
            holding.versions.insert(answer.versions)
            if accepts { holding.accepted.insert(answer.versions) } else { holding.isLeaving = true }
        }
    }

    private mutating func update(_ peer: MemberRecord, _ change: (inout Holding) -> Void) {
        let former = holdings.firstIndex { $0.peer.actor == peer.actor }.map { holdings.remove(at: $0) }
        if holdings.count >= (isWaiting ? Self.answeringPeers : Self.rememberedPeers) { holdings.removeFirst() }
        var holding = former.flatMap { $0.peer == peer ? $0 : nil } ?? Holding(peer: peer)
        change(&holding)
        holdings.append(holding)
        wait?.hasNewAnswer = true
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

    /// Records that a peer has fetched versions, of which `bytes` have yet to cross the link.
    mutating func served(bytes: Int = 0, at instant: Instant) {
        let end = instant + .nanoseconds(Self.nanosecondsPerByte * Int64(bytes))
        if let until = wait?.activeUntil { wait?.activeUntil = max(until, end) } else { backlogUntil = max(backlogUntil, end) }
    }

    // MARK: Waiting

    /// - Parameter isPushing: some peer gets large writes pushed, so their progress is invisible.
    mutating func begin(_ versions: VersionSets, timeout: Duration, isPushing: Bool, hasUnlistedHosts: Bool = false, now: Instant) {
        for index in holdings.indices { holdings[index].accepted = VersionSets() }
        wait = Wait(
            versions: versions, unconfirmed: versions, hasUnlistedHosts: hasUnlistedHosts,
            deadline: now + min(timeout, Self.longestTransfer),
            activeUntil: max(now, backlogUntil, isPushing ? pushingUntil : now), nextQuestion: now)
    }

    /// Sends the questions that are due. Returns the outcome once the node should stop waiting.
    ///
    /// - Parameters:
    ///   - hasPeers: some member is present. Even one that is ephemeral or leaving may pass versions on.
    ///   - members: the other permanent members, present or not, nearest first.
    mutating func advance(ledger: VersionLedger, hasPeers: Bool, members: () -> [Member], now: Instant, into effects: inout some EffectSink)
        -> HandoverOutcome?
    {
        guard var wait = wait.take() else { return nil }
        guard wait.hasNewAnswer || !hasPeers || now >= wait.timerAt else {
            self.wait = wait
            return nil
        }
        let (members, before) = (members(), wait.unconfirmed.versionCount)
        (wait.unconfirmed, wait.hasNewAnswer) = (unconfirmed(of: wait, ledger, among: members), false)
        if wait.unconfirmed.isEmpty { return HandoverOutcome(reason: .complete, unconfirmed: wait.unconfirmed) }
        if wait.unconfirmed.versionCount < before { wait.activeUntil = max(wait.activeUntil, now) }
        let present = members.filter(\.state.isPresent)
        if !hasPeers || now >= min(wait.deadline, wait.activeUntil + Self.stallTimeout) {
            let isAnyStaying = hasPeers && present.contains { holding(of: $0)?.isLeaving != true }
            let reason: HandoverOutcome.Reason = !isAnyStaying ? .noPeer : now >= wait.deadline ? .timedOut : .stalled
            return HandoverOutcome(reason: reason, unconfirmed: wait.unconfirmed)
        }
        if wait.nextQuestion <= now { ask(present.filter(\.tellsPosition), &wait, now: now, into: &effects) }
        if wait.timerAt <= now {
            wait.timerAt = min(wait.nextQuestion, wait.deadline, wait.activeUntil + Self.stallTimeout)
            effects.scheduleConfirmationTimer(at: wait.timerAt)
        }
        self.wait = wait
        return nil
    }

    private func ask(_ peers: [Member], _ wait: inout Wait, now: Instant, into effects: inout some EffectSink) {
        var writer = envelope.writer(capacity: 48)
        writer.write(positionQuestion: questionNumber, from: actor)
        for _ in 0..<min(Self.askedPeers, peers.count) {
            effects.send(writer.bytes, to: peers[wait.asked % peers.count].record.address, as: .broadcast)
            wait.asked += 1
        }
        (wait.nextQuestion, wait.pause) = (now + wait.pause, min(wait.pause * 2, Self.questionPauses.upperBound))
    }

    private func holding(of member: Member) -> Holding? { holdings.first { $0.peer == member.record } }

    /// It is computed afresh each time, because a peer may have restarted or been replaced since its answer.
    private func unconfirmed(of wait: Wait, _ ledger: VersionLedger, among members: [Member]) -> VersionSets {
        var rest = mutant == .ownVersionsOnly ? VersionSets() : wait.versions
        // An engine may still commit.
        rest.insert(ledger[actor]?.complete ?? IntervalSet(), of: actor)
        if mutant == .sampled, let oldest = rest[actor]?.min, let newest = rest[actor]?.max, newest - oldest > 512 {
            rest.remove((oldest + 1)...(newest - 512), of: actor)
        }
        let taken = members.filter(\.state.isPresent).map(\.record.address)
        // Another member at the same address usually means that the disk was replaced.
        let known = members.filter { $0.state.isPresent || !taken.contains($0.record.address) }.map { ($0.state, holding(of: $0)) }
        for case (let state, let holding?) in known where state != .down {
            for (writer, versions) in holding.accepted { rest.remove(versions, of: writer) }
        }
        guard !wait.hasUnlistedHosts, !known.isEmpty, known.allSatisfy({ $0.1 != nil }) else { return rest }
        var lackedBySome = VersionSets()
        for case (_, let holding?) in known {
            for (writer, versions) in rest {
                lackedBySome.insert(versions.subtracting(holding.versions[writer] ?? IntervalSet()), of: writer)
            }
        }
        return lackedBySome
    }
}
