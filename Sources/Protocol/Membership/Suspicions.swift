/// A member that failed a probe, and the time that it has left to refute the suspicion.
struct Suspicion: Hashable, Sendable {
    let started: Instant
    /// Identifies the members whose own probes of the suspect failed.
    var marks: SuspicionMarks
    /// When the member is declared down. Each additional mark moves it earlier.
    var deadline: Instant
    /// The factor by which this suspicion outlasts a normal one.
    let stretch: Int
    /// The suspicion is based only on a peer's member list, and only the suspect has been notified.
    var isPrivate = false
    /// This node may have missed the refutation, and has asked for it.
    var isAsked = false
}

/// Computes Lifeguard's dynamic suspicion timeout for the current state of the cluster. The fewer members confirm a suspicion, the longer
/// it lasts, because a single accuser may be the one whose network is broken.
struct SuspicionTimeout {
    private let floor: Duration
    private let cap: Duration
    private let confirmationLimit: Int
    private let isSkipped: Bool
    private let members: Int
    private let hasBacklog: Bool

    /// - Parameter hasBacklog: many gossip updates are pending, so a refutation would have to wait behind them.
    @inline(__always)
    init(_ configuration: MembershipConfiguration, members: Int, hasBacklog: Bool) {
        floor = configuration.suspicionFloor
        cap = configuration.suspicionCap
        confirmationLimit = configuration.confirmations
        isSkipped = configuration.mutants.contains(.suspicionNotWaited)
        self.members = members
        self.hasBacklog = hasBacklog
    }

    /// The timeout of a fully confirmed suspicion.
    var shortest: Duration { after(confirmations: confirmationLimit) }

    /// A negative count is treated as zero, because a claim may carry no mark.
    func after(confirmations: Int) -> Duration {
        let confirmations = max(0, confirmations)
        if isSkipped { return .milliseconds(1) }
        // Gossip crosses the cluster in time proportional to the logarithm of its size.
        let scale = max(7, bitWidth(members))
        // But a refutation follows its suspicion at the same speed. A confirmed suspicion therefore needs little more time in a large
        // cluster than in a small one, unless the refutation has to wait behind other updates.
        let floor = floor * (hasBacklog ? 8 * scale : 49 + scale) / 56
        let cap = cap * scale / 7
        // Neither the suspect nor its first accuser can confirm.
        let possible = min(confirmationLimit, max(0, members - 2))
        guard confirmations < possible else { return floor }
        // log(c + 1) / log(k + 1) in thousandths, for c out of k possible confirmations.
        let share = [[0], [0, 631], [0, 500, 792]][possible - 1][confirmations]
        return cap - (cap - floor) * share / 1_000
    }
}

/// The current suspicions, one for each member in the suspect state, with their deadlines. `Membership` schedules the timers, gossips the
/// changes and declares members down.
struct Suspicions: Sendable {
    /// The result of a new confirmation.
    enum Confirmation {
        case sameDeadline
        case earlierDeadline(Instant)
    }

    private var entries = SortedDictionary<ActorID, Suspicion>()
    /// When the shared timer fires; nil if it is not set. A large cluster may have hundreds of suspects, and a timer for each suspicion and
    /// confirmation would cause more events than all gossip, so there one timer serves all of them.
    private(set) var sharedTimer: Instant?

    var count: Int { entries.count }
    var isEmpty: Bool { entries.isEmpty }

    subscript(actor: ActorID) -> Suspicion? { entries[actor] }

    /// Starts a suspicion, replacing any earlier one of the member, and returns its deadline.
    mutating func begin(_ actor: ActorID, marks: SuspicionMarks, stretch: Int, timeout: SuspicionTimeout, now: Instant) -> Instant {
        let deadline = now + timeout.after(confirmations: marks.count - 1) * stretch
        entries[actor] = Suspicion(started: now, marks: marks, deadline: deadline, stretch: stretch)
        return deadline
    }

    mutating func end(_ actor: ActorID) { entries[actor] = nil }

    /// Adds the marks of further accusers. Returns nil if none of them is new.
    mutating func confirm(_ actor: ActorID, by marks: SuspicionMarks, timeout: SuspicionTimeout) -> Confirmation? {
        guard var suspicion = entries[actor] else { preconditionFailure("a confirmed suspect must have a suspicion") }
        let known = suspicion.marks.count
        for mark in marks where !suspicion.marks.contains(mark) { suspicion.marks.append(mark) }
        guard suspicion.marks.count > known else { return nil }
        suspicion.isPrivate = false
        let deadline = suspicion.started + timeout.after(confirmations: suspicion.marks.count - 1) * suspicion.stretch
        let isEarlier = deadline < suspicion.deadline && !suspicion.isAsked
        if isEarlier { suspicion.deadline = deadline }
        entries[actor] = suspicion
        return isEarlier ? .earlierDeadline(deadline) : .sameDeadline
    }

    /// Gives a suspicion the timeout of a fully confirmed one. Returns the new deadline if it is earlier.
    mutating func shorten(_ actor: ActorID, timeout: SuspicionTimeout) -> Instant? {
        guard let suspicion = entries[actor] else { return nil }
        let deadline = suspicion.started + timeout.shortest * suspicion.stretch
        guard deadline < suspicion.deadline else { return nil }
        entries[actor]?.deadline = deadline
        return deadline
    }

    mutating func prolong(_ actor: ActorID, until deadline: Instant) { entries[actor]?.deadline = deadline }

    mutating func markPrivate(_ actor: ActorID) { entries[actor]?.isPrivate = true }

    mutating func markAsked(_ actor: ActorID) { entries[actor]?.isAsked = true }

    // MARK: The shared timer

    /// Returns true if the shared timer has to be scheduled so that it fires by `time`.
    mutating func advanceSharedTimer(to time: Instant) -> Bool {
        if let sharedTimer, sharedTimer <= time { return false }
        sharedTimer = time
        return true
    }

    /// Sets the shared timer to the earliest deadline and returns that time; nil if there are no suspicions.
    mutating func resetSharedTimer(notBefore earliest: Instant) -> Instant? {
        sharedTimer = entries.values.lazy.map(\.deadline).min().map { max($0, earliest) }
        return sharedTimer
    }

    /// The suspects whose deadline is at or before `time`.
    func expired(at time: Instant) -> [ActorID] { entries.compactMap { $0.value.deadline <= time ? $0.key : nil } }
}
