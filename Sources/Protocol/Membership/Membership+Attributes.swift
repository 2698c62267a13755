/// What members say about themselves, and how everybody learns it.
///
/// Attributes belong to a run of a member: they never change within a generation, and a later generation replaces them. They ride on the
/// news of a member that has just come, and on no other news. Whoever misses that, because the packet was lost or came through a build
/// that knows no attributes, gets them with a member list, once a comparison shows that others know more; or from the member itself, which
/// answers whoever introduces itself with its own.
extension Membership {
    /// Takes note of attributes in a claim about the run that is known of. Of two that contradict each other the greater bytes win, so that
    /// all agree until the member objects.
    mutating func learnAttributes(
        _ claim: MemberClaim, of place: MemberTable.Place, isNews: Bool, now: Instant, into outputs: inout [Output]
    ) {
        guard !claim.attributes.isEmpty else { return }
        let entry = members[place]
        guard claim.record.generation == entry.record.generation, !attributes[entry.attributes].isSame(as: claim.attributes),
            attributes[entry.attributes].bytes.lexicographicallyPrecedes(claim.attributes),
            let learned = sound(claim.attributes, into: &outputs)
        else { return }
        if entry.state.isPresent { attributesView -= Membership.attributesElement(entry.record, attributes[entry.attributes]) }
        attributes.giveBack(entry.attributes)
        members[place].attributes = attributes.take(learned)
        clones.observe(learned, own: identity.record.actor)
        unseen.note(place, isUrgent: false, now: now)
        if entry.state.isPresent {
            attributesView += Membership.attributesElement(entry.record, learned)
            countBuild(entry.attributes, -1)
            countBuild(members[place].attributes, 1)
        }
        let goesByLinks = entry.state == .alive && noteArrival(place, now: now)
        if isNews, !goesByLinks, saysAttributes(of: place) {
            spread(place, now: now, into: &outputs)
        } else {
            updates.resize(place, attributes: attributesInNews(about: place))
        }
    }

    /// What an entry says of attributes once `claim` is believed: what an earlier run said counts no longer.
    mutating func renewAttributes(
        of entry: inout MemberTable.Entry, by claim: MemberClaim, isKnown: Bool, into outputs: inout [Output]
    ) {
        guard !isKnown || entry.record.generation != claim.record.generation else { return }
        attributes.giveBack(entry.attributes)
        if let known = attributes.takeKnown(claim.attributes) {
            entry.attributes = known
            return clones.observe(attributes[known], own: identity.record.actor)
        }
        let learned = sound(claim.attributes, into: &outputs) ?? MemberAttributes()
        entry.attributes = attributes.take(learned)
        clones.observe(learned, own: identity.record.actor)
    }

    /// Nil, and counted, when nobody can read them: then the claim is as one without any.
    private func sound(_ bytes: ArraySlice<UInt8>, into outputs: inout [Output]) -> MemberAttributes? {
        if let attributes = try? MemberAttributes(bytes: bytes) { return attributes }
        outputs.append(.measure(.skipped(.membership)))
        return nil
    }

    /// Somebody says of this run of the node what it does not say itself.
    func contradictsAttributes(_ claim: MemberClaim) -> Bool {
        !claim.attributes.isEmpty && claim.attributes != identity.attributes.bytes[...]
            && (try? MemberAttributes(bytes: claim.attributes)) != nil
    }

    /// What a member says of its process; nil when nothing is known of that.
    func life(of actor: ActorID) -> MemberLife? { members.place(of: actor).flatMap { attributes[members[$0].attributes].life } }

    /// Bytes that attributes add to the news about a member.
    func attributesInNews(about place: MemberTable.Place) -> Int {
        guard saysAttributes(of: place) else { return 0 }
        let count = (place == MemberTable.own ? identity.attributes : attributes[members[place].attributes]).bytes.count
        // Their length, and a second byte of the record's.
        return count == 0 ? 0 : count + varintSize(UInt64(count)) + 1
    }

    /// Nobody has objected to anything yet: the member is new to the cluster.
    private func saysAttributes(of place: MemberTable.Place) -> Bool {
        guard hasRoomForAttributes else { return false }
        if place == MemberTable.own { return identity.state == .alive && identity.incarnation == 0 }
        return members[place].state == .alive && members[place].incarnation == 0
    }

    /// A datagram has room for its head and one piece of news, both with the longest attributes. Otherwise they travel in messages alone.
    var hasRoomForAttributes: Bool { limits.datagramBytes >= 2 * (MembershipPacket.headBytes + MemberAttributes.byteLimit + 2) }

    static func attributesElement(_ record: MemberRecord, _ attributes: MemberAttributes) -> Fingerprint {
        guard !attributes.isEmpty else { return .zero }
        var hasher = Fingerprint.Hasher(seed: 0x6174_7472_6962)
        hasher.combine(record.actor)
        hasher.combine(record.generation)
        hasher.combine(attributes.bytes)
        return hasher.finish()
    }
}
