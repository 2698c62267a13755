/// A member that did not answer, and the time that it has to object.
struct Suspicion: Hashable, Sendable {
    let started: Instant
    /// Marks of those whose probes failed.
    var marks: SuspicionMarks
    /// When the member is declared down. Comes nearer with each mark.
    var deadline: Instant
    /// It lasts so many times as long as usual.
    let stretch: Int
    /// It rests on a list alone, and none but the suspect was told.
    var isPrivate = false
    /// This node is behind, and has asked the suspect whether it has objected.
    var isAsked = false
}

/// Lifeguard's dynamic suspicion: the fewer members confirm it, the longer it lasts, because one accuser may be the
/// one whose network is broken.
extension Membership {
    mutating func beginSuspicion(of actor: ActorID, by marks: SuspicionMarks, now: Instant, into outputs: inout [Output]) -> Suspicion {
        let isSlow = isLarge && members.place(of: actor).map { Pace.saysBehind(members[$0].incarnation) } ?? false
        let stretch = isSlow ? Pace.stretch : 1
        let deadline = now + suspicionTime(confirmations: marks.count - 1) * stretch
        // The timer for all is set to the earliest end, so that confirmations need no further ones.
        watch(actor, at: isLarge ? now + suspicionTime(confirmations: configuration.confirmations) : deadline, into: &outputs)
        return Suspicion(started: now, marks: marks, deadline: deadline, stretch: stretch)
    }

    /// Has the suspicion of `actor` looked at by then. Hundreds may be suspected in a large cluster, and a timer for each of them and each
    /// confirmation would be more events than all gossip: there one timer serves all.
    private mutating func watch(_ actor: ActorID, at time: Instant, into outputs: inout [Output]) {
        guard isLarge else { return outputs.append(.schedule(.suspicion(actor), at: time)) }
        if let suspicionsDue, suspicionsDue <= time { return }
        suspicionsDue = time
        outputs.append(.schedule(.suspicion(identity.record.actor), at: time))
    }

    /// Sets the timer for all anew.
    mutating func watchSuspicions(notBefore earliest: Instant, into outputs: inout [Output]) {
        suspicionsDue = suspicions.values.lazy.map(\.deadline).min().map { max($0, earliest) }
        if let suspicionsDue { outputs.append(.schedule(.suspicion(identity.record.actor), at: suspicionsDue)) }
    }

    mutating func suspicionsTimePassed(now: Instant, into outputs: inout [Output]) {
        guard let due = suspicionsDue, due <= now else { return }
        // Not those that have ended since: their objections may wait behind this timer.
        let ended = suspicions.compactMap { $0.value.deadline <= due ? $0.key : nil }
        for actor in ended { suspicionTimePassed(actor, now: now, into: &outputs) }
        watchSuspicions(notBefore: max(now, due + configuration.gossipPeriod / 2), into: &outputs)
    }

    private mutating func prolong(_ actor: ActorID, until deadline: Instant, into outputs: inout [Output]) {
        suspicions[actor]?.deadline = deadline
        watch(actor, at: deadline, into: &outputs)
    }

    /// Others suspect the suspect `actor` too. News about it is spread again while it may still shorten the suspicion. Returns
    /// whether there was any.
    @discardableResult
    mutating func confirm(_ actor: ActorID, by marks: SuspicionMarks, now: Instant, into outputs: inout [Output]) -> Bool {
        guard var suspicion = suspicions[actor] else {
            preconditionFailure("a member is confirmed as suspect, but no suspicion of it is known")
        }
        var grew = false
        for mark in marks where suspicion.marks.count < SuspicionMarks.limit && !suspicion.marks.contains(mark) {
            suspicion.marks.append(mark)
            grew = true
        }
        guard grew else { return false }
        suspicion.isPrivate = false
        let deadline = suspicion.started + suspicionTime(confirmations: suspicion.marks.count - 1) * suspicion.stretch
        if deadline < suspicion.deadline, !suspicion.isAsked {
            suspicion.deadline = deadline
            watch(actor, at: max(deadline, now), into: &outputs)
        }
        suspicions[actor] = suspicion
        if let place = members.place(of: actor) { spread(place, now: now, into: &outputs) }
        return true
    }

    /// A suspect was declared down elsewhere: its suspicion lasts as long here as one that enough members have confirmed.
    mutating func hasten(_ actor: ActorID, into outputs: inout [Output]) {
        guard let suspicion = suspicions[actor] else { return }
        let deadline = suspicion.started + suspicionTime(confirmations: configuration.confirmations) * suspicion.stretch
        guard deadline < suspicion.deadline else { return }
        suspicions[actor]?.deadline = deadline
        watch(actor, at: deadline, into: &outputs)
    }

