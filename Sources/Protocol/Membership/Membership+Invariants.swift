/// The consistency checks of the membership state, for the simulator and tests.
extension Membership {
    /// Traps if an invariant is violated.
    ///
    /// The simulator calls this after every event, so it checks only the counts and a window of members that moves from event to event.
    /// Small clusters are checked completely.
    public func checkInvariants() {
        checkCounts()
        let window = 16
        if members.count <= window {
            checkMembers(members.indices)
        } else {
            let start = Int(events % UInt64(members.count))
            checkMembers(start..<min(start + window, members.count))
        }
    }

    /// Checks all invariants. O(members).
    func checkEverything() {
        checkCounts()
        members.checkInvariants()
        checkMembers(members.indices)
        var sum = Fingerprint.zero
        var attributesSum = Fingerprint.zero
        for record in members {
            guard let member = member(record.actor) else { preconditionFailure("a present member must be tracked") }
            sum += Membership.viewElement(record, incarnation: member.incarnation)
            attributesSum += Membership.attributesElement(record, member.attributes)
        }
        precondition(sum == view, "the view digest must equal the sum over the present members")
        precondition(attributesSum == attributesView, "the attributes digest must equal the sum over the present members")
        let members = members
        let places = members.indices.map { members.place(at: $0) }
        precondition(
            prober.order.members.sorted() == places.filter { $0 != MemberTable.own }.sorted(),
            "the probe order must contain exactly the other present members")
        let suspects = places.count(where: { members[$0].state == .suspect })
        precondition(suspects == suspicions.count, "the number of suspicions must equal the number of suspects")
        precondition(times.goneSince.count == members.departed.count, "exactly the departed members must have a departure time")
        let others = places.filter { $0 != MemberTable.own }
        let silent = others.count(where: { members[$0].attributes == 0 })
        precondition(
            silent == joinStorm.unknownMembers && others.count(where: { !readsPackedLists($0) }) == silent + joinStorm.legacyMembers,
            "the counts of old and unknown members must match the table")
    }

    private func checkCounts() {
        precondition(members.remembered == members.count + members.departed.count, "every member is present or departed")
        precondition(prober.order.members.count == members.count - 1, "the probe order must have one entry per other present member")
        precondition(prober.order.position <= prober.order.members.count, "the probe position must not exceed the probe order")
        precondition(suspicions.count < members.count, "only present members may be suspected")
        precondition(updates.count <= members.remembered, "pending updates must be about tracked members")
        precondition(members.remembered <= max(limits.members, 1), "the number of members exceeds its limit")
        precondition(relays.count <= limits.relayedProbes, "the number of relayed probes exceeds its limit")
        precondition(joinStorm.links.count <= JoinStorm.childrenLimit + 1, "the number of links exceeds its limit")
        precondition(joinStorm.arrivals.count <= JoinStorm.arrivalsLimit, "the number of pending arrivals exceeds its limit")
        precondition(!joinStorm.isOn || isGossipScheduled || phase != .running, "a join storm must have a gossip timer")
        precondition((0...configuration.healthCap).contains(prober.localHealth), "the local health multiplier is out of range")
        precondition((identity.state == .left) == (phase == .left), "the node's state and phase must agree on whether it has left")
    }

    private func checkMembers(_ indices: Range<Int>) {
        for index in indices {
            let place = members.place(at: index)
            let entry = members[place]
            if index > 0 { precondition(members[index - 1].actor < entry.record.actor, "the present members must be in ascending order") }
            if place == MemberTable.own {
                precondition(entry.record == identity.record, "this node's entry must match its identity")
                continue
            }
            precondition(entry.state.isPresent, "a member in the present list must be alive or suspect")
            precondition(
                (entry.state == .suspect) == (suspicions[entry.record.actor] != nil), "exactly the suspects must have a suspicion")
        }
    }
}
