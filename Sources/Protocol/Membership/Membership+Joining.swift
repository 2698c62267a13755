/// Starting, joining, exchanging member lists, leaving gracefully and rejoining.
extension Membership {
    /// Starts all timers. The first intervals are random, so that nodes that start together do not stay synchronised.
    mutating func begin(now: Instant, into outputs: inout [Output]) {
        phase = .running
        life += 1
        discovery.start(now: now)
        times.start(now: now)
        firstInformant = nil
        isGossipScheduled = false
        prober.restart(firstPeriodEnd: now + timingRandom.duration(in: .zero...configuration.probePeriod))
        exchanges.hurry()
        pendingChanges.note(MemberTable.own, isUrgent: true, now: now)
        outputs.append(.schedule(.probe(life: life), at: prober.periodEnd))
        outputs.append(.schedule(.exchange(life: life), at: now + exchangeDelay()))
        outputs.append(.schedule(.forget(life: life), at: now + forgetPeriod))
        // The timer may have fired while this node had left.
        if suspicions.sharedTimer != nil { rescheduleSharedTimer(notBefore: now, into: &outputs) }
        announcePeriodPassed(now: now, into: &outputs)
    }

    // MARK: Announcements

    mutating func announcePeriodPassed(now: Instant, into outputs: inout [Output]) {
        announce(now: now, into: &outputs)
        let delay = discovery.nextDelay(hasSeenPeers: members.remembered > 1, configuration, random: &timingRandom)
        outputs.append(.schedule(.announce(life: announceTimerID), at: now + delay))
    }

    /// Identifies the current announcement timer, so that stale ones are ignored.
    var announceTimerID: UInt64 { life + discovery.backoffResets }

    /// A clone of this node has responded. It will soon have its own actor ID and can then be joined, so the backoff restarts.
    mutating func hastenJoining(now: Instant, into outputs: inout [Output]) {
        guard members.remembered == 1, discovery.resetBackoff() else { return }
        outputs.append(.schedule(.announce(life: announceTimerID), at: now + configuration.joinRetryFloor))
    }

    /// Announces this node to the addresses that `Discovery` chooses. A member that receives an announcement replies with its member list.
    mutating func announce(now: Instant, into outputs: inout [Output]) {
        let (isLarge, members, times) = (isLarge, members, times)
        var addresses = discovery.targets(among: members, fanout: configuration.joinFanout, isLarge: isLarge, random: &gossipRandom)
        let down = Discovery.downTargets(among: members, isLarge: isLarge, random: &gossipRandom) {
            times.likelyAlive(in: members, now: now)
        }
        for address in down where !addresses.contains(address) { addresses.append(address) }
        for address in addresses where address != identity.record.address {
            send(.announce, to: address, introducing: true, into: &outputs)
        }
    }

    /// Asks a member that has contacted this node for the member list, unless one has arrived. After a restart, the nearest members get in
    /// touch first, and long before a distant bootstrap address responds.
    mutating func join(through address: Address, into outputs: inout [Output]) {
        guard phase == .running, firstInformant == nil, address != identity.record.address,
            discovery.addContact(address, limit: configuration.joinFanout)
        else { return }
        send(.announce, to: address, introducing: true, into: &outputs)
    }

    /// The missing members that are worth persisting in a list of `limit` members: the down members that are most likely alive, and those
    /// known only from an earlier run. They are few, or a restarted node would search among hosts that are long gone.
    func absent(forListOf limit: Int, now: Instant) -> [MemberRecord] {
        let down = times.likelyAlive(in: members, now: now).prefix(max(1, limit / 8)).map { members[$0].record }
        // A node that has found no peer cannot tell which of its contacts it needs.
        return down + unheard.prefix(members.count == 1 ? limit : max(1, limit / 4))
    }

    /// The members of an earlier run that have not been seen in this one.
    var unheard: [MemberRecord] { discovery.unheard(among: members) }

    // MARK: Lists

    /// The maximum number of departed members in a list. The receiver has had time to notice the earlier departures itself.
    static let listedDeparturesLimit = 256

    /// Sends the member list, in as many messages as needed. Only the last one asks for an answer.
    mutating func sendList(to address: Address, wantsAnswer: Bool, withAttributes: Bool, into outputs: inout [Output]) {
        let bytes = chaos.point(.listSplit) ? 1_024 : configuration.listMessageBytes
        let limit = min(bytes, limits.messageBytes) + prefix.count
        let body = MembershipPacket.Body.list(wantsAnswer: false, attributes: attributesView)
        var departed = members.departed
        if departed.count > Self.listedDeparturesLimit {
            departed = times.oldestFirst(in: members).suffix(Self.listedDeparturesLimit).map(\.place)
        }
        let expected = 160 + (withAttributes ? 80 : 48) * (members.count + departed.count)
        var writer = packet(body, withAttributes: withAttributes, capacity: min(limit, expected))
        // The `wantsAnswer` byte precedes the 16-byte attributes digest. It is patched once the last message is known.
        let head = writer.count
        let answerMark = head - 17
        for index in 0..<(members.count + departed.count) {
            let place = index < members.count ? members.place(at: index) : departed[index - members.count]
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

    /// Compares member lists with one random peer, to repair what gossip missed.
    mutating func exchange(now: Instant, into outputs: inout [Output]) {
        outputs.append(.schedule(.exchange(life: life), at: now + exchangeDelay()))
        isIntroducing = false
        // A member that started during a partition has stopped introducing itself, and its services wait for its attributes.
        if joinStorm.unknownMembers > 0, identity.attributes.features.contains(.checkEvidence) { exchanges.hurry() }
        let isChurning = hasBacklog || joinStorm.isLively(now)
        guard exchanges.tick(isChurning: isChurning), !chaos.point(.exchangeSkipped), let peer = pick(1).first else { return }
        exchanges.compared()
        send(.compare(view, attributes: attributesView), to: peer.address, reliably: true, into: &outputs)
    }

    private mutating func exchangeDelay() -> Duration {
        ExchangeSchedule.delay(period: configuration.exchangePeriod, random: &timingRandom)
    }

    // MARK: Leaving and returning

    /// Leaves gracefully: tells a few members, which gossip the departure, and then stops sending.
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
        pendingChanges.note(MemberTable.own, isUrgent: true, now: now)
        outputs.append(.notify(.left))
    }

    /// Takes a new generation, which overrides whatever the cluster believes about this node, and joins again.
    ///
    /// - Parameter address: the node's new address; nil if it is unchanged.
    mutating func rejoin(from address: Address? = nil, now: Instant, into outputs: inout [Output]) {
        guard identity.record.generation < MemberClaim.counterLimit else { return }
        identity.state = .alive
        changeIdentity(generation: identity.record.generation + 1, incarnation: 0, address: address)
        relays.removeAll()
        begin(now: now, into: &outputs)
        spread(MemberTable.own, now: now, into: &outputs)
        // The members that this node still knows will send what it has missed.
        for peer in pick(configuration.joinFanout) { send(.announce, to: peer.address, introducing: true, into: &outputs) }
    }
}
