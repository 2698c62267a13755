import CZstd
import PatinaProtocol

/// Compresses a stream of any length into one zstd frame with a checksum, as `zstd -d` reads it. It is not thread-safe.
package final class StreamCompressor {
    private let context: OpaquePointer

    package init() {
        guard let context = ZSTD_createCCtx() else { preconditionFailure("out of memory while creating a zstd compressor") }
        ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1)
        self.context = context
    }

    deinit { ZSTD_freeCCtx(context) }

    /// Compresses the next bytes, and returns the output so far, which may be empty.
    package func compress(_ bytes: [UInt8]) -> [UInt8] { run(bytes, ZSTD_e_continue) }

    /// Ends the frame, and returns the remaining output.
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
                precondition(ZSTD_isError(left) == 0, "zstd compression can fail only for lack of memory")
            } while input.pos < input.size || (directive == ZSTD_e_end && left > 0)
        }
        return result
    }
}

/// Decompresses a sequence of zstd frames and ignores skippable ones (RFC 8878, section 3.1). It is not thread-safe.
package final class StreamDecompressor {
    /// The input is valid, but needs a larger window or a dictionary.
    package struct OverLimit: Error, CustomStringConvertible {
        package let description: String
    }

    /// The magic number of a data frame.
    package static let magic: [UInt8] = [0x28, 0xB5, 0x2F, 0xFD]
    /// 8 MiB, which is enough for every level up to 19.
    private static let windowBits: Int32 = 23

    /// True when the bytes begin with a frame, skippable or not.
    package static func recognizes(_ bytes: [UInt8]) -> Bool {
        bytes.starts(with: magic) || (bytes.dropFirst().starts(with: [0x2A, 0x4D, 0x18]) && bytes[0] & 0xF0 == 0x50)
    }

    /// The input so far ends with a complete frame.
    package private(set) var isWhole = false
    private let context: OpaquePointer

    package init() {
        guard let context = ZSTD_createDCtx() else { preconditionFailure("out of memory while creating a zstd decompressor") }
        ZSTD_DCtx_setParameter(context, ZSTD_d_windowLogMax, Self.windowBits)
        self.context = context
    }

    deinit { ZSTD_freeDCtx(context) }

    /// Decompresses the next bytes, and passes the output to `take`, at most 128 KiB at a time.
    ///
    /// - Throws: `MalformedInput` for corrupted input, `OverLimit` if it needs a larger window, and any error of `take`.
    package func decompress(_ bytes: [UInt8], _ take: ([UInt8]) throws -> Void) throws {
        try bytes.withUnsafeBytes { source in
            var input = ZSTD_inBuffer(src: source.baseAddress, size: source.count, pos: 0)
            var mayHaveMore = false
            while input.pos < input.size || mayHaveMore {
                var left = 0
                let piece = [UInt8](unsafeUninitializedCapacity: ZSTD_DStreamOutSize()) { buffer, filled in
                    var output = ZSTD_outBuffer(dst: buffer.baseAddress, size: ZSTD_DStreamOutSize(), pos: 0)
                    left = ZSTD_decompressStream(context, &output, &input)
                    filled = output.pos
                }
                guard ZSTD_isError(left) == 0 else { throw Self.error(left) }
                isWhole = left == 0
                mayHaveMore = !isWhole && piece.count == ZSTD_DStreamOutSize()
                if !piece.isEmpty { try take(piece) }
            }
        }
    }

    private static func error(_ result: Int) -> any Error {
        switch ZSTD_getErrorCode(result) {
        case ZSTD_error_frameParameter_windowTooLarge:
            OverLimit(description: "its zstd window is over the limit of \(1 << (windowBits - 20)) MiB")
        case ZSTD_error_memory_allocation: OverLimit(description: "there is not enough memory for its zstd window")
        case ZSTD_error_dictionary_wrong: OverLimit(description: "it needs a zstd dictionary, which is not supported")
        default: MalformedInput("zstd: \(String(cString: ZSTD_getErrorName(result)))")
        }
    }
}
