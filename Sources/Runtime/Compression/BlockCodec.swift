import CZstd
import PatinaProtocol

/// Compresses bytes into the payload of one zstd compressed block (RFC 8878, section 3.1.1.3), and back.
///
/// The frame and block headers would be an eighth of a compressed row and carry no information, so the sender strips them and the receiver
/// restores them. This also keeps a peer from requesting a large window: a block is at most 128 KiB. Memory is allocated on first use. A
/// returned buffer is valid until the next call.
final class BlockCodec {
    struct Block {
        let bytes: UnsafeRawBufferPointer
        /// The content was transformed by `PackedDigits` before compression.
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

    /// The header of a frame's last block, of type compressed, with `count` bytes.
    private static func blockHeader(_ count: Int) -> Int { count << 3 | 0b101 }

    /// Scratch memory: space for a frame, followed by space for its content.
    private var scratch: UnsafeMutableRawBufferPointer {
        if let memory { return memory }
        let new = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.frameBytes + CompressionLimits.pieceBytes, alignment: 16)
        memory = new
        return new
    }

    private var content: UnsafeMutableRawBufferPointer { UnsafeMutableRawBufferPointer(rebasing: scratch[Self.frameBytes...]) }

    /// Compresses at most `CompressionLimits.pieceBytes`. Returns nil if the result would not be smaller.
    ///
    /// - Parameter packing: the receiver supports packed digits.
    func compress(_ bytes: ArraySlice<UInt8>, with dictionary: CompressionDictionary?, packing: Bool) -> Block? {
        precondition(bytes.count <= CompressionLimits.pieceBytes, "the input must fit one piece")
        return bytes.withUnsafeBytes { bytes in
            // If the input is only digits, zstd cannot compress the packed form, so fall through.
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
        let frame = scratch
        let count = withExtendedLifetime(dictionary) {
            ZSTD_compress2(compressor, frame.baseAddress, Self.frameBytes, bytes.baseAddress, bytes.count)
        }
        guard ZSTD_isError(count) == 0, count > Self.headerBytes, count - Self.headerBytes < bytes.count, frame[4] == 0,
            Int(frame[6]) | Int(frame[7]) << 8 | Int(frame[8]) << 16 == Self.blockHeader(count - Self.headerBytes)
        else { return nil }
        return UnsafeRawBufferPointer(rebasing: frame[Self.headerBytes..<count])
    }

    /// - Throws: if the bytes are not a valid block, or expand to more than `CompressionLimits.pieceBytes`.
    func decompress(
        _ block: ArraySlice<UInt8>, with dictionary: CompressionDictionary?, isPacked: Bool
    ) throws(MalformedInput) -> UnsafeRawBufferPointer {
        guard (1...CompressionLimits.pieceBytes).contains(block.count) else { throw MalformedInput("a block of \(block.count) bytes") }
        if decompressor == nil { decompressor = ZSTD_createDCtx() }
        guard let decompressor else { throw MalformedInput("out of memory while decompressing") }
        let (frame, content) = (scratch, content)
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
