/// The SWIM membership state machine: it tracks which nodes are in the cluster and which of them are alive.
///
/// Every member knows every other. Each member probes one peer per period. If the peer acknowledges neither the direct ping, nor indirect
/// pings through three others, nor a ping on a reliable stream, it becomes suspect and the suspicion is gossiped. A suspect has a few
/// seconds to refute that by raising its incarnation; otherwise it is declared down. Updates are piggybacked on every datagram, and fresh
/// ones are also sent in dedicated gossip rounds.
///
/// Sources: Das, Gupta and Motivala, "SWIM", 2002; Dadgar, Phillips and Currey, "Lifeguard", 2017. All three parts of Lifeguard are
/// implemented: the local health multiplier, dynamic suspicion timeouts and the buddy system. The differences from the papers are:
/// - Probe timeouts follow measured round-trip times, and a reliable ping runs alongside the indirect ones (`Prober`).
/// - A member is identified by actor and generation, so a restarted node overrides its previous run immediately.
/// - Member lists are compared by digest. They are sent only if they differ, and large ones only as differences (`ListDifference`).
/// - A process that was stalled detects this and suspects no member because of it.
/// - A member that is reported down without a preceding suspicion is suspected first, so that the two sides of a healed partition do not
///   remove each other's members.
/// - When many members arrive at once, updates travel along a tree instead of by gossip (`JoinStorm`).
/// - A member that cannot keep up with gossip advertises this and gets less of it (`Pace`).
/// - When suspicions keep being refuted, two probes have to fail (`SuspicionDamping`).
public struct Membership {
    /// The inputs of the state machine.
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

    /// The actions that the state machine requests.
    public enum Output: Hashable, Sendable {
        case sendDatagram(to: Address, bytes: [UInt8])
        case sendMessage(to: Address, bytes: [UInt8])
        case schedule(Timer, at: Instant)
        case notify(Notice)
        case measure(Measurement)
        /// A member reported its ledger digest in a ping or an acknowledgement.
        case digestHeard(from: ActorID, Fingerprint)
    }

    /// A deadline. Timers are never cancelled; one that no longer matters is ignored when it fires.
    public enum Timer: Hashable, Sendable {
        /// The next probe is due. `life` counts starts and rejoins.
        case probe(life: UInt64)
        /// The direct probe with this sequence number was not acknowledged in time.
        case probeTimeout(sequence: UInt64)
        /// The probe that this node sent for another member, with this sequence number, was not acknowledged in time.
        case relayTimeout(sequence: UInt64)
        /// The suspicion of a member may have expired. With this node's own actor, any suspicion may have.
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
    /// The ledger digest that this node includes in its pings and acknowledgements.
    public var digest: Fingerprint = .zero

    let limits: Limits
    /// The envelope that precedes every packet. The node supplies it.
    let prefix: [UInt8]
    /// Counts starts and rejoins, so that timers from before the last one are ignored.
    var life: UInt64 = 0
    var phase = Phase.idle
    /// The number of events handled so far.
    var events: UInt64 = 0

    /// All tracked members, including this node.
    var members: MemberTable
    var suspicions = Suspicions()
    var times = MemberTimes()
    /// Until this time, a full table has room only for members that send a packet themselves.
    var fullUntil = Instant(nanoseconds: .min)
    var updates = UpdateQueue()
    /// A digest of the present members' identities and incarnations. It is equal for equal lists.
    var view: Fingerprint
    var pendingChanges = PendingMemberChanges()
    /// The other members' attributes.
    var attributes = AttributePool()
    /// A digest of the present members' attributes.
    var attributesView: Fingerprint
    /// True until the first list comparison. During that time every packet carries this node's attributes.
    var isIntroducing = true
    /// True if this node advertises support for packed lists.
    let isPacking: Bool
    var joinStorm = JoinStorm()

    var prober: Prober
    var relays = RelayedProbes()
    var discovery: Discovery
    var boundary: ClusterBoundary
    var exchanges = ExchangeSchedule()
    var clones = CloneDetector()
    var pace = Pace()
    var removals = HostRemovals()
    /// The sender of the last packet from another node, whether or not it was accepted.
    var lastSender: ActorID?
    var isGossipScheduled = false

    /// The sender of the first member list since the start.
    var firstInformant: ActorID?
    /// The source of an announcement that advertised another member's address. The node sends it the notice.
    var misplaced: (source: Address, notice: AddressNotice)?

    /// A clone: another process that is using this node's actor ID.
    public struct Twin: Hashable, Sendable {
        public var record: MemberRecord
        public var life: MemberLife

