import PatinaAccess
import PatinaLogging
import PatinaProtocol

/// Logs snapshot transfers and tracks their progress for the status. They are rare enough to need no rate limit.
struct SnapshotMonitor {
    /// The interval between progress lines.
    static let pause = Duration.seconds(10)

    /// The snapshot that the node is receiving.
    private(set) var progress: SnapshotDownload?
    private var loggedAt = Instant.zero

    mutating func observe(_ notification: SnapshotNotification, now: Instant, _ logger: Logger) {
        switch notification {
        case .begun(let sender, let offset, let databaseBytes):
            if offset == 0, let progress, progress.bytes > 0 {
                let reason = progress.sender == sender ? "the sender no longer has it" : "another member is sending one"
                logger.warning(
                    "discarding the partial snapshot: \(reason)",
                    metadata: ["from": "\(progress.sender)", "bytes": "\(progress.bytes)"])
            }
            (progress, loggedAt) = (SnapshotDownload(sender: sender, databaseBytes: databaseBytes, bytes: offset), now)
            logger.info(
                offset == 0 ? "receiving a snapshot" : "resuming the snapshot transfer",
                metadata: ["from": "\(sender)", "database_bytes": "\(databaseBytes)", "offset": "\(offset)"])
        case .installed(let sender, let bytes):
            progress = nil
            logger.info("snapshot installed", metadata: ["from": "\(sender)", "bytes": "\(bytes)"])
        case .declined(let reason): logger.info("catching up by sync, without a snapshot", metadata: ["reason": "\(reason)"])
        case .abandoned(let reason):
            progress = nil
            logger.warning("snapshot transfer abandoned; catching up by sync", metadata: ["reason": "\(reason)"])
        case .making(let databaseBytes):
            logger.info("creating a snapshot for another node", metadata: ["database_bytes": "\(databaseBytes)"])
        case .notMade(let reason): logger.warning("failed to create a snapshot", metadata: ["reason": "\(reason)"])
        }
    }

    /// Observes a task that is passed to the store.
    mutating func observe(_ task: SnapshotTask, now: Instant, _ logger: Logger) {
        switch task {
        case .write(let offset, let piece):
            progress?.bytes = offset + UInt64(piece.count)
            guard let progress, now - loggedAt >= Self.pause else { return }
            loggedAt = now
            logger.info(
                "snapshot transfer in progress",
                metadata: ["from": "\(progress.sender)", "bytes": "\(progress.bytes)", "database_bytes": "\(progress.databaseBytes)"])
        case .install:
            progress?.isInstalling = true
            logger.info("installing the snapshot; local transactions wait until it is done")
        case .dropTaken: progress = nil
        case .assess, .estimate, .make, .read, .dropMade: break
        }
    }
}
