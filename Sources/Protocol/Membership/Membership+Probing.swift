/// A probe of the present period.
struct Probe: Hashable, Sendable {
    let sequence: UInt64
    let target: MemberRecord
    let incarnation: UInt64
    let sentAt: Instant
    /// When the period ends, and with it the wait.
    let deadline: Instant
    /// Members that were asked to probe too, and those of them that said that they have no answer.
    var helpers = 0
    var negatives = 0
    var isSecondChance = false
}

/// A probe that this node does for another one.
struct RelayedProbe: Hashable, Sendable {
    let requester: Address
    /// The requester's number for it.
    let sequence: UInt64
    let target: ActorID
    /// From the negative acknowledgement to the end of the wait.
    let rest: Duration
    var isNegative = false
}

extension Membership {
    /// Probes of one period at most.
    private static let probesAtOnce = 8
    /// Members that are remembered as heard from lately.
    private static let recentLimit = 4

    /// Ends the probes of the period that passed and starts the next.
    ///
    /// One member is probed in each period. When one does not answer, more may be gone: a zone, or half of the cluster. Then each period
    /// probes twice as many as the one before, and with them whoever was heard from last, who shows that the fault is not here.
    mutating func probePeriodPassed(now: Instant, into outputs: inout [Output]) {
        // After a standstill the answers may be among the packets that wait to be read.
        let stalled = now - probeDue > configuration.stallTolerance
        weighProbePace(now: now, into: &outputs)
        let failed = probes
        probes.removeAll(keepingCapacity: true)
        for probe in failed { fail(probe, stalled: stalled, now: now, into: &outputs) }
        let isSilent = failed.contains { $0.helpers == 0 || $0.negatives < $0.helpers }
        // When helpers are silent too, and nobody else has answered, the fault may be here.
        if !failed.isEmpty, stalled || (isSilent && probesAnswered == 0) { adjustDoubt(by: 1) }

        let period = configuration.probePeriod * (doubt + 1)
        probeDue = now + period
        outputs.append(.schedule(.probe(life: life), at: probeDue))
        let wanted = failed.isEmpty || stalled ? 1 : min(2 * probesSent, Self.probesAtOnce, members.count - 1)
        (probesSent, probesAnswered) = (0, 0)
        if chaos.point(.probeSkipped) { return }
        defer { probeSuspect(now: now, period: period, into: &outputs) }
        if wanted > 1, let witness = witness(except: failed) { probe(witness, now: now, period: period, into: &outputs) }
        if let actor = secondChance.take(), let place = members.place(of: actor), members[place].state.isPresent,
            !probes.contains(where: { $0.target.actor == actor })
        {
            probe(place, now: now, period: period, into: &outputs)
            probes[probes.count - 1].isSecondChance = true
        }
        // Whoever was drawn already counts as well, so that this ends.
        for _ in probesSent..<max(wanted, probesSent) {
            guard let place = probeOrder.next(using: &probeRandom) else { return }
            if probes.contains(where: { $0.target.actor == members[place].record.actor }) { continue }
            probe(place, now: now, period: period, into: &outputs)
        }
    }

    private mutating func probeSuspect(now: Instant, period: Duration, into outputs: inout [Output]) {
        guard let actor = secondOpinion.take(), suspicions[actor] != nil, let place = members.place(of: actor),
            !probes.contains(where: { $0.target.actor == actor })
        else { return }
        probe(place, now: now, period: period, into: &outputs)
    }

    private mutating func probe(_ place: MemberTable.Place, now: Instant, period: Duration, into outputs: inout [Output]) {
        let entry = members[place]
        lastSequence += 1
        let next = Probe(
            sequence: lastSequence, target: entry.record, incarnation: entry.incarnation, sentAt: now, deadline: probeDue)
        probes.append(next)
        probesSent += 1
        ping(next, reliably: false, into: &outputs)
        let patience = chaos.point(.probeImpatient) ? .milliseconds(1) : probeTimeout(of: entry, period: period)
        outputs.append(.schedule(.probeTimeout(sequence: next.sequence), at: now + patience))
    }

    /// A packet of a member came in.
    mutating func heard(from sender: ActorID) {
        guard recent.first != sender else { return }
        recent.removeAll { $0 == sender }
        recent.insert(sender, at: 0)
        if recent.count > Self.recentLimit { recent.removeLast() }
    }

    /// Whoever was heard from last among those that are present and did answer.
    private func witness(except failed: [Probe]) -> MemberTable.Place? {
        for actor in recent where !failed.contains(where: { $0.target.actor == actor }) {
            if let place = members.place(of: actor), members[place].state == .alive { return place }
        }
        return nil
    }

    /// How long to wait for the direct answer: what was measured, longer while this node doubts itself, and never so
    /// long that no time is left for the other ways.
    private func probeTimeout(of entry: MemberTable.Entry, period: Duration) -> Duration {
        let measured = entry.roundTrip.patience ?? configuration.probeTimeoutCap
        let bounded = min(max(measured, configuration.probeTimeoutFloor), configuration.probeTimeoutCap)
        return min(bounded * (doubt + 1), period / 2)
    }

    private mutating func ping(_ probe: Probe, reliably: Bool, into outputs: inout [Output]) {
        let body = MembershipPacket.Body.ping(sequence: probe.sequence, target: probe.target.actor, digest: digest)
        send(
            body, to: probe.target.address, about: probe.target.actor, reliably: reliably, introducing: lacksAttributes(probe.target.actor),
            into: &outputs)
    }

