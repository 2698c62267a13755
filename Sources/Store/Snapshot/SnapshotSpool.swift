import PatinaCore

/// Stores a snapshot that is being sent or received as *blocks*. Each block has a length, a kind, its records, and a running checksum of
/// all blocks so far (`Sources/Store/storage-format.md`).
final class SnapshotSpool {
    enum Kind: UInt8 {
        case head = 1
        case versions, pages, rows, tombstones, end, held
    }

    /// The offset of the next block, and the checksum of the earlier ones.
    struct Place {
        fileprivate var offset: UInt64 = 0
        fileprivate var sum = Fingerprint.zero
    }

    /// The maximum size of a block. A larger row makes the snapshot fail.
    static let blockLimit = 64 << 20

    let bytes: SpoolBytes
    private var sum = Fingerprint.zero

    /// - Parameter memory: this many of the newest bytes are kept in memory instead of a file.
    init(beside location: StoreLocation, memory: Int = 0) { bytes = SpoolBytes(beside: location, memory: memory) }

    private static func fingerprint(_ block: [UInt8], behind sum: Fingerprint) -> Fingerprint {
        var hasher = Fingerprint.Hasher(seed: sum.low)
        hasher.combine(sum.high)
        hasher.combine(block)
        return hasher.finish()
    }

    /// - Parameter block: its kind, then its records.
    func append(block: [UInt8]) throws(StoreError) {
        guard block.count <= Self.blockLimit else { throw .snapshotRefused("a row has more than \(Self.blockLimit >> 20) MiB") }
        sum = Self.fingerprint(block, behind: sum)
        var (before, behind) = (ByteWriter(), ByteWriter())
        before.write(UInt32(block.count))
        behind.write(sum)
        for part in [before.bytes, block, behind.bytes] { try bytes.append(part) }
    }

    /// Reads and verifies the block at `place`, and advances past it. The bytes start with the kind.
    func block(at place: inout Place) throws(StoreError) -> (kind: Kind, bytes: [UInt8]) {
        let length = try Self.length(try bytes.read(at: place.offset, count: 4)[...], at: place)
        let block = try bytes.read(at: place.offset + 4, count: length)
        return try Self.check(block, against: try bytes.read(at: place.offset + 4 + UInt64(length), count: 16)[...], at: &place)
    }

    /// The length of the block at the start of `bytes`.
    private static func length(_ bytes: ArraySlice<UInt8>, at place: Place) throws(StoreError) -> Int {
        var reader = ByteReader(bytes)
        guard let length = try? Int(reader.readUInt32()), (1...blockLimit).contains(length) else {
            throw .damagedSnapshot("no block begins at byte \(place.offset)")
        }
        return length
    }

    private static func check(
        _ block: [UInt8], against behind: ArraySlice<UInt8>, at place: inout Place
    ) throws(StoreError) -> (kind: Kind, bytes: [UInt8]) {
        var reader = ByteReader(behind)
        let sum = fingerprint(block, behind: place.sum)
        guard (try? reader.readFingerprint()) == sum else {
            throw .damagedSnapshot("the checksum of the block at byte \(place.offset) does not match")
        }
        guard let kind = Kind(rawValue: block[0]) else { throw .damagedSnapshot("a block is of the unknown kind \(block[0])") }
        place = Place(offset: place.offset + 20 + UInt64(block.count), sum: sum)
        return (kind, block)
    }

    /// Splits a byte stream into blocks.
    struct Decoder {
        private var place = Place()
        /// Less than one block.
        private var buffer: [UInt8] = []

        /// Returns the blocks that are now complete, after verifying them.
        mutating func take(_ bytes: [UInt8]) throws(StoreError) -> [(kind: Kind, bytes: [UInt8])] {
            buffer += bytes
            var (blocks, start): ([(kind: Kind, bytes: [UInt8])], Int) = ([], 0)
            while start + 4 <= buffer.count, case let end = start + 4 + (try length(buffer[start...], at: place)), end + 16 <= buffer.count
            {
                blocks.append(try check(Array(buffer[(start + 4)..<end]), against: buffer[end...], at: &place))
                start = end + 16
            }
            buffer.removeFirst(start)
            return blocks
        }
    }
}

extension StoreError {
    /// The reason why a snapshot is refused. It is never fatal, because sync can transfer the same data as versions.
    static func snapshotRefused(_ reason: String) -> StoreError { .statementRefused(message: reason, sql: "") }

    static func damagedSnapshot(_ reason: String) -> StoreError { .snapshotRefused("the snapshot is damaged: \(reason)") }
}
