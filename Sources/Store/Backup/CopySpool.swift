import Glibc
import PatinaProtocol

/// The bytes of a copy that is given or taken: in a file beside the database that has no name, so that nothing is left of it however the
/// process ends; in memory for a database that is no file of the system.
///
/// They are *blocks*: a length, a kind with its records, and a fingerprint of all blocks so far (`docs/copies.md`). No error of a spool is
/// fatal: nothing is wrong with the database then.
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

    private(set) var count: UInt64 = 0
    private let descriptor: CInt
    private var memory: [UInt8] = []
    private var sum = Fingerprint.zero

    init(beside location: StoreLocation) throws(StoreError) {
        guard case .file(let path) = location else {
            descriptor = -1
            return
        }
        let descriptor = TemporaryFiles.open(in: CopyFile.directory(of: path))
        guard descriptor >= 0 else { throw Self.failure() }
        self.descriptor = descriptor
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Bytes that are free where a spool would be.
    static func room(beside location: StoreLocation) -> UInt64 {
        guard case .file(let path) = location else { return UInt64(UInt32.max) }
        var status = statvfs()
        return statvfs(CopyFile.directory(of: path), &status) == 0 ? UInt64(status.f_bavail) &* UInt64(status.f_frsize) : 0
    }

    private static func failure() -> StoreError { .noCopy("the file of the copy: \(String(cString: strerror(errno)))") }

    // MARK: Bytes

    func append(_ bytes: [UInt8]) throws(StoreError) {
        if descriptor < 0 { memory += bytes }
        var done = 0
        while descriptor >= 0, done < bytes.count {
            let more = bytes.withUnsafeBytes { pwrite(descriptor, $0.baseAddress.map { $0 + done }, $0.count - done, off_t(count) + done) }
            if more < 0, errno == EINTR { continue }
            guard more > 0 else { throw Self.failure() }
            done += more
        }
        count += UInt64(bytes.count)
    }

    func read(at offset: UInt64, count wanted: Int) throws(StoreError) -> [UInt8] {
        guard offset <= count, UInt64(wanted) <= count - offset else { throw .damagedCopy("it ends after \(count) bytes") }
        guard descriptor >= 0 else { return Array(memory[Int(offset)..<Int(offset) + wanted]) }
        let bytes = [UInt8](unsafeUninitializedCapacity: wanted) { buffer, filled in
            while filled < wanted {
                let more = pread(descriptor, buffer.baseAddress.map { $0 + filled }, wanted - filled, off_t(offset) + filled)
                if more < 0, errno == EINTR { continue }
                guard more > 0 else { return }
                filled += more
            }
        }
        guard bytes.count == wanted else { throw Self.failure() }
        return bytes
    }

    // MARK: Blocks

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
        for part in [before.bytes, block, behind.bytes] { try append(part) }
    }

    /// The block at a place, kind first, if it is as it was made. Moves the place behind it.
    func block(at place: inout Place) throws(StoreError) -> (kind: Kind, bytes: [UInt8]) {
        let length = try Self.length(try read(at: place.offset, count: 4)[...], at: place)
        let block = try read(at: place.offset + 4, count: length)
        return try Self.check(block, against: try read(at: place.offset + 4 + UInt64(length), count: 16)[...], at: &place)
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
