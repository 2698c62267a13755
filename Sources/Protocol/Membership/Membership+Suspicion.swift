/// Schedules the timers for `Suspicions`, gossips their changes, and declares a member down when its suspicion expires.
extension Membership {
    @inline(__always)
    var suspicionTimeout: SuspicionTimeout { SuspicionTimeout(configuration, members: members.count, hasBacklog: hasBacklog) }

    mutating func beginSuspicion(of actor: ActorID, by marks: SuspicionMarks, now: Instant, into outputs: inout [Output]) {
        let isSlow = isLarge && members.place(of: actor).map { Pace.indicatesBehind(members[$0].incarnation) } ?? false
        let timeout = suspicionTimeout
        let deadline = suspicions.begin(actor, marks: marks, stretch: isSlow ? Pace.stretch : 1, timeout: timeout, now: now)
        // The shared timer is set to the earliest possible deadline, so that confirmations need no further timers.
        scheduleCheck(of: actor, at: isLarge ? now + timeout.shortest : deadline, into: &outputs)
    }

    /// Makes sure that a timer for the suspicion of `actor` fires by `time`.
    private mutating func scheduleCheck(of actor: ActorID, at time: Instant, into outputs: inout [Output]) {
        guard isLarge else { return outputs.append(.schedule(.suspicion(actor), at: time)) }
        if suspicions.advanceSharedTimer(to: time) { outputs.append(.schedule(.suspicion(identity.record.actor), at: time)) }
    }

    mutating func rescheduleSharedTimer(notBefore earliest: Instant, into outputs: inout [Output]) {
        guard let time = suspicions.resetSharedTimer(notBefore: earliest) else { return }
        outputs.append(.schedule(.suspicion(identity.record.actor), at: time))
    }

    mutating func sharedTimerFired(now: Instant, into outputs: inout [Output]) {
        guard let due = suspicions.sharedTimer, due <= now else { return }
        // Suspicions that expired after `due` are left for the next time: their refutations may be queued behind this timer.
        for actor in suspicions.expired(at: due) { suspicionTimePassed(actor, now: now, into: &outputs) }
        rescheduleSharedTimer(notBefore: max(now, due + configuration.gossipPeriod / 2), into: &outputs)
    }

    private mutating func prolong(_ actor: ActorID, until deadline: Instant, into outputs: inout [Output]) {
        suspicions.prolong(actor, until: deadline)
        scheduleCheck(of: actor, at: deadline, into: &outputs)
    }

    /// Records that further members suspect `actor`. If a mark is new, gossips the suspicion again and returns true.
    @discardableResult
    mutating func confirm(_ actor: ActorID, by marks: SuspicionMarks, now: Instant, into outputs: inout [Output]) -> Bool {
        let timeout = suspicionTimeout
        guard let result = suspicions.confirm(actor, by: marks, timeout: timeout) else { return false }
        if case .earlierDeadline(let deadline) = result { scheduleCheck(of: actor, at: max(deadline, now), into: &outputs) }
        if let place = members.place(of: actor) { spread(place, now: now, into: &outputs) }
        return true
    }

    /// Another member has declared the suspect down, so its suspicion here counts as fully confirmed.
    mutating func hasten(_ actor: ActorID, into outputs: inout [Output]) {
        let timeout = suspicionTimeout
        if let deadline = suspicions.shorten(actor, timeout: timeout) { scheduleCheck(of: actor, at: deadline, into: &outputs) }
    }

    /// In a large cluster a suspect is probed by chance about once per period, which confirms a suspicion too late to shorten it. So the
    /// few members that hear of it from its first accuser probe the suspect too.
    mutating func offerSecondOpinion(on claim: MemberClaim, by sender: ActorID) {
        guard bitWidth(members.count) > 7, !hasBacklog, claim.marks == [MemberClaim.mark(of: sender)] else { return }
        // A member that is behind acknowledges late, and further probes would delay it more.
        if Pace.indicatesBehind(claim.incarnation) { return }
        prober.secondOpinion = claim.record.actor
    }

