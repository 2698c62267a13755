/// The attributes of all members, each once, whoever has them: whole regions say the same, and a table of members holds four bytes each.
struct AttributePool: Sendable {
    /// Where attributes are; 0 for none.
    typealias Index = UInt32

    private var values = [MemberAttributes()]
    /// By the same index.
    private(set) var traits = [MemberTraits()]
    private(set) var digests: [UInt64] = [0]
    /// How many members have each.
    private var uses = [0]
    private var free: [Index] = []
    private var places: [MemberAttributes: Index] = [:]

    /// Different ones that members have.
    var count: Int { places.count }

    subscript(index: Index) -> MemberAttributes { values[Int(index)] }

    /// Of so many values at most the one that somebody says is looked for by its bytes.
    private static let comparedValues = 32

    /// One more member has what others have, in a cluster that has little to say: a few regions. Nil: `take` finds out.
    mutating func takeKnown(_ bytes: ArraySlice<UInt8>) -> Index? {
        guard !bytes.isEmpty, values.count <= Self.comparedValues, let index = values.firstIndex(where: { $0.isSame(as: bytes) }) else {
            return nil
        }
        uses[index] += 1
        return Index(index)
    }

    /// One more member has these.
    mutating func take(_ attributes: MemberAttributes) -> Index {
        guard !attributes.isEmpty else { return 0 }
        if let place = places[attributes] {
            uses[Int(place)] += 1
            return place
        }
        let place: Index
        if let reused = free.popLast() {
            place = reused
            values[Int(place)] = attributes
            traits[Int(place)] = MemberTraits(attributes)
            digests[Int(place)] = attributes.digest
            uses[Int(place)] = 1
        } else {
            place = Index(values.count)
            values.append(attributes)
            traits.append(MemberTraits(attributes))
            digests.append(attributes.digest)
            uses.append(1)
        }
        places[attributes] = place
        return place
    }

    /// One member fewer has them.
    mutating func giveBack(_ index: Index) {
        guard index != 0 else { return }
        uses[Int(index)] -= 1
        guard uses[Int(index)] == 0 else { return }
        places[values[Int(index)]] = nil
        values[Int(index)] = MemberAttributes()
        free.append(index)
    }
}

extension MemberAttributes {
    /// A hash; 0 of none.
    var digest: UInt64 {
        guard !isEmpty else { return 0 }
        var hasher = Fingerprint.Hasher(seed: 0x6174_7472_6962)
        hasher.combine(bytes)
        return hasher.finish().low
    }
}
