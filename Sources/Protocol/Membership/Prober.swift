/// A ping that this node has sent in the current probe period and that has not been acknowledged.
struct Probe: Hashable, Sendable {
    let sequence: UInt64
    let target: MemberRecord
    let incarnation: UInt64
    let sentAt: Instant
    /// The end of the probe period.
    let deadline: Instant
    /// How many members were asked to probe the target indirectly, and how many of them sent a negative acknowledgement.
    var helpers = 0
    var negatives = 0
    var isSecondChance = false
}

/// SWIM's failure detector: it chooses which members to probe in each period and tracks the outstanding probes. It also keeps Lifeguard's
/// local health multiplier, which lengthens periods and timeouts while this node itself may be slow or cut off.
///
/// One member is probed per period. When a probe fails, a whole zone may be gone, so each following period probes twice as many members
/// as the one before. One of them is the member that was heard from last: its acknowledgement shows that the fault is not local.
/// In a small cluster, a node that gets no response at all probes every member at once. In a large one, it would return from a short cut
/// with a suspicion of each of them, and start a gossip storm.
///
/// `Membership` sends the packets and acts on failed probes.
struct Prober: Sendable {
    private static let probesPerPeriodLimit = 8
    private static let recentSendersLimit = 4
    /// After this many base periods without a response, the node is probably cut off.
    private static let unansweredPeriods = 2

    private let basePeriod: Duration
    private let timeouts: ClosedRange<Duration>
    private let healthCap: Int

    var random: Random
    private(set) var order = ProbeOrder()
    /// The unacknowledged probes of the current period.
    private(set) var outstanding: [Probe] = []
    /// When the current period ends.
    var periodEnd = Instant.zero
    /// The local health multiplier, from 0 (healthy) to `MembershipConfiguration.healthCap`.
    private(set) var localHealth = 0
    private(set) var lastSequence: UInt64
    /// The members that last sent a packet to this node, most recent first.
    private(set) var recentSenders: [ActorID] = []
    /// A suspect to probe in the next period, in addition to the regular target.
    var secondOpinion: ActorID?
    /// A member whose probe failed and that is probed again in the next period instead of being suspected.
    private var secondChance: ActorID?
    private var damping = SuspicionDamping()
    /// When the first probe since the last response was sent. Late and negative acknowledgements count as responses, so that a node that
    /// is merely slow does not accuse everyone.
    private var unansweredSince: Instant?
    private var sent = 0
    private var acknowledged = 0

    init(configuration: MembershipConfiguration, lastSequence: UInt64, random: Random) {
        basePeriod = configuration.probePeriod
        timeouts = configuration.probeTimeoutFloor...configuration.probeTimeoutCap
        healthCap = configuration.healthCap
        self.lastSequence = lastSequence
        self.random = random
    }

    /// Returns a new sequence number for a ping.
    mutating func nextSequence() -> UInt64 {
        lastSequence += 1
        return lastSequence
    }

    mutating func adjustLocalHealth(by change: Int) { localHealth = min(max(0, localHealth + change), healthCap) }

    // MARK: Members

    mutating func add(_ place: MemberTable.Place) { order.insert(place, using: &random) }

    mutating func remove(_ place: MemberTable.Place) { order.remove(place) }

    mutating func receivedPacket(from sender: ActorID) {
        guard recentSenders.first != sender else { return }
        recentSenders.removeAll { $0 == sender }
        recentSenders.insert(sender, at: 0)
        if recentSenders.count > Self.recentSendersLimit { recentSenders.removeLast() }
    }

    /// Records that a suspicion, raised by any member, was refuted.
    mutating func noteRefutation(now: Instant) { damping.noteRefutation(now: now) }

    // MARK: Periods

    /// Abandons the outstanding probes, on a start or a rejoin.
    mutating func restart(firstPeriodEnd: Instant) {
        outstanding.removeAll()
        (periodEnd, unansweredSince) = (firstPeriodEnd, nil)
    }

    /// Ends the current period and returns the probes that failed in it.
    mutating func endPeriod() -> [Probe] {
        guard !outstanding.isEmpty else { return [] }
        defer { outstanding = [] }
        return outstanding
    }

    /// Returns true if the target of a failed probe is probed once more instead of being suspected. See `SuspicionDamping`.
    mutating func grantSecondChance(after failed: Probe, memberCount: Int, now: Instant) -> Bool {
        guard !failed.isSecondChance, secondChance == nil, damping.isOn(among: memberCount, now: now) else { return false }
        secondChance = failed.target.actor
        return true
    }

