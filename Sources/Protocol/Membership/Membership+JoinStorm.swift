/// Enters and leaves the join storm mode, and maintains its links. See `JoinStorm`.
extension Membership {
    /// Links would bypass members of older releases. Some members with unknown attributes are tolerated, because every cluster briefly has
    /// them.
    private var allowsJoinStorm: Bool {
        members.count > Self.smallCluster && hasPackedLists && joinStorm.legacyMembers == 0
            && joinStorm.unknownMembers * (joinStorm.isOn ? 2 : 4) <= members.count
    }

    /// Updates the counts of old and unknown members when a present member, or its attributes, are added (1) or removed (-1).
    mutating func countFeatures(_ index: AttributePool.Index, _ change: Int) {
        if index == 0 {
            joinStorm.unknownMembers += change
        } else if !attributes.traits[Int(index)].features.contains(.packedLists) {
            joinStorm.legacyMembers += change
        }
    }

    /// Records an arrival, and returns true if links will forward it so that gossip need not.
    mutating func noteArrival(_ place: MemberTable.Place, now: Instant) -> Bool {
        guard isPacking else { return false }
        joinStorm.note(place, now: now)
        return joinStorm.isOn
    }

    /// Called after each packet, because a join storm may have begun, or a member without link support may have arrived.
    mutating func checkForJoinStorm(now: Instant, into outputs: inout [Output]) {
        joinStorm.informant = MemberTable.own
        guard !joinStorm.arrivals.isEmpty else { return }
        if joinStorm.isOn {
            if !allowsJoinStorm { return abandonJoinStorm(now: now, into: &outputs) }
        } else if joinStorm.busyUntil - now >= JoinStorm.busyToEnter, allowsJoinStorm {
            enterJoinStorm(now: now, into: &outputs)
        } else if joinStorm.arrivals.count > JoinStorm.arrivalsLimit {
            joinStorm.clearArrivals()
        }
        if joinStorm.isOn, joinStorm.arrivals.count >= JoinStorm.arrivalsLimit { passOnArrivals(now: now, into: &outputs) }
    }

    private mutating func enterJoinStorm(now: Instant, into outputs: inout [Output]) {
        joinStorm.dropStaleLinks(among: members, now: now)
        joinStorm.isOn = true
        joinStorm.hasLostParent = false
        // An incarnation above 0 may be a refutation, which must still be gossiped.
        for arrival in joinStorm.arrivals where members[arrival.place].state == .alive && members[arrival.place].incarnation == 0 {
            updates.remove(arrival.place)
        }
        maintainLinks(now: now, into: &outputs)
        // This node's children in the tree and its recent contacts might otherwise never learn of the join storm.
        let first = JoinStorm.fanout * members.insertionIndex(of: identity.record.actor) + 1
        var invited = (min(first, members.count)..<min(first + JoinStorm.fanout, members.count)).map { members.place(at: $0) }
        invited += prober.recentSenders.compactMap { members.place(of: $0) }.filter { !invited.contains($0) }
        for place in invited where isLinkable(place) && !joinStorm.links.contains(where: { $0.place == place }) {
            offer(to: members[place].record, isJoinStorm: true, into: &outputs)
        }
        scheduleGossip(now: now, into: &outputs)
    }

    /// Leaves the mode early and gossips the arrivals that only links have carried. If they are a small part of the list, list comparisons
    /// recover those already forwarded.
    private mutating func abandonJoinStorm(now: Instant, into outputs: inout [Output]) {
        let places = 2 * joinStorm.learnt >= members.count ? members.indices.map { members.place(at: $0) } : joinStorm.arrivals.map(\.place)
        joinStorm.isOn = false
        joinStorm.clearArrivals()
        exchanges.hurry()
        for place in places where members[place].state == .alive { spread(place, now: now, into: &outputs) }
    }

    /// Called once per gossip period.
    mutating func maintainJoinStorm(now: Instant, into outputs: inout [Output]) {
        guard joinStorm.isOn else {
            guard joinStorm.isAsking else { return }
            joinStorm.dropStaleLinks(among: members, now: now)
            // The parent named in an offer has not responded.
            guard !joinStorm.hasParent, let place = prober.recentSenders.first.flatMap({ members.place(of: $0) }), isLinkable(place) else {
                return
            }
            return reconcile(with: members[place].record, now: now, into: &outputs)
        }
        joinStorm.offers = 0
        maintainLinks(now: now, into: &outputs)
        passOnArrivals(now: now, into: &outputs)
        guard now >= joinStorm.busyUntil else { return }
        joinStorm.isOn = false
        exchanges.hurry()
    }

