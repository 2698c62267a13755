/// Packets in and out: what every packet has in common, and who deals with what is special.
extension Membership {
    mutating func receive(
        _ bytes: ArraySlice<UInt8>, from source: Address, reliably: Bool, now: Instant, into outputs: inout [Output]
    ) {
        outputs.append(.measure(.received(.membership, bytes: prefix.count + bytes.count)))
        guard phase == .running else { return }
        let packet: MembershipPacket
        do { packet = try MembershipPacket(bytes) } catch {
            outputs.append(.notify(.malformed(from: source, reason: "a membership packet: \(error)")))
            return
        }
        for _ in 0..<packet.skipped { outputs.append(.measure(.skipped(.membership))) }

        let sender = packet.sender.actor
        let present = MemberClaim(
            record: packet.sender, incarnation: packet.incarnation, state: .alive, attributes: packet.attributes)
        guard sender != identity.record.actor else {
            // An echo of our own packet says nothing new. A copy of our database, or our former life, does.
            learnAboutSelf(present, now: now, into: &outputs)
            if packet.sender.address != identity.record.address { hastenJoining(now: now, into: &outputs) }
            // A copy that joins through this node may know nobody else who could tell it that it is one.
            if case .announce = packet.body, packet.sender.address != identity.record.address {
                send(.gossip, to: packet.sender.address, reliably: true, introducing: true, into: &outputs)
            }
            return
        }
        prober.receivedPacket(from: sender)
        learn(present, by: sender, wholesale: false, now: now, into: &outputs)
        tellIfReplaced(packet.sender, into: &outputs)
        let incarnation = identity.incarnation
        if isPacking { crowd.informant = members.place(of: sender) ?? MemberTable.own }
        if case .entries(let entries) = packet.body {
            if firstInformant == nil { firstInformant = sender }
            learn(entries, and: packet.claims, from: packet.sender, now: now, into: &outputs)
        } else {
            var isList = false
            if case .list = packet.body { isList = true }
            if isList, firstInformant == nil { firstInformant = sender }
            let places = members.places(of: packet.claims)
            let isStale = !isList && comesFromAfar(packet)
            for (claim, place) in zip(packet.claims, places) {
                if isStale, place != MemberTable.own, claim.state == .suspect || claim.state == .down { continue }
                learn(claim, about: place, by: sender, wholesale: isList, now: now, into: &outputs)
            }
        }
        weighArrivals(now: now, into: &outputs)
        answer(packet, reliably: reliably, now: now, into: &outputs)
        if case .announce = packet.body, source != packet.sender.address { noteMisplaced(packet.sender, at: source) }
        // Who accuses us must hear the objection, whatever becomes of the gossip.
        if incarnation != identity.incarnation { send(.gossip, to: packet.sender.address, reliably: true, into: &outputs) }
    }

    /// Whether a packet is of a member that is down here, or was written before its sender's last objection. When a cut heals, messages
    /// arrive that have waited all the time, and accuse everybody on this side. In a large cluster spreading that would be a storm.
    private func comesFromAfar(_ packet: MembershipPacket) -> Bool {
        guard members.remembered > Self.smallCluster, !packet.claims.isEmpty, let place = members.place(of: packet.sender.actor) else {
            return false
        }
        let known = members[place]
        return known.state == .down || (known.record.generation == packet.sender.generation && known.incarnation > packet.incarnation)
    }

