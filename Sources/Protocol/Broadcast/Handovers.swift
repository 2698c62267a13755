/// Duties that were handed to other members, until those say that they have them; and what their receipts tell of them and their regions.
struct Handovers: Sendable {
    struct Handover: Sendable {
        let ticket: UInt64
        let member: ActorID
        let route: ChunkRoute
        let chunks: [ChunkID]
        /// Who was given the same before, and did not answer.
        let tried: [ActorID]
        /// Whether another region may be reached by way of a neighbour, when its gateways do not answer.
        let mayDetour: Bool
        let isBulky: Bool
        /// How long it may take behind another one to the same member.
        let patience: Duration
        var deadline: Instant
    }

    /// The round trip to a region and how much it varies (RFC 6298, section 2), in microseconds. It starts with little variation: a node
    /// that seldom writes has few samples, and an early repair costs only a copy.
    private struct Estimate: Sendable {
        var mean: Int64
        var deviation: Int64
    }

    /// Receipts that are waited for. What is handed over beyond them is left to announcements and sync when it is lost.
    static let limit = 4_096
    /// Members that are remembered as silent, and regions whose round trips are.
    static let silentLimit = 256
    static let regionsLimit = 256
    /// How long a member that did not answer is passed over: by then it has answered or been declared down, or the link alone is cut.
    private static let silence = Duration.seconds(10)
    /// What a receiver may take for itself.
    private static let slack = Duration.milliseconds(15)

    /// Ascending by ticket.
    private var open: [Handover] = []
    private var silent: [(member: ActorID, until: Instant)] = []
    private var estimates = SortedDictionary<UInt64, Estimate>()
    private var lastTicket: UInt64 = 0

    var count: Int { open.count }
    var nextDeadline: Instant? { open.lazy.map(\.deadline).min() }

    /// The time in microseconds, as far as that makes each a new one: so a receipt tells its round trip however late it comes.
    mutating func ticket(now: Instant) -> UInt64 {
        lastTicket = max(lastTicket + 1, Self.microseconds(now))
        return lastTicket
    }

    /// False when the bound is reached.
    mutating func add(_ handover: Handover) -> Bool {
        guard open.count < Self.limit else { return false }
        open.append(handover)
        return true
    }

    /// A member has answered. Returns the round trip; nil for a ticket that cannot be one of the last seconds.
    mutating func settle(_ ticket: UInt64, by member: ActorID, now: Instant) -> Duration? {
        if !silent.isEmpty { silent.removeAll { $0.member == member } }
        let index = open.partitioningIndex { $0.ticket >= ticket }
        if index < open.count, open[index].ticket == ticket, open[index].member == member {
            // The next piece of a long transfer could not start before this one was through.
            if open.remove(at: index).isBulky {
                for later in index..<open.count where open[later].member == member {
                    open[later].deadline = max(open[later].deadline, now + open[later].patience)
                }
                return nil
            }
        }
        guard ticket <= lastTicket else { return nil }
        let roundTrip = Duration.microseconds(max(1, Int64(Self.microseconds(now)) - Int64(ticket)))
        return roundTrip < Self.silence ? roundTrip : nil
    }

    /// Takes out those whose time is over; their members are silent from now on.
    mutating func overdue(now: Instant) -> [Handover] {
        let late = open.filter { $0.deadline <= now }
        guard !late.isEmpty else { return [] }
        open.removeAll { $0.deadline <= now }
        for handover in late {
            silent.removeAll { $0.member == handover.member || $0.until <= now }
            if silent.count == Self.silentLimit { silent.removeFirst() }
            silent.append((handover.member, now + Self.silence))
        }
        return late
    }

    func isSilent(_ member: ActorID, now: Instant) -> Bool { silent.contains { $0.member == member && $0.until > now } }

    /// It was handed something lately, and has not answered.
    func awaits(_ member: ActorID, now: Instant) -> Bool { open.contains { $0.member == member } || isSilent(member, now: now) }

    func isAnybodySilent(now: Instant) -> Bool { silent.last.map { $0.until > now } ?? false }

    // MARK: Round trips

    mutating func measured(_ roundTrip: Duration, to region: UInt64) {
        let sample = roundTrip.nanoseconds / 1_000
        guard var estimate = estimates[region] else {
            if estimates.count < Self.regionsLimit { estimates[region] = Estimate(mean: sample, deviation: sample / 20) }
            return
        }
        estimate.deviation += (abs(estimate.mean - sample) - estimate.deviation) / 4
        estimate.mean += (sample - estimate.mean) / 8
        estimates[region] = estimate
    }

    /// Nil before the first receipt from there.
    func roundTrip(to region: UInt64) -> Duration? { estimates[region].map { .microseconds($0.mean) } }

    /// How long a receipt from a region is waited for; nil before the first one.
    ///
    /// - Parameter isCold: a connection may have to be made first, which takes another round trip.
    func patience(with region: UInt64, isCold: Bool) -> Duration? {
        estimates[region].map { .microseconds((isCold ? 2 : 1) * $0.mean + max(4 * $0.deviation, $0.mean / 8)) + Self.slack }
    }

    private static func microseconds(_ instant: Instant) -> UInt64 { UInt64(max(0, instant.nanoseconds / 1_000)) }

    func checkInvariants() {
        precondition(open.count <= Self.limit && silent.count <= Self.silentLimit, "handovers and silent members are within their bounds")
    }
}
