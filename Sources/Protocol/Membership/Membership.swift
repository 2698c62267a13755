/// Who is in the cluster, and who is alive.
///
/// Every member knows every other one. Once a period each member probes one of them; whoever does not answer, neither to
/// the probe, nor through three others, nor on a reliable stream, is suspected, and the suspicion is spread. Whoever is
/// suspected has some seconds to object, by raising its incarnation; then it is declared down. News rides on every
/// datagram, and on gossip of its own while it is fresh.
///
/// Sources: Das, Gupta, Motivala, "SWIM", 2002; Dadgar, Phillips, Currey, "Lifeguard", 2017, of which all three parts
/// are here (a node that doubts its own health is slower to accuse; a suspicion lasts longer while nobody confirms it; a
/// suspect is told at once). Deviations: the wait for an answer follows measured round-trip times; a reliable-stream
/// probe runs beside the indirect ones; identity is (actor, generation), so that a restarted node overrides its former
/// life without waiting; lists are compared by a digest and sent only when they differ; a process that stood still notices
/// it and accuses nobody; whoever is said to be down and was hardly suspected here is suspected first, so that two sides of a
/// cut that has healed do not bury each other's members; of large lists only the differences are sent (`ListDifference`); when many
/// members arrive at once, the news goes along a tree and not by gossip (`Crowd`); a member that cannot keep up with
/// gossip says so and is spared (`Pace`); where suspicions keep being wrong, two probes have to fail (`Wariness`).
public struct Membership {
    /// Everything that can happen to the machine.
    public enum Event: Hashable, Sendable {
        case started
        /// The body of a datagram, without the envelope. `from` is for logs only; nothing is ever sent there.
        case datagramReceived(ArraySlice<UInt8>, from: Address)
        /// The body of a message, without the envelope.
        case messageReceived(ArraySlice<UInt8>, from: Address)
        /// Replaces the bootstrap addresses.
        case bootstrapResolved([Address])
        case deadlinePassed(Timer)
        case leaveRequested
        case rejoinRequested
    }

    /// Everything that the machine wants done.
    public enum Output: Hashable, Sendable {
        case sendDatagram(to: Address, bytes: [UInt8])
        case sendMessage(to: Address, bytes: [UInt8])
        case schedule(Timer, at: Instant)
        case notify(Notice)
        case measure(Measurement)
        /// A member told what digest it has, by a ping or an acknowledgement.
        case digestHeard(from: ActorID, Fingerprint)
    }

    /// A deadline. Timers are never cancelled; one that no longer matters is ignored when it fires.
    public enum Timer: Hashable, Sendable {
        /// The next probe is due. `life` counts starts and rejoins.
        case probe(life: UInt64)
        /// The direct probe with this sequence number was not answered in time.
        case probeTimeout(sequence: UInt64)
        /// The probe that this node does for another one, with this sequence number of its own, was not answered in time.
        case relayTimeout(sequence: UInt64)
        /// The suspicion of a member may have lasted long enough; with the node's own actor, that of any member.
        case suspicion(ActorID)
        case gossip(life: UInt64)
        case exchange(life: UInt64)
        case announce(life: UInt64)
        case forget(life: UInt64)
    }

    enum Phase: Hashable, Sendable { case idle, running, left }

    public let configuration: MembershipConfiguration
    /// This node, with its incarnation.
    public internal(set) var identity: Member
    /// What this node wants the peers that it probes, and those that probe it, to know.
    public var digest: Fingerprint = .zero

    let limits: Limits
    /// Stands before every packet: the envelope, which is the node's business.
    let prefix: [UInt8]
    /// Counts starts and rejoins, so that the timers of a former life are recognised.
    var life: UInt64 = 0
    var phase = Phase.idle
    /// Events handled so far.
    var events: UInt64 = 0