    private mutating func passOnArrivals(now: Instant, into outputs: inout [Output]) {
        for index in joinStorm.links.indices {
            let link = joinStorm.links[index]
            var pending: [(actor: ActorID, place: MemberTable.Place)] = []
            for arrival in joinStorm.arrivals[link.skipped...] where arrival.informant != link.place && arrival.place != link.place {
                let entry = members[arrival.place]
                if entry.state.isPresent { pending.append((entry.record.actor, arrival.place)) }
            }
            guard !pending.isEmpty else { continue }
            pending.sort { $0.actor < $1.actor }
            var places: [MemberTable.Place] = []
            for (_, place) in pending where places.last != place { places.append(place) }
            sendEntries(places, to: link.peer, introducing: false, into: &outputs)
            if !link.isParent { joinStorm.links[index].expires = now + JoinStorm.linkLifetime }
        }
        joinStorm.clearArrivals()
    }

    // MARK: Links

    private func isLinkable(_ place: MemberTable.Place) -> Bool {
        place != MemberTable.own && members[place].state == .alive && readsPackedLists(place)
    }

    private mutating func maintainLinks(now: Instant, into outputs: inout [Output]) {
        joinStorm.dropStaleLinks(among: members, now: now)
        guard !joinStorm.hasParent, !joinStorm.isWaiting(now) else { return }
        if let place = parent(of: identity.record.actor, isDrawn: joinStorm.hasLostParent) {
            return attach(to: place, now: now, into: &outputs)
        }
        // This node is the root of a tree. Only the members of other trees know whether there are any, so ask a random member.
        let place = members.place(at: gossipRandom.below(members.count))
        if isLinkable(place) { reconcile(with: members[place].record, now: now, into: &outputs) }
    }

    /// Chooses a linkable member with a lesser actor ID: the parent in a heap of all members, or a random one. Nil if there is none.
    private mutating func parent(of actor: ActorID, isDrawn: Bool) -> MemberTable.Place? {
        let rank = members.insertionIndex(of: actor)
        guard rank > 0 else { return nil }
        let start = isDrawn ? gossipRandom.below(rank) : (rank - 1) / JoinStorm.fanout
        let candidates = (0..<min(rank, JoinStorm.fanout)).map { members.place(at: (start + $0) % rank) }
        return candidates.first { $0 == MemberTable.own || isLinkable($0) }
    }

    private mutating func attach(to place: MemberTable.Place, now: Instant, into outputs: inout [Output]) {
        let peer = members[place].record
        joinStorm.links.append(
            JoinStorm.Link(
                place: place, peer: peer, isParent: true, skipped: joinStorm.arrivals.count, expires: now + JoinStorm.linkTimeout))
        reconcile(with: peer, link: .asked, now: now, into: &outputs)
        scheduleGossip(now: now, into: &outputs)
    }

    // MARK: Offers

    /// Offers a link to a peer that gossips arrivals. Such a peer is not in the mode, and would miss further arrivals without a link.
    mutating func offerLink(to peer: MemberRecord, gossiping claims: [MemberClaim], into outputs: inout [Output]) {
        guard joinStorm.isOn, joinStorm.offers < JoinStorm.offersLimit, claims.count(where: { $0.state == .alive }) >= 2,
            canReconcile(to: peer),
            !joinStorm.links.contains(where: { $0.peer == peer })
        else { return }
        joinStorm.offers += 1
        offer(to: peer, isJoinStorm: true, into: &outputs)
    }

    /// During a join storm an offer names a parent. A list from any other member would reach that parent twice: from its own parent, and
    /// from this child.
    mutating func offer(to peer: MemberRecord, isJoinStorm: Bool, into outputs: inout [Output]) {
        let parent = joinStorm.isOn ? parent(of: peer.actor, isDrawn: false) : nil
        sendAlone(.offer(isJoinStorm: isJoinStorm), to: peer, naming: parent, into: &outputs)
    }

    /// Accepts one offer at a time, because a node that announced itself to three members needs the list only once.
    mutating func offered(
        by peer: MemberRecord, isJoinStorm: Bool, naming claims: [MemberClaim], now: Instant, into outputs: inout [Output]
    ) {
        guard !joinStorm.isWaiting(now) else { return }
        joinStorm.dropStaleLinks(among: members, now: now)
        guard !joinStorm.isOn, !joinStorm.hasParent else {
            // Late replies to the first announcements have nothing that the parent does not send anyway.
            if !isJoinStorm, !(isIntroducing && joinStorm.hasParent) { reconcile(with: peer, now: now, into: &outputs) }
            return
        }
        if let named = claims.last?.record.actor, named < identity.record.actor, let place = members.place(of: named), isLinkable(place) {
            return attach(to: place, now: now, into: &outputs)
        }
        reconcile(with: peer, now: now, into: &outputs)
    }
}