    /// Suspects `actor` because this node's own probe of it failed.
    mutating func suspect(_ actor: ActorID, now: Instant, into outputs: inout [Output]) {
        guard let place = members.place(of: actor) else { return }
        let entry = members[place]
        let mark = MemberClaim.mark(of: identity.record.actor)
        switch entry.state {
        case .alive:
            let claim = MemberClaim(record: entry.record, incarnation: entry.incarnation, state: .suspect, marks: [mark])
            adopt(claim, at: place, now: now, into: &outputs)
        case .suspect:
            confirm(actor, by: [mark], now: now, into: &outputs)
        case .down, .left:
            return
        }
        // Tell the suspect over a reliable stream. Its refutation comes back on its next packets.
        send(.gossip, to: entry.record.address, about: actor, reliably: true, into: &outputs)
    }

    mutating func suspicionTimePassed(_ actor: ActorID, now: Instant, into outputs: inout [Output]) {
        // The suspicion is gone if the member refuted it, left, or was declared down by another node. The timer is early if it belongs to
        // an older suspicion or to a deadline that has moved.
        guard let suspicion = suspicions[actor], now >= suspicion.deadline, let place = members.place(of: actor) else {
            if configuration.mutants.contains(.staleTimerObeyed), let place = members.place(of: actor) {
                let claim = MemberClaim(record: members[place].record, incarnation: members[place].incarnation, state: .down)
                adopt(claim, at: place, now: now, into: &outputs)
            }
            return
        }
        if now - suspicion.deadline > configuration.stallTolerance {
            // This process was stalled. The refutation may be among the packets that have not been read yet.
            return prolong(actor, until: now + suspicionTimeout.shortest, into: &outputs)
        }
        if suspicion.isPrivate {
            // So far only this node has failed to reach the member. Others may reach it, and it can then refute the suspicion.
            beginSuspicion(of: actor, by: suspicion.marks, now: now, into: &outputs)
            return spread(place, now: now, into: &outputs)
        }
        if isBehind, !suspicion.isAsked {
            // A node that is behind gets less gossip, and may have missed the refutation.
            suspicions.markAsked(actor)
            confront(with: self.claim(about: place), into: &outputs)
            return prolong(actor, until: now + configuration.probePeriod * 2, into: &outputs)
        }
        if !isLarge, !suspicion.isAsked, suspicion.marks.count <= 1, askWitnesses(into: &outputs) {
            // Nobody has confirmed it, so others may reach the member, and gossip may have missed this node with the refutation.
            suspicions.markAsked(actor)
            return prolong(actor, until: now + configuration.probeTimeoutCap, into: &outputs)
        }
        if chaos.point(.suspicionLate) { return prolong(actor, until: now + .milliseconds(500), into: &outputs) }
        let claim = MemberClaim(record: members[place].record, incarnation: members[place].incarnation, state: .down)
        adopt(claim, at: place, now: now, into: &outputs)
    }

    /// Compares the member list with the live members that were heard from last. Returns false if there are none.
    private mutating func askWitnesses(into outputs: inout [Output]) -> Bool {
        let witnesses = prober.recentSenders.compactMap { members.place(of: $0) }.filter { members[$0].state == .alive }
        for place in witnesses {
            send(.compare(view, attributes: attributesView), to: members[place].record.address, reliably: true, into: &outputs)
        }
        return !witnesses.isEmpty
    }

    /// Tells a suspect about its suspicion. It uses a ping, because even a member that has already refuted the claim acknowledges that.
    mutating func confront(with claim: MemberClaim, into outputs: inout [Output]) {
        let ping = MembershipPacket.Body.ping(sequence: prober.nextSequence(), target: claim.record.actor, digest: digest)
        var writer = packet(ping, withAttributes: false, capacity: MembershipPacket.headBytes)
        claim.write(to: &writer)
        emit(writer.bytes, to: claim.record.address, reliably: true, into: &outputs)
    }
}
