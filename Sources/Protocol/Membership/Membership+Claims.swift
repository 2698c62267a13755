/// Applies claims about members: decides which claim wins, and updates the state when one does.
extension Membership {
    /// Processes a claim from `sender`. A `wholesale` claim is part of a member list, in which "down" may be much older than what this node
    /// knows. It is then treated as a suspicion, so that the member can refute it first. The same applies to a rumour (see `isRumour`).
    /// - Parameter known: the member's place, if the caller has looked it up and found it.
    mutating func learn(
        _ claim: MemberClaim, about known: MemberTable.Place? = nil, by sender: ActorID, wholesale: Bool, now: Instant,
        into outputs: inout [Output]
    ) {
        guard let place = known ?? members.place(of: claim.record.actor) else {
            // A departed member that is not tracked is not added, so a forgotten member stays forgotten.
            guard claim.state.isPresent else { return }
            if !removals.isEmpty, !removals.admits(claim, isFirstHand: claim.record.actor == sender) { return }
            guard members.remembered < limits.members || makeRoom(forSender: claim.record.actor == sender, now: now) else {
                outputs.append(.measure(.dropped(.members)))
                return
            }
            // The sender of the first list is already gossiping its members. Gossiping them here too helps when many nodes join together,
            // but only while there is no backlog.
            let isSpread = hasBacklog && wholesale && sender == firstInformant
            return adopt(claim, at: nil, shouldGossip: !isSpread, now: now, into: &outputs)
        }
        guard place != MemberTable.own else { return learnAboutSelf(claim, now: now, into: &outputs) }
        learnAttributes(claim, of: place, shouldGossip: !wholesale, now: now, into: &outputs)
        let present = members[place].precedence
        if claim.precedence == present {
            if claim.state == .suspect, confirm(claim.record.actor, by: claim.marks, now: now, into: &outputs) { return }
            guard claim.record.actor != sender else { return }
            // Redundant transmissions protect against loss, so hearing an update back normally does not count as sending it. It does count
            // during a backlog, and for suspicions: each confirmation gossips them again, and missing one is harmless.
            if hasBacklog {
                updates.heard(place, weight: hearingWeight)
            } else if claim.state == .suspect, bitWidth(members.count) > 7, claim.marks.count == suspicions[claim.record.actor]?.marks.count
            {
                updates.heard(place, weight: 2)
            }
            return
        }
        var claim = claim
        var isRumour = false
        if claim.state == .down, present.state.isPresent {
            isRumour = !wholesale && self.isRumour(about: claim.record.actor, now: now)
            if wholesale || isRumour {
                claim.state = .suspect
                claim.marks = [MemberClaim.mark(of: sender)]
            }
        }
        if claim.state == .suspect, claim.precedence == present {
            confirm(claim.record.actor, by: claim.marks, now: now, into: &outputs)
        } else if claim.precedence > present {
            adopt(claim, at: place, now: now, into: &outputs)
            if claim.state == .suspect, !wholesale, !isRumour { offerSecondOpinion(on: claim, by: sender) }
        } else {
            return
        }
        if isRumour { hasten(claim.record.actor, into: &outputs) }
    }

    /// True if it is too early to believe that a present member is down. In a connected cluster this node would have seen the suspicion
    /// seconds earlier. If it did not, the claim comes from the other side of a healed partition, or a refutation is in flight.
    private func isRumour(about actor: ActorID, now: Instant) -> Bool {
        if configuration.mutants.contains(.rumourBelieved) { return false }
        guard let suspicion = suspicions[actor] else { return true }
        return now - suspicion.started < suspicionTimeout.shortest * suspicion.stretch / 2
    }

    /// Accepts a claim about another member. The claim must take precedence over the entry at `place`, which is nil if the member is not
    /// tracked.
    mutating func adopt(
        _ claim: MemberClaim, at place: MemberTable.Place?, shouldGossip: Bool = true, now: Instant, into outputs: inout [Output]
    ) {
        let previous = place.map { members[$0] }
        let wasPresent = previous?.state.isPresent ?? false
        let isPresent = claim.state.isPresent
        if wasPresent, let previous {
            view -= Membership.viewElement(previous.record, incarnation: previous.incarnation)
            attributesView -= Membership.attributesElement(previous.record, attributes[previous.attributes])
            countFeatures(previous.attributes, -1)
        }
        if isPresent { view += Membership.viewElement(claim.record, incarnation: claim.incarnation) }
        var entry = previous ?? MemberTable.Entry(record: claim.record, state: claim.state, incarnation: claim.incarnation)
        if entry.record.address != claim.record.address {
            entry.roundTrip = RoundTripEstimate()
            entry.roundTripClass = RoundTripClass.unknown
        }
        if previous != nil, wasPresent != isPresent { times.goneSince[claim.record.actor] = isPresent ? nil : now }
        renewAttributes(of: &entry, by: claim, isKnown: previous != nil, into: &outputs)
        entry.record = claim.record
        entry.incarnation = claim.incarnation
        entry.state = claim.state
        if isPresent {
            attributesView += Membership.attributesElement(entry.record, attributes[entry.attributes])
            countFeatures(entry.attributes, 1)
        }
        // A refutation must reach every node that saw the suspicion, and in time.
        let isRefutation = previous?.state == .suspect && suspicions[claim.record.actor]?.isPrivate == false
        let known: MemberTable.Place
        if let place {
            known = place
            members[place] = entry
            if wasPresent != isPresent { members.moved(place) }
        } else {
            known = members.insert(entry)
            times.arrived(at: known, now: now)
        }
        if !wasPresent, isPresent { prober.add(known) }
        if wasPresent, !isPresent { prober.remove(known) }
        if claim.state == .suspect {
            beginSuspicion(of: claim.record.actor, by: claim.marks, now: now, into: &outputs)
        } else if previous?.state == .suspect {
            suspicions.end(claim.record.actor)
        }
        pendingChanges.note(known, isUrgent: wasPresent != isPresent, now: now)
        notify(claim, over: previous, into: &outputs)
        let staysAlive = claim.state == .alive && wasPresent && previous?.record == claim.record
        if staysAlive, isRefutation { prober.noteRefutation(now: now) }
        // Slow members fall behind and recover at the same time. That must not count as a join storm, whose links would overload the
        // remaining members.
        let isOfPace = staysAlive && (Pace.indicatesBehind(claim.incarnation) || Pace.indicatesBehind(previous?.incarnation ?? 0))
        let goesByLinks = claim.state == .alive && !isOfPace && noteArrival(known, now: now) && !isRefutation
        if shouldGossip, !goesByLinks { spread(known, now: now, into: &outputs) } else if previous != nil { updates.remove(known) }
    }