    /// Everybody, this node included.
    var members: MemberTable
    /// Of exactly the suspects.
    var suspicions = Suspicions()
    /// Since when each of those that are down or left is gone.
    var goneSince: [ActorID: Instant] = [:]
    var updates = UpdateQueue()
    /// The sum of what identifies each present member: equal for equal lists.
    var view: Fingerprint
    var unseen = UnseenMembers()
    /// What others say about themselves.
    var attributes = AttributePool()
    /// The sum of the attributes of the present members: equal where the same is known of them.
    var attributesView: Fingerprint
    /// Until lists are compared for the first time, whoever hears of this node hears from itself what it says about itself.
    var isIntroducing = true
    /// This node says that it reads packed lists.
    let isPacking: Bool
    var crowd = Crowd()

    var prober: Prober
    var relays = RelayedProbes()
    var discovery: Discovery
    var exchanges = ExchangeSchedule()
    var clones = CloneDetector()
    var pace = Pace()
    var isGossipScheduled = false

    /// Who sent the first list after the start.
    var firstInformant: ActorID?
    /// Who has just announced itself with the address of another member, and from where.
    var misplaced: (source: Address, notice: AddressNotice)?

    /// Another process that lives under this node's identity.
    public struct Twin: Hashable, Sendable {
        public var record: MemberRecord
        public var life: MemberLife

        /// Whether the other one may keep the identity, because it was started earlier. Both come to the same answer.
        public func keepsIdentity(beside own: MemberRecord, _ life: MemberLife) -> Bool {
            (self.life.startedAt, record.address) < (life.startedAt, own.address)
        }
    }

    /// Copies of this node's database that have taken identities of their own, the newest last.
    public var copies: [FormerIdentity] { clones.formerClones }

    /// Set once there is no doubt: a former life of this node does not answer.
    public var twin: Twin? { clones.clone }

    var gossipRandom: Random
    var timingRandom: Random
    /// Set by the node before the first event.
    var chaos = Chaos()

    /// - Parameters:
    ///   - identity: this node; its generation must be higher than in every earlier run.
    ///   - attributes: what it says about itself in this run.
    ///   - cluster: not looked at, because packets of other clusters do not get this far; kept for the signature's sake.
    ///   - bootstrap: where to look for the cluster first.
    ///   - known: the members that an earlier run knew, where to look next.
    ///   - limits: `datagramBytes` is what a datagram's body may have, without the prefix; at least 256 are assumed.
    ///   - prefix: what every packet that is sent begins with.
    public init(
        configuration: MembershipConfiguration, identity: MemberRecord, attributes: MemberAttributes = .init(), cluster: UInt16,
        bootstrap: [Address], known: [MemberRecord], limits: Limits, prefix: [UInt8] = [], random: Random
    ) {
        self.configuration = configuration.sane
        self.identity = Member(record: identity, incarnation: 0, state: .alive, attributes: attributes)
        isPacking = attributes.features.contains(.packedLists)
        self.limits = limits
        self.prefix = prefix
        let persisted = known.prefix(limits.members).filter { $0.actor != identity.actor && $0.address != identity.address }
        discovery = Discovery(bootstrap: bootstrap, persisted: persisted)
        members = MemberTable(own: identity)
        view = Membership.viewElement(identity, incarnation: 0)
        attributesView = Membership.attributesElement(identity, attributes)
        gossipRandom = random.fork("gossip")
        timingRandom = random.fork("timing")
        // A random start keeps answers to an earlier run from being taken for answers to this one.
        prober = Prober(configuration: configuration.sane, lastSequence: timingRandom.next() >> 32, random: random.fork("probe"))
    }

    /// As above, for a member that says nothing about itself.
    public init(
        configuration: MembershipConfiguration, identity: MemberRecord, cluster: UInt16, bootstrap: [Address], known: [MemberRecord],
        limits: Limits, prefix: [UInt8] = [], random: Random
    ) {
        self.init(
            configuration: configuration, identity: identity, attributes: MemberAttributes(), cluster: cluster, bootstrap: bootstrap,
            known: known, limits: limits, prefix: prefix, random: random)
    }

