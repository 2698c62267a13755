import PatinaCore

/// Clone resolution. After a machine or a database file is copied, two nodes share one actor and use the same version numbers, so sync sees
/// no difference between them. When they meet, each reissues its writes since the copy under new numbers, and the one that started later
/// also takes a new identity.
extension Store {
    /// The delay before a failed clone resolution is retried, for example on a full disk. Rows may differ between nodes until it succeeds.
    public static let partingPause = Duration.seconds(5)

    /// The result of a step of clone resolution.
    package enum CloneResolutionOutcome: Sendable {
        /// The process must restart.
        case identityGivenUp
        /// The changes for the node's copy of the ledger; empty when there was nothing to reissue.
        case renumbered([LedgerChange])
    }

    /// Performs the step that the node has decided on. After an error, the caller retries it after `partingPause`.
    package func resolveClone(_ resolution: CloneResolution) throws(StoreError) -> CloneResolutionOutcome {
        switch resolution.step {
        case .giveUpIdentity:
            try giveUpIdentity(above: resolution.floor)
            return .identityGivenUp
        case .renumber:
            let version = try reissue(above: resolution.floor, copy: resolution.copy)
            if version != nil, catalog.tables.contains(where: { ControlTable.includes($0.name) || BuiltInTableNames.all.contains($0.name) })
            {
                // These tables are reissued in versions of their own.
                let ranges = ledger[actor]?.complete.ranges.filter { $0.upperBound > resolution.floor } ?? []
                return .renumbered(ranges.map { .completed(actor, versions: $0) })
            }
            return .renumbered(version.map { [.completed(actor, versions: $0...$0)] } ?? [])
        }
    }

    /// Whether a restore gave the database an actor ID that existed before.
    package func wasRestoredAsItsActor() throws(StoreError) -> Bool {
        try checkUsable()
        return try Bookkeeping.readMeta(connection, Bookkeeping.restoredKey) != nil
    }

    /// Records that this database must take a new identity when it is next opened.
    ///
    /// - Parameter floor: the actor's versions above this one were written after the copy.
    public func giveUpIdentity(above floor: UInt64) throws(StoreError) {
        try checkUsable()
        // The value comes from a peer, and cannot be trusted.
        let floor = min(floor, Bookkeeping.lastVersion - 1)
        try write { () throws(StoreError) in
            try Bookkeeping.writeMeta(connection, CloneRecord.floorKey, Int64(clamping: floor))
            try Bookkeeping.writeMeta(connection, CloneRecord.leftAtKey, Int64(clamping: life.startedAt))
        }
    }

    /// Reissues what is left of this actor's versions above `floor` as one new version, far above any number that the clone can have used.
    ///
    /// - Parameter copy: the start time of the clone's process. The work is done once for each value, and again for a lower floor, because
    ///   several processes may start in one millisecond. If nil, every call does it.
    /// - Returns: the new version; nil when nothing was left.
    public func reissue(above floor: UInt64, copy: UInt64? = nil) throws(StoreError) -> UInt64? {
        try checkUsable()
        if let copy {
            let key = "\(CloneRecord.copyKeyPrefix)\(copy)"
            if let done = try Bookkeeping.readMeta(connection, key), done <= Int64(clamping: floor) { return nil }
            let version = try reissue(above: floor)
            // This comes last, since without it the next process only repeats the work. The version is committed, so it must be returned
            // even if this fails.
            do throws(StoreError) {
                try write { () throws(StoreError) in try Bookkeeping.writeMeta(connection, key, Int64(clamping: floor)) }
            } catch {
                if error.isFatal { throw error }
            }
            return version
        }
        let floor = min(floor, Bookkeeping.lastVersion - 1)
        try replica.numbers.leap(heard: ledger.head(of: actor), wall: options.wallClock())
        return try reissue(site: replica.ownSite, above: floor)
    }

    /// Reissues the versions of the previous identity, if the database has just taken a new one. Their numbers are then fetched again,
    /// because the clone has used them for other writes.
    func reissuePreviousVersions() throws(StoreError) {
        guard let site = try Bookkeeping.readMeta(connection, CloneRecord.previousSiteKey),
            let floor = try Bookkeeping.readMeta(connection, CloneRecord.previousFloorKey)
        else { return }
        _ = try reissue(site: Int(site), above: UInt64(clamping: floor))
        try write(changesMemory: true) { () throws(StoreError) in
            try VersionReissuer(replica: replica).forgetVersions(of: site, above: floor)
        }
        try reloadMemory()
    }

    private func reissue(site: Int, above floor: UInt64) throws(StoreError) -> UInt64? {
        let rows = try VersionReissuer(replica: replica).listedRows(of: site, above: floor)
        // Receivers recognise the changes to a control table only in a version of their own.
        let control = ControlTable.allCases.compactMap { catalog.table(named: $0.name)?.id }
        let groups = control.map { [$0] } + [try separableBuiltIns(of: site, above: floor)]
        var last: UInt64?
        for group in groups { last = try reissue(rows.filter { group.contains($0.table) }, of: site, above: floor) ?? last }
        return try reissue(rows.filter { !groups.joined().contains($0.table) }, of: site, above: floor) ?? last
    }

    /// The ids of the built-in tables, whose rows must not wait for the application's; none if a transaction has written both.
    private func separableBuiltIns(of site: Int, above floor: UInt64) throws(StoreError) -> [Int64] {
        let ids = BuiltInTableNames.all.compactMap { catalog.table(named: $0)?.id }
        let versions = try connection.prepareUncached("SELECT keys FROM __patina_versions WHERE id BETWEEN ?1 AND ?2")
        try versions.bind(1, Bookkeeping.versionID(site, floor + 1))
        try versions.bind(2, Bookkeeping.versionID(site, Bookkeeping.lastVersion))
        var isMixed = false
        while try versions.step() {
            let tables = (try? KeyList.tables(versions.blob(0), in: catalog)) ?? []
            isMixed = isMixed || tables.contains(where: ids.contains) && !tables.allSatisfy(ids.contains)
        }
        return isMixed ? [] : ids
    }

    private func reissue(_ rows: [(table: Int64, row: ListedRow)], of site: Int, above floor: UInt64) throws(StoreError) -> UInt64? {
        guard !rows.isEmpty else { return nil }
        let version = try write(changesMemory: true) { () throws(StoreError) in
            try VersionReissuer(replica: replica).reissue(rows, of: site, above: floor)
        }
        try reloadMemory()
        return version
    }
}
