/// Enters and leaves the join storm mode, and maintains its links. See `JoinStorm`.
extension Membership {
    /// Links would bypass members of older releases. Some members with unknown attributes are tolerated, because every cluster briefly has
    /// them.
    private var allowsCrowd: Bool {
        members.count > Self.smallCluster && hasPackedLists && crowd.plainMembers == 0
            && crowd.silentMembers * (crowd.isOn ? 2 : 4) <= members.count
    }

    /// Updates the counts of old and unknown members when a present member, or its attributes, are added (1) or removed (-1).
    mutating func countBuild(_ index: AttributePool.Index, _ change: Int) {
        if index == 0 {
            crowd.silentMembers += change
        } else if !attributes.traits[Int(index)].features.contains(.packedLists) {
            crowd.plainMembers += change
        }
    }

    /// Records an arrival, and returns true if links will forward it so that gossip need not.
    mutating func noteArrival(_ place: MemberTable.Place, now: Instant) -> Bool {
        guard isPacking else { return false }
        crowd.note(place, now: now)
        return crowd.isOn
    }

    /// Called after each packet, because a join storm may have begun, or a member without link support may have arrived.
    mutating func weighArrivals(now: Instant, into outputs: inout [Output]) {
        crowd.informant = MemberTable.own
        guard !crowd.arrivals.isEmpty else { return }
        if crowd.isOn {
            if !allowsCrowd { return abandonCrowd(now: now, into: &outputs) }
        } else if crowd.busyUntil - now >= Crowd.busyToEnter, allowsCrowd {
            enterCrowd(now: now, into: &outputs)
        } else if crowd.arrivals.count > Crowd.arrivalsLimit {
            crowd.clearArrivals()
        }
        if crowd.isOn, crowd.arrivals.count >= Crowd.arrivalsLimit { passOnArrivals(now: now, into: &outputs) }
    }

    private mutating func enterCrowd(now: Instant, into outputs: inout [Output]) {
        crowd.dropStaleLinks(among: members, now: now)
        crowd.isOn = true
        crowd.hasLostParent = false
        // An incarnation above 0 may be a refutation, which must still be gossiped.
        for arrival in crowd.arrivals where members[arrival.place].state == .alive && members[arrival.place].incarnation == 0 {
            updates.remove(arrival.place)
        }
        tendLinks(now: now, into: &outputs)
        // This node's children in the tree and its recent contacts might otherwise never learn of the join storm.
        let first = Crowd.fanout * members.insertionIndex(of: identity.record.actor) + 1
        var invited = (min(first, members.count)..<min(first + Crowd.fanout, members.count)).map { members.place(at: $0) }
        invited += prober.recentSenders.compactMap { members.place(of: $0) }.filter { !invited.contains($0) }
        for place in invited where isLinkable(place) && !crowd.links.contains(where: { $0.place == place }) {
            offer(to: members[place].record, isCrowd: true, into: &outputs)
        }
        scheduleGossip(now: now, into: &outputs)
    }

    /// Leaves the mode early and gossips the arrivals that only links have carried. If they are a small part of the list, list comparisons
    /// recover those already forwarded.
    private mutating func abandonCrowd(now: Instant, into outputs: inout [Output]) {
        let places = 2 * crowd.learnt >= members.count ? members.indices.map { members.place(at: $0) } : crowd.arrivals.map(\.place)
        crowd.isOn = false
        crowd.clearArrivals()
        exchanges.hurry()
        for place in places where members[place].state == .alive { spread(place, now: now, into: &outputs) }
    }

    /// Called once per gossip period.
    mutating func tendCrowd(now: Instant, into outputs: inout [Output]) {
        guard crowd.isOn else {
            guard crowd.isAsking else { return }
            crowd.dropStaleLinks(among: members, now: now)
            // The parent named in an offer has not responded.
            guard !crowd.hasParent, let place = prober.recentSenders.first.flatMap({ members.place(of: $0) }), isLinkable(place) else {
                return
            }
            return reconcile(with: members[place].record, now: now, into: &outputs)
        }
        crowd.offers = 0
        tendLinks(now: now, into: &outputs)
        passOnArrivals(now: now, into: &outputs)
        guard now >= crowd.busyUntil else { return }
        crowd.isOn = false
        exchanges.hurry()
    }

