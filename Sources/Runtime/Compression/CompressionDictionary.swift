import CZstd
import PatinaProtocol

/// A zstd dictionary, prepared for use by one thread.
final class CompressionDictionary {
    let bytes: [UInt8]
    /// A hash of the bytes. The ID inside a zstd dictionary is arbitrary, so it cannot identify one.
    let fingerprint: Fingerprint
    let forReading: OpaquePointer
    private var written: (level: Int32, handle: OpaquePointer?)?

    /// Fails if the bytes are not a dictionary, or exceed `CompressionLimits.dictionaryBytes`.
    init?(_ bytes: [UInt8]) {
        // Without the magic number, zstd would accept any bytes as a raw dictionary.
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

    /// The short ID that messages use for this dictionary.
    var number: UInt32 { fingerprint.dictionaryNumber }

    /// Created on first use, because most dictionaries are only used to decompress. Nil if zstd cannot compress with it.
    func forWriting(level: Int32) -> OpaquePointer? {
        if written?.level != level {
            ZSTD_freeCDict(written?.handle)
            written = (level, ZSTD_createCDict(bytes, bytes.count, level))
        }
        return written?.handle
    }

    /// Frees the compression tables, which are most of the dictionary's memory.
    func stopWriting() {
        ZSTD_freeCDict(written?.handle)
        written = nil
    }
}

extension Fingerprint {
    var dictionaryNumber: UInt32 { UInt32(truncatingIfNeeded: low) }
}
