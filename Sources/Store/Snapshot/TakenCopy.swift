import PatinaCore

/// A copy while it comes. The rows of its large tables go to `StagedTable`s, a short transaction at a time, so that the link does not rest
/// while they are written and local transactions wait for neither. All other blocks wait in a spool for the transaction that installs it.
final class TakenCopy {
    /// Bytes that have come.
    private(set) var count: UInt64 = 0
    private(set) var head: CopyHead?
    /// The blocks behind the head that are not staged.
    let spool: CopySpool
    var staged: [StagedTable] { stages.values }
    /// How the names of those begin, and of no others.
    private(set) var prefix: String?

    private let location: StoreLocation
    private var blocks = CopySpool.Decoder()
    /// Blocks of rows of the table at this place in the head: less than `StoreScale.copyStepBytes`.
    private var waiting: (table: Int, blocks: [[UInt8]], bytes: Int) = (0, [], 0)
    /// By places in the head.
    private var stages = SortedDictionary<Int, StagedTable>()
    /// The last table that could not be staged, or not any further.
    private var unstaged: Int?
    /// `CopyInstaller.sites`, once they are committed.
    private var sites: [Int]?
    /// With which all stages were last seen to fit.
    private var schemaVersion: Int64?

    /// Steps that must fit on the disk for one to be taken: to clear staged rows away takes room, too.
    private static let spareSteps = 8

    init(beside location: StoreLocation) {
        self.location = location
        spool = CopySpool(beside: location)
    }

    /// Takes the next bytes. After an error the copy is of no more use.
    func append(_ bytes: [UInt8], to target: SnapshotTransaction) throws(StoreError) {
        count += UInt64(bytes.count)
        if schemaVersion != target.replica.catalog.schemaVersion {
            // Or the rest would come in vain.
            for stage in staged { try stage.checkFit(target.replica.catalog, target.replica.connection) }
            schemaVersion = target.replica.catalog.schemaVersion
        }
        for (kind, block) in try blocks.take(bytes) {
            guard let head else {
                guard kind == .head else { throw .damagedCopy("it has no head") }
                do throws(MalformedInput) { head = try CopyHead(block: block) } catch { throw .damagedCopy(error.reason) }
                continue
            }
            let table = kind == .rows ? try head.table(of: block).place : nil
            if table != waiting.table { try putAwayRows(head, target) }
            guard let table else {
                try spool.append(block: block)
                continue
            }
            waiting = (table, waiting.blocks + [block], waiting.bytes + block.count)
            if waiting.bytes >= target.replica.options.scale.copyStepBytes { try putAwayRows(head, target) }
        }
    }

    private func putAwayRows(_ head: CopyHead, _ target: SnapshotTransaction) throws(StoreError) {
        defer { (waiting.blocks, waiting.bytes) = ([], 0) }
        let isLarge = stages[waiting.table] != nil || waiting.bytes >= target.replica.options.scale.copyStepBytes
        if isLarge, unstaged != waiting.table, !waiting.blocks.isEmpty {
            do throws(StoreError) { return try stageRows(head, target) } catch {
                // Another program may keep the lock for long: the link is not to wait for it again and again.
                guard error == StagedTable.impossible || error.isLocked else { throw error }
                unstaged = waiting.table
            }
        }
        for block in waiting.blocks { try spool.append(block: block) }
    }

    private func stageRows(_ head: CopyHead, _ target: SnapshotTransaction) throws(StoreError) {
        guard SpoolBytes.room(beside: location) >= Self.spareSteps * target.replica.options.scale.copyStepBytes else {
            throw .noCopy("the disk is nearly full")
        }
        let (connection, known) = (target.replica.connection, stages[waiting.table])
        let (stage, prefix, sites) = try target.writeCopy(head) { () throws(StoreError) -> (StagedTable, String, [Int]) in
            var installer = try CopyInstaller(head, spool, sites: self.sites, into: target.replica)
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
