import CZstd
import PatinaProtocol

/// Compresses bytes to the content of one compressed block of zstd (RFC 8878, section 3.1.1.3), and back.
///
/// The headers of frame and block would be an eighth of a compressed row and say nothing that the receiver does not know, so they are
/// taken off here and put on again there. That also leaves a peer no way to ask for a window or for memory: a block is at most 128 KiB.
/// Nothing is allocated before it is needed. What a method returns holds until the next call.
final class BlockCodec {
    struct Block {
        let bytes: UnsafeRawBufferPointer
        /// Its content has `PackedDigits`.
        let isPacked: Bool
    }

    /// The magic number; no content size, dictionary or checksum; a window of 128 KiB.
    private static let frameHeader: [UInt8] = [0x28, 0xB5, 0x2F, 0xFD, 0x00, 0x38]
    private static let headerBytes = 9
    private static let frameBytes = ZSTD_compressBound(CompressionLimits.pieceBytes)

    private let level: Int32
    private var compressor: OpaquePointer?
    private var decompressor: OpaquePointer?
    private var memory: UnsafeMutableRawBufferPointer?

    init(level: Int) { self.level = Int32(min(max(level, 1), CompressionLimits.level)) }

    deinit {
        ZSTD_freeCCtx(compressor)
        ZSTD_freeDCtx(decompressor)
        memory?.deallocate()
    }

    /// The header of the last block of a frame, compressed, of so many bytes.
    private static func blockHeader(_ count: Int) -> Int { count << 3 | 0b101 }

    /// Room for a frame, then for its content.
    private var room: UnsafeMutableRawBufferPointer {
        if let memory { return memory }
        let new = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.frameBytes + CompressionLimits.pieceBytes, alignment: 16)
        memory = new
        return new
    }

    private var content: UnsafeMutableRawBufferPointer { UnsafeMutableRawBufferPointer(rebasing: room[Self.frameBytes...]) }

    /// Nil when the bytes, at most `CompressionLimits.pieceBytes`, do not get fewer.
    ///
    /// - Parameter packing: the receiver reads packed digits.
    func compress(_ bytes: ArraySlice<UInt8>, with dictionary: CompressionDictionary?, packing: Bool) -> Block? {
        precondition(bytes.count <= CompressionLimits.pieceBytes, "what is compressed together fits a piece")
        return bytes.withUnsafeBytes { bytes in
            // Of digits alone, packing leaves nothing that zstd would make a compressed block of.
            if packing, let packed = PackedDigits.pack(bytes, into: content), let block = compress(packed, with: dictionary) {
                return Block(bytes: block, isPacked: true)
            }
            return compress(bytes, with: dictionary).map { Block(bytes: $0, isPacked: false) }
        }
    }

    private func compress(_ bytes: UnsafeRawBufferPointer, with dictionary: CompressionDictionary?) -> UnsafeRawBufferPointer? {
        if compressor == nil, let new = ZSTD_createCCtx() {
            ZSTD_CCtx_setParameter(new, ZSTD_c_compressionLevel, level)
            ZSTD_CCtx_setParameter(new, ZSTD_c_contentSizeFlag, 0)
            ZSTD_CCtx_setParameter(new, ZSTD_c_dictIDFlag, 0)
            compressor = new
        }
        let prepared = dictionary?.forWriting(level: level)
        guard let compressor, (prepared == nil) == (dictionary == nil) else { return nil }
        ZSTD_CCtx_reset(compressor, ZSTD_reset_session_only)
        ZSTD_CCtx_refCDict(compressor, prepared)
        let frame = room
        let count = withExtendedLifetime(dictionary) {
            ZSTD_compress2(compressor, frame.baseAddress, Self.frameBytes, bytes.baseAddress, bytes.count)
        }
        guard ZSTD_isError(count) == 0, count > Self.headerBytes, count - Self.headerBytes < bytes.count, frame[4] == 0,
            Int(frame[6]) | Int(frame[7]) << 8 | Int(frame[8]) << 16 == Self.blockHeader(count - Self.headerBytes)
        else { return nil }
        return UnsafeRawBufferPointer(rebasing: frame[Self.headerBytes..<count])
    }

    /// - Throws: when the bytes are no block, or one of more than `CompressionLimits.pieceBytes`.
    func decompress(
        _ block: ArraySlice<UInt8>, with dictionary: CompressionDictionary?, isPacked: Bool
    ) throws(MalformedInput) -> UnsafeRawBufferPointer {
        guard (1...CompressionLimits.pieceBytes).contains(block.count) else { throw MalformedInput("a block of \(block.count) bytes") }
        if decompressor == nil { decompressor = ZSTD_createDCtx() }
        guard let decompressor else { throw MalformedInput("there is no memory to read it") }
        let (frame, content) = (room, content)
        Self.frameHeader.withUnsafeBytes { frame.copyMemory(from: $0) }
        for place in 0..<3 { frame[6 + place] = UInt8(truncatingIfNeeded: Self.blockHeader(block.count) >> (8 * place)) }
        block.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: frame[Self.headerBytes...]).copyMemory(from: $0) }
        let count = withExtendedLifetime(dictionary) {
            ZSTD_decompress_usingDDict(
                decompressor, content.baseAddress, content.count, frame.baseAddress, Self.headerBytes + block.count, dictionary?.forReading)
        }
        guard ZSTD_isError(count) == 0 else { throw MalformedInput("zstd: \(String(cString: ZSTD_getErrorName(count)))") }
        let result = UnsafeRawBufferPointer(rebasing: content[..<count])
        return isPacked ? try PackedDigits.unpack(result, into: .init(rebasing: frame[..<CompressionLimits.pieceBytes])) : result
    }
}
