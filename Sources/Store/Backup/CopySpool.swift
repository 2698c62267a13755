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

    /// Bytes of a block that a maker aims for, and of any block: a larger row ends the copy.
    static let blockBytes = 256 << 10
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
        var before = ByteReader(try read(at: place.offset, count: 4))
        guard let length = try? Int(before.readUInt32()), (1...Self.blockLimit).contains(length) else {
            throw .damagedCopy("no block begins at byte \(place.offset)")
        }
        let block = try read(at: place.offset + 4, count: length)
        var behind = ByteReader(try read(at: place.offset + 4 + UInt64(length), count: 16))
        let sum = Self.fingerprint(block, behind: place.sum)
        guard (try? behind.readFingerprint()) == sum else {
            throw .damagedCopy("the block at byte \(place.offset) is not the one that was made")
        }
        guard let kind = Kind(rawValue: block[0]) else { throw .damagedCopy("a block is of the unknown kind \(block[0])") }
        place = Place(offset: place.offset + 20 + UInt64(length), sum: sum)
        return (kind, block)
    }
}

extension StoreError {
    /// Why there is no copy. Never fatal: versions do the same.
    static func noCopy(_ reason: String) -> StoreError { .statementRefused(message: reason, sql: "") }

    static func damagedCopy(_ reason: String) -> StoreError { .noCopy("the copy is damaged: \(reason)") }
}
