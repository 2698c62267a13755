/// Coming and going: the first contact, the ways in which parted halves find each other, the farewell.
extension Membership {
    /// Starts all periods. Each first one is drawn, so that nodes that start together do not stay in step.
    mutating func begin(now: Instant, into outputs: inout [Output]) {
        phase = .running
        life += 1
        startedAt = now
        searches = 0
        probes.removeAll()
        firstInformant = nil
        isGossipScheduled = false
        probeDue = now + timingRandom.duration(in: .zero...configuration.probePeriod)
        isExchangeUrgent = true
        unseen.note(MemberTable.own, isUrgent: true, now: now)
        outputs.append(.schedule(.probe(life: life), at: probeDue))
        outputs.append(.schedule(.exchange(life: life), at: now + exchangeDelay()))
        outputs.append(.schedule(.forget(life: life), at: now + forgetPeriod))
        // It may have fired while this node had left.
        if suspicionsDue != nil { watchSuspicions(notBefore: now, into: &outputs) }
        announcePeriodPassed(now: now, into: &outputs)
    }

    // MARK: Announcements

    mutating func announcePeriodPassed(now: Instant, into outputs: inout [Output]) {
        announce(now: now, into: &outputs)
        var delay = timingRandom.duration(in: configuration.announceFloor...configuration.announceCap)
        if members.remembered == 1 {
            let doublings = min(joinAttempts, 20)
            joinAttempts += 1
            let retry = min(configuration.joinRetryFloor * (1 << doublings), configuration.joinRetryCap)
            delay = timingRandom.duration(in: retry / 2...retry * 3 / 2)
        } else {
            joinAttempts = 0
        }
        outputs.append(.schedule(.announce(life: announceLife), at: now + delay))
    }

    /// Tells the timer of announcements that counts from stale ones.
    var announceLife: UInt64 { life + hastenings }

    /// A copy of this node has answered: it will soon be somebody whom this one can join, so the long pauses begin anew with short ones.
    mutating func hastenJoining(now: Instant, into outputs: inout [Output]) {
        guard members.remembered == 1, joinAttempts > 2 else { return }
        joinAttempts = 1
        hastenings += 1
        outputs.append(.schedule(.announce(life: announceLife), at: now + configuration.joinRetryFloor))
    }

    /// Makes itself known to addresses from which it hears nothing: when alone, to a few of all that it ever heard of;
    /// else to one member that is down, one bootstrap address and one member of an earlier run. Whoever is there answers
    /// with the list of members.
    mutating func announce(now: Instant, into outputs: inout [Output]) {
        var addresses: [Address] = []
        let isAlone = members.count == 1
        let count = isAlone ? configuration.joinFanout : 1
        sample(bootstrap, count, into: &addresses)
        // The bootstrap addresses get the first chance: they are what the operator says today.
        if !isAlone || joinAttempts > 0 || bootstrap.isEmpty {
            dropFoundMembers()
            sample(known.map(\.address), count, into: &addresses)
        }
        addresses.removeAll { isPresent($0) }
        if !isAlone, !addresses.isEmpty, !isTurnToSearch() { addresses = [] }
        if let place = gossipRandom.element(of: members.departed), members[place].state == .down, isTurnToAnnounce() {
            let address = members[place].record.address
            if !addresses.contains(address), !isPresent(address) { addresses.append(address) }
        }
        for address in addresses where address != identity.record.address {
            send(.announce, to: address, introducing: true, into: &outputs)
        }
    }

    /// If all of a large cluster announced themselves to its one member that is down, that would be hundreds of packets a second, under
    /// which a member that was only slow never gets up again. About `announcers` do, for each that is gone.
    private mutating func isTurnToAnnounce() -> Bool {
        !isLarge || gossipRandom.below(members.count) < Self.announcers * members.departed.count
    }

    /// The same holds for the addresses that all were given, or remember. But this node may be the only one that was given an address, so
    /// the pauses grow only with its tries.
    private mutating func isTurnToSearch() -> Bool {
        searches += 1
        return !isLarge || searches <= Self.announcers || gossipRandom.below(min(searches, members.count)) < Self.announcers
    }

    private static let announcers = 8

    /// Appends up to `count` different elements of `candidates` that are not there yet.
    private mutating func sample(_ candidates: [Address], _ count: Int, into addresses: inout [Address]) {
        var rest = candidates
        var wanted = count
        while wanted > 0, !rest.isEmpty {
            let address = rest.remove(at: gossipRandom.below(rest.count))
            guard address != identity.record.address, !addresses.contains(address) else { continue }
            addresses.append(address)
            wanted -= 1
        }
    }