    private mutating func answer(_ packet: MembershipPacket, reliably: Bool, now: Instant, into outputs: inout [Output]) {
        let sender = packet.sender
        switch packet.body {
        case .ping(let sequence, let target, let digest):
            outputs.append(.digestHeard(from: sender.actor, digest))
            // Whoever holds the address of another one must not answer for it.
            guard target == identity.record.actor else { return tellIfDown(sender, into: &outputs) }
            if chaos.point(.answerWithheld) { return }
            let body = MembershipPacket.Body.acknowledgement(sequence: sequence, subject: target, digest: self.digest)
            let isIntroduction = !packet.attributes.isEmpty
            send(body, to: sender.address, about: sender.actor, reliably: reliably, introducing: isIntroduction, into: &outputs)
        case .acknowledgement(let sequence, let subject, let digest):
            outputs.append(.digestHeard(from: sender.actor, digest))
            acknowledged(sequence, subject: subject, by: sender.actor, reliably: reliably, now: now, into: &outputs)
            tellIfDown(sender, into: &outputs)
        case .pingRequest(let sequence, let target, let address, let patience):
            relay(sequence, to: target, at: address, for: sender, patience: patience, now: now, into: &outputs)
            tellIfDown(sender, into: &outputs)
        case .negativeAcknowledgement(let sequence):
            prober.negativelyAcknowledge(sequence)
            tellIfDown(sender, into: &outputs)
        case .gossip:
            offerLink(to: sender, whoTold: packet.claims, into: &outputs)
            tellIfDown(sender, into: &outputs)
        case .announce:
            // What it says now counts: a former build that was put back with its database has the generation of the later one.
            let isPacking = (try? MemberAttributes(bytes: packet.attributes))?.features.contains(.packedLists) ?? false
            if isPacking, tellsDifferences(to: sender) { return offer(to: sender, isCrowd: false, into: &outputs) }
            sendList(to: sender.address, wantsAnswer: false, withAttributes: true, into: &outputs)
        case .compare(let theirs, let attributes):
            let knowsOthers = attributes.map { $0 != attributesView } ?? false
            guard theirs != view || knowsOthers else { return tellIfDown(sender, into: &outputs) }
            exchanges.hurry()
            if attributes != nil, tellsDifferences(to: sender) { return reconcile(with: sender, now: now, into: &outputs) }
            sendList(to: sender.address, wantsAnswer: true, withAttributes: knowsOthers, into: &outputs)
        case .list(let wantsAnswer, let attributes):
            guard wantsAnswer else { return tellIfDown(sender, into: &outputs) }
            exchanges.hurry()
            if tellsDifferences(to: sender) { return offer(to: sender, isCrowd: false, into: &outputs) }
            let knowsOthers = attributes.map { $0 != attributesView } ?? false
            sendList(to: sender.address, wantsAnswer: false, withAttributes: knowsOthers, into: &outputs)
        case .offer(let isCrowd):
            offered(by: sender, isCrowd: isCrowd, naming: packet.claims, now: now, into: &outputs)
        case .summary(let summary):
            answer(summary, of: sender, now: now, into: &outputs)
            tellIfDown(sender, into: &outputs)
        case .keys(let keys):
            answer(keys, of: sender, now: now, into: &outputs)
            tellIfDown(sender, into: &outputs)
        case .entries:
            tellIfDown(sender, into: &outputs)
        case .unknown:
            outputs.append(.measure(.skipped(.membership)))
            tellIfDown(sender, into: &outputs)
        }
    }

    /// Answers go to the address that a member tells. Where another one is there, it hears nothing and cannot know why.
    private mutating func noteMisplaced(_ sender: MemberRecord, at source: Address) {
        guard let holder = members.first(where: { $0.address == sender.address && $0.actor != sender.actor }) else { return }
        misplaced = (source, AddressNotice(address: sender.address, holder: holder.actor))
    }

    /// Whoever is alive and believed to be down must hear of it, so that it can object.
    private mutating func tellIfDown(_ sender: MemberRecord, into outputs: inout [Output]) {
        guard !members.departed.isEmpty, let place = members.place(of: sender.actor), members[place].state == .down else { return }
        send(.gossip, to: sender.address, about: place, into: &outputs)
    }

    /// Whoever goes on although the cluster knows a life of it at another address, and no older one, must hear of that: its database has a
    /// copy. Lists of members do not show it while both say the same generation: they are compared without addresses.
    private mutating func tellIfReplaced(_ sender: MemberRecord, into outputs: inout [Output]) {
        guard let place = members.place(of: sender.actor) else { return }
        let known = members[place].record
        guard known.generation >= sender.generation, known.address != sender.address else { return }
        var writer = packet(.gossip, withAttributes: false, capacity: 256)
        claim(about: place, withAttributes: true).write(to: &writer)
        emit(writer.bytes, to: sender.address, reliably: false, into: &outputs)
    }

    // MARK: Out

