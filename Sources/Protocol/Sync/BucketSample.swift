/// The lowest bits of the digests of a ledger's buckets: too few to prove buckets equal, enough to tell about how many actors differ.
///
/// Source: linear counting after Whang et al., 1990.
struct BucketSample: Hashable, Sendable {
    /// Bits of each digest: 2 or 4.
    private let depth: Int
    private let bytes: [UInt8]

    private var buckets: Int { bytes.count * 8 / depth }

    private init(of ledger: VersionLedger, bucketBits: Int, depth: Int) {
        var bytes = [UInt8](repeating: 0, count: (depth << bucketBits) / 8)
        for (index, digest) in ledger.bucketDigests(bits: bucketBits).enumerated() {
            bytes[index * depth / 8] |= UInt8(digest & ((1 << depth) - 1)) << (index * depth % 8)
        }
        (self.depth, self.bytes) = (depth, bytes)
    }

    /// What fits into a greeting: 32 buckets in 8 bytes.
    static func coarse(of ledger: VersionLedger) -> BucketSample { BucketSample(of: ledger, bucketBits: 5, depth: 2) }

    /// A bucket for each actor, as far as there are so many: 16 to 128 bytes.
    static func fine(of ledger: VersionLedger) -> BucketSample {
        let bits = Int.bitWidth - max(ledger.actors.count - 1, 0).leadingZeroBitCount
        return BucketSample(of: ledger, bucketBits: min(max(bits, 5), VersionLedger.bucketBits), depth: 4)
    }

    /// How many actors differ between the sample's ledger and this one: at least, and probably. Nil when they are too many to count.
    func differing(from ledger: VersionLedger) -> (least: Int, likely: Int?) {
        let ours = BucketSample(of: ledger, bucketBits: buckets.trailingZeroBitCount, depth: depth)
        let mask: UInt8 = (1 << depth) - 1
        var seen = 0
        for (left, right) in zip(bytes, ours.bytes) where left != right {
            for shift in stride(from: 0, to: 8, by: depth) where ((left ^ right) >> shift) & mask != 0 { seen += 1 }
        }
        // Actors fall into buckets one by one until so many are expected to show; one in 2^depth that differ looks the same.
        let whole = 1 << 24
        var untouched = whole
        for count in 0...(3 * buckets) {
            if (buckets * Int(mask) * (whole - untouched)) >> depth + whole / 2 >= seen * whole { return (seen, count) }
            untouched -= untouched / buckets
        }
        return (seen, nil)
    }

    // MARK: On the wire

    init(coarseFrom reader: inout ByteReader) throws(MalformedInput) {
        depth = 2
        bytes = Array(try reader.read(count: 8))
    }

    init(fineFrom reader: inout ByteReader) throws(MalformedInput) {
        let content = try reader.readBytes()
        guard content.count.nonzeroBitCount == 1, content.count <= VersionLedger.bucketCount / 2 else {
            throw MalformedInput("a sample of \(content.count) bytes")
        }
        depth = 4
        bytes = Array(content)
    }

    func write(to writer: inout ByteWriter) { depth == 2 ? writer.write(contentsOf: bytes) : writer.writeBytes(bytes) }
}
