import CSQLite
import Glibc
import PatinaCore

/// Produces a backup as a stream of pieces. Despite the name, it is unrelated to snapshot transfer between nodes.
///
/// The whole backup is first written to an unlinked file beside the database (or to memory, for an in-memory database). A slow consumer
/// therefore blocks neither the writer nor checkpoints. It is not `Sendable`: one thread at a time may use it.
public final class SnapshotSource {
    /// The size of the whole backup.
    public let byteCount: Int64
    /// The fingerprint of all bytes, for the sink.
    public let fingerprint: Fingerprint
    private let content: Content
    private var position: Int64 = 0

    private enum Content {
        case file(descriptor: Int32)
        case memory([UInt8])
    }

    /// The size of each read while the fingerprint is computed.
    private static let readBytes = 1 << 20

    /// Copies the database, and blocks until that is done.
    /// - Parameter path: a temporary file to create and remove; unused for an in-memory database.
    public init(of database: StoreLocation, temporaryFile path: String) throws(BackupError) {
        if case .memory = database {
            let bytes = try Backup.serialized(database)
            content = .memory(bytes)
            byteCount = Int64(bytes.count)
            fingerprint = SnapshotFingerprint.of(bytes)
            return
        }
        let descriptor = try Self.unlinkedCopy(of: database, at: path)
        var (size, sum) = (Int64(0), SnapshotFingerprint())
        while true {
            guard let piece = Self.read(descriptor, at: size, upTo: Self.readBytes) else {
                close(descriptor)
                throw .file(path: path, reason: "the snapshot cannot be read")
            }
            if piece.isEmpty { break }
            size += Int64(piece.count)
            sum.append(piece)
        }
        content = .file(descriptor: descriptor)
        byteCount = size
        fingerprint = sum.finish()
    }

    deinit {
        if case .file(let descriptor) = content { close(descriptor) }
    }

    /// The next piece, at most `limit` bytes; nil after the last.
    public func next(atMost limit: Int) throws(BackupError) -> [UInt8]? {
        precondition(limit > 0, "a piece has at least one byte")
        guard position < byteCount else { return nil }
        let count = Int(min(Int64(limit), byteCount - position))
        switch content {
        case .memory(let bytes):
            defer { position += Int64(count) }
            return Array(bytes[Int(position)..<Int(position) + count])
        case .file(let descriptor):
            guard let piece = Self.read(descriptor, at: position, upTo: count), !piece.isEmpty else {
                throw .damaged(reason: "it cannot be read at byte \(position)")
            }
            position += Int64(piece.count)
            return piece
        }
    }

    /// Returns a descriptor, which keeps the content after the file is removed.
    private static func unlinkedCopy(of database: StoreLocation, at path: String) throws(BackupError) -> Int32 {
        let claim = try ClaimedPath(path)
        defer { withExtendedLifetime(claim) {} }
        _ = try Backup.write(database, to: path)
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileOperations.failure(path) }
        return descriptor
    }

    /// Nil when the file cannot be read; empty at its end.
    private static func read(_ descriptor: Int32, at offset: Int64, upTo count: Int) -> [UInt8]? {
        var failed = false
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            while filled < count {
                let got = pread(descriptor, buffer.baseAddress.map { $0 + filled }, count - filled, off_t(offset) + filled)
                if got < 0, errno == EINTR { continue }
                if got < 0 { failed = true }
                if got <= 0 { return }
                filled += got
            }
        }
        return failed ? nil : bytes
    }
}

/// Collects and verifies the pieces of a streamed backup, for `Store.install` or `save(as:)`.
public final class SnapshotSink {
    private let byteCount: Int64
    private let fingerprint: Fingerprint
    private var received: Int64 = 0
    private var sum = SnapshotFingerprint()
    private var memory: [UInt8] = []
    /// Nil when the backup is kept in memory.
    private let path: String?
    /// Held until the file is saved.
    private var claim: ClaimedPath?
    private var descriptor: Int32 = -1

