/// Many members arrive at once: see `Crowd`.
extension Membership {
    /// Links would leave out members of earlier builds. Of some members nothing is known for a moment in every cluster.
    private var allowsCrowd: Bool {
        members.count > Self.smallCluster && hasPackedLists && crowd.plainMembers == 0
            && crowd.silentMembers * (crowd.isOn ? 2 : 4) <= members.count
    }

    /// A present member has come (1) or gone (-1), or its attributes have.
    mutating func countBuild(_ index: AttributePool.Index, _ change: Int) {
        if index == 0 {
            crowd.silentMembers += change
        } else if !attributes.traits[Int(index)].features.contains(.packedLists) {
            crowd.plainMembers += change
        }
    }

    /// Takes note of an arrival, and returns whether links pass it on, so that gossip need not.
    mutating func noteArrival(_ place: MemberTable.Place, now: Instant) -> Bool {
        guard isPacking else { return false }
        crowd.note(place, now: now)
        return crowd.isOn
    }

    /// After each packet: a crowd may have begun, or a member has come that cannot take part.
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
        // An incarnation above 0 may be an objection, which stays with gossip.
        for arrival in crowd.arrivals where members[arrival.place].state == .alive && members[arrival.place].incarnation == 0 {
            updates.remove(arrival.place)
        }
        tendLinks(now: now, into: &outputs)
        // Those below this node, and those that it has talked to, may never hear of the crowd otherwise.
        let first = Crowd.fanout * members.insertionIndex(of: identity.record.actor) + 1
        var invited = (min(first, members.count)..<min(first + Crowd.fanout, members.count)).map { members.place(at: $0) }
        invited += prober.recentSenders.compactMap { members.place(of: $0) }.filter { !invited.contains($0) }
        for place in invited where isLinkable(place) && !crowd.links.contains(where: { $0.place == place }) {
            offer(to: members[place].record, isCrowd: true, into: &outputs)
        }
        scheduleGossip(now: now, into: &outputs)
    }

    /// Gossip has to make up for what it was not told. Where that is a small part of the list, comparisons do.
    private mutating func abandonCrowd(now: Instant, into outputs: inout [Output]) {
        let places = 2 * crowd.learnt >= members.count ? members.indices.map { members.place(at: $0) } : crowd.arrivals.map(\.place)
        crowd.isOn = false
        crowd.clearArrivals()
        exchanges.hurry()
        for place in places where members[place].state == .alive { spread(place, now: now, into: &outputs) }
    }

    /// Once in a period of gossip.
    mutating func tendCrowd(now: Instant, into outputs: inout [Output]) {
        guard crowd.isOn else {
            guard crowd.isAsking else { return }
            crowd.dropStaleLinks(among: members, now: now)
            // The parent that an offer named does not answer.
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
        // The root of a tree. Whether there are other trees only those know who are in them.
        let place = members.place(at: gossipRandom.below(members.count))
        if isLinkable(place) { reconcile(with: members[place].record, now: now, into: &outputs) }
    }

    /// A member with a lesser actor: the one that a heap of all members has above it, or any. Nil when there is none that can be linked to.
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

    /// Who gossips of arrivals is not in the crowd, and hears of no more of them unless it links.
    mutating func offerLink(to peer: MemberRecord, whoTold claims: [MemberClaim], into outputs: inout [Output]) {
        guard crowd.isOn, crowd.offers < Crowd.offersLimit, claims.count(where: { $0.state == .alive }) >= 2, tellsDifferences(to: peer),
            !crowd.links.contains(where: { $0.peer == peer })
        else { return }
        crowd.offers += 1
        offer(to: peer, isCrowd: true, into: &outputs)
    }

    /// In a crowd an offer names a parent. A list from anybody else would reach the parent twice: from its own parent, and from this child.
    mutating func offer(to peer: MemberRecord, isCrowd: Bool, into outputs: inout [Output]) {
        let parent = crowd.isOn ? parent(of: peer.actor, isDrawn: false) : nil
        sendAlone(.offer(isCrowd: isCrowd), to: peer, naming: parent, into: &outputs)
    }

    /// One offer is taken at a time: who has announced itself to three members wants the list once.
    mutating func offered(by peer: MemberRecord, isCrowd: Bool, naming claims: [MemberClaim], now: Instant, into outputs: inout [Output]) {
        guard !crowd.isWaiting(now) else { return }
        crowd.dropStaleLinks(among: members, now: now)
        guard !crowd.isOn, !crowd.hasParent else {
            // Late answers to the first announcements have nothing that the parent does not send.
            if !isCrowd, !(isIntroducing && crowd.hasParent) { reconcile(with: peer, now: now, into: &outputs) }
            return
        }
        if let named = claims.last?.record.actor, named < identity.record.actor, let place = members.place(of: named), isLinkable(place) {
            return attach(to: place, now: now, into: &outputs)
        }
        reconcile(with: peer, now: now, into: &outputs)
    }
}
