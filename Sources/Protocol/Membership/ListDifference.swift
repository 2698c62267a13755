/// What two members that both read packed lists say to find the entries in which their lists differ, and to send no others.
///
/// Each entry has a short *key*, a hash with a salt, and the first bits of the key name its *bucket*. One side sends a sum for each bucket,
/// the other the keys of the buckets whose sums differ, the first the entries that were not among them and the keys that it does not have,
/// and the other these. So one difference costs bytes in proportion to the root of the cluster's size. Nobody keeps anything in between,
/// and what two equal keys hide is found by the next salt. Who knows few members begins with their keys.
enum ListDifference {
    /// With 24, two keys would be equal about once while 2,000 nodes start, and a member be missed until lists are compared again.
    static let keyBits = 32
    /// The most bits that name a bucket. A part of the wire format.
    static let bucketBitsLimit = 12
    /// Keys in one packet. A part of the wire format.
    static let keysLimit = 1 << 20

    /// What a packet says of a link between sender and receiver: see `Crowd`.
    enum Link: UInt8, Hashable, Sendable { case none, asked, granted }

    struct Summary: Hashable, Sendable {
        var link = Link.none
        var salt: UInt32
        /// Of each bucket; their number is a power of two.
        var sums: [UInt16]
    }

    struct Keys: Hashable, Sendable {
        var link = Link.none
        var salt: UInt32
        /// Whether each bucket is meant; their number is a power of two.
        var buckets: [Bool]
        /// Of all the sender's entries in these, ascending.
        var keys: [UInt32]
    }

    struct Entries: Hashable, Sendable {
        var link = Link.none
        var salt: UInt32 = 0
        /// Keys of the entries that the sender wants in return, ascending.
        var wanted: [UInt32] = []
        var members = PackedMembers()
    }

    /// The first bits are the key; the last ones go into the sum of the bucket.
    ///
    /// - Parameter attributes: `MemberAttributes.digest`.
    static func hash(_ record: MemberRecord, incarnation: UInt64, attributes: UInt64, salt: UInt32) -> UInt64 {
        let actor = mixed(mixed(record.actor.high ^ UInt64(salt)) ^ record.actor.low)
        return mixed(mixed(actor ^ record.generation) ^ incarnation ^ attributes)
    }

    static func key(_ hash: UInt64) -> UInt32 { UInt32(hash >> (64 - keyBits)) }

    /// `count` is a power of two.
    static func bucket(_ hash: UInt64, of count: Int) -> Int { Int(hash >> (64 - count.trailingZeroBitCount)) }

    static func sums(_ hashes: [UInt64], buckets: Int) -> [UInt16] {
        var sums = [UInt16](repeating: 0, count: buckets)
        for hash in hashes { sums[bucket(hash, of: buckets)] &+= UInt16(truncatingIfNeeded: hash) }
        return sums
    }
}

// MARK: - Wire

extension ByteWriter {
    mutating func write(_ summary: ListDifference.Summary) {
        write(summary.link.rawValue)
        write(summary.salt)
        write(UInt8(summary.sums.count.trailingZeroBitCount))
        for sum in summary.sums { write(sum) }
    }

    mutating func write(_ keys: ListDifference.Keys) {
        write(keys.link.rawValue)
        write(keys.salt)
        write(UInt8(keys.buckets.count.trailingZeroBitCount))
        var bits = [UInt8](repeating: 0, count: (keys.buckets.count + 7) / 8)
        for (index, isMeant) in keys.buckets.enumerated() where isMeant { bits[index / 8] |= 1 << (index % 8) }
        write(contentsOf: bits)
        write(ascending: keys.keys)
    }

    mutating func write(_ entries: ListDifference.Entries) {
        write(entries.link.rawValue)
        write(ascending: entries.wanted)
        if !entries.wanted.isEmpty { write(entries.salt) }
        entries.members.write(to: &self)
    }

    private mutating func write(ascending keys: [UInt32]) {
        writeVarint(UInt64(keys.count))
        var last: UInt32 = 0
        for key in keys {
            writeVarint(UInt64(key - last))
            last = key
        }
    }
}

extension ByteReader {
    mutating func readListSummary() throws(MalformedInput) -> ListDifference.Summary {
        var summary = ListDifference.Summary(link: try readLink(), salt: try readUInt32(), sums: [])
        for _ in 0..<(try readBucketCount()) { summary.sums.append(try readUInt16()) }
        return summary
    }

    mutating func readListKeys() throws(MalformedInput) -> ListDifference.Keys {
        let (link, salt, count) = (try readLink(), try readUInt32(), try readBucketCount())
        let bits = try read(count: (count + 7) / 8)
        let buckets = (0..<count).map { (index: Int) -> Bool in bits[bits.startIndex + index / 8] & (1 << (index % 8)) != 0 }
        return ListDifference.Keys(link: link, salt: salt, buckets: buckets, keys: try readAscendingKeys())
    }

    mutating func readListEntries() throws(MalformedInput) -> ListDifference.Entries {
        var entries = ListDifference.Entries(link: try readLink(), wanted: try readAscendingKeys())
        if !entries.wanted.isEmpty { entries.salt = try readUInt32() }
        entries.members = try PackedMembers(from: &self)
        return entries
    }

    /// What a later build may mean by another number is no link here.
    private mutating func readLink() throws(MalformedInput) -> ListDifference.Link {
        ListDifference.Link(rawValue: try readByte()) ?? .none
    }

    private mutating func readBucketCount() throws(MalformedInput) -> Int {
        1 << (try readCount(limit: ListDifference.bucketBitsLimit, of: "the bits of a bucket"))
    }

    private mutating func readAscendingKeys() throws(MalformedInput) -> [UInt32] {
        var keys: [UInt32] = []
        var last = 0
        for _ in 0..<(try readCount(limit: min(remaining, ListDifference.keysLimit), of: "keys of members")) {
            last += try readCount(limit: (1 << ListDifference.keyBits) - 1 - last, of: "the step to a key")
            keys.append(UInt32(last))
        }
        return keys
    }
}
