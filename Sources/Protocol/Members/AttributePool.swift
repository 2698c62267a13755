/// Interns the members' attributes. Whole regions advertise the same ones, so the member table stores only a four-byte index per member.
struct AttributePool: Sendable {
    /// An index into the pool; 0 means no attributes.
    typealias Index = UInt32

    private var values = [MemberAttributes()]
    /// Parallel to `values`.
    private(set) var traits = [MemberTraits()]
    private(set) var digests: [UInt64] = [0]
    /// The reference count of each value.
    private var uses = [0]
    private var free: [Index] = []
    private var places: [MemberAttributes: Index] = [:]

    /// The number of distinct values in use.
    var count: Int { places.count }

    subscript(index: Index) -> MemberAttributes { values[Int(index)] }

    /// Up to this many values, received bytes are looked up by linear search.
    private static let comparedValues = 32

    /// A fast path for clusters with few distinct attributes: retains an existing value with these bytes. If it returns nil, call `retain`.
    mutating func retainKnown(_ bytes: ArraySlice<UInt8>) -> Index? {
        guard !bytes.isEmpty, values.count <= Self.comparedValues, let index = values.firstIndex(where: { $0.isSame(as: bytes) }) else {
            return nil
        }
        uses[index] += 1
        return Index(index)
    }

    /// Adds a reference to these attributes.
    mutating func retain(_ attributes: MemberAttributes) -> Index {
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

    /// Removes a reference.
    mutating func release(_ index: Index) {
        guard index != 0 else { return }
        uses[Int(index)] -= 1
        guard uses[Int(index)] == 0 else { return }
        places[values[Int(index)]] = nil
        values[Int(index)] = MemberAttributes()
        free.append(index)
    }
}

extension MemberAttributes {
    /// A hash of the attributes; 0 if they are empty.
    var digest: UInt64 {
        guard !isEmpty else { return 0 }
        var hasher = Fingerprint.Hasher(seed: 0x6174_7472_6962)
        hasher.combine(bytes)
        return hasher.finish().low
    }
}
