import PatinaCore

/// Two databases with one identity: somebody has copied a machine, or a file. Both give out the same version numbers, so that nobody asks
/// the one for what the other has. When they meet, each writes what it wrote since the copy under new numbers, and the one that started
/// later takes a new identity for that.
extension Store {
    /// Until a database that could not part from its copy, for want of room say, is asked again. Meanwhile rows differ between nodes.
    public static let partingPause = Duration.seconds(5)

    /// What has come of a `CloneResolution`.
    package enum Parted: Sendable {
        /// The process has to start anew.
        case identityGivenUp
        /// For the node's copy of the ledger; none when nothing was left to be given a new number.
        case renumbered([LedgerChange])
    }

    /// Does what the node has decided. After an error it is to be asked again, `partingPause` later.
    package func part(_ parting: CloneResolution) throws(StoreError) -> Parted {
        switch parting.step {
        case .giveUpIdentity:
            try giveUpIdentity(above: parting.floor)
            return .identityGivenUp
        case .renumber:
            let version = try reissue(above: parting.floor, copy: parting.copy)
            if version != nil, catalog.hasPauses {
                // There may be a second one.
                let ranges = ledger[actor]?.complete.ranges.filter { $0.upperBound > parting.floor } ?? []
                return .renumbered(ranges.map { .completed(actor, versions: $0) })
            }
            return .renumbered(version.map { [.completed(actor, versions: $0...$0)] } ?? [])
        }
    }

    /// Notes that this database has to take a new identity when it is opened next.
    ///
    /// - Parameter floor: versions of its actor above this one were written since the copy.
    public func giveUpIdentity(above floor: UInt64) throws(StoreError) {
        try checkUsable()
        // It comes from a peer, which may say anything.
        let floor = min(floor, Bookkeeping.lastVersion - 1)
        try write { () throws(StoreError) in
            try Bookkeeping.writeMeta(connection, Twin.floorKey, Int64(clamping: floor))
            try Bookkeeping.writeMeta(connection, Twin.leftAtKey, Int64(clamping: life.startedAt))
        }
    }

    /// Gives what this actor wrote in versions above `floor`, and what still stands of it, a version of its own far above all that
    /// the twin can have used.
    ///
    /// - Parameter copy: when the twin's process was started; done once for each, and again for a lower floor, because several may have
    ///   been started in one millisecond. Nil: done by every call.
    /// - Returns: the version; nil when nothing was left.
    public func reissue(above floor: UInt64, copy: UInt64? = nil) throws(StoreError) -> UInt64? {
        try checkUsable()
        if let copy {
            let key = "\(Twin.copyKeyPrefix)\(copy)"
            if let done = try Bookkeeping.readMeta(connection, key), done <= Int64(clamping: floor) { return nil }
            let version = try reissue(above: floor)
            // Last: without this the next process does it again, which is no harm. The version is there, so it must be told.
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

    /// The same for versions of the former identity, if the database has just taken a new one. They are asked for again: the twin's are
    /// others.
    func reissueFormerVersions() throws(StoreError) {
        guard let site = try Bookkeeping.readMeta(connection, Twin.formerSiteKey),
            let floor = try Bookkeeping.readMeta(connection, Twin.formerFloorKey)
        else { return }
        _ = try reissue(site: Int(site), above: UInt64(clamping: floor))
        try write(changesMemory: true) { () throws(StoreError) in
            try VersionReissuer(replica: replica).forgetVersions(of: site, above: floor)
        }
        try reloadMemory()
    }

    private func reissue(site: Int, above floor: UInt64) throws(StoreError) -> UInt64? {
        let rows = try VersionReissuer(replica: replica).listedRows(of: site, above: floor)
        guard let switches = catalog.table(named: PauseSwitches.table)?.id else { return try reissue(rows, of: site, above: floor) }
        // Pauses are known by having a version to themselves.
        let first = try reissue(rows.filter { $0.table == switches }, of: site, above: floor)
        return try reissue(rows.filter { $0.table != switches }, of: site, above: floor) ?? first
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
