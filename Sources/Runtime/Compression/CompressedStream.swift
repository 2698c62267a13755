import CZstd
import PatinaProtocol

/// Writes bytes of any number as one frame of zstd, with its checksum: what `zstd -d` reads. For one thread at a time.
package final class StreamCompressor {
    private let context: OpaquePointer

    package init() {
        guard let context = ZSTD_createCCtx() else { preconditionFailure("there is no memory to compress") }
        ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1)
        self.context = context
    }

    deinit { ZSTD_freeCCtx(context) }

    /// What is to be written for the next bytes; may be nothing yet.
    package func compress(_ bytes: [UInt8]) -> [UInt8] { run(bytes, ZSTD_e_continue) }

    /// What is to be written last.
    package func finish() -> [UInt8] { run([], ZSTD_e_end) }

    private func run(_ bytes: [UInt8], _ directive: ZSTD_EndDirective) -> [UInt8] {
        var result: [UInt8] = []
        bytes.withUnsafeBytes { source in
            var input = ZSTD_inBuffer(src: source.baseAddress, size: source.count, pos: 0)
            var left = 0
            repeat {
                result += [UInt8](unsafeUninitializedCapacity: ZSTD_CStreamOutSize()) { buffer, filled in
                    var output = ZSTD_outBuffer(dst: buffer.baseAddress, size: buffer.count, pos: 0)
                    left = ZSTD_compressStream2(context, &output, &input, directive)
                    filled = output.pos
                }
                precondition(ZSTD_isError(left) == 0, "zstd compresses any bytes, as long as there is memory")
            } while input.pos < input.size || (directive == ZSTD_e_end && left > 0)
        }
        return result
    }
}

/// Reads one frame of zstd whose window is at most 8 MiB, as that of every level up to 19 is. For one thread at a time.
package final class StreamDecompressor {
    /// What such a stream begins with.
    package static let magic: [UInt8] = [0x28, 0xB5, 0x2F, 0xFD]
    private static let windowBits: Int32 = 23

    /// The frame has come to its end.
    package private(set) var isWhole = false
    private let context: OpaquePointer

    package init() {
        guard let context = ZSTD_createDCtx() else { preconditionFailure("there is no memory to decompress") }
        ZSTD_DCtx_setParameter(context, ZSTD_d_windowLogMax, Self.windowBits)
        self.context = context
    }

    deinit { ZSTD_freeDCtx(context) }

    /// Takes the next bytes, and calls `take` with what they stand for, at most 128 KiB at a time.
    ///
    /// - Throws: `MalformedInput` when they are damaged, ask for a larger window, or go on behind the frame; and what `take` throws.
    package func decompress(_ bytes: [UInt8], _ take: ([UInt8]) throws -> Void) throws {
        try bytes.withUnsafeBytes { source in
            var input = ZSTD_inBuffer(src: source.baseAddress, size: source.count, pos: 0)
            var mayHaveMore = false
            while input.pos < input.size || mayHaveMore {
                guard !isWhole else { throw MalformedInput("more comes behind its end") }
                var left = 0
                let piece = [UInt8](unsafeUninitializedCapacity: ZSTD_DStreamOutSize()) { buffer, filled in
                    var output = ZSTD_outBuffer(dst: buffer.baseAddress, size: ZSTD_DStreamOutSize(), pos: 0)
                    left = ZSTD_decompressStream(context, &output, &input)
                    filled = output.pos
                }
                guard ZSTD_isError(left) == 0 else { throw MalformedInput("zstd: \(String(cString: ZSTD_getErrorName(left)))") }
                isWhole = left == 0
                mayHaveMore = !isWhole && piece.count == ZSTD_DStreamOutSize()
                if !piece.isEmpty { try take(piece) }
            }
        }
    }
}
