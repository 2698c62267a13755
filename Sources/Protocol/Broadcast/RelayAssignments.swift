/// Tracks the forwarding assignments that this node has given to other members until they are acknowledged. From the acknowledgements it
/// also learns which members are silent, and the round-trip time to each region.
struct RelayAssignments: Sendable {
    struct PendingRelay: Sendable {
        let ticket: UInt64
        let member: ActorID
        let route: ChunkRoute
        let chunks: [ChunkID]
        /// The members that were given this assignment before and did not acknowledge it.
        let tried: [ActorID]
        /// Whether another region may be reached through a neighbour if its gateways do not respond.
        let mayDetour: Bool
        let isBulky: Bool
        /// The time allowed after the previous assignment to the same member is acknowledged.
        let timeout: Duration
        var deadline: Instant
    }

    /// The round-trip time to a region and its variation (RFC 6298, section 2), in microseconds. The initial variation is small: a node
    /// that rarely writes has few samples, and an early repair costs only a duplicate.
    private struct Estimate: Sendable {
        var mean: Int64
        var deviation: Int64
        /// The round trip without queueing: the smallest sample, which rises slowly in case the path has become longer.
        var floor: Int64
    }

    /// The maximum number of unacknowledged assignments. If a further one is lost, announcements and sync repair it.
    static let limit = 4_096
    /// The maximum number of silent members, and of regions with a round-trip estimate.
    static let silentLimit = 256
    static let regionsLimit = 256
    /// How long an unresponsive member is avoided. By then it has responded or been declared down, or only the link to it is broken.
    private static let silence = Duration.seconds(10)
    /// An allowance for the receiver's processing time.
    private static let slack = Duration.milliseconds(15)
    /// The most microseconds by which one sample raises `Estimate.floor`.
    private static let floorStep: Int64 = 20

    /// The unacknowledged assignments, in ascending order of ticket.
    private var open: [PendingRelay] = []
    private var silent: [(member: ActorID, until: Instant)] = []
    private var estimates = SortedDictionary<UInt64, Estimate>()
    private var lastTicket: UInt64 = 0

    var count: Int { open.count }
    var nextDeadline: Instant? { open.lazy.map(\.deadline).min() }

    /// Returns a unique ticket that is close to the current time in microseconds, so that even a late acknowledgement yields a round-trip
    /// time.
    mutating func ticket(now: Instant) -> UInt64 {
        lastTicket = max(lastTicket + 1, Self.microseconds(now))
        return lastTicket
    }

    /// Returns false if the limit has been reached.
    mutating func add(_ relay: PendingRelay) -> Bool {
        guard open.count < Self.limit else { return false }
        open.append(relay)
        return true
    }

    /// Handles an acknowledgement and returns its round-trip time; nil if it is no usable sample.
    mutating func settle(_ ticket: UInt64, by member: ActorID, now: Instant) -> Duration? {
        if !silent.isEmpty { silent.removeAll { $0.member == member } }
        let index = open.partitioningIndex { $0.ticket >= ticket }
        if index < open.count, open[index].ticket == ticket, open[index].member == member {
            // The next piece of a long transfer could not start until this one had arrived, so extend its deadline.
            if open.remove(at: index).isBulky {
                for later in index..<open.count where open[later].member == member {
                    open[later].deadline = max(open[later].deadline, now + open[later].timeout)
                }
                return nil
            }
        }
        guard ticket <= lastTicket else { return nil }
        let roundTrip = Duration.microseconds(max(1, Int64(Self.microseconds(now)) - Int64(ticket)))
        return roundTrip < Self.silence ? roundTrip : nil
    }

    /// Removes and returns the overdue assignments, and marks their members as silent.
    mutating func overdue(now: Instant) -> [PendingRelay] {
        let late = open.filter { $0.deadline <= now }
        guard !late.isEmpty else { return [] }
        open.removeAll { $0.deadline <= now }
        for relay in late {
            silent.removeAll { $0.member == relay.member || $0.until <= now }
            if silent.count == Self.silentLimit { silent.removeFirst() }
            silent.append((relay.member, now + Self.silence))
        }
        return late
    }

    func isSilent(_ member: ActorID, now: Instant) -> Bool { silent.contains { $0.member == member && $0.until > now } }

    /// True if the member was recently given an assignment and has not acknowledged it.
    func awaits(_ member: ActorID, now: Instant) -> Bool { open.contains { $0.member == member } || isSilent(member, now: now) }

    func hasSilentMember(now: Instant) -> Bool { silent.last.map { $0.until > now } ?? false }

    // MARK: Round trips

    mutating func measured(_ roundTrip: Duration, to region: UInt64) {
        // An acknowledgement that was retransmitted or waited behind a cut would delay the next repairs, so it counts only as just in time.
        // If the path has really become slower, each such sample still nearly doubles the margin.
        let sample = min(roundTrip, timeout(with: region, isCold: false) ?? roundTrip).nanoseconds / 1_000
        guard var estimate = estimates[region] else {
            if estimates.count < Self.regionsLimit { estimates[region] = Estimate(mean: sample, deviation: sample / 20, floor: sample) }
            return
        }
        estimate.deviation += (abs(estimate.mean - sample) - estimate.deviation) / 4
        estimate.mean += (sample - estimate.mean) / 8
        estimate.floor = min(sample, estimate.floor + Self.floorStep)
        estimates[region] = estimate
    }

    /// True if the round trips to a region show a standing queue, which more traffic would only lengthen.
    func isCongested(_ region: UInt64) -> Bool {
        estimates[region].map { Duration.microseconds($0.mean - $0.floor * 5 / 4) > Self.slack } ?? false
    }

    /// Nil before the first acknowledgement from the region.
    func roundTrip(to region: UInt64) -> Duration? { estimates[region].map { .microseconds($0.mean) } }

    /// The acknowledgement timeout for a region; nil before the first sample.
    ///
    /// - Parameter isCold: a connection may have to be established first, which takes another round trip.
    func timeout(with region: UInt64, isCold: Bool) -> Duration? {
        estimates[region].map { .microseconds((isCold ? 2 : 1) * $0.mean + max(4 * $0.deviation, $0.mean / 8)) + Self.slack }
    }

    private static func microseconds(_ instant: Instant) -> UInt64 { UInt64(max(0, instant.nanoseconds / 1_000)) }

    func checkInvariants() {
        precondition(
            open.count <= Self.limit && silent.count <= Self.silentLimit, "the number of assignments or silent members exceeds its limit")
    }
}
