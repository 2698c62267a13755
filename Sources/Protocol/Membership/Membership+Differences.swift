/// Reconciles the member lists of large clusters by sending only the differences, in packed form. See `ListDifference`.
extension Membership {
    /// Up to this many members, the list fits in about one datagram. It is then sent whole, and all updates travel by gossip.
    static let smallCluster = 24
    /// Up to this many keys are sent directly, because a summary would save less than its round trip costs.
    private static let keysWithoutSummary = 256
    /// The maximum number of present members that are questioned because one list reports them as down. After a long partition each side
    /// reports the whole other side as down, in hundreds of concurrent comparisons. Each comparison questions a few members, and their
    /// refutations reach all nodes.
    static let questionedLimit = 64
    /// How long a node that has requested a list waits before it asks another peer.
    private static let listTimeout = Duration.seconds(1)

    /// True if this node supports packed lists and all its keys fit in one message.
    var hasPackedLists: Bool { isPacking && 5 * members.count + 2_048 <= limits.messageBytes }

    /// True if sending a member the differences instead of the list is both possible and worthwhile.
    func canReconcile(to peer: MemberRecord) -> Bool {
        guard members.remembered > Self.smallCluster, hasPackedLists, let place = members.place(of: peer.actor) else { return false }
        return members[place].record == peer && readsPackedLists(place)
    }

    func readsPackedLists(_ place: MemberTable.Place) -> Bool {
        attributes.traits[Int(members[place].attributes)].features.contains(.packedLists)
    }

    /// The hashes of the present members, in their order.
    private func hashes(salt: UInt32) -> [UInt64] {
        let own = identity.attributes.digest
        return members.indices.map { position in
            let place = members.place(at: position)
            let entry = members[place]
            let digest = place == MemberTable.own ? own : attributes.digests[Int(entry.attributes)]
            return ListDifference.hash(entry.record, incarnation: entry.incarnation, attributes: digest, salt: salt)
        }
    }

    // MARK: The steps

    /// Starts reconciling the member list with a peer's.
    mutating func reconcile(with peer: MemberRecord, link: ListDifference.Link = .none, now: Instant, into outputs: inout [Output]) {
        joinStorm.awaited = (peer.actor, now + Self.listTimeout)
        let salt = UInt32(truncatingIfNeeded: gossipRandom.next())
        let hashes = hashes(salt: salt)
        if hashes.count <= Self.keysWithoutSummary {
            let keys = ListDifference.Keys(link: link, salt: salt, buckets: [true], keys: hashes.map(ListDifference.key).sorted())
            return sendAlone(.keys(keys), to: peer, into: &outputs)
        }
        let bits = min((bitWidth(hashes.count) + 3) / 2, ListDifference.bucketBitsLimit)
        sendAlone(.summary(.init(link: link, salt: salt, sums: ListDifference.sums(hashes, buckets: 1 << bits))), to: peer, into: &outputs)
    }

    mutating func answer(_ summary: ListDifference.Summary, of peer: MemberRecord, now: Instant, into outputs: inout [Output]) {
        let link = joinStorm.linkReceived(summary.link, from: peer, among: members, now: now)
        let hashes = hashes(salt: summary.salt)
        let buckets = zip(ListDifference.sums(hashes, buckets: summary.sums.count), summary.sums).map { $0 != $1 }
        guard buckets.contains(true) else { return sendEntries([], to: peer, link: link, into: &outputs) }
        exchanges.hurry()
        let keys = hashes.filter { buckets[ListDifference.bucket($0, of: buckets.count)] }.map(ListDifference.key).sorted()
        sendAlone(.keys(.init(link: link, salt: summary.salt, buckets: buckets, keys: keys)), to: peer, into: &outputs)
    }

    mutating func answer(_ theirs: ListDifference.Keys, of peer: MemberRecord, now: Instant, into outputs: inout [Output]) {
        let link = joinStorm.linkReceived(theirs.link, from: peer, among: members, now: now)
        var isKnown = [Bool](repeating: false, count: theirs.keys.count)
        var lacking: [MemberTable.Place] = []
        for (position, hash) in hashes(salt: theirs.salt).enumerated() {
            guard theirs.buckets[ListDifference.bucket(hash, of: theirs.buckets.count)] else { continue }
            if let index = theirs.keys.position(ofKey: ListDifference.key(hash)), !isKnown[index] {
                isKnown[index] = true
            } else {
                lacking.append(members.place(at: position))
            }
        }
        let wanted = zip(theirs.keys, isKnown).compactMap { $1 ? nil : $0 }
        if !lacking.isEmpty || !wanted.isEmpty { exchanges.hurry() }
        if wanted.isEmpty, joinStorm.awaited?.peer == peer.actor { joinStorm.awaited = nil }
        sendEntries(lacking, to: peer, link: link, salt: theirs.salt, wanted: wanted, into: &outputs)
    }

