import PatinaCore

/// A snapshot that is being received. The rows of large tables go to `StagedTable`s in short transactions, so the transfer continues
/// meanwhile and local writes are not blocked for long. All other blocks are spooled until the installing transaction.
final class IncomingSnapshot {
    /// The number of bytes received.
    private(set) var count: UInt64 = 0
    private(set) var head: SnapshotManifest?
    /// The blocks after the manifest that are not staged.
    let spool: SnapshotSpool
    var staged: [StagedTable] { stages.values }
    /// The name prefix that only this snapshot's staging tables have.
    private(set) var prefix: String?

    private let location: StoreLocation
    private var blocks = SnapshotSpool.Decoder()
    /// Buffered row blocks of one table, identified by its position in the manifest. They stay below `StoreScale.snapshotStepBytes`.
    private var waiting: (table: Int, blocks: [[UInt8]], bytes: Int) = (0, [], 0)
    /// The staging tables, by position in the manifest.
    private var stages = SortedDictionary<Int, StagedTable>()
    /// The last table for which staging failed.
    private var unstaged: Int?
    /// `SnapshotInstaller.sites`, once they are committed.
    private var sites: [Int]?
    /// The schema version against which the staging tables were last checked.
    private var schemaVersion: Int64?

    /// A step is taken only if this many would fit on the disk, because deleting staged rows needs space too.
    private static let spareSteps = 8

    init(beside location: StoreLocation) {
        self.location = location
        spool = SnapshotSpool(beside: location)
    }

    /// Receives the next bytes. After an error, the snapshot must be abandoned.
    ///
    /// - Parameter prepare: called when the manifest has arrived, before any row is written.
    func append(
        _ bytes: [UInt8], to target: SnapshotTransaction, prepare: (SnapshotManifest) throws(StoreError) -> Void
    ) throws(StoreError) {
        count += UInt64(bytes.count)
        if schemaVersion != target.replica.catalog.schemaVersion {
            // Fail early rather than receive the rest in vain.
            for stage in staged { try stage.checkFit(target.replica.catalog, target.replica.connection) }
            schemaVersion = target.replica.catalog.schemaVersion
        }
        for (kind, block) in try blocks.take(bytes) {
            guard let head else {
                guard kind == .head else { throw .damagedSnapshot("it has no manifest") }
                do throws(MalformedInput) { head = try SnapshotManifest(block: block) } catch { throw .damagedSnapshot(error.reason) }
                if let head = self.head { try prepare(head) }
                continue
            }
            let table = kind == .rows ? try head.table(of: block).place : nil
            if table != waiting.table { try storeBufferedRows(head, target) }
            guard let table else {
                try spool.append(block: block)
                continue
            }
            waiting = (table, waiting.blocks + [block], waiting.bytes + block.count)
            if waiting.bytes >= target.replica.options.scale.snapshotStepBytes { try storeBufferedRows(head, target) }
        }
    }

    private func storeBufferedRows(_ head: SnapshotManifest, _ target: SnapshotTransaction) throws(StoreError) {
        defer { (waiting.blocks, waiting.bytes) = ([], 0) }
        let isLarge = stages[waiting.table] != nil || waiting.bytes >= target.replica.options.scale.snapshotStepBytes
        if isLarge, unstaged != waiting.table, !waiting.blocks.isEmpty {
            do throws(StoreError) { return try stageRows(head, target) } catch {
                // Another program may hold the lock for long, and the transfer should not wait for it repeatedly.
                guard error == StagedTable.impossible || error.isLocked else { throw error }
                unstaged = waiting.table
            }
        }
        for block in waiting.blocks { try spool.append(block: block) }
    }

    private func stageRows(_ head: SnapshotManifest, _ target: SnapshotTransaction) throws(StoreError) {
        guard FileOperations.freeSpace(beside: location) >= Self.spareSteps * target.replica.options.scale.snapshotStepBytes else {
            throw .snapshotRefused("the disk is nearly full")
        }
        let (connection, known) = (target.replica.connection, stages[waiting.table])
        let (stage, prefix, sites) = try target.writeSnapshot(head) { () throws(StoreError) -> (StagedTable, String, [Int]) in
            var installer = try SnapshotInstaller(head, spool, sites: self.sites, into: target.replica)
            let prefix =
                if let given = self.prefix { given } else {
                    "\(Table.stagedPrefix)\(try SchemaEditor(target.replica).nextCleanupNumber())_"
                }
            let table = installer.table(at: waiting.table)
            var stage = if let known { known } else { try StagedTable(named: "\(prefix)\(waiting.table)", for: table, connection) }
            if known == nil { try target.replica.reloadCatalog() } else { try stage.checkFit(target.replica.catalog, connection) }
            try installer.write(rows: waiting.blocks, to: stage)
            try stage.countStep(connection)
            return (stage, prefix, installer.sites)
        }
        (stages[waiting.table], self.prefix, self.sites) = (stage, prefix, sites)
    }
}
