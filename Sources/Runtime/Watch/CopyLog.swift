import PatinaLogging
import PatinaProtocol

/// What the log says of copies of the database. A node thinks of one a few times a minute at most.
enum CopyLog {
    static func tell(_ news: CopyNews, _ logger: Logger) {
        switch news {
        case .begun(let giver, let offset, let databaseBytes):
            logger.info(
                offset == 0 ? "taking a copy of the database" : "going on with the copy of the database",
                metadata: ["from": "\(giver)", "database_bytes": "\(databaseBytes)", "offset": "\(offset)"])
        case .installed(let giver, let bytes):
            logger.info("the copy of the database is installed", metadata: ["from": "\(giver)", "bytes": "\(bytes)"])
        case .declined(let reason): logger.info("catching up by versions, without a copy", metadata: ["reason": "\(reason)"])
        case .abandoned(let reason):
            logger.warning("the copy of the database is given up: catching up by versions", metadata: ["reason": "\(reason)"])
        case .making(let databaseBytes):
            logger.info("making a copy of the database for another node", metadata: ["database_bytes": "\(databaseBytes)"])
        case .notMade(let reason): logger.warning("no copy of the database could be made", metadata: ["reason": "\(reason)"])
        }
    }
}