    /// Members that should be there and are not, in no order that matters: they are down, or were known to an earlier run alone.
    var absent: [MemberRecord] {
        members.departed.compactMap { members[$0].state == .down ? members[$0].record : nil } + unheard
    }

    /// Members of an earlier run that were not heard of in this one.
    var unheard: [MemberRecord] { known.filter { members.place(of: $0.actor) == nil } }

    /// Members of an earlier run are of interest until they are heard of in this one.
    private mutating func dropFoundMembers() {
        if !known.isEmpty { known.removeAll { members.place(of: $0.actor) != nil } }
    }

    /// O(n), but only for a few addresses every some seconds.
    private func isPresent(_ address: Address) -> Bool { members.contains { $0.address == address } }

    // MARK: Lists

    /// Sends everything that is known of the members, in as many messages as it takes. An answer is wanted to the last.
    mutating func sendList(to address: Address, wantsAnswer: Bool, withAttributes: Bool, into outputs: inout [Output]) {
        let bytes = chaos.point(.listSplit) ? 1_024 : configuration.listMessageBytes
        let limit = min(bytes, limits.messageBytes) + prefix.count
        let body = MembershipPacket.Body.list(wantsAnswer: false, attributes: attributesView)
        let expected = 160 + (withAttributes ? 80 : 48) * members.remembered
        var writer = packet(body, withAttributes: withAttributes, capacity: min(limit, expected))
        // Before the sum of the attributes stands whether an answer is wanted. Only the last piece knows that it is the last.
        let head = writer.count
        let answerMark = head - 17
        for index in 0..<(members.count + members.departed.count) {
            let place = index < members.count ? members.place(at: index) : members.departed[index - members.count]
            guard place != MemberTable.own else { continue }
            let claim = claim(about: place, withAttributes: withAttributes && members[place].state.isPresent)
            if writer.count + claim.encodedSize > limit, writer.count > head {
                emit(writer.bytes, to: address, reliably: true, into: &outputs)
                writer = packet(body, withAttributes: withAttributes, capacity: limit)
            }
            claim.write(to: &writer)
        }
        if wantsAnswer { writer.replace(at: answerMark, with: 1) }
        emit(writer.bytes, to: address, reliably: true, into: &outputs)
    }

    /// Compares lists with one random member, so that what gossip missed is repaired.
    mutating func exchange(now: Instant, into outputs: inout [Output]) {
        outputs.append(.schedule(.exchange(life: life), at: now + exchangeDelay()))
        isIntroducing = false
        exchangesSkipped += 1
        // While news of many members is under way, lists differ all the time, and sending them whole helps nobody.
        let isDue = (isExchangeUrgent && !hasBacklog && !crowd.isLively(now)) || exchangesSkipped >= Membership.exchangeStep
        guard isDue, !chaos.point(.exchangeSkipped), let peer = pick(1).first else { return }
        exchangesSkipped = 0
        isExchangeUrgent = false
        send(.compare(view, attributes: attributesView), to: peer.address, reliably: true, into: &outputs)
    }

    /// A list that was found to differ is compared again after the sixth part of a period, until one does not differ.
    private static let exchangeStep = 6

    private mutating func exchangeDelay() -> Duration {
        let step = configuration.exchangePeriod / Membership.exchangeStep
        return timingRandom.duration(in: step * 4 / 5...step * 6 / 5)
    }

    // MARK: Leaving and returning

    /// Says goodbye to some members, who tell the rest, and falls silent.
    mutating func leave(now: Instant, into outputs: inout [Output]) {
        if phase == .running {
            identity.state = .left
            for (index, peer) in pick(2 * configuration.gossipFanout).enumerated() {
                send(.gossip, to: peer.address, about: MemberTable.own, into: &outputs)
                if index < configuration.gossipFanout {
                    send(.gossip, to: peer.address, about: MemberTable.own, reliably: true, into: &outputs)
                }
            }
        }
        identity.state = .left
        phase = .left
        unseen.note(MemberTable.own, isUrgent: true, now: now)
        outputs.append(.notify(.left))
    }

    /// Takes a new generation, which overrides whatever the cluster believes of this node, and joins again.
    ///
    /// - Parameter address: where others reach this node from now on; nil: where they did.
    mutating func rejoin(from address: Address? = nil, now: Instant, into outputs: inout [Output]) {
        guard identity.record.generation < MemberClaim.counterLimit else { return }
        identity.state = .alive
        changeIdentity(generation: identity.record.generation + 1, incarnation: 0, address: address)
        joinAttempts = 0
        relays.removeAll()
        begin(now: now, into: &outputs)
        spread(MemberTable.own, now: now, into: &outputs)
        // Those it remembers tell what it missed.
        for peer in pick(configuration.joinFanout) { send(.announce, to: peer.address, introducing: true, into: &outputs) }
    }
}