    /// - Parameters:
    ///   - byteCount: the size that the source announced. More bytes are refused.
    ///   - path: a file to create, which is removed with the sink. Nil keeps the backup in memory.
    public init(byteCount: Int64, fingerprint: Fingerprint, file path: String?) throws(BackupError) {
        self.byteCount = byteCount
        self.fingerprint = fingerprint
        self.path = path
        guard let path else { return }
        claim = try ClaimedPath(path)
        descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw FileOperations.failure(path) }
    }

    deinit {
        if descriptor >= 0 { close(descriptor) }
    }

    /// Appends the next piece. Throws `BackupError.damaged` when the announced size is exceeded.
    public func append(_ piece: [UInt8]) throws(BackupError) {
        guard received + Int64(piece.count) <= byteCount else {
            throw .damaged(reason: "received more than the announced \(byteCount) bytes")
        }
        received += Int64(piece.count)
        sum.append(piece)
        guard let path else {
            memory += piece
            return
        }
        var written = 0
        while written < piece.count {
            let count = piece.withUnsafeBytes { write(descriptor, $0.baseAddress.map { $0 + written }, piece.count - written) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw FileOperations.failure(path) }
            written += count
        }
    }

    /// True when all bytes have arrived.
    public var isWhole: Bool { received == byteCount }

    /// Throws `BackupError.damaged` unless all bytes have arrived and match the fingerprint.
    public func checkWhole() throws(BackupError) {
        guard isWhole else { throw .damaged(reason: "received \(received) of \(byteCount) bytes") }
        guard sum.finish() == fingerprint else { throw .damaged(reason: "its checksum does not match") }
    }

    /// Verifies the file and durably gives it its final name. An existing file is never replaced.
    public func save(as name: String) throws(BackupError) {
        try checkWhole()
        guard let path else { preconditionFailure("a snapshot in memory has no file") }
        guard claim != nil else { throw .file(path: path, reason: "the backup has already been saved") }
        try FileOperations.rename(path, to: name, replacing: false)
        claim = nil
    }

    /// Verifies the backup and opens it as a database.
    func database() throws(BackupError) -> Connection {
        try checkWhole()
        do throws(StoreError) {
            if let path { return try Connection(.file(path), readOnly: false, userStatementLimit: 0) }
            return try Connection.deserialized(memory)
        } catch {
            throw .store(error)
        }
    }
}

/// A streaming checksum whose result does not depend on how the bytes are split into pieces.
struct SnapshotFingerprint {
    private var hasher = Fingerprint.Hasher(seed: 0x736E_6170_7368_6F74)
    private var rest: [UInt8] = []

    mutating func append(_ piece: [UInt8]) {
        rest += piece
        let whole = rest.count / 8 * 8
        rest.withUnsafeBytes { bytes in
            for offset in stride(from: 0, to: whole, by: 8) {
                hasher.combine(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)))
            }
        }
        rest.removeFirst(whole)
    }

    func finish() -> Fingerprint {
        var hasher = hasher
        hasher.combine(rest)
        return hasher.finish()
    }

    static func of(_ bytes: [UInt8]) -> Fingerprint {
        var sum = SnapshotFingerprint()
        sum.append(bytes)
        return sum.finish()
    }
}

extension Backup {
    /// The bytes of a backup of an in-memory database.
    static func serialized(_ database: StoreLocation) throws(BackupError) -> [UInt8] {
        do throws(StoreError) {
            let source = try Connection(database, readOnly: true, userStatementLimit: 0)
            defer { source.close() }
            let copy = try Connection.scratch()
            defer { copy.close() }
            try PageCopy(from: source, to: copy).run()
            try BackupIdentity(connection: copy).remove()
            var size: sqlite3_int64 = 0
            guard let bytes = sqlite3_serialize(copy.handle, "main", &size, 0) else {
                throw .sqlite(code: SQLITE_NOMEM, message: "out of memory", sql: nil)
            }
            defer { sqlite3_free(bytes) }
            return Array(UnsafeBufferPointer(start: bytes, count: Int(size)))
        } catch {
            throw .store(error)
        }
    }
}

extension Connection {
    /// A database in memory with the given content.
    static func deserialized(_ bytes: [UInt8]) throws(StoreError) -> Connection {
        let connection = try scratch()
        guard let copy = sqlite3_malloc64(UInt64(bytes.count))?.assumingMemoryBound(to: UInt8.self) else {
            throw .sqlite(code: SQLITE_NOMEM, message: "out of memory", sql: nil)
        }
        for (index, byte) in bytes.enumerated() { copy[index] = byte }
        let flags = UInt32(SQLITE_DESERIALIZE_FREEONCLOSE | SQLITE_DESERIALIZE_RESIZEABLE)
        let code = sqlite3_deserialize(connection.handle, "main", copy, Int64(bytes.count), Int64(bytes.count), flags)
        guard code == SQLITE_OK else { throw connection.error(code, sql: nil) }
        return connection
    }
}
