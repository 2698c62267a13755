/// Sends the pings and ping requests that `Prober` and `RelayedProbes` decide on, and acts on their results.
extension Membership {
    /// Ends the probes of the past period and starts those of the next.
    mutating func probePeriodPassed(now: Instant, into outputs: inout [Output]) {
        // After a stall, the acknowledgements may be among the packets that have not been read yet.
        let stalled = now - prober.periodEnd > configuration.stallTolerance
        updatePaceAtProbe(now: now, into: &outputs)
        let failed = prober.endPeriod()
        if !stalled { for probe in failed { probeFailed(probe, now: now, into: &outputs) } }
        let period = prober.startPeriod(after: failed, stalled: stalled, memberCount: members.count, now: now)
        outputs.append(.schedule(.probe(life: life), at: prober.periodEnd))
        if chaos.point(.probeSkipped) { return }
        prober.chooseTargets(period.targets, after: failed, among: members, now: now)
        for probe in prober.outstanding {
            guard let place = members.place(of: probe.target.actor) else { preconditionFailure("a probe's target must be a member") }
            ping(probe, at: place, reliably: false, into: &outputs)
            let timeout =
                chaos.point(.probeImpatient) ? .milliseconds(1) : prober.timeout(for: members[place].roundTrip, period: period.length)
            outputs.append(.schedule(.probeTimeout(sequence: probe.sequence), at: now + timeout))
        }
    }

    private mutating func ping(_ probe: Probe, at place: MemberTable.Place, reliably: Bool, into outputs: inout [Output]) {
        let body = MembershipPacket.Body.ping(sequence: probe.sequence, target: probe.target.actor, digest: digest)
        // A member whose attributes are unknown answers an introduction with its own.
        send(body, to: probe.target.address, about: place, reliably: reliably, introducing: members[place].attributes == 0, into: &outputs)
    }

    /// The direct ping was not acknowledged in time: asks other members to probe the target, and pings it over a reliable stream.
    mutating func probeTimedOut(_ sequence: UInt64, now: Instant, into outputs: inout [Output]) {
        guard let probe = prober.probe(sequence) else { return }
        let target = probe.target
        guard let place = members.place(of: target.actor), members[place].state.isPresent else { return }
        // This node is so late that indirect probes have no time to finish. One lost datagram must not cause a suspicion.
        if isLarge, probe.deadline - now < configuration.probePeriod / 4 { return prober.postpone(probe) }
        // About a dozen members probe a suspect at the same time. If it is merely slow, every ping delays its refutation.
        let isOverloaded = isLarge && (members[place].state == .suspect || Pace.indicatesBehind(members[place].incarnation))
        var helpers = pick(min(configuration.indirectProbes, isOverloaded ? 1 : .max), except: target.actor, suspects: false)
        includeThirdRegion(in: &helpers, probing: place)
        let body = MembershipPacket.Body.pingRequest(
            sequence: sequence, target: target.actor, address: target.address, timeout: probe.deadline - now)
        for helper in helpers { send(body, to: helper.address, into: &outputs) }
        ping(probe, at: place, reliably: true, into: &outputs)
        prober.askedHelpers(helpers.count, for: sequence)
    }

    /// How many members are searched for a helper in a third region.
    private static let helperSearchLimit = 256

    /// A cut between this node's region and the target's also stops every helper in those two regions. So one helper is replaced by a
    /// member of a third region, if none is among them.
    private mutating func includeThirdRegion(in helpers: inout [MemberRecord], probing target: MemberTable.Place) {
        let (members, traits) = (members, attributes.traits)
        func region(_ place: MemberTable.Place) -> UInt64 { traits[Int(members[place].attributes)].region }
        let ends = [MemberTraits(identity.attributes).region, region(target)]
        func isElsewhere(_ place: MemberTable.Place) -> Bool { place != MemberTable.own && !ends.contains(region(place)) }
        guard ends[0] != ends[1], !helpers.isEmpty, !helpers.compactMap({ members.place(of: $0.actor) }).contains(where: isElsewhere)
        else { return }
        let start = gossipRandom.below(members.count)
        for step in 0..<min(members.count, Self.helperSearchLimit) {
            let place = members.place(at: (start + step) % members.count)
            guard members[place].state == .alive, isElsewhere(place) else { continue }
            helpers[0] = members[place].record
            return
        }
    }

    mutating func acknowledged(
        _ sequence: UInt64, subject: ActorID, by sender: ActorID, reliably: Bool, now: Instant, into outputs: inout [Output]
    ) {
        if let sentAt = prober.acknowledge(sequence, subject: subject) {
            // Only a direct datagram exchange measures the link.
            guard sender == subject, !reliably else { return }
            let roundTrip = now - sentAt
            if let place = members.place(of: subject) { measured(place, roundTrip, now: now) }
            outputs.append(.measure(.probed(subject, roundTrip: roundTrip)))
        } else if sender == subject, let requester = relays.acknowledge(sequence, by: subject) {
            let body = MembershipPacket.Body.acknowledgement(sequence: requester.sequence, subject: subject, digest: digest)
            send(body, to: requester.address, into: &outputs)
        }
    }

    private mutating func measured(_ place: MemberTable.Place, _ roundTrip: Duration, now: Instant) {
        members[place].roundTrip.observe(roundTrip)
        let previous = members[place].roundTripClass
        let current = RoundTripClass.next(after: previous, mean: members[place].roundTrip.smoothed ?? roundTrip)
        guard current != previous else { return }
        members[place].roundTripClass = current
        pendingChanges.note(place, isUrgent: false, now: now)
    }

    private mutating func probeFailed(_ probe: Probe, now: Instant, into outputs: inout [Output]) {
        guard let place = members.place(of: probe.target.actor), members[place].state.isPresent else { return }
        // A member that has restarted or refuted a suspicion since the probe began is alive.
        guard members[place].record == probe.target, members[place].incarnation == probe.incarnation else { return }
        if members[place].state == .alive, prober.grantSecondChance(after: probe, memberCount: members.count, now: now) { return }
        suspect(probe.target.actor, now: now, into: &outputs)
    }

    // MARK: Indirect probes for other members

    /// Pings `target` on behalf of `requester`.
    mutating func relay(
        _ sequence: UInt64, to target: ActorID, at address: Address, for requester: MemberRecord, timeout: Duration,
        now: Instant, into outputs: inout [Output]
    ) {
        if target == identity.record.actor {
            let body = MembershipPacket.Body.acknowledgement(sequence: sequence, subject: target, digest: digest)
            return send(body, to: requester.address, about: requester.actor, into: &outputs)
        }
        guard relays.count < limits.relayedProbes, !chaos.point(.helperBusy) else {
            return send(.negativeAcknowledgement(sequence: sequence), to: requester.address, into: &outputs)
        }
        let own = prober.nextSequence()
        let wait = relays.start(own, of: target, for: .init(address: requester.address, sequence: sequence), requesterTimeout: timeout)
        outputs.append(.schedule(.relayTimeout(sequence: own), at: now + wait))
        send(.ping(sequence: own, target: target, digest: digest), to: address, about: target, into: &outputs)
    }

    /// Sends the requester a negative acknowledgement, then keeps waiting for a late positive one.
    mutating func relayTimedOut(_ sequence: UInt64, now: Instant, into outputs: inout [Output]) {
        guard let (requester, grace) = relays.timeOut(sequence) else { return }
        outputs.append(.schedule(.relayTimeout(sequence: sequence), at: now + grace))
        send(.negativeAcknowledgement(sequence: requester.sequence), to: requester.address, into: &outputs)
    }
}
