import PatinaProtocol

extension MemberFeatures {
    /// Reads `PackedDigits` in what is compressed.
    static let packedDigits = MemberFeatures(rawValue: 1 << 7)
    /// Reads a client's mention of its dictionary in a session.
    static let sessionDictionaries = MemberFeatures(rawValue: 1 << 8)
}

/// Who reads what is compressed, and with which dictionary, by the addresses that the node sends to.
struct CompressionPeers {
    private struct Known: Equatable {
        let record: MemberRecord
        let reads: Bool
        let unpacks: Bool
        let readsMentions: Bool
    }

    /// Two members have one address while the former of them is not known to be down.
    private struct Place {
        var readers = 0
        var others = 0
        var unpackers = 0
        var mentionReaders = 0
        var agreement = Agreement()
    }

    private struct Agreement {
        /// The dictionary that the rest is about.
        var number: UInt32?
        var isThere = false
        var nextOffer = Instant.zero
        var pause = CompressionLimits.offerPauses.lowerBound
    }

    enum Standing {
        /// The peer has said that it has the dictionary.
        case agreed
        case toBeOffered
        case waiting
    }

    /// Those that are present: at most `Limits.members`.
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
        // Another process may be there now, which has no dictionary.
        place.agreement = Agreement()
        places[member.record.address] = place.readers + place.others == 0 ? nil : place
    }

    func reads(at address: Address) -> Bool { places[address]?.others == 0 }

    /// Whoever is there reads `PackedDigits`.
    func unpacks(at address: Address) -> Bool { places[address].map { $0.unpackers == $0.readers + $0.others } ?? false }

    /// Whoever is there may be told in a session which dictionary this node has.
    func readsMentions(at address: Address) -> Bool { places[address].map { $0.mentionReaders == $0.readers + $0.others } ?? false }

    /// Those that are present and `own`, ascending.
    func actors(with own: ActorID) -> [ActorID] { Set(members.keys).union([own]).sorted() }

    /// How many of those who read have a lesser actor.
    func rank(of own: ActorID) -> Int { members.count { $0.value.reads && $0.key < own } }

    /// How it stands with a peer and a dictionary. Whoever is told to offer it does.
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
