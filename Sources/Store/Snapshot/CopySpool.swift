import PatinaCore

/// A copy that is given or taken, as *blocks*: a length, a kind with its records, and a fingerprint of all blocks so far
/// (`docs/internals/snapshot-transfer.md`).
final class CopySpool {
    enum Kind: UInt8 {
        case head = 1
        case versions, pages, rows, tombstones, end
    }

    /// Where the next block is, and the fingerprint of those before it.
    struct Place {
        fileprivate var offset: UInt64 = 0
        fileprivate var sum = Fingerprint.zero
    }

    /// Bytes of a block: a larger row ends the copy.
    static let blockLimit = 64 << 20

    let bytes: SpoolBytes
    private var sum = Fingerprint.zero

    /// - Parameter memory: so many of the latest bytes are not written to a file.
    init(beside location: StoreLocation, memory: Int = 0) { bytes = SpoolBytes(beside: location, memory: memory) }

    private static func fingerprint(_ block: [UInt8], behind sum: Fingerprint) -> Fingerprint {
        var hasher = Fingerprint.Hasher(seed: sum.low)
        hasher.combine(sum.high)
        hasher.combine(block)
        return hasher.finish()
    }

    /// - Parameter block: its kind, then its records.
    func append(block: [UInt8]) throws(StoreError) {
        guard block.count <= Self.blockLimit else { throw .noCopy("a row has more than \(Self.blockLimit >> 20) MiB") }
        sum = Self.fingerprint(block, behind: sum)
        var (before, behind) = (ByteWriter(), ByteWriter())
        before.write(UInt32(block.count))
        behind.write(sum)
        for part in [before.bytes, block, behind.bytes] { try bytes.append(part) }
    }

    /// The block at a place, kind first, if it is as it was made. Moves the place behind it.
    func block(at place: inout Place) throws(StoreError) -> (kind: Kind, bytes: [UInt8]) {
        let length = try Self.length(try bytes.read(at: place.offset, count: 4)[...], at: place)
        let block = try bytes.read(at: place.offset + 4, count: length)
        return try Self.check(block, against: try bytes.read(at: place.offset + 4 + UInt64(length), count: 16)[...], at: &place)
    }

    /// Of the block that the bytes begin with.
    private static func length(_ bytes: ArraySlice<UInt8>, at place: Place) throws(StoreError) -> Int {
        var reader = ByteReader(bytes)
        guard let length = try? Int(reader.readUInt32()), (1...blockLimit).contains(length) else {
            throw .damagedCopy("no block begins at byte \(place.offset)")
        }
        return length
    }

    private static func check(
        _ block: [UInt8], against behind: ArraySlice<UInt8>, at place: inout Place
    ) throws(StoreError) -> (kind: Kind, bytes: [UInt8]) {
        var reader = ByteReader(behind)
        let sum = fingerprint(block, behind: place.sum)
        guard (try? reader.readFingerprint()) == sum else {
            throw .damagedCopy("the block at byte \(place.offset) is not the one that was made")
        }
        guard let kind = Kind(rawValue: block[0]) else { throw .damagedCopy("a block is of the unknown kind \(block[0])") }
        place = Place(offset: place.offset + 20 + UInt64(block.count), sum: sum)
        return (kind, block)
    }

    /// Finds the blocks in bytes that come in any pieces.
    struct Decoder {
        private var place = Place()
        /// Less than one block.
        private var buffer: [UInt8] = []

        /// Those that are whole now, and as they were made.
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
    /// Why there is no copy. Never fatal: versions do the same.
    static func noCopy(_ reason: String) -> StoreError { .statementRefused(message: reason, sql: "") }

    static func damagedCopy(_ reason: String) -> StoreError { .noCopy("the copy is damaged: \(reason)") }
}
