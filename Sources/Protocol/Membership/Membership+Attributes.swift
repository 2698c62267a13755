/// How member attributes spread.
///
/// Attributes belong to one run of a member: they never change within a generation, and a later generation replaces them. They are attached
/// only to the gossip about a member that has just joined. A node may miss that, because the packet was lost or passed through a release
/// without attributes. It then gets them from a member list, once a comparison shows that a peer knows more, or from the member itself,
/// which answers an introduction with its own attributes.
extension Membership {
    /// Records the attributes in a claim about the known run of a member. If two versions conflict, the greater bytes win, so that all
    /// nodes agree until the member refutes them.
    mutating func learnAttributes(
        _ claim: MemberClaim, of place: MemberTable.Place, shouldGossip: Bool, now: Instant, into outputs: inout [Output]
    ) {
        guard !claim.attributes.isEmpty else { return }
        let entry = members[place]
        guard claim.record.generation == entry.record.generation, !attributes[entry.attributes].isSame(as: claim.attributes),
            attributes[entry.attributes].bytes.lexicographicallyPrecedes(claim.attributes),
            let learned = sound(claim.attributes, into: &outputs)
        else { return }
        if entry.state.isPresent { attributesView -= Membership.attributesElement(entry.record, attributes[entry.attributes]) }
        attributes.release(entry.attributes)
        members[place].attributes = attributes.retain(learned)
        clones.observe(learned, own: identity.record.actor)
        pendingChanges.note(place, isUrgent: false, now: now)
        if entry.state.isPresent {
            attributesView += Membership.attributesElement(entry.record, learned)
            countFeatures(entry.attributes, -1)
            countFeatures(members[place].attributes, 1)
        }
        let goesByLinks = entry.state == .alive && noteArrival(place, now: now)
        if shouldGossip, !goesByLinks, includesAttributes(of: place) {
            spread(place, now: now, into: &outputs)
        } else {
            updates.resize(place, attributes: attributeBytesInUpdate(about: place))
        }
    }

    /// Sets an entry's attributes for an accepted claim. The attributes of an earlier run are discarded.
    mutating func renewAttributes(
        of entry: inout MemberTable.Entry, by claim: MemberClaim, isKnown: Bool, into outputs: inout [Output]
    ) {
        guard !isKnown || entry.record.generation != claim.record.generation else { return }
        attributes.release(entry.attributes)
        if let known = attributes.retainKnown(claim.attributes) {
            entry.attributes = known
            return clones.observe(attributes[known], own: identity.record.actor)
        }
        let learned = sound(claim.attributes, into: &outputs) ?? MemberAttributes()
        entry.attributes = attributes.retain(learned)
        clones.observe(learned, own: identity.record.actor)
    }

    /// Validates attributes. Invalid ones are counted as skipped, and the claim is treated as having none.
    private func sound(_ bytes: ArraySlice<UInt8>, into outputs: inout [Output]) -> MemberAttributes? {
        if let attributes = try? MemberAttributes(bytes: bytes) { return attributes }
        outputs.append(.measure(.skipped(.membership)))
        return nil
    }

    /// True if a claim gives this run of the node attributes that it does not have.
    func contradictsAttributes(_ claim: MemberClaim) -> Bool {
        !claim.attributes.isEmpty && claim.attributes != identity.attributes.bytes[...]
            && (try? MemberAttributes(bytes: claim.attributes)) != nil
    }

    /// The process run that a member advertises; nil if unknown.
    func life(of actor: ActorID) -> MemberLife? { members.place(of: actor).flatMap { attributes[members[$0].attributes].life } }

    /// The number of bytes that attributes add to the gossip update about a member.
    func attributeBytesInUpdate(about place: MemberTable.Place) -> Int {
        guard includesAttributes(of: place) else { return 0 }
        let count = (place == MemberTable.own ? identity.attributes : attributes[members[place].attributes]).bytes.count
        // Add their length prefix, and a second byte for the record's length.
        return count == 0 ? 0 : count + varintSize(UInt64(count)) + 1
    }

    /// True while the member is new to the cluster: it has not refuted anything yet.
    private func includesAttributes(of place: MemberTable.Place) -> Bool {
        guard hasSpaceForAttributes else { return false }
        if place == MemberTable.own { return identity.state == .alive && identity.incarnation == 0 }
        return members[place].state == .alive && members[place].incarnation == 0
    }

    /// True if a datagram can hold its header and one update, both with maximal attributes. Otherwise attributes travel only in reliable
    /// messages.
    var hasSpaceForAttributes: Bool { limits.datagramBytes >= 2 * (MembershipPacket.headBytes + MemberAttributes.byteLimit + 2) }

    static func attributesElement(_ record: MemberRecord, _ attributes: MemberAttributes) -> Fingerprint {
        guard !attributes.isEmpty else { return .zero }
        var hasher = Fingerprint.Hasher(seed: 0x6174_7472_6962)
        hasher.combine(record.actor)
        hasher.combine(record.generation)
        hasher.combine(attributes.bytes)
        return hasher.finish()
    }
}