    /// No direct answer in time: ask others, and try the reliable way.
    mutating func probeTimedOut(_ sequence: UInt64, now: Instant, into outputs: inout [Output]) {
        guard let index = probes.firstIndex(where: { $0.sequence == sequence }) else { return }
        let waiting = probes[index]
        let target = waiting.target
        guard let place = members.place(of: target.actor), members[place].state.isPresent else { return }
        if isLarge, waiting.deadline - now < configuration.probePeriod / 4 {
            // This node is so late that the other ways have no time. One lost datagram must not make a suspect.
            probes.remove(at: index)
            // Once more, in a longer period: or nodes that are always late would find no crash.
            adjustDoubt(by: 1)
            secondChance = target.actor
            return
        }
        // A dozen probe a suspect at the same time. If it is merely slow, every ping keeps it longer from objecting.
        let isPressed = isLarge && (members[place].state == .suspect || Pace.saysBehind(members[place].incarnation))
        let helpers = pick(min(configuration.indirectProbes, isPressed ? 1 : .max), except: target.actor, suspects: false)
        let body = MembershipPacket.Body.pingRequest(
            sequence: sequence, target: target.actor, address: target.address, patience: waiting.deadline - now)
        for helper in helpers { send(body, to: helper.address, into: &outputs) }
        ping(waiting, reliably: true, into: &outputs)
        probes[index].helpers = helpers.count
    }

    mutating func acknowledged(
        _ sequence: UInt64, subject: ActorID, by sender: ActorID, reliably: Bool, now: Instant, into outputs: inout [Output]
    ) {
        if let index = probes.firstIndex(where: { $0.sequence == sequence && $0.target.actor == subject }) {
            let answered = probes.remove(at: index)
            probesAnswered += 1
            adjustDoubt(by: -1)
            // Only the direct way there and back measures the link.
            guard sender == subject, !reliably else { return }
            let roundTrip = now - answered.sentAt
            if let place = members.place(of: subject) { measured(place, roundTrip, now: now) }
            outputs.append(.measure(.probed(subject, roundTrip: roundTrip)))
        } else if let relay = relays[sequence], relay.target == subject, sender == subject {
            relays[sequence] = nil
            let body = MembershipPacket.Body.acknowledgement(sequence: relay.sequence, subject: subject, digest: digest)
            send(body, to: relay.requester, into: &outputs)
        }
    }

    private mutating func measured(_ place: MemberTable.Place, _ roundTrip: Duration, now: Instant) {
        members[place].roundTrip.observe(roundTrip)
        let former = members[place].roundTripClass
        let present = RoundTripClass.next(after: former, mean: members[place].roundTrip.smoothed ?? roundTrip)
        guard present != former else { return }
        members[place].roundTripClass = present
        unseen.note(place, isUrgent: false, now: now)
    }

    mutating func negativelyAcknowledged(_ sequence: UInt64) {
        if let index = probes.firstIndex(where: { $0.sequence == sequence }) { probes[index].negatives += 1 }
    }

    private mutating func fail(_ failed: Probe, stalled: Bool, now: Instant, into outputs: inout [Output]) {
        guard let place = members.place(of: failed.target.actor), members[place].state.isPresent else { return }
        if stalled { return }
        // Whoever restarted or objected meanwhile is alive.
        guard members[place].record == failed.target, members[place].incarnation == failed.incarnation else { return }
        if members[place].state == .alive, !failed.isSecondChance, secondChance == nil, wariness.isOn(among: members.count, now: now) {
            secondChance = failed.target.actor
            return
        }
        suspect(failed.target.actor, now: now, into: &outputs)
    }

    mutating func adjustDoubt(by change: Int) { doubt = min(max(0, doubt + change), configuration.healthCap) }

    // MARK: For others

    /// Pings `target` for `requester`.
    mutating func relay(
        _ sequence: UInt64, to target: ActorID, at address: Address, for requester: MemberRecord, patience: Duration,
        now: Instant, into outputs: inout [Output]
    ) {
        if target == identity.record.actor {
            let body = MembershipPacket.Body.acknowledgement(sequence: sequence, subject: target, digest: digest)
            return send(body, to: requester.address, about: requester.actor, into: &outputs)
        }
        guard relays.count < limits.relayedProbes, !chaos.point(.helperBusy) else {
            return send(.negativeAcknowledgement(sequence: sequence), to: requester.address, into: &outputs)
        }
        lastSequence += 1
        // The answer has to be back with the requester before its patience ends.
        let wait = patience * 3 / 5
        relays[lastSequence] = RelayedProbe(requester: requester.address, sequence: sequence, target: target, rest: patience - wait)
        let body = MembershipPacket.Body.ping(sequence: lastSequence, target: target, digest: digest)
        outputs.append(.schedule(.relayTimeout(sequence: lastSequence), at: now + wait))
        send(body, to: address, about: target, into: &outputs)
    }

    /// Says that there is no answer yet, then waits for the rest of the time for a late one.
    mutating func relayTimedOut(_ sequence: UInt64, now: Instant, into outputs: inout [Output]) {
        guard var relay = relays[sequence] else { return }
        if relay.isNegative {
            relays[sequence] = nil
            return
        }
        relay.isNegative = true
        relays[sequence] = relay
        outputs.append(.schedule(.relayTimeout(sequence: sequence), at: now + relay.rest))
        send(.negativeAcknowledgement(sequence: relay.sequence), to: relay.requester, into: &outputs)
    }
}
