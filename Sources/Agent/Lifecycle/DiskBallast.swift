import Glibc
import PatinaIO
import PatinaLogging
import PatinaStore

/// A ballast file next to the database. An agent must write a little in order to start, so on a full disk it frees part of this file and
/// can still serve its data. How much it needs depends on the state in which the disk filled up.
struct DiskBallast: Sendable {
    private let database: String
    private var path: String { database + "-spare" }

    /// The file's full size, and how much each attempt on a full disk frees.
    private static let size: off_t = 8 << 20
    private static let step: off_t = 2 << 20
    /// The space left free for the agent's own writes after a start on a full disk.
    private static let usableFreeBytes: UInt64 = 256 << 10
    /// With less free space than this, the disk counts as full.
    private static let lowFreeBytes: UInt64 = 1 << 20
    /// The file is created only if this much space is free.
    private static let ampleFreeBytes: UInt64 = 64 << 20

    init(database: String) { self.database = database }

    /// Runs `body`. If it fails because the disk or quota is full, more of the ballast is freed and it is retried.
    func start<Started>(_ logger: Logger, _ body: () async throws -> Started) async throws -> Started {
        var isFull = false
        while true {
            do {
                let started = try await body()
                if isFull { release() } else { keep() }
                return started
            } catch {
                guard isOutOfSpace(error), giveUp() else { throw error }
                if !isFull {
                    logger.warning("the disk is full; freeing reserved space in order to start", metadata: ["path": "\(path)"])
                }
                isFull = true
            }
        }
    }

    /// Also checks the free space, because some errors do not name it as their cause.
    private func isOutOfSpace(_ error: any Error) -> Bool {
        if let error = error as? StoreError, error.isOutOfSpace { return true }
        return Files.freeBytes(at: path).map { $0 < Self.lowFreeBytes } ?? false
    }

    /// Restores the file to its full size. A failure is harmless.
    private func keep() {
        guard let free = Files.freeBytes(at: database), free > Self.ampleFreeBytes else { return }
        let file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { return }
        _ = posix_fallocate(file, 0, Self.size)
        close(file)
    }

    /// Reclaims the space that this start did not need. Otherwise clients would fill it, and none would be left after a few restarts.
    private func release() {
        var status = stat()
        guard stat(path, &status) == 0, let free = Files.freeBytes(at: path), free > Self.usableFreeBytes else { return }
        let file = open(path, O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        _ = posix_fallocate(file, 0, min(Self.size, status.st_size + off_t(clamping: free - Self.usableFreeBytes)))
        close(file)
    }

    /// Frees one step. Returns false if nothing is left.
    private func giveUp() -> Bool {
        var status = stat()
        guard stat(path, &status) == 0, status.st_size > 0 else { return false }
        return truncate(path, max(0, status.st_size - Self.step)) == 0
    }
}
