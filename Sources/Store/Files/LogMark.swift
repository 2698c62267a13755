import PatinaCore

/// Records how far the WAL has been checkpointed. It is stored in the `ReservationFile`.
///
/// SQLite treats a WAL as ending at the first bad checksum. That is safe only if no later frame has been checkpointed, which SQLite does
/// not record durably. See `docs/guides/disk-failures.md`.
struct LogMark: Hashable {
    /// Identifies the WAL by the two salts of its header.
    var salts: UInt64
    /// Frames up to this one may be in the database. They were synced before the mark was written.
    var frames: UInt32
    /// Exactly the frames up to `frames` are durable in the database, so it is consistent without the WAL.
    var isWhole: Bool

    static let recordBytes = 40
    private static let magic: UInt64 = 0x7061_7469_6E61_4C31

    init(salts: UInt64, frames: UInt32, isWhole: Bool) {
        self.salts = salts
        self.frames = frames
        self.isWhole = isWhole
    }

    /// Returns nil unless the bytes are an intact record.
    init?(_ bytes: [UInt8]) {
        let words = bytes.withUnsafeBytes { buffer in
            (0..<5).map { UInt64(littleEndian: buffer.loadUnaligned(fromByteOffset: 8 * $0, as: UInt64.self)) }
        }
        let sum = Self.checksum(Array(words[..<3]))
        guard words[0] == Self.magic, words[3] == sum.high, words[4] == sum.low, words[2] >> 33 == 0 else { return nil }
        self.init(salts: words[1], frames: UInt32(words[2] >> 1), isWhole: words[2] & 1 == 1)
    }

    /// Magic, salts, frames × 2 + whole, checksum; little endian.
    var bytes: [UInt8] {
        let words = [Self.magic, salts, UInt64(frames) << 1 | (isWhole ? 1 : 0)]
        let sum = Self.checksum(words)
        return (words + [sum.high, sum.low]).flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
    }

    private static func checksum(_ words: [UInt64]) -> Fingerprint {
        var hasher = Fingerprint.Hasher(seed: magic)
        for word in words { hasher.combine(word) }
        return hasher.finish()
    }
}
