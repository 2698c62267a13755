import PatinaCore

/// A write-ahead log that was deleted or left behind after its process had been killed: what was written last was in it alone.
enum LostLog {
    /// What speaks for one: each opening raises the generation in the reservation first, and then in the database.
    ///
    /// - Parameters:
    ///   - generation: of the database; nil when it is new.
    ///   - found: what was reserved before this opening.
    static func find(
        _ connection: Connection, _ actor: ActorID, generation: Int64?, isRestored: Bool, _ found: VersionReservation?
    ) -> String? {
        guard let found, !isRestored else { return nil }
        guard let generation else {
            return
                "\(connection.name) is new, although numbers of the actor \(found.actor) were given out beside it: if nobody removed the "
                + "database to begin anew, its write-ahead log was deleted, or left behind, with all that was in it"
        }
        guard found.actor == actor, found.generation > UInt64(generation) else { return nil }
        return
            "\(connection.name) is of an earlier time than the last start: that was broken off, or the write-ahead log was deleted or left "
            + "behind, or an old copy was put there. What is missing comes back from other nodes, as far as they have it"
    }
}
