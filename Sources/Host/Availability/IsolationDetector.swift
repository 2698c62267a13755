import PatinaProtocol

/// Decides whether members that went down have failed, or whether this node has been cut off from them. It is a pure state machine.
///
/// The node is *isolated* once it has lost at least two of the other members, and more than half of them, within a window. SWIM loses
/// members one by one, so the doubt starts earlier, while the node hears from no peer or suspects many. It also ends later, because the
/// members return one by one too. Ephemeral members are protected like the others, but losing many of them is no sign of isolation.
struct IsolationDetector {
    /// How long the remaining lost members stay in doubt after contact is back. Each of them must first refute that it is down.
    static let recoveryTime = Duration.seconds(20)
    /// The same when all members are back. It covers the delay until queries see that.
    static let shortRecoveryTime = Duration.seconds(2)
    /// A node that hears from no peer for this many probe periods is cut off. It probes and is probed in each period.
    static let silentPeriods = 4

    private struct Loss {
        var at: Instant
        /// The node was in contact with the rest of the cluster afterwards, so the member has failed.
        var isConfirmed = false
        var isEphemeral = false
    }

    /// A period of doubt.
    private struct Episode {
        var began: Instant
        var isIsolated = false
        /// The node was isolated or silent for long enough to need time for recovery.
        var wasCutOff = false
        var recoveringSince: Instant?
        var lost: Set<ActorID> = []
    }

    private let settings: AvailabilitySettings
    private let probePeriod: Duration
    /// The other members that are alive or suspected.
    private var present: Set<ActorID> = []
    private var suspects: Set<ActorID> = []
    /// The ephemeral members that are alive or suspected. They are in neither set above.
    private var ephemeral: Set<ActorID> = []
    /// Members that went down within the window, or during the episode.
    private var losses: [ActorID: Loss] = [:]
    /// The members whose loss was accepted after an episode, as long as they outnumber those present.
    private var abandoned: Set<ActorID> = []
    private var episode: Episode?

    init(_ settings: AvailabilitySettings, probePeriod: Duration) {
        self.settings = settings
        self.probePeriod = probePeriod
    }

    // MARK: Inputs

    /// Records the state of another member. Call `advance` afterwards.
    ///
    /// - Parameter state: nil if the member was forgotten.
    mutating func note(_ actor: ActorID, _ state: Member.State?, isEphemeral: Bool = false, now: Instant) {
        // The protocol forgets an ephemeral member within seconds, but it stays lost.
        if state == nil, losses[actor]?.isEphemeral == true { return }
        let wasPresent = ephemeral.remove(actor) != nil
        guard isEphemeral else { return noteLasting(actor, state, now: now) }
        let loss = wasPresent ? Loss(at: now, isEphemeral: true) : losses[actor]
        noteLasting(actor, nil, now: now)
        if state?.isPresent == true { ephemeral.insert(actor) } else if state == .down { losses[actor] = loss }
    }

    private mutating func noteLasting(_ actor: ActorID, _ state: Member.State?, now: Instant) {
        if state == .suspect { suspects.insert(actor) } else { suspects.remove(actor) }
        switch state {
        case .alive, .suspect:
            present.insert(actor)
            abandoned.remove(actor)
            losses[actor] = nil
        case .down: if present.remove(actor) != nil { losses[actor] = Loss(at: now) }
        case .left, nil:
            present.remove(actor)
            losses[actor] = nil
        }
    }

    /// Continues an isolation that a restart has interrupted. The members that were present must have been noted.
    ///
    /// - Parameter down: when the previous run lost each member that is down.
    mutating func recall(_ down: [ActorID: Instant], now: Instant) {
        guard let last = down.values.max(), now - last < settings.lastKnownTime + settings.errorTime else { return }
        // unordered: a dictionary.
        losses = down.filter { last - $0.value <= settings.isolationWindow }.mapValues { Loss(at: $0, isConfirmed: true) }
        if hasLostMost { episode = Episode(began: last) }
    }

    /// - Parameter silence: the time since the last message from any peer.
    mutating func advance(to now: Instant, silence: Duration) {
        if abandoned.count <= present.count { abandoned = [] }
        // unordered: a dictionary.
        if episode == nil { losses = losses.filter { now - $0.value.at <= settings.isolationWindow } }
        if hasLostMost || mayBeCutOff(silence: silence) {
            var episode = episode ?? Episode(began: now)
            episode.recoveringSince = nil
            if hasLostMost { episode.isIsolated = true }
            if episode.isIsolated || silence >= probePeriod * Self.silentPeriods { episode.wasCutOff = true }
            self.episode = episode
        } else if let episode, episode.wasCutOff {
            let since = episode.recoveringSince ?? now
            self.episode?.recoveringSince = since
            let isComplete = suspects.isEmpty && !losses.keys.contains(where: episode.lost.contains)
            if now - since >= (isComplete ? Self.shortRecoveryTime : Self.recoveryTime) { self.episode = nil }
        } else {
            episode = nil
        }
        guard let episode else {
            losses = losses.mapValues { Loss(at: $0.at, isConfirmed: true, isEphemeral: $0.isEphemeral) }
            return
        }
        if now - episode.began >= settings.lastKnownTime + settings.errorTime {
            abandoned.formUnion(losses.filter { !$0.value.isEphemeral }.keys)
            (losses, self.episode) = ([:], nil)
        } else {
            // unordered: a set.
            self.episode?.lost.formUnion(losses.filter { episode.isIsolated || !$0.value.isConfirmed }.keys)
        }
    }

    private var lossCount: Int { losses.values.count { !$0.isEphemeral } }
    private var others: Int { present.count + lossCount }
    private var hasLostMost: Bool { lossCount >= 2 && 2 * lossCount > others }

    /// Whether the losses so far may be the first of an isolation.
    private func mayBeCutOff(silence: Duration) -> Bool {
        guard others >= 2 else { return false }
        if silence >= probePeriod, !suspects.isEmpty || losses.values.contains(where: { !$0.isConfirmed }) { return true }
        // The small side of a partition still hears its own members. A large cluster always suspects a few, which must not count.
        let troubled = suspects.count + lossCount
        return !suspects.isEmpty && troubled >= 2 && 4 * troubled > others
    }

    // MARK: Results

    /// Whether the passing of time can change the results.
    var needsClock: Bool { episode != nil || !suspects.isEmpty || !losses.isEmpty }
    var isInDoubt: Bool { episode != nil }
    /// The members whose failure is in doubt. One that has returned stays listed until the episode ends.
    var lostMembers: Set<ActorID> { episode?.lost ?? [] }
    var isInMinority: Bool { abandoned.count > present.count }

    /// When the episode began, if the node is isolated and contact is not back yet.
    var isolatedSince: Instant? { episode.flatMap { $0.isIsolated && $0.recoveringSince == nil ? $0.began : nil } }

    func servesLastKnown(now: Instant) -> Bool { episode.map { now - $0.began < settings.lastKnownTime } ?? true }
}