    /// Takes one event and appends what is to be done about it.
    public mutating func handle(_ event: Event, now: Instant, into outputs: inout [Output]) {
        events += 1
        switch event {
        case .started:
            if phase == .idle { begin(now: now, into: &outputs) }
        case .datagramReceived(let bytes, let source):
            receive(bytes, from: source, reliably: false, now: now, into: &outputs)
        case .messageReceived(let bytes, let source):
            receive(bytes, from: source, reliably: true, now: now, into: &outputs)
        case .bootstrapResolved(let addresses):
            discovery.replaceBootstrap(with: addresses)
            if phase == .running, members.count == 1 { announce(into: &outputs) }
        case .deadlinePassed(let timer):
            if phase == .running { deadlinePassed(timer, now: now, into: &outputs) }
        case .leaveRequested:
            if phase != .left { leave(now: now, into: &outputs) }
        case .rejoinRequested:
            if phase != .idle { rejoin(now: now, into: &outputs) }
        }
    }

    /// Others reach this node at `address` from now on.
    mutating func move(to address: Address, now: Instant, into outputs: inout [Output]) {
        if phase == .running { rejoin(from: address, now: now, into: &outputs) }
    }

    /// The members that are alive or suspected, this node included, in ascending order of actor. O(n).
    public var alive: [MemberRecord] { Array(members) }

    /// Every member that is remembered, this node and those that are down or left included, in ascending order of actor. O(n).
    public var all: [Member] {
        var result: [Member] = []
        result.reserveCapacity(members.remembered)
        var gone = members.departed[...]
        for position in members.indices {
            let place = members.place(at: position)
            while let first = gone.first, members[first].record.actor < members[place].record.actor {
                result.append(member(at: gone.removeFirst()))
            }
            result.append(member(at: place))
        }
        for place in gone { result.append(member(at: place)) }
        return result
    }

    /// What is known of one member; this node included.
    public func member(_ actor: ActorID) -> Member? {
        guard let place = members.place(of: actor) else { return nil }
        return member(at: place)
    }

    private func member(at place: MemberTable.Place) -> Member {
        if place == MemberTable.own { return identity }
        let entry = members[place]
        return Member(
            record: entry.record, incarnation: entry.incarnation, state: entry.state, roundTrip: entry.roundTrip.smoothed,
            attributes: attributes[entry.attributes])
    }

    /// What queries are to see now; nil when there is nothing, or nothing that cannot wait for more.
    mutating func takeChanges(now: Instant) -> MemberChanges? {
        guard let (places, forgotten) = unseen.take(now: now) else { return nil }
        var changes = MemberChanges(forgotten: forgotten)
        changes.rows.reserveCapacity(places.count)
        for place in places {
            let entry = members[place]
            // Who was forgotten meanwhile has a place no longer.
            guard members.place(of: entry.record.actor) == place else { continue }
            let member = member(at: place)
            let isMeasured = entry.roundTripClass != RoundTripClass.unknown
            changes.rows.append(
                MemberChanges.Row(
                    record: member.record, state: member.state, attributes: member.attributes,
                    roundTripClass: place == MemberTable.own ? 0 : isMeasured ? Int(entry.roundTripClass) : nil))
        }
        return changes
    }

    private mutating func deadlinePassed(_ timer: Timer, now: Instant, into outputs: inout [Output]) {
        switch timer {
        case .probe(let life):
            if life == self.life { probePeriodPassed(now: now, into: &outputs) }
        case .probeTimeout(let sequence):
            probeTimedOut(sequence, now: now, into: &outputs)
        case .relayTimeout(let sequence):
            relayTimedOut(sequence, now: now, into: &outputs)
        case .suspicion(identity.record.actor):
            sharedTimerFired(now: now, into: &outputs)
        case .suspicion(let actor):
            suspicionTimePassed(actor, now: now, into: &outputs)
        case .gossip(let life):
            if life == self.life { gossip(now: now, into: &outputs) }
        case .exchange(let life):
            if life == self.life { exchange(now: now, into: &outputs) }
        case .announce(let life):
            if life == announceLife { announcePeriodPassed(now: now, into: &outputs) }
        case .forget(let life):
            if life == self.life { forget(now: now, into: &outputs) }
        }
    }
}