    /// Processes the packed entries and the items of an `entries` packet, and replies to it.
    mutating func learn(
        _ entries: ListDifference.Entries, and items: [MemberClaim], from peer: MemberRecord, now: Instant, into outputs: inout [Output]
    ) {
        _ = joinStorm.linkReceived(entries.link, from: peer, among: members, now: now)
        if joinStorm.awaited?.peer == peer.actor { joinStorm.awaited = nil }
        // Departed members that the sender still considers present. Its keys cannot reveal this.
        var gone: [MemberTable.Place] = []
        var questioned = 0
        for index in 0..<(entries.members.rows.count + items.count) {
            let isItem = index >= entries.members.rows.count
            let claim = isItem ? items[index - entries.members.rows.count] : entries.members.claim(entries.members.rows[index])
            let place = members.place(of: claim.record.actor)
            if let place, place != MemberTable.own {
                let known = members[place].precedence
                if !known.state.isPresent, claim.state.isPresent, known > claim.precedence { gone.append(place) }
                if known.state.isPresent, claim.state == .down {
                    if questioned < Self.questionedLimit, question(claim, at: place, by: peer.actor, now: now, into: &outputs) {
                        questioned += 1
                    }
                    continue
                }
            }
            learn(claim, about: place, by: peer.actor, wholesale: true, now: now, into: &outputs)
        }
        var answer = corrections(among: gone)
        guard !answer.isEmpty || !entries.wanted.isEmpty else { return }
        if !entries.wanted.isEmpty {
            for (position, hash) in hashes(salt: entries.salt).enumerated()
            where entries.wanted.position(ofKey: ListDifference.key(hash)) != nil {
                answer.append(members.place(at: position))
            }
        }
        sendEntries(answer, to: peer, into: &outputs)
    }

    /// Selects all members that have left, and up to `questionedLimit` of those that are down.
    private mutating func corrections(among gone: [MemberTable.Place]) -> [MemberTable.Place] {
        var down = gone.filter { members[$0].state == .down }
        if down.count > Self.questionedLimit { gossipRandom.shuffle(&down) }
        return gone.filter { members[$0].state == .left } + down.prefix(Self.questionedLimit)
    }

    /// Handles a list that reports a present member as down. That may be long out of date, so this node asks the member directly and
    /// gossips the suspicion only if it stays silent. Returns whether the member was asked.
    private mutating func question(
        _ claim: MemberClaim, at place: MemberTable.Place, by sender: ActorID, now: Instant, into outputs: inout [Output]
    ) -> Bool {
        var claim = claim
        claim.state = .suspect
        claim.marks = [MemberClaim.mark(of: sender)]
        guard claim.precedence > members[place].precedence else { return false }
        adopt(claim, at: place, shouldGossip: false, now: now, into: &outputs)
        suspicions.markPrivate(claim.record.actor)
        confront(with: claim, into: &outputs)
        return true
    }

    // MARK: Sending

    /// Sends a reliable message without gossip updates, except for any claim against the receiver and a claim about the `named` member.
    mutating func sendAlone(
        _ body: MembershipPacket.Body, to peer: MemberRecord, naming named: MemberTable.Place? = nil, into outputs: inout [Output]
    ) {
        var writer = packet(body, withAttributes: true, capacity: MembershipPacket.headBytes)
        if let place = members.place(of: peer.actor), members[place].state != .alive { claim(about: place).write(to: &writer) }
        if let named { claim(about: named, withAttributes: true).write(to: &writer) }
        emit(writer.bytes, to: peer.address, reliably: true, into: &outputs)
    }

    /// Sends the entries of some members, in one or more messages. The alive ones must be in ascending order of actor.
    mutating func sendEntries(
        _ places: [MemberTable.Place], to peer: MemberRecord, link: ListDifference.Link = .none, salt: UInt32 = 0, wanted: [UInt32] = [],
        introducing: Bool = true, into outputs: inout [Output]
    ) {
        let limit = min(chaos.point(.listSplit) ? 1_024 : configuration.listMessageBytes, limits.messageBytes) + prefix.count
        var entries = ListDifference.Entries(link: link, salt: salt, wanted: wanted)
        // The packet header already describes this node.
        var pieces = [places.filter { $0 != MemberTable.own }[...]]
        while let piece = pieces.popLast() {
            let bytes = piece.count <= PackedMembers.countLimit ? encode(piece, in: entries, introducing: introducing) : nil
            if let bytes, bytes.count <= limit || piece.count <= 1 {
                emit(bytes, to: peer.address, reliably: true, into: &outputs)
                entries.wanted = []
            } else {
                pieces += [piece.dropFirst(piece.count / 2), piece.prefix(piece.count / 2)]
            }
        }
    }

    private func encode(_ places: ArraySlice<MemberTable.Place>, in empty: ListDifference.Entries, introducing: Bool) -> [UInt8] {
        var entries = empty
        var items: [MemberClaim] = []
        // Maps an index in the pool to the index in the packet, plus one.
        var indices = [UInt16](repeating: 0, count: places.isEmpty ? 0 : attributes.digests.count)
        entries.members.rows.reserveCapacity(places.count)
        for place in places {
            let entry = members[place]
            guard entry.state == .alive || (entry.state == .suspect && suspicions[entry.record.actor]?.isPrivate == true) else {
                items.append(claim(about: place, withAttributes: entry.state.isPresent))
                continue
            }
            if indices[Int(entry.attributes)] == 0 {
                entries.members.attributes.append(attributes[entry.attributes].bytes[...])
                indices[Int(entry.attributes)] = UInt16(entries.members.attributes.count)
            }
            let index = Int(indices[Int(entry.attributes)]) - 1
            entries.members.rows.append(PackedMembers.Row(record: entry.record, incarnation: entry.incarnation, attributes: index))
        }
        var writer = packet(.entries(entries), withAttributes: introducing, capacity: 2 * MembershipPacket.headBytes + 18 * places.count)
        for item in items { item.write(to: &writer) }
        return writer.bytes
    }
}

extension [UInt32] {
    /// The first index of a key in the ascending array.
    fileprivate func position(ofKey key: UInt32) -> Int? {
        let index = partitioningIndex { $0 >= key }
        return index < count && self[index] == key ? index : nil
    }
}
