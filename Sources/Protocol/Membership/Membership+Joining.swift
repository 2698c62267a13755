/// Coming and going: the first contact, the ways in which parted halves find each other, the farewell.
extension Membership {
    /// Starts all periods. Each first one is drawn, so that nodes that start together do not stay in step.
    mutating func begin(now: Instant, into outputs: inout [Output]) {
        phase = .running
        life += 1
        discovery.start(now: now)
        firstInformant = nil
        isGossipScheduled = false
        prober.restart(firstPeriodEnd: now + timingRandom.duration(in: .zero...configuration.probePeriod))
        exchanges.hurry()
        unseen.note(MemberTable.own, isUrgent: true, now: now)
        outputs.append(.schedule(.probe(life: life), at: prober.periodEnd))
        outputs.append(.schedule(.exchange(life: life), at: now + exchangeDelay()))
        outputs.append(.schedule(.forget(life: life), at: now + forgetPeriod))
        // It may have fired while this node had left.
        if suspicions.sharedTimer != nil { rescheduleSharedTimer(notBefore: now, into: &outputs) }
        announcePeriodPassed(now: now, into: &outputs)
    }

    // MARK: Announcements

    mutating func announcePeriodPassed(now: Instant, into outputs: inout [Output]) {
        announce(into: &outputs)
        let delay = discovery.nextDelay(hasSeenPeers: members.remembered > 1, configuration, random: &timingRandom)
        outputs.append(.schedule(.announce(life: announceLife), at: now + delay))
    }

    /// Tells the timer of announcements that counts from stale ones.
    var announceLife: UInt64 { life + discovery.backoffResets }

    /// A copy of this node has answered: it will soon be somebody whom this one can join, so the long pauses begin anew with short ones.
    mutating func hastenJoining(now: Instant, into outputs: inout [Output]) {
        guard members.remembered == 1, discovery.resetBackoff() else { return }
        outputs.append(.schedule(.announce(life: announceLife), at: now + configuration.joinRetryFloor))
    }

    /// Announces this node to the addresses that `Discovery` chooses. A member that receives an announcement replies with its member list.
    mutating func announce(into outputs: inout [Output]) {
        let isLarge = isLarge
        let addresses = discovery.targets(among: members, fanout: configuration.joinFanout, isLarge: isLarge, random: &gossipRandom)
        for address in addresses where address != identity.record.address {
            send(.announce, to: address, introducing: true, into: &outputs)
        }
    }

    /// Members that should be there and are not, in no order that matters: they are down, or were known to an earlier run alone.
    var absent: [MemberRecord] {
        members.departed.compactMap { members[$0].state == .down ? members[$0].record : nil } + unheard
    }

    /// Members of an earlier run that were not heard of in this one.
    var unheard: [MemberRecord] { discovery.unheard(among: members) }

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
        let isChurning = hasBacklog || crowd.isLively(now)
        guard exchanges.tick(isChurning: isChurning), !chaos.point(.exchangeSkipped), let peer = pick(1).first else { return }
        exchanges.compared()
        send(.compare(view, attributes: attributesView), to: peer.address, reliably: true, into: &outputs)
    }

    private mutating func exchangeDelay() -> Duration {
        ExchangeSchedule.delay(period: configuration.exchangePeriod, random: &timingRandom)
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
        relays.removeAll()
        begin(now: now, into: &outputs)
        spread(MemberTable.own, now: now, into: &outputs)
        // Those it remembers tell what it missed.
        for peer in pick(configuration.joinFanout) { send(.announce, to: peer.address, introducing: true, into: &outputs) }
    }
}
