import PatinaCore

/// The rows that are written by versions which the store has seen and not applied: deferred, withheld and refused ones.
///
/// It is kept in memory. After a restart, the deferred versions are read again, and sync offers the others again.
struct PendingRows {
    private struct Writer {
        let version: ActorVersion
        let timestamp: HybridTimestamp
        /// The version is deferred, so it stays until it is applied.
        let isStored: Bool
    }

    private static let unreadLimit: UInt64 = 4_096

    /// The earliest writer of each incarnation of a row. Never iterated in an order that matters.
    private var writers: [UInt64: Writer] = [:]
    /// The `schemaRevision` for which the deferred versions were read.
    private var revision: UInt64?
    /// The versions that may have been deferred since, and are read when they are needed.
    private var unread = VersionSets()
    /// The withheld and refused versions, and those of them whose rows did not fit within `WaitingUpdates.limit`.
    private var unstored = VersionSets()
    private var unlisted = VersionSets()
    /// The rows of some deferred version did not fit.
    private var lacksDeferredRows = false

    var isIncomplete: Bool { lacksDeferredRows || !unlisted.isEmpty }

    /// A hash of a row that stays the same when its table is rebuilt or renamed.
    static func hash(_ key: [UInt8], in table: Table) -> UInt64 {
        mixed(key.withUnsafeBytes { keyHash($0) } ^ UInt64(truncatingIfNeeded: table.id))
    }

    /// Call for each chunk that is buffered while versions are deferred.
    mutating func noteBuffered(_ version: ActorVersion) {
        if revision != nil { unread.insert(IntervalSet(version.version...version.version), of: version.actor) }
        // Reading everything again is no more work than that.
        if unread[version.actor]?.count ?? 0 > Self.unreadLimit { invalidate() }
    }

    mutating func note(_ chunk: Chunk, isStored: Bool = false, _ replica: ReplicaState) {
        if !isStored { unstored.insert(IntervalSet(chunk.id.versions), of: chunk.id.actor) }
        guard writers.count < WaitingUpdates.limit else {
            if isStored { lacksDeferredRows = true } else { unlisted.insert(IntervalSet(chunk.id.versions), of: chunk.id.actor) }
            return
        }
        guard let changeset = try? ChangesetCodec.decode(chunk.body) else { return }
        let writer = Writer(version: ActorVersion(chunk.id.actor, chunk.id.version), timestamp: chunk.timestamp, isStored: isStored)
        let tables = changeset.tables.map { described -> (table: Table, order: KeyOrder?)? in
            guard let table = replica.catalog.table(onWire: described.name) else { return nil }
            do throws(MergeFailure) { return (table, try KeyOrder(of: described, to: table)) } catch { return nil }
        }
        for row in changeset.rows where row.causalLength & 1 == 1 {
            guard let (table, order) = tables[row.table] else { continue }
            let hash = Self.hash((try? order?.reordered(row.key, table)) ?? row.key, in: table) &+ row.causalLength
            if let known = writers[hash], known.timestamp < chunk.timestamp, isPending(known, replica) { continue }
            writers[hash] = writer
        }
    }

    /// When the earliest pending version that writes this incarnation of the row was committed.
    mutating func firstWrite(of row: RowChange, hash: UInt64, _ replica: ReplicaState) throws(StoreError) -> HybridTimestamp? {
        if revision != replica.schemaRevision { try readDeferred(replica) }
        if !unread.isEmpty {
            for (actor, versions) in unread {
                // The last chunk of a version notes it again.
                for version in versions.ranges.joined() where replica.ledger[actor]?.partials[version]?.missing.isEmpty == true {
                    if let site = replica.sites.ordinal(of: actor) { try read(site: site, version: version, replica) }
                }
            }
            unread = VersionSets()
        }
        return writers[hash &+ row.causalLength].flatMap { isPending($0, replica) ? $0.timestamp : nil }
    }

    /// Call before deferred versions are merged that did not fit the schema or the pauses before.
    mutating func invalidate() { (revision, unread) = (nil, VersionSets()) }

    /// Forgets the withheld and refused versions that are offered again, or they would wait for each other. Returns whether there are any.
    mutating func willMerge(_ chunks: [Chunk], _ replica: ReplicaState) -> Bool {
        guard !unstored.isEmpty else { return false }
        var rest = replica.ledger.unapplied(among: unstored)
        let offered = chunks.filter { rest.contains($0.id) }
        for chunk in offered { rest.remove(chunk.id.versions, of: chunk.id.actor) }
        if !rest.covers(unstored) { keep(unstored: rest, replica) }
        return !offered.isEmpty
    }

    /// - Parameter keepsUnstored: withheld and refused versions can still arrive.
    mutating func prune(keepsUnstored: Bool, _ replica: ReplicaState) {
        keep(unstored: keepsUnstored ? replica.ledger.unapplied(among: unstored) : VersionSets(), replica)
    }

    private mutating func keep(unstored kept: VersionSets, _ replica: ReplicaState) {
        let count = writers.count
        writers = writers.filter { _, writer in
            writer.isStored ? isPending(writer, replica) : kept[writer.version.actor]?.contains(writer.version.version) == true
        }
        // A version that is forgotten may have taken the place of a deferred one.
        if writers.count < count, lacksDeferredRows || !kept.covers(unstored) { invalidate() }
        for (actor, versions) in unlisted { unlisted.remove(versions.subtracting(kept[actor] ?? IntervalSet()), of: actor) }
        unstored = kept
    }

    private func isPending(_ writer: Writer, _ replica: ReplicaState) -> Bool {
        !replica.ledger.isComplete(writer.version.actor, writer.version.version)
    }

    private mutating func readDeferred(_ replica: ReplicaState) throws(StoreError) {
        writers = writers.filter { !$0.value.isStored && isPending($0.value, replica) }
        lacksDeferredRows = false
        let deferred = try replica.connection.prepareUncached("SELECT site, version FROM __patina_waiting")
        while try deferred.step() { try read(site: Int(deferred.integer(0)), version: deferred.unsigned(1), replica) }
        (revision, unread) = (replica.schemaRevision, VersionSets())
    }

    /// A version that fits the schema by now is left out, because it is about to be merged.
    private mutating func read(site: Int, version: UInt64, _ replica: ReplicaState) throws(StoreError) {
        let pieces = try Bookkeeping.readBuffered(
            replica.connection, site: site, actor: replica.sites.actors[site], version...version, withBodies: true)
        guard pieces.contains(where: { $0.claimed != nil || !Self.fits($0.chunk, replica.catalog) }) else { return }
        for piece in pieces { note(piece.chunk, isStored: true, replica) }
    }

    private static func fits(_ chunk: Chunk, _ catalog: Catalog) -> Bool {
        var assembled = AssembledVersion()
        do throws(MergeFailure) {
            try assembled.add(try ApplyBatch.decode(chunk), of: chunk.id, catalog: catalog, isWhole: false)
            return true
        } catch {
            return false
        }
    }
}
