import PatinaCore

/// Converts a private working copy of a Corrosion database to Patina's format. The rows are not moved; only the metadata is replaced.
struct CorrosionConversion {
    /// The path of the working copy.
    let path: String
    let survey: CorrosionSurvey
    let progress: ImportProgress

    /// The page cache size for the working copy.
    private static let cacheKiB = 32 << 10

    /// Leaves a single file without a WAL, whose metadata says that it has never been opened.
    func run() throws(StoreError) {
        var options = StoreOptions()
        (options.identity, options.cacheKiB) = (survey.actor, Self.cacheKiB)
        (options.takesOverCorrosion, options.reservesVersions) = (false, false)
        let store = try Store(.file(path), options: options)
        defer { store.close() }
        let hasBuffered = try store.sparingMemory { () throws(StoreError) in
            try change(store) { () throws(StoreError) in try convertClocks(store) }
        }
        try store.reloadMemory()
        if hasBuffered {
            var buffered = BufferedImport(store.replica) { (chunks) throws(StoreError) in
                _ = try store.apply(VersionGroup(chunks: chunks, empties: []))
            }
            try buffered.run(progress)
            try store.writePostponedRanges()
        }
        try change(store) { () throws(StoreError) in
            try store.connection.dropAll(where: CorrosionTables.condition)
            // Forgets the working copy's location, so that the database is not mistaken for a clone at its final path.
            try store.connection.execute("DELETE FROM __patina_meta WHERE key IN ('\(CloneRecord.homeKey)', '\(CloneRecord.homeFloorKey)')")
            try Bookkeeping.writeMeta(store.connection, "generation", 0)
            if survey.isUnclean, survey.actor != nil { try Bookkeeping.writeMeta(store.connection, Bookkeeping.restoredKey, 1) }
        }
        store.close()
        progress.report("releasing free pages")
        let file = try Connection.beside(.file(path))
        defer { file.close() }
        try file.execute("PRAGMA incremental_vacuum")
        try file.execute("PRAGMA journal_mode = DELETE")
    }

    /// Runs a transaction that changes the schema without creating a version.
    private func change<Result>(_ store: Store, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        try store.write(changesMemory: true) { () throws(StoreError) in
            store.context.setCapturing(false)
            try ExactValues.unwatch(store.connection)
            let result = try body()
            try store.replica.reloadCatalog()
            store.context.setCapturing(true)
            return result
        }
    }

    /// Converts the clocks and drops Corrosion's tables, except those of buffered changes. Returns whether there are such changes.
    private func convertClocks(_ store: Store) throws(StoreError) -> Bool {
        let connection = store.connection
        // The layout is read again, because Corrosion may have written since the survey.
        let layout = try CorrosionLayout(connection, name: survey.path)
        let bookkeeping = try CorrosionBookkeeping(layout, own: store.actor)
        for writer in bookkeeping.actors { _ = try store.replica.sites.makeOrdinal(of: writer, connection) }
        try connection.guardingLater { () throws(StoreError) in
            for table in layout.tables { try SchemaEditor(store.replica).makeReplicated(table.shape) }
        }
        try store.replica.reloadCatalog()
        var versions = try ImportedVersions(store.replica, complete: bookkeeping.complete)
        for source in layout.tables {
            guard let table = store.catalog.table(named: source.shape.name) else {
                preconditionFailure("the table was just made replicated")
            }
            progress.begin("importing table \(table.name)")
            let counts = try CorrosionRows(layout: layout, table: source, sites: bookkeeping.sites).read { (row) throws(StoreError) in
                progress.advance()
                try versions.add(row, to: table)
            }
            if counts.deletionsWithoutKey > 0 { try Bookkeeping.writeMeta(connection, HashedKey.metaKey, 1) }
        }
        try versions.finish(isUnclean: survey.isUnclean && survey.actor != nil, progress)
        for (site, complete) in versions.complete.enumerated() {
            for range in complete.ranges { try Bookkeeping.writeRange(connection, site: site, range) }
        }
        let head = versions.complete[store.replica.ownSite].max ?? 0
        try Bookkeeping.writeMeta(connection, "folded", Bookkeeping.versionID(store.replica.ownSite, head))
        try Bookkeeping.writeMembers(connection, bookkeeping.members, over: nil)
        if let cluster = bookkeeping.clusterID { try Bookkeeping.writeMeta(connection, ClusterChoice.key, Int64(cluster)) }
        let hasBuffered = try layout.has("__corro_buffered_changes") && bookkeeping.partialVersions > 0
        let kept = BufferedImport.tables.map(quotedText).joined(separator: ", ")
        try connection.dropAll(where: "(\(CorrosionTables.condition)) AND tbl_name NOT IN (\(kept))")
        return hasBuffered
    }
}
