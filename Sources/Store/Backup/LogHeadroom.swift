import CSQLite
import Glibc

/// Keeps the file of a write-ahead log longer than the log, while a snapshot keeps that from beginning anew.
///
/// A commit that makes the file longer has to sync its size and its blocks as well, which takes further writes and threads of the system.
/// So zeros are put there before, by another thread than the writer. They are appended: wherever the writer has got meanwhile, nothing of
/// its work is overwritten. SQLite takes them for the end of the log.
final class LogHeadroom {
    /// So much is added when less than half of it is left. Commits wait for that, so it is seldom.
    static let stepBytes: Int64 = 4 << 20
    /// The writer waits for one append at most.
    private static let pieceBytes = 16 << 10

    private let descriptor: CInt
    private var lastUsed: Int64?

    /// Nil where the file cannot be opened, or its file system gains nothing. SQLite has no lock on it that closing could drop.
    init?(database: String, helps: (CInt) -> Bool = { patina_overwrites_in_place($0) != 0 }) {
        let descriptor = open(database + "-wal", O_WRONLY | O_APPEND | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        guard helps(descriptor) else {
            close(descriptor)
            return nil
        }
        self.descriptor = descriptor
    }

    deinit { close(descriptor) }

    /// Does nothing for a log that does not grow. Errors are left for the writer to meet.
    ///
    /// - Parameters:
    ///   - used: bytes of the log.
    ///   - between: is called before each append.
    func keep(ahead used: Int64, between: () -> Void = {}) {
        defer { lastUsed = used }
        var status = stat()
        guard let lastUsed, used > lastUsed, fstat(descriptor, &status) == 0,
            (used..<used + Self.stepBytes / 2).contains(Int64(status.st_size))
        else { return }
        let zeros = [UInt8](repeating: 0, count: Self.pieceBytes)
        for _ in 0..<Int(Self.stepBytes) / Self.pieceBytes {
            between()
            guard write(descriptor, zeros, zeros.count) == zeros.count else { return }
        }
        _ = fdatasync(descriptor)
    }
}