    /// In a large cluster chance brings a probe of the suspect once a period, which confirms a suspicion later than it could end. So the
    /// few that hear of it from its first accuser probe the suspect too.
    mutating func offerSecondOpinion(on claim: MemberClaim, by sender: ActorID) {
        guard bitWidth(members.count) > 7, !hasBacklog, claim.marks == [MemberClaim.mark(of: sender)] else { return }
        // Who is behind is late with its answer, and further probes make it later.
        if Pace.saysBehind(claim.incarnation) { return }
        secondOpinion = claim.record.actor
    }

    /// This node's own probe of `actor` failed.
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
        // Tell the suspect on the way that loses nothing; its objection comes back with its next packets.
        send(.gossip, to: entry.record.address, about: actor, reliably: true, into: &outputs)
    }

    mutating func suspicionTimePassed(_ actor: ActorID, now: Instant, into outputs: inout [Output]) {
        // Nil when the member objected, left or was declared down by another; early when this is the timer of an older
        // suspicion, or of a deadline that has moved.
        guard let suspicion = suspicions[actor], now >= suspicion.deadline, let place = members.place(of: actor) else {
            if configuration.mutants.contains(.staleTimerObeyed), let place = members.place(of: actor) {
                let claim = MemberClaim(record: members[place].record, incarnation: members[place].incarnation, state: .down)
                adopt(claim, at: place, now: now, into: &outputs)
            }
            return
        }
        if now - suspicion.deadline > configuration.stallTolerance {
            // The process stood still. The objection may be among the packets that wait to be read.
            return prolong(actor, until: now + suspicionTime(confirmations: configuration.confirmations), into: &outputs)
        }
        if suspicion.isPrivate {
            // Only the way from here has failed. Others may reach the member, and then it objects.
            suspicions[actor] = beginSuspicion(of: actor, by: suspicion.marks, now: now, into: &outputs)
            return spread(place, now: now, into: &outputs)
        }
        if isBehind, !suspicion.isAsked {
            // Who is spared gossip may have been spared the objection.
            suspicions[actor]?.isAsked = true
            confront(with: self.claim(about: place), into: &outputs)
            return prolong(actor, until: now + configuration.probePeriod * 2, into: &outputs)
        }
        if chaos.point(.suspicionLate) { return prolong(actor, until: now + .milliseconds(500), into: &outputs) }
        let claim = MemberClaim(record: members[place].record, incarnation: members[place].incarnation, state: .down)
        adopt(claim, at: place, now: now, into: &outputs)
    }

    /// Tells a suspect of its suspicion. By a ping, because that is answered also by who has objected already.
    mutating func confront(with claim: MemberClaim, into outputs: inout [Output]) {
        lastSequence += 1
        let ping = MembershipPacket.Body.ping(sequence: lastSequence, target: claim.record.actor, digest: digest)
        var writer = packet(ping, withAttributes: false, capacity: MembershipPacket.headBytes)
        claim.write(to: &writer)
        emit(writer.bytes, to: claim.record.address, reliably: true, into: &outputs)
    }

    /// How long a suspicion lasts that was confirmed so many times. Less than none counts as none: a claim may come without a mark.
    func suspicionTime(confirmations: Int) -> Duration {
        let confirmations = max(0, confirmations)
        if configuration.mutants.contains(.suspicionNotWaited) { return .milliseconds(1) }
        // News crosses the cluster in time proportional to the logarithm of its size.
        let scale = max(7, bitWidth(members.count))
        // But an objection follows its suspicion at the same pace, so those who have heard several accusers need little more time in a
        // large cluster than in a small one; unless the objection has to wait behind other news.
        let floor = configuration.suspicionFloor * (hasBacklog ? 8 * scale : 49 + scale) / 56
        let cap = configuration.suspicionCap * scale / 7
        // Only those who are neither the suspect nor its first accuser can confirm.
        let possible = min(configuration.confirmations, max(0, members.count - 2))
        guard confirmations < possible else { return floor }
        // log(c + 1) / log(k + 1) in thousandths, for k possible confirmations of which c were made.
        let share = [[0], [0, 631], [0, 500, 792]][possible - 1][confirmations]
        return cap - (cap - floor) * share / 1_000
    }
}
