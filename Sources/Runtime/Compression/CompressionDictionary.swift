import CZstd
import PatinaProtocol

/// A dictionary of zstd, ready for use by one thread.
final class CompressionDictionary {
    let bytes: [UInt8]
    /// Of its bytes. The number that zstd has in them is whatever somebody chose.
    let fingerprint: Fingerprint
    let forReading: OpaquePointer
    private var written: (level: Int32, handle: OpaquePointer?)?

    /// Nil when the bytes are no dictionary, or more than `CompressionLimits.dictionaryBytes`.
    init?(_ bytes: [UInt8]) {
        // Without its first bytes zstd would take anything for one.
        guard bytes.count <= CompressionLimits.dictionaryBytes, bytes.count > 8, bytes.starts(with: [0x37, 0xA4, 0x30, 0xEC]),
            let handle = ZSTD_createDDict(bytes, bytes.count)
        else { return nil }
        var hasher = Fingerprint.Hasher(seed: 0x6469_6374)
        hasher.combine(bytes)
        self.bytes = bytes
        fingerprint = hasher.finish()
        forReading = handle
    }

    deinit {
        ZSTD_freeDDict(forReading)
        ZSTD_freeCDict(written?.handle)
    }

    /// What a message names it by.
    var number: UInt32 { fingerprint.dictionaryNumber }

    /// Made when it is first needed: most dictionaries are only read with. Nil when zstd cannot write with it.
    func forWriting(level: Int32) -> OpaquePointer? {
        if written?.level != level {
            ZSTD_freeCDict(written?.handle)
            written = (level, ZSTD_createCDict(bytes, bytes.count, level))
        }
        return written?.handle
    }

    /// Gives back the memory that writing takes, which is the most of it.
    func stopWriting() {
        ZSTD_freeCDict(written?.handle)
        written = nil
    }
}

extension Fingerprint {
    var dictionaryNumber: UInt32 { UInt32(truncatingIfNeeded: low) }
}
