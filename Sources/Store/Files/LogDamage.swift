import CSQLite
import PatinaCore

/// Detects and repairs a WAL that does not match its database: it ends before frames that were already checkpointed, or it belongs to
/// another database file. Reading the two together would mix pages from different times.
struct LogDamage {
    /// The frame at which SQLite considers the WAL to end.
    var frames: UInt32
    var mark: LogMark
    /// The WAL is intact, but the database file is not the one that it was written for.
    var isExchanged = false
    /// The path at which the discarded WAL is saved.
    var kept: String?

    /// Checks for damage on a connection that has already tried to read. It costs a few reads of the WAL, and only after a crash, because a
    /// clean shutdown leaves no frames.
    ///
    /// The mark does not apply to a WAL that was replaced or reset. Damage therefore requires frames of the marked WAL beyond SQLite's end.
    static func find(_ connection: Connection, _ mark: LogMark?) -> LogDamage? {
        guard let mark, let index = WALIndex(connection), let log = connection.logFile else { return nil }
        let frames = index.frames
        if frames > 0 {
            guard index.salts == mark.salts, frames < mark.frames else { return nil }
        } else if let salts = WALHeader.readSalts(log), salts != mark.salts || index.salts != salts {
            // The second case: another program that has the database open has reset the WAL, which the file shows only after the next
            // commit.
            return nil
        }
        guard let pageBytes = WALHeader.readPageBytes(log, connection.databaseFile),
            WALHeader.hasFrame(log, of: mark.salts, in: Int64(frames)..<Int64(mark.frames), pageBytes: pageBytes)
        else { return nil }
        return LogDamage(frames: frames, mark: mark)
    }

    /// Checks whether the database file was replaced, for example by an older copy, while the WAL was left in place.
    static func findExchange(_ connection: Connection, _ mark: LogMark?, _ witness: PageWitness?) -> LogDamage? {
        guard let mark, let witness, witness.isContradicted(by: connection) else { return nil }
        return LogDamage(frames: WALIndex(connection)?.frames ?? 0, mark: mark, isExchanged: true)
    }

    /// Repairs the WAL before the database is used. If everything up to the mark is in the database, the WAL is discarded, and later
    /// transactions are lost. If a checkpoint was in progress, no repair is possible.
    ///
    /// - Returns: the damage, and a connection that must stay open until the store's own has started to read, because it holds the shared
    ///   WAL index. Nil when there is nothing to repair.
    static func repair(_ location: StoreLocation, _ reservation: ReservationFile?) throws(StoreError) -> (LogDamage, Connection)? {
        guard let mark = try reservation?.readMark() else { return nil }
        let probe = try Connection(location, readOnly: false, userStatementLimit: 0)
        do throws(StoreError) {
            // Otherwise closing it would checkpoint the damaged WAL.
            probe.disableCheckpointOnClose()
            sqlite3_busy_timeout(probe.handle, 5_000)
            // This reads the WAL. The database itself may be unreadable.
            var problem: StoreError?
            do throws(StoreError) { _ = try probe.integer("SELECT count(*) FROM sqlite_schema") } catch { problem = error }
            guard var damage = find(probe, mark) ?? findExchange(probe, mark, reservation?.readWitness()) else {
                if let problem { throw problem }
                // A database was restored together with its WAL. Once that WAL grows, the mark of the previous files must not be applied to
                // it.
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

    /// Discards the WAL and its mark. If this is interrupted after any step, the next opening completes it.
    ///
    /// - Parameter path: the database's path, if it has real files.
    /// - Returns: the path at which the WAL is saved.
    static func discardLog(
        _ probe: Connection, _ mark: LogMark, _ reservation: ReservationFile, of path: String?
    ) throws(StoreError) -> String? {
        let kept = try path.flatMap { path throws(StoreError) in try KeptFiles.keepLog(of: path) }
        // Without its header the WAL counts as damaged, which is harmless once the mark says that it is not needed.
        try reservation.write(LogMark(salts: mark.salts, frames: mark.frames, isWhole: true), durably: true)
        if kept?.isMoved != true { try WALHeader.erase(probe) }
        try reservation.forgetLog()
        return kept?.path
    }

    /// A description of the damage, with the next step for the operator.
    var description: String {
        let place = kept.map { ", which is kept as \($0)" } ?? ""
        if isExchanged {
            return "the database file was replaced and does not match its write-ahead log. It is opened without the log\(place); "
                + "missing data is fetched from the other nodes"
        }
        let what =
            "the write-ahead log is damaged shortly after frame \(frames), and frames up to \(mark.frames) may already be in the database"
        return mark.isWhole
            ? "\(what); opening the database discards the log\(place), and with it the latest writes"
            : "\(what), but not all of them: restore the database from a backup, or move it away and let the node join with an empty one"
    }
}