    private mutating func passOnArrivals(now: Instant, into outputs: inout [Output]) {
        for index in crowd.links.indices {
            let link = crowd.links[index]
            var news: [(actor: ActorID, place: MemberTable.Place)] = []
            for arrival in crowd.arrivals[link.skipped...] where arrival.informant != link.place && arrival.place != link.place {
                let entry = members[arrival.place]
                if entry.state.isPresent { news.append((entry.record.actor, arrival.place)) }
            }
            guard !news.isEmpty else { continue }
            news.sort { $0.actor < $1.actor }
            var places: [MemberTable.Place] = []
            for (_, place) in news where places.last != place { places.append(place) }
            sendEntries(places, to: link.peer, introducing: false, into: &outputs)
            if !link.isParent { crowd.links[index].expires = now + Crowd.linkLifetime }
        }
        crowd.clearArrivals()
    }

    // MARK: Links

    private func isLinkable(_ place: MemberTable.Place) -> Bool {
        place != MemberTable.own && members[place].state == .alive && readsPackedLists(place)
    }

    private mutating func tendLinks(now: Instant, into outputs: inout [Output]) {
        crowd.dropStaleLinks(among: members, now: now)
        guard !crowd.hasParent, !crowd.isWaiting(now) else { return }
        if let place = parent(of: identity.record.actor, isDrawn: crowd.hasLostParent) {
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
        let start = isDrawn ? gossipRandom.below(rank) : (rank - 1) / Crowd.fanout
        let candidates = (0..<min(rank, Crowd.fanout)).map { members.place(at: (start + $0) % rank) }
        return candidates.first { $0 == MemberTable.own || isLinkable($0) }
    }

    private mutating func attach(to place: MemberTable.Place, now: Instant, into outputs: inout [Output]) {
        let peer = members[place].record
        crowd.links.append(
            Crowd.Link(place: place, peer: peer, isParent: true, skipped: crowd.arrivals.count, expires: now + Crowd.linkPatience))
        reconcile(with: peer, link: .asked, now: now, into: &outputs)
        scheduleGossip(now: now, into: &outputs)
    }

    // MARK: Offers

    /// Offers a link to a peer that gossips arrivals. Such a peer is not in the mode, and would miss further arrivals without a link.
    mutating func offerLink(to peer: MemberRecord, whoTold claims: [MemberClaim], into outputs: inout [Output]) {
        guard crowd.isOn, crowd.offers < Crowd.offersLimit, claims.count(where: { $0.state == .alive }) >= 2, tellsDifferences(to: peer),
            !crowd.links.contains(where: { $0.peer == peer })
        else { return }
        crowd.offers += 1
        offer(to: peer, isCrowd: true, into: &outputs)
    }

    /// During a join storm an offer names a parent. A list from any other member would reach that parent twice: from its own parent, and
    /// from this child.
    mutating func offer(to peer: MemberRecord, isCrowd: Bool, into outputs: inout [Output]) {
        let parent = crowd.isOn ? parent(of: peer.actor, isDrawn: false) : nil
        sendAlone(.offer(isCrowd: isCrowd), to: peer, naming: parent, into: &outputs)
    }

    /// Accepts one offer at a time, because a node that announced itself to three members needs the list only once.
    mutating func offered(by peer: MemberRecord, isCrowd: Bool, naming claims: [MemberClaim], now: Instant, into outputs: inout [Output]) {
        guard !crowd.isWaiting(now) else { return }
        crowd.dropStaleLinks(among: members, now: now)
        guard !crowd.isOn, !crowd.hasParent else {
            // Late replies to the first announcements have nothing that the parent does not send anyway.
            if !isCrowd, !(isIntroducing && crowd.hasParent) { reconcile(with: peer, now: now, into: &outputs) }
            return
        }
        if let named = claims.last?.record.actor, named < identity.record.actor, let place = members.place(of: named), isLinkable(place) {
            return attach(to: place, now: now, into: &outputs)
        }
        reconcile(with: peer, now: now, into: &outputs)
    }
}
