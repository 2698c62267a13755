import PatinaCore

/// Removes the identity from a backup and assigns one on restore, so that two databases never write as the same actor.
///
/// It changes only the backup, in a transaction. The original's actor stays in the site table like any other, with all its versions.
struct BackupIdentity {
    /// The key in `__patina_meta` that marks a backup. Such a database gets its own actor when it is opened.
    static let copyKey = Bookkeeping.copyKey
    /// The key whose value is not 0 between a restore and the next opening. The next version must then be above every number that the actor
    /// may have used since the backup.
    static let restoredKey = "restored"

    let connection: Connection

    /// The actor and generation of a database; nil for a backup that was never opened.
    static func read(_ connection: Connection) throws(StoreError) -> (actor: ActorID, generation: UInt64)? {
        try checkFormat(connection)
        guard let site = try Bookkeeping.readMeta(connection, "site") else {
            guard try Bookkeeping.readMeta(connection, copyKey) != nil else {
                throw .corrupt(message: "\(connection.name): the database has lost its identity (a row of __patina_meta is missing)")
            }
            return nil
        }
        let sites = SiteTable()
        try sites.reload(connection)
        guard site >= 0, site < Int64(sites.count) else {
            throw .corrupt(message: "\(connection.name): the database's own actor is not among its sites")
        }
        return (sites.actors[Int(site)], UInt64(max(0, try Bookkeeping.readMeta(connection, "generation") ?? 0)))
    }

    private static func checkFormat(_ connection: Connection) throws(StoreError) {
        let origin = try DatabaseOrigin(connection)
        guard origin == .patina else {
            let advice = origin == .corrosion ? ", but a Corrosion database: start an agent on it, or run `patina import corrosion`" : ""
            throw .corrupt(message: "\(connection.name): not a Patina database\(advice)")
        }
        _ = try DatabaseFormat.read(connection)
    }

    /// Removes the identity and the members, since the node that opens the backup has not joined a cluster yet.
    func remove() throws(StoreError) {
        guard try Self.read(connection) != nil else { return }
        try transact { () throws(StoreError) in
            if let site = try Bookkeeping.readMeta(connection, "site") {
                // The stored ranges may lag behind. Those of other actors can still be derived from their version rows.
                let complete = try Bookkeeping.readComplete(connection, site: Int(site))
                for range in complete.ranges { try Bookkeeping.writeRange(connection, site: Int(site), range) }
                try keepSkipped(complete, site: Int(site))
            }
            try connection.execute("DELETE FROM __patina_meta WHERE key IN ('site', '\(Self.restoredKey)')")
            try Bookkeeping.writeMeta(connection, "generation", 0)
            try Bookkeeping.writeMeta(connection, Self.copyKey, 1)
            try MembersTable.empty(connection)
            // Older formats keep the members in `__patina_members`.
            if try DatabaseFormat.read(connection) >= 6 { try connection.execute("DELETE FROM __patina_contacts") }
            try DerivedStamp.remove(connection)
            try ChangeHistory.end(connection)
            try RequestLog.empty(connection)
            try WriteLog.empty(connection)
        }
    }

    /// Records the actor's own gaps as skipped numbers. The backup is opened by another actor, which could not tell them from missing
    /// versions.
    private func keepSkipped(_ complete: IntervalSet, site: Int) throws(StoreError) {
        let sites = SiteTable()
        try sites.reload(connection)
        guard let newest = complete.max, sites.actors.indices.contains(site) else { return }
        let skipped = AbsentVersions.bytes(of: sites.actors[site], complete.gaps(in: 1...newest))
        if !skipped.isEmpty { try AbsentVersions.write(try AbsentVersions.read(connection) + skipped, connection) }
    }

    /// Makes `actor` the identity of a backup.
    /// - Parameter isRestored: the actor may have written versions that the backup lacks.
    func give(_ actor: ActorID, generation: UInt64, isRestored: Bool) throws(StoreError) {
        try transact { () throws(StoreError) in try Self.give(connection, actor, generation: generation, isRestored: isRestored) }
    }

    /// As above, within a transaction. Returns the actor's site.
    @discardableResult
    static func give(
        _ connection: Connection, _ actor: ActorID, generation: UInt64, isRestored: Bool
    ) throws(StoreError) -> Int {
        let sites = SiteTable()
        try sites.reload(connection)
        let site = try sites.makeOrdinal(of: actor, connection)
        try connection.execute("DELETE FROM __patina_meta WHERE key = '\(copyKey)'")
        try Bookkeeping.writeMeta(connection, "site", Int64(site))
        try Bookkeeping.writeMeta(connection, "generation", Int64(clamping: generation))
        if isRestored { try Bookkeeping.writeMeta(connection, restoredKey, 1) }
        return site
    }

    private func transact(_ body: () throws(StoreError) -> Void) throws(StoreError) {
        try connection.execute("BEGIN IMMEDIATE")
        do throws(StoreError) {
            try body()
            try connection.execute("COMMIT")
        } catch {
            connection.rollBack()
            throw error
        }
    }
}
