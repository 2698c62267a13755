extension Membership {
    /// Traps with a sentence when a state that must never occur has occurred.
    ///
    /// Meant to be called after every event in simulation: it looks at the counts and at a window of some members that
    /// moves on from event to event. Small clusters are checked whole.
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

    /// Everything, in time proportional to the members.
    func checkEverything() {
        checkCounts()
        members.checkInvariants()
        checkMembers(members.indices)
        var sum = Fingerprint.zero
        var attributesSum = Fingerprint.zero
        for record in members {
            guard let member = member(record.actor) else { preconditionFailure("a present member is not known") }
            sum += Membership.viewElement(record, incarnation: member.incarnation)
            attributesSum += Membership.attributesElement(record, member.attributes)
        }
        precondition(sum == view, "the sum of the view is not that of its members")
        precondition(attributesSum == attributesView, "the sum of the attributes is not that of the members")
        let members = members
        let places = members.indices.map { members.place(at: $0) }
        precondition(
            prober.order.members.sorted() == places.filter { $0 != MemberTable.own }.sorted(),
            "the members to probe are not the members that are present")
        let suspects = places.count(where: { members[$0].state == .suspect })
        precondition(suspects == suspicions.count, "there are as many suspicions as suspects")
        precondition(goneSince.count == members.departed.count, "exactly the departed are gone since some time")
        let others = places.filter { $0 != MemberTable.own }
        let silent = others.count(where: { members[$0].attributes == 0 })
        precondition(
            silent == crowd.silentMembers && others.count(where: { !readsPackedLists($0) }) == silent + crowd.plainMembers,
            "the members of earlier builds are miscounted")
    }

    private func checkCounts() {
        precondition(members.remembered == members.count + members.departed.count, "every member is present or departed")
        precondition(prober.order.members.count == members.count - 1, "exactly the present members are probed")
        precondition(prober.order.position <= prober.order.members.count, "the probe round stands behind its end")
        precondition(suspicions.count < members.count, "only present members are suspected")
        precondition(updates.count <= members.remembered, "news is spread of nobody")
        precondition(members.remembered <= max(limits.members, 1), "more members are remembered than the limit says")
        precondition(relays.count <= limits.relayedProbes, "more probes are relayed than the limit says")
        precondition(crowd.links.count <= Crowd.childrenLimit + 1, "there are more links than the limit says")
        precondition(crowd.arrivals.count <= Crowd.arrivalsLimit, "more arrivals wait than the limit says")
        precondition(!crowd.isOn || isGossipScheduled || phase != .running, "nobody looks after the crowd")
        precondition((0...configuration.healthCap).contains(prober.localHealth), "the doubt in the own health is out of its bounds")
        precondition((identity.state == .left) == (phase == .left), "whoever left is in the phase of having left")
    }

    private func checkMembers(_ indices: Range<Int>) {
        for index in indices {
            let place = members.place(at: index)
            let entry = members[place]
            if index > 0 { precondition(members[index - 1].actor < entry.record.actor, "the present members are not in order") }
            if place == MemberTable.own {
                precondition(entry.record == identity.record, "this node's record among the members is not its identity")
                continue
            }
            precondition(entry.state.isPresent, "a member is present and departed at once")
            precondition(
                (entry.state == .suspect) == (suspicions[entry.record.actor] != nil), "exactly the suspects have a suspicion")
        }
    }
}