    /// Sends one packet, with as much pending news as fits a datagram (or `bulk` bytes). When `subject` is under suspicion
    /// or gone, that comes first, whether it is pending or not: Lifeguard's buddy. The node says its attributes when it is
    /// `introducing` itself to the receiver, and to everybody while it is fresh.
    mutating func send(
        _ body: MembershipPacket.Body, to address: Address, about subject: ActorID, reliably: Bool = false, introducing: Bool = false,
        into outputs: inout [Output]
    ) {
        send(body, to: address, about: members.place(of: subject), reliably: reliably, introducing: introducing, into: &outputs)
    }

    mutating func send(
        _ body: MembershipPacket.Body, to address: Address, about subject: MemberTable.Place? = nil, reliably: Bool = false,
        introducing: Bool = false, bulk: Int = 0, into outputs: inout [Output]
    ) {
        let budget = max(256, limits.datagramBytes, bulk)
        let expected = MembershipPacket.headBytes + min(updates.bytes, budget)
        let saysAttributes = (introducing || isIntroducing) && (reliably || hasRoomForAttributes)
        var writer = packet(body, withAttributes: saysAttributes, capacity: min(expected, budget))
        if let subject, state(of: subject) != .alive { claim(about: subject).write(to: &writer) }
        if !updates.isEmpty, !chaos.point(.newsHeldBack) {
            let room = budget - (writer.count - prefix.count)
            for news in updates.take(bytes: room, limit: transmissionLimit, tellings: tellingLimit) where news.place != subject {
                claim(about: news.place, withAttributes: news.hasAttributes).write(to: &writer)
            }
        }
        emit(writer.bytes, to: address, reliably: reliably, into: &outputs)
    }

    /// A writer that holds the prefix and everything of a packet but its items.
    func packet(_ body: MembershipPacket.Body, withAttributes: Bool, capacity: Int) -> ByteWriter {
        var writer = ByteWriter(capacity: prefix.count + capacity)
        writer.write(contentsOf: prefix)
        MembershipPacket.write(
            sender: identity, attributes: withAttributes ? identity.attributes.bytes[...] : [], body: body, to: &writer)
        return writer
    }

    func emit(_ bytes: [UInt8], to address: Address, reliably: Bool, into outputs: inout [Output]) {
        outputs.append(.measure(.sent(.membership, bytes: bytes.count)))
        outputs.append(reliably ? .sendMessage(to: address, bytes: bytes) : .sendDatagram(to: address, bytes: bytes))
    }

    private func state(of place: MemberTable.Place) -> Member.State {
        place == MemberTable.own ? identity.state : members[place].state
    }

    /// What this node says about a member.
    func claim(about place: MemberTable.Place, withAttributes: Bool = false) -> MemberClaim {
        if place == MemberTable.own {
            return MemberClaim(
                record: identity.record, incarnation: identity.incarnation, state: identity.state,
                attributes: withAttributes ? identity.attributes.bytes[...] : [])
        }
        let entry = members[place]
        let marks = entry.state == .suspect ? suspicions[entry.record.actor]?.marks ?? [] : []
        return MemberClaim(
            record: entry.record, incarnation: entry.incarnation, state: entry.state, marks: marks,
            attributes: withAttributes ? attributes[entry.attributes].bytes[...] : [])
    }

    // MARK: Gossip

    /// How often one piece of news is sent: lambda * ceil(log2(n + 1)).
    private var transmissionLimit: Int { configuration.transmissionFactor * bitWidth(members.count) }

    /// How many of them are worth packets of their own in a large cluster.
    private var eagerLimit: Int { max(15, bitWidth(members.count) + 4) }

    /// With how many of them the attributes of a new member go. Sending news log2(n) times each reaches nearly everybody; the rest of the
    /// sendings are against loss and for those who come late, and there lists make up for it. A node that has just started
    /// may be in a crowd without knowing it, where a member that comes without attributes would cross every link twice.
    private var tellingLimit: Int { isPacking && isIntroducing ? transmissionLimit : (transmissionLimit + 2) / 3 }

    /// How many sendings it counts for to hear from others what is being sent. Hearing it a few times shows that nearly everybody has
    /// it; the few that have not are found when lists are compared.
    var hearingWeight: Int { max(2, transmissionLimit / 6) }

