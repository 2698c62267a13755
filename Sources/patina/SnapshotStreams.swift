import Glibc
import PatinaProtocol
import PatinaRuntime
import PatinaStore
import Synchronization

/// Writes a backup stream to standard output, optionally compressed.
final class SnapshotOutput: Sendable {
    private let compressor: Mutex<StreamCompressor?>

    init(isCompressed: Bool) { compressor = Mutex(isCompressed ? StreamCompressor() : nil) }

    func write(_ piece: [UInt8]) { Output.bytes(compressor.withLock { $0?.compress(piece) } ?? piece) }

    func finish() {
        if let last = compressor.withLock({ $0?.finish() }) { Output.bytes(last) }
        Output.flush()
    }
}

/// Receives a backup stream into a temporary file. The file is deleted with this object unless `finish` renames it.
final class SnapshotFile: Sendable {
    private struct State: ~Copyable {
        var head: [UInt8] = []
        var sink: SnapshotSink?
    }

    private let path: String
    private let state = Mutex(State())

    init(path: String) { self.path = path }

    func append(_ piece: [UInt8]) throws {
        try state.withLock { state in
            var rest = piece[...]
            if state.sink == nil {
                let missing = SnapshotHeader.encodedBytes - state.head.count
                state.head += rest.prefix(missing)
                rest = rest.dropFirst(missing)
                guard state.head.count == SnapshotHeader.encodedBytes else { return }
                guard !state.head.starts(with: "SQLite format 3".utf8) else {
                    throw Failure("this is a database file, not a stream of `patina backup -`: save it uncompressed and give its path")
                }
                guard let header = SnapshotHeader(state.head) else { throw BackupError.damaged(reason: "it has no valid header") }
                state.sink = try SnapshotSink(byteCount: header.byteCount, fingerprint: header.fingerprint, file: path)
            }
            if !rest.isEmpty { try state.sink?.append(Array(rest)) }
        }
    }

    /// Verifies the length and checksum of the stream, and returns its size in bytes.
    @discardableResult
    func finish(as name: String? = nil) throws -> Int64 {
        try state.withLock { state in
            guard let sink = state.sink, let header = SnapshotHeader(state.head) else {
                throw BackupError.damaged(reason: "only \(state.head.count) bytes were received")
            }
            if let name { try sink.save(as: name) } else { try sink.checkWhole() }
            return header.byteCount
        }
    }
}

extension SnapshotFile {
    /// Whether a file contains a backup stream, compressed or not, rather than a database.
    static func isStream(_ path: String) -> Bool {
        if SnapshotHeader.begins(path) { return true }
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return (try? piece(of: descriptor)).map(StreamDecompressor.recognizes) ?? false
    }

    /// Reads a whole stream, compressed or not, from a file or a pipe.
    func appendAll(from descriptor: Int32) throws {
        var piece = try Self.piece(of: descriptor)
        let decompressor = StreamDecompressor.recognizes(piece) ? StreamDecompressor() : nil
        while !piece.isEmpty {
            do {
                if let decompressor { try decompressor.decompress(piece, append) } else { try append(piece) }
            } catch let error as MalformedInput {
                throw BackupError.damaged(reason: error.reason)
            } catch let limit as StreamDecompressor.OverLimit {
                throw Failure(
                    "the backup cannot be decompressed here: \(limit). Pipe it through `zstd -d --long=31` into `patina restore -`")
            }
            piece = try Self.piece(of: descriptor)
        }
        try finish()
        if decompressor?.isWhole == false { throw BackupError.damaged(reason: "its end is missing") }
    }

    /// Reads `SnapshotSource.pieceBytes` bytes, or fewer at the end of the input.
    private static func piece(of descriptor: Int32) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: SnapshotSource.pieceBytes) { buffer, filled in
            while filled < SnapshotSource.pieceBytes {
                let count = read(descriptor, buffer.baseAddress.map { $0 + filled }, SnapshotSource.pieceBytes - filled)
                if count < 0, errno == EINTR { continue }
                if count < 0 { throw BackupError.damaged(reason: "it cannot be read: \(String(cString: strerror(errno)))") }
                if count == 0 { return }
                filled += count
            }
        }
    }
}
