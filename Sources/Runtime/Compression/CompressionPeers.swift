import PatinaProtocol

extension MemberFeatures {
    /// Supports `PackedDigits` in compressed data.
    static let packedDigits = MemberFeatures(rawValue: 1 << 7)
    /// Supports a client's mention of its dictionary in a session.
    static let sessionDictionaries = MemberFeatures(rawValue: 1 << 8)
}

/// Tracks, by peer address, which compression features each peer supports and which dictionary it has.
struct CompressionPeers {
    private struct Known: Equatable {
        let record: MemberRecord
        let reads: Bool
        let unpacks: Bool
        let readsMentions: Bool
    }

    /// Counts the members at one address. Two can share it until the earlier one is known to be down.
    private struct Place {
        var readers = 0
        var others = 0
        var unpackers = 0
        var mentionReaders = 0
        var agreement = Agreement()
    }

    private struct Agreement {
        /// The dictionary that the other fields refer to.
        var number: UInt32?
        var isThere = false
        var nextOffer = Instant.zero
        var pause = CompressionLimits.offerPauses.lowerBound
    }

    enum Standing {
        /// The peer has confirmed that it has the dictionary.
        case agreed
        case toBeOffered
        case waiting
    }

    /// The live members: at most `Limits.members`.
    private var members: [ActorID: Known] = [:]
    private var places: [Address: Place] = [:]

    mutating func show(_ changes: MemberChanges) {
        for actor in changes.forgotten { set(actor, to: nil) }
        for row in changes.rows {
            let features = row.attributes.features
            let known = Known(
                record: row.record, reads: features.contains(.compression), unpacks: features.contains(.packedDigits),
                readsMentions: features.contains(.sessionDictionaries))
            set(row.record.actor, to: row.state.isPresent ? known : nil)
        }
    }

    private mutating func set(_ actor: ActorID, to new: Known?) {
        let old = members[actor]
        guard old != new else { return }
        members[actor] = new
        if let old { count(old, by: -1) }
        if let new { count(new, by: 1) }
    }

    private mutating func count(_ member: Known, by step: Int) {
        var place = places[member.record.address] ?? Place()
        if member.reads { place.readers += step } else { place.others += step }
        if member.unpacks { place.unpackers += step }
        if member.readsMentions { place.mentionReaders += step }
        // The address may now belong to another process, which lacks the dictionary.
        place.agreement = Agreement()
        places[member.record.address] = place.readers + place.others == 0 ? nil : place
    }

    func reads(at address: Address) -> Bool { places[address]?.others == 0 }

    /// Whether every member at the address supports `PackedDigits`.
    func unpacks(at address: Address) -> Bool { places[address].map { $0.unpackers == $0.readers + $0.others } ?? false }

    /// Whether every member at the address supports dictionary mentions in sessions.
    func readsMentions(at address: Address) -> Bool { places[address].map { $0.mentionReaders == $0.readers + $0.others } ?? false }

    /// The live members and `own`, in ascending order.
    func actors(with own: ActorID) -> [ActorID] { Set(members.keys).union([own]).sorted() }

    /// The number of members that support compression and have a smaller actor ID.
    func rank(of own: ActorID) -> Int { members.count { $0.value.reads && $0.key < own } }

    /// The state of a dictionary's negotiation with a peer. On `toBeOffered` the caller must send an offer.
    mutating func standing(of address: Address, with number: UInt32, now: Instant) -> Standing {
        guard var agreement = places[address]?.agreement else { return .waiting }
        if agreement.number != number { agreement = Agreement(number: number, nextOffer: now) }
        if agreement.isThere { return .agreed }
        guard agreement.nextOffer <= now else { return .waiting }
        agreement.nextOffer = now + agreement.pause
        agreement.pause = min(agreement.pause * 2, CompressionLimits.offerPauses.upperBound)
        places[address]?.agreement = agreement
        return .toBeOffered
    }

    mutating func note(_ actor: ActorID, has number: UInt32) {
        if let address = members[actor]?.record.address { places[address]?.agreement = Agreement(number: number, isThere: true) }
    }

    mutating func noteLack(of actor: ActorID) {
        guard let address = members[actor]?.record.address, places[address]?.agreement.isThere == true else { return }
        places[address]?.agreement = Agreement()
    }
}
