/// The messages with which two members reconcile large member lists while sending only the entries that differ. Both must support packed
/// lists.
///
/// Each entry has a short *key*, a salted hash whose first bits select its *bucket*. A sends a checksum for each bucket. B replies with its
/// keys in the buckets that differ. A sends the entries that B lacks and the keys that A lacks, and B sends those entries. One difference
/// costs bytes in proportion to the square root of the cluster's size. Neither side keeps state between the steps, and a difference hidden
/// by a key collision is found with the next salt. A node that knows few members starts with their keys.
enum ListDifference {
    /// With 24 bits, two keys would collide about once while 2,000 nodes start, and a member would be missed until the next comparison.
    static let keyBits = 32
    /// The maximum number of bucket bits. Part of the wire format.
    static let bucketBitsLimit = 12
    /// The maximum number of keys in a packet. Part of the wire format.
    static let keysLimit = 1 << 20

    /// Requests or grants a link between sender and receiver; see `JoinStorm`.
    enum Link: UInt8, Hashable, Sendable { case none, asked, granted }

    struct Summary: Hashable, Sendable {
        var link = Link.none
        var salt: UInt32
        /// One checksum per bucket. The count is a power of two.
        var sums: [UInt16]
    }

    struct Keys: Hashable, Sendable {
        var link = Link.none
        var salt: UInt32
        /// Which buckets the keys cover. The count is a power of two.
        var buckets: [Bool]
        /// The keys of all the sender's entries in those buckets, ascending.
        var keys: [UInt32]
    }

    struct Entries: Hashable, Sendable {
        var link = Link.none
        var salt: UInt32 = 0
        /// The keys of the entries that the sender wants in return, ascending.
        var wanted: [UInt32] = []
        var members = PackedMembers()
    }

    /// The high bits are the key, and the low bits go into the bucket's checksum.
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

    /// An unknown value from a newer release means no link.
    private mutating func readLink() throws(MalformedInput) -> ListDifference.Link {
        ListDifference.Link(rawValue: try readByte()) ?? .none
    }

    private mutating func readBucketCount() throws(MalformedInput) -> Int {
        1 << (try readCount(limit: ListDifference.bucketBitsLimit, of: "bucket bits"))
    }

    private mutating func readAscendingKeys() throws(MalformedInput) -> [UInt32] {
        var keys: [UInt32] = []
        var last = 0
        for _ in 0..<(try readCount(limit: min(remaining, ListDifference.keysLimit), of: "member keys")) {
            last += try readCount(limit: (1 << ListDifference.keyBits) - 1 - last, of: "key delta")
            keys.append(UInt32(last))
        }
        return keys
    }
}
