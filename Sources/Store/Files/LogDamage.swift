import CSQLite
import PatinaCore

/// A log that ends before what was moved from it into the database, or that belongs to another one: read together, the two are of different
/// times.
struct LogDamage {
    /// Where SQLite takes the log for ended.
    var frames: UInt32
    var mark: LogMark
    /// The log is sound, and the database is not the one that it was written for.
    var isExchanged = false
    /// Where the log is now that was left out.
    var kept: String?

    /// Looks for it on a connection that has tried to read something. Costs a few reads of the log, and only after a crash: after a clean
    /// end there is no log.
    ///
    /// A log that has been exchanged, by whoever copied files, is none that the mark speaks of; neither is one that began anew. So it takes
    /// frames of the very log of the mark, behind its end.
    static func find(_ connection: Connection, _ mark: LogMark?) -> LogDamage? {
        guard let mark, let index = WALIndex(connection), let log = connection.logFile else { return nil }
        let frames = index.frames
        if frames > 0 {
            guard index.salts == mark.salts, frames < mark.frames else { return nil }
        } else if let salts = WALHeader.readSalts(log), salts != mark.salts || index.salts != salts {
            // The second: a program that keeps the database open has begun the log anew, which the file shows only with the next commit.
            return nil
        }
        guard let pageBytes = WALHeader.readPageBytes(log, connection.databaseFile),
            WALHeader.hasFrame(log, of: mark.salts, in: Int64(frames)..<Int64(mark.frames), pageBytes: pageBytes)
        else { return nil }
        return LogDamage(frames: frames, mark: mark)
    }

    /// Looks for a database that somebody has put beside the log of another, as a copy of an earlier day.
    static func findExchange(_ connection: Connection, _ mark: LogMark?, _ witness: PageWitness?) -> LogDamage? {
        guard let mark, let witness, witness.isContradicted(by: connection) else { return nil }
        return LogDamage(frames: WALIndex(connection)?.frames ?? 0, mark: mark, isExchanged: true)
    }

    /// Mends what can be mended before `location` is used: where everything up to the mark is in the database, the log is not needed, and
    /// what it held of later transactions is lost. Where a checkpoint was under way, database and log are good for nothing.
    ///
    /// - Returns: what was found, and a connection that must stay open until the store's own has begun to read: it holds what the
    ///   connections share. Nil when there is nothing to mend.
    static func mend(_ location: StoreLocation, _ reservation: ReservationFile?) throws(StoreError) -> (LogDamage, Connection)? {
        guard let mark = try reservation?.readMark() else { return nil }
        let probe = try Connection(location, readOnly: false, userStatementLimit: 0)
        do throws(StoreError) {
            // Else closing it would move what there is of the log.
            probe.disableCheckpointOnClose()
            sqlite3_busy_timeout(probe.handle, 5_000)
            // Reads the log; the database beside it may be beyond reading.
            var problem: StoreError?
            do throws(StoreError) { _ = try probe.integer("SELECT count(*) FROM sqlite_schema") } catch { problem = error }
            guard var damage = find(probe, mark) ?? findExchange(probe, mark, reservation?.readWitness()) else {
                if let problem { throw problem }
                // Somebody has put back a database and its log. Once there is more in the log, the two must not be measured by what is
                // known of those that were there before.
                if let index = WALIndex(probe), index.frames > 0, !index.continues(mark.salts, mark.frames) {
                    try reservation?.forgetLog()
                }
                probe.close()
                return nil
            }
            guard mark.isWhole || damage.isExchanged else { throw .corrupt(message: "\(probe.name): \(damage.description)") }
            let path: String? = if case .file(let path) = location { path } else { nil }
            if damage.isExchanged, let reservation {
                damage.kept = try discardLog(probe, mark, reservation, of: path)
            } else if let path {
                damage.kept = try KeptFiles.keepLog(of: path)?.path
            }
            WALIndex(probe)?.markBackfilled(pages: probe.filePages)
            return (damage, probe)
        } catch {
            probe.close()
            throw error
        }
    }

    /// Takes the log away from the database, and what is known of the one that it belonged to. After each step another opening does the
    /// rest.
    ///
    /// - Parameter path: of the database, where it has files of its own.
    /// - Returns: where the log is kept.
    static func discardLog(
        _ probe: Connection, _ mark: LogMark, _ reservation: ReservationFile, of path: String?
    ) throws(StoreError) -> String? {
        let kept = try path.flatMap { path throws(StoreError) in try KeptFiles.keepLog(of: path) }
        // Without its header, the log counts as damaged, which is no harm where it is not needed.
        try reservation.write(LogMark(salts: mark.salts, frames: mark.frames, isWhole: true), durably: true)
        if kept?.isMoved != true { try WALHeader.erase(probe) }
        try reservation.forgetLog()
        return kept?.path
    }

    /// What it is and what to do.
    var description: String {
        let place = kept.map { ", which is kept as \($0)" } ?? ""
        if isExchanged {
            return "the database file is not the one that its write-ahead log belongs to: somebody has put another in its place. "
                + "It is opened without the log\(place); what it lacks comes back from the other nodes"
        }
        let what =
            "the write-ahead log is damaged soon behind frame \(frames), and what it says up to frame \(mark.frames) may be in the database"
        return mark.isWhole
            ? "\(what); opening the database leaves the log out\(place), with what was written last"
            : "\(what), but not all: restore the database from a backup, or move it away and let the node join with an empty one"
    }
}
