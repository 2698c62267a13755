import PatinaAccess
import PatinaLogging
import PatinaProtocol

/// What the log and the status say of copies of the database. A node thinks of one a few times a minute at most.
struct CopyWatch {
    /// Between two lines about how much has come.
    static let pause = Duration.seconds(10)

    /// Of the copy that the node takes.
    private(set) var progress: IncomingSnapshot?
    private var toldAt = Instant.zero

    mutating func hear(_ news: CopyNews, now: Instant, _ logger: Logger) {
        switch news {
        case .begun(let giver, let offset, let databaseBytes):
            if offset == 0, let progress, progress.bytes > 0 {
                let reason = progress.giver == giver ? "its giver has it no more" : "another member gives one"
                logger.warning(
                    "what had come of the copy is dropped: \(reason)",
                    metadata: ["from": "\(progress.giver)", "bytes": "\(progress.bytes)"])
            }
            (progress, toldAt) = (IncomingSnapshot(giver: giver, databaseBytes: databaseBytes, bytes: offset), now)
            logger.info(
                offset == 0 ? "taking a copy of the database" : "going on with the copy of the database",
                metadata: ["from": "\(giver)", "database_bytes": "\(databaseBytes)", "offset": "\(offset)"])
        case .installed(let giver, let bytes):
            progress = nil
            logger.info("the copy of the database is installed", metadata: ["from": "\(giver)", "bytes": "\(bytes)"])
        case .declined(let reason): logger.info("catching up by versions, without a copy", metadata: ["reason": "\(reason)"])
        case .abandoned(let reason):
            progress = nil
            logger.warning("the copy of the database is given up: catching up by versions", metadata: ["reason": "\(reason)"])
        case .making(let databaseBytes):
            logger.info("making a copy of the database for another node", metadata: ["database_bytes": "\(databaseBytes)"])
        case .notMade(let reason): logger.warning("no copy of the database could be made", metadata: ["reason": "\(reason)"])
        }
    }

    /// The store is given this to do.
    mutating func hear(_ task: CopyTask, now: Instant, _ logger: Logger) {
        switch task {
        case .write(let offset, let piece):
            progress?.bytes = offset + UInt64(piece.count)
            guard let progress, now - toldAt >= Self.pause else { return }
            toldAt = now
            logger.info(
                "the copy of the database is on its way",
                metadata: ["from": "\(progress.giver)", "bytes": "\(progress.bytes)", "database_bytes": "\(progress.databaseBytes)"])
        case .install:
            progress?.isInstalling = true
            logger.info("installing the copy of the database: local transactions wait for that")
        case .dropTaken: progress = nil
        case .assess, .estimate, .make, .read, .dropMade: break
        }
    }
}
