/// A compact sample of a version ledger, whose actors are grouped into buckets: the lowest bits of each bucket's digest. They are too few
/// to prove that buckets are equal, but enough to estimate how many actors differ between two ledgers, which determines the size of a
/// `Sketch`.
///
/// Source: linear counting (Whang et al., 1990).
struct BucketSample: Hashable, Sendable {
    /// The number of bits per digest: 2 or 4.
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

    /// A sample that fits in a greeting: 32 buckets in 8 bytes.
    static func coarse(of ledger: VersionLedger) -> BucketSample { BucketSample(of: ledger, bucketBits: 5, depth: 2) }

    /// A sample with about one bucket per actor, up to the maximum: 16 to 128 bytes.
    static func fine(of ledger: VersionLedger) -> BucketSample {
        let bits = Int.bitWidth - max(ledger.actors.count - 1, 0).leadingZeroBitCount
        return BucketSample(of: ledger, bucketBits: min(max(bits, 5), VersionLedger.bucketBits), depth: 4)
    }

    /// A lower bound and an estimate of the number of actors that differ between the sample's ledger and this one. The estimate is nil if
    /// they are too many to count.
    func differing(from ledger: VersionLedger) -> (least: Int, likely: Int?) {
        let ours = BucketSample(of: ledger, bucketBits: buckets.trailingZeroBitCount, depth: depth)
        let mask: UInt8 = (1 << depth) - 1
        var seen = 0
        for (left, right) in zip(bytes, ours.bytes) where left != right {
            for shift in stride(from: 0, to: 8, by: depth) where ((left ^ right) >> shift) & mask != 0 { seen += 1 }
        }
        // Add actors one by one until the expected number of visibly different buckets reaches `seen`. One in 2^depth different buckets
        // looks equal.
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
            throw MalformedInput("invalid bucket sample size of \(content.count) bytes")
        }
        depth = 4
        bytes = Array(content)
    }

    func write(to writer: inout ByteWriter) { depth == 2 ? writer.write(contentsOf: bytes) : writer.writeBytes(bytes) }
}