    /// There is news about a member. It goes out with the next packets, and with gossip of its own.
    mutating func spread(_ place: MemberTable.Place, now: Instant, into outputs: inout [Output]) {
        updates.add(place, size: claim(about: place).encodedSize, attributes: attributesInNews(about: place))
        scheduleGossip(now: now, into: &outputs)
    }

    mutating func scheduleGossip(now: Instant, into outputs: inout [Output]) {
        guard !isGossipScheduled, phase == .running else { return }
        // A random start keeps the members from gossiping in step.
        let delay = timingRandom.duration(in: .zero...configuration.gossipPeriod)
        scheduleGossip(at: now + delay, into: &outputs)
    }

    private mutating func scheduleGossip(at time: Instant, into outputs: inout [Output]) {
        isGossipScheduled = true
        pace.gossipDue = time
        outputs.append(.schedule(.gossip(life: life), at: time))
    }

    /// Whether there is news that is worth packets of its own. In a large cluster the first sendings reach all but a few in a million;
    /// the others ride on probes, which costs nobody an event and reaches those that are spared.
    private var hasFreshNews: Bool {
        isLarge && !hasBacklog ? updates.hasNews(sentLessThan: eagerLimit) : !updates.isEmpty
    }

    /// Much came or went at once: more news is pending than two datagrams take.
    var hasBacklog: Bool { updates.bytes > 2 * limits.datagramBytes }

    mutating func gossip(now: Instant, into outputs: inout [Output]) {
        updatePaceAtGossip(now: now, into: &outputs)
        isGossipScheduled = false
        if chaos.point(.gossipLate) { return scheduleGossip(at: now + configuration.gossipPeriod, into: &outputs) }
        tendCrowd(now: now, into: &outputs)
        let peers = pick(configuration.gossipFanout)
        // Alone there is nobody to tell; whoever joins is sent the whole list.
        if peers.isEmpty { updates.removeAll() }
        // A backlog, after many came or went at once, would take long to drain by datagrams. A quarter of it at a time, so
        // that what others send meanwhile is noticed.
        let isBacklog = hasBacklog
        let bulk = isBacklog ? min(configuration.listMessageBytes, limits.messageBytes, updates.bytes) / 4 : 0
        for peer in peers where hasFreshNews {
            send(.gossip, to: peer.address, reliably: isBacklog, bulk: bulk, into: &outputs)
        }
        guard !isGossipScheduled, hasFreshNews || crowd.isOn || crowd.isAsking else { return }
        // Who is behind leaves it to the others, but for its own news.
        let isResting = isBehind && !crowd.isOn && !updates.contains(MemberTable.own)
        scheduleGossip(at: now + configuration.gossipPeriod * (isResting ? 3 : 1), into: &outputs)
    }

    /// Up to `count` different present members, drawn at random; never this node. Suspects are left out on request.
    mutating func pick(_ count: Int, except excluded: ActorID? = nil, suspects: Bool = true) -> [MemberRecord] {
        let me = identity.record.actor
        func isEligible(_ actor: ActorID, _ suspicions: borrowing Suspicions) -> Bool {
            actor != me && actor != excluded && (suspects || suspicions[actor] == nil)
        }
        guard count > 0 else { return [] }
        var picked: [MemberRecord] = []
        if members.count <= 4 * count + 8 {
            var candidates: [MemberRecord] = []
            for record in members where isEligible(record.actor, suspicions) { candidates.append(record) }
            while picked.count < count, !candidates.isEmpty {
                picked.append(candidates.remove(at: gossipRandom.below(candidates.count)))
            }
            return picked
        }
        picked.reserveCapacity(count)
        // In a large list draws rarely meet. The bound on tries matters only when nearly everybody is suspected.
        for _ in 0..<(16 * count) where picked.count < count {
            let record = members[drawPosition()]
            if isEligible(record.actor, suspicions), !picked.contains(record) { picked.append(record) }
        }
        return picked
    }
}

/// ceil(log2(count + 1)) for a positive count.
func bitWidth(_ count: Int) -> Int { Int.bitWidth - max(count, 1).leadingZeroBitCount }
