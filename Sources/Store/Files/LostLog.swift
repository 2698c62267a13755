import PatinaCore

/// Detects that the WAL was deleted, or not moved with its database, after the process was killed. The latest writes were only in that WAL.
enum LostLog {
    /// Returns a warning if the database's generation is behind the reservation's. Each opening raises it in the reservation first, and
    /// then in the database.
    ///
    /// - Parameters:
    ///   - generation: the database's generation; nil when the database is new.
    ///   - found: the reservation from before this opening.
    static func find(
        _ connection: Connection, _ actor: ActorID, generation: Int64?, isRestored: Bool, _ found: VersionReservation?
    ) -> String? {
        guard let found, !isRestored else { return nil }
        guard let generation else {
            return
                "\(connection.name) is new, but the reservation file beside it belongs to actor \(found.actor): unless the "
                + "database was removed on purpose, its write-ahead log was deleted or not moved with it, and the data in that "
                + "log is lost"
        }
        guard found.actor == actor, found.generation > UInt64(generation) else { return nil }
        return
            "\(connection.name) is older than the last start: that start was interrupted, the write-ahead log was deleted or "
            + "not moved with the database, or an old copy was restored. Missing data is fetched from other nodes if they have it"
    }
}