        /// True if the clone keeps the actor ID, because it started first. Both processes reach the same conclusion.
        public func keepsIdentity(beside own: MemberRecord, _ life: MemberLife) -> Bool {
            (self.life.startedAt, record.address) < (life.startedAt, own.address)
        }
    }

    /// The clones of this node's database that have taken their own actor IDs, newest last.
    public var copies: [FormerIdentity] { clones.formerClones }

    /// The clone that is using this node's actor ID, once it is certain not to be an earlier run of this node.
    public var twin: Twin? { clones.clone }

    var gossipRandom: Random
    var timingRandom: Random
    /// Set by the node before the first event.
    var chaos = Chaos()

    /// - Parameters:
    ///   - identity: this node. Its generation must be higher than in every earlier run.
    ///   - attributes: what the node advertises in this run.
    ///   - cluster: unused, because packets of other clusters are filtered earlier. It is kept for source compatibility.
    ///   - bootstrap: the addresses to try first when joining.
    ///   - known: the members persisted by an earlier run, which are tried next.
    ///   - limits: `datagramBytes` is the maximum size of a datagram without the prefix. Values below 256 count as 256.
    ///   - prefix: the bytes that every sent packet starts with.
    public init(
        configuration: MembershipConfiguration, identity: MemberRecord, attributes: MemberAttributes = .init(), cluster: UInt16,
        bootstrap: [Address], known: [MemberRecord], limits: Limits, prefix: [UInt8] = [], random: Random
    ) {
        self.configuration = configuration.validated
        self.identity = Member(record: identity, incarnation: 0, state: .alive, attributes: attributes)
        isPacking = attributes.features.contains(.packedLists)
        self.limits = limits
        self.prefix = prefix
        discovery = Discovery(bootstrap: bootstrap, known: Array(known.prefix(limits.members)), own: identity)
        boundary = ClusterBoundary(
            isOn: attributes.features.contains(.clusterIdentity) && !configuration.mutants.contains(.identityIgnored))
        members = MemberTable(own: identity)
        view = Membership.viewElement(identity, incarnation: 0)
        attributesView = Membership.attributesElement(identity, attributes)
        gossipRandom = random.fork("gossip")
        timingRandom = random.fork("timing")
        // A random first sequence number keeps acknowledgements meant for an earlier run from matching this run's probes.
        prober = Prober(configuration: configuration.validated, lastSequence: timingRandom.next() >> 32, random: random.fork("probe"))
    }

    /// Creates the state machine for a member without attributes.
    public init(
        configuration: MembershipConfiguration, identity: MemberRecord, cluster: UInt16, bootstrap: [Address], known: [MemberRecord],
        limits: Limits, prefix: [UInt8] = [], random: Random
    ) {
        self.init(
            configuration: configuration, identity: identity, attributes: MemberAttributes(), cluster: cluster, bootstrap: bootstrap,
            known: known, limits: limits, prefix: prefix, random: random)
    }

    /// Handles one event and appends the resulting actions to `outputs`.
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
            if phase == .running, members.count == 1 { announce(now: now, into: &outputs) }
        case .deadlinePassed(let timer):
            if phase == .running { deadlinePassed(timer, now: now, into: &outputs) }
        case .leaveRequested:
            if phase != .left { leave(now: now, into: &outputs) }
        case .rejoinRequested:
            if phase != .idle { rejoin(now: now, into: &outputs) }
        }
    }

    /// Changes the address that this node advertises.
    mutating func move(to address: Address, now: Instant, into outputs: inout [Output]) {
        if phase == .running { rejoin(from: address, now: now, into: &outputs) }
    }

    /// The members that are alive or suspected, this node included, in ascending order of actor. O(n).
    public var alive: [MemberRecord] { Array(members) }

    /// All tracked members, including this node and those that are down or have left, in ascending order of actor. O(n).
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

    /// The members that are alive or suspected, this node included, in ascending order of actor. O(n).
    var present: [Member] { members.indices.map { member(at: members.place(at: $0)) } }

    /// The state of one member, which may be this node; nil if it is not tracked.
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

    /// The pending update of the members table; nil if there is none or it can wait to be batched.
    mutating func takeChanges(now: Instant) -> MemberChanges? {
        guard let (places, forgotten) = pendingChanges.take(now: now) else { return nil }
        var changes = MemberChanges(forgotten: forgotten)
        changes.rows.reserveCapacity(places.count)
        for place in places {
            let entry = members[place]
            // Skip members that were forgotten in the meantime.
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
            if life == announceTimerID { announcePeriodPassed(now: now, into: &outputs) }
        case .forget(let life):
            if life == self.life { forget(now: now, into: &outputs) }
        }
    }
}