    private func notify(_ claim: MemberClaim, over previous: MemberTable.Entry?, into outputs: inout [Output]) {
        let wasPresent = previous?.state.isPresent ?? false
        let isNew = !wasPresent || previous?.record.generation != claim.record.generation
        switch claim.state {
        case .alive:
            if isNew { outputs.append(.notify(.memberUp(claim.record))) }
        case .suspect:
            if isNew { outputs.append(.notify(.memberUp(claim.record))) }
            outputs.append(.notify(.memberSuspected(claim.record)))
        case .down:
            if wasPresent { outputs.append(.notify(.memberDown(claim.record))) }
        case .left:
            if wasPresent { outputs.append(.notify(.memberLeft(claim.record))) }
        }
    }

    /// Refutes a claim about this node, unless the claim is older than the node's own state.
    mutating func learnAboutSelf(_ claim: MemberClaim, now: Instant, into outputs: inout [Output]) {
        if configuration.mutants.contains(.suspicionNeverRefuted), claim.state == .suspect { return }
        var generation = identity.record.generation
        var incarnation: UInt64
        clones.observe(claim, own: identity.record)
        if claim.record.generation > generation {
            // A later run has used this actor ID: the database was restored from a backup, or cloned.
            generation = claim.record.generation + 1
            incarnation = 0
        } else if claim.record.generation < generation {
            return
        } else if claim.record.address != identity.record.address || contradictsAttributes(claim) {
            generation += 1
            incarnation = 0
        } else if claim.incarnation > identity.incarnation {
            incarnation = self.incarnation(after: claim.incarnation)
        } else if claim.incarnation == identity.incarnation, claim.state > .alive {
            incarnation = self.incarnation(after: claim.incarnation)
        } else {
            return
        }
        if configuration.mutants.contains(.incarnationNotRaised) { incarnation = identity.incarnation }
        if incarnation > MemberClaim.counterLimit {
            generation += 1
            incarnation = 0
        }
        // Peers would reject a higher generation. Only forged claims lead here.
        guard generation <= MemberClaim.counterLimit else { return }
        // A false suspicion suggests that this node is too slow.
        if claim.state > .alive { prober.adjustLocalHealth(by: 1) }
        changeIdentity(generation: generation, incarnation: incarnation)
        pendingChanges.note(MemberTable.own, isUrgent: false, now: now)
        outputs.append(.notify(.refuted(incarnation: incarnation)))
        spread(MemberTable.own, now: now, into: &outputs)
    }

    mutating func changeIdentity(generation: UInt64, incarnation: UInt64, address: Address? = nil) {
        view -= Membership.viewElement(identity.record, incarnation: identity.incarnation)
        attributesView -= Membership.attributesElement(identity.record, identity.attributes)
        if generation != identity.record.generation {
            isIntroducing = true
            joinStorm.links = []
        }
        identity.record.generation = generation
        identity.record.address = address ?? identity.record.address
        identity.incarnation = incarnation
        view += Membership.viewElement(identity.record, incarnation: incarnation)
        attributesView += Membership.attributesElement(identity.record, identity.attributes)
        members[MemberTable.own].record = identity.record
        members[MemberTable.own].incarnation = incarnation
    }

    static func viewElement(_ record: MemberRecord, incarnation: UInt64) -> Fingerprint {
        var hasher = Fingerprint.Hasher(seed: 0x6D65_6D62_6572)
        hasher.combine(record.actor)
        hasher.combine(record.generation)
        hasher.combine(incarnation)
        return hasher.finish()
    }
}

extension MemberTable.Entry {
    var precedence: Member.Precedence { Member.Precedence(generation: record.generation, incarnation: incarnation, state: state) }
}