    /// Starts the next period. Returns its length and the number of members to probe in it.
    ///
    /// - Parameter stalled: this process was stalled, so acknowledgements may still be waiting to be read.
    mutating func startPeriod(after failed: [Probe], stalled: Bool, memberCount: Int, now: Instant) -> (length: Duration, targets: Int) {
        // If the helpers were silent too and no probe was acknowledged, the fault may be local.
        let helpersWereSilent = failed.contains { $0.helpers == 0 || $0.negatives < $0.helpers }
        if !failed.isEmpty, stalled || (helpersWereSilent && acknowledged == 0) { adjustLocalHealth(by: 1) }
        // A node that has lost all members starts afresh. Otherwise it would be slow to detect failures after they return.
        if memberCount == 1 { (localHealth, unansweredSince) = (0, nil) }
        let length = basePeriod * (localHealth + 1)
        periodEnd = now + length
        let isCutOff = memberCount <= Membership.smallCluster && now - (unansweredSince ?? now) >= basePeriod * Self.unansweredPeriods
        let targets = failed.isEmpty || stalled ? 1 : min(isCutOff ? .max : min(2 * sent, Self.probesPerPeriodLimit), memberCount - 1)
        (sent, acknowledged) = (0, 0)
        return (length, targets)
    }

    /// Chooses the probes of the period that has just started. Afterwards they are in `outstanding`.
    mutating func chooseTargets(_ wanted: Int, after failed: [Probe], among members: MemberTable, now: Instant) {
        if wanted > 1, let witness = witness(except: failed, among: members) { addProbe(of: members[witness], now: now) }
        if let actor = secondChance.take(), let place = members.place(of: actor), members[place].state.isPresent, !isProbing(actor) {
            addProbe(of: members[place], now: now)
            outstanding[outstanding.count - 1].isSecondChance = true
        }
        if wanted > 1, wanted == order.members.count {
            for place in order.members where !isProbing(members[place].record.actor) { addProbe(of: members[place], now: now) }
        }
        // A member that is drawn twice counts twice, so that the loop ends.
        for _ in sent..<max(wanted, sent) {
            guard let place = order.next(using: &random) else { break }
            if !isProbing(members[place].record.actor) { addProbe(of: members[place], now: now) }
        }
        if let actor = secondOpinion.take(), let place = members.place(of: actor), members[place].state == .suspect, !isProbing(actor) {
            addProbe(of: members[place], now: now)
        }
    }

    private func isProbing(_ actor: ActorID) -> Bool { outstanding.contains { $0.target.actor == actor } }

    private mutating func addProbe(of member: MemberTable.Entry, now: Instant) {
        let sequence = nextSequence()
        outstanding.append(
            Probe(sequence: sequence, target: member.record, incarnation: member.incarnation, sentAt: now, deadline: periodEnd))
        sent += 1
        unansweredSince = unansweredSince ?? now
    }

    /// The most recent sender that is alive and whose probe did not fail.
    private func witness(except failed: [Probe], among members: MemberTable) -> MemberTable.Place? {
        for actor in recentSenders where !failed.contains(where: { $0.target.actor == actor }) {
            if let place = members.place(of: actor), members[place].state == .alive { return place }
        }
        return nil
    }

    // MARK: Single probes

    /// How long to wait for a direct acknowledgement. The timeout follows the measured round-trip time and the local health multiplier,
    /// and always leaves half of the period for indirect probes.
    func timeout(for roundTrip: RoundTripEstimate, period: Duration) -> Duration {
        let bounded = min(max(roundTrip.timeout ?? timeouts.upperBound, timeouts.lowerBound), timeouts.upperBound)
        return min(bounded * (localHealth + 1), period / 2)
    }

    /// The outstanding probe with this sequence number.
    func probe(_ sequence: UInt64) -> Probe? { outstanding.first { $0.sequence == sequence } }

    /// Gives up a probe for which this node is running too late, and repeats it in the next, longer period. Without the repetition, a node
    /// that is always late would never detect a crash.
    mutating func postpone(_ probe: Probe) {
        outstanding.removeAll { $0.sequence == probe.sequence }
        adjustLocalHealth(by: 1)
        secondChance = probe.target.actor
    }

    mutating func askedHelpers(_ count: Int, for sequence: UInt64) {
        if let index = outstanding.firstIndex(where: { $0.sequence == sequence }) { outstanding[index].helpers = count }
    }

    /// Completes a probe and returns when it was sent; nil if no such probe is outstanding.
    mutating func acknowledge(_ sequence: UInt64, subject: ActorID) -> Instant? {
        unansweredSince = nil
        guard let index = outstanding.firstIndex(where: { $0.sequence == sequence && $0.target.actor == subject }) else { return nil }
        acknowledged += 1
        adjustLocalHealth(by: -1)
        return outstanding.remove(at: index).sentAt
    }

    mutating func negativelyAcknowledge(_ sequence: UInt64) {
        unansweredSince = nil
        if let index = outstanding.firstIndex(where: { $0.sequence == sequence }) { outstanding[index].negatives += 1 }
    }
}
