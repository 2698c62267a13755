import CSQLite
import Glibc
import PatinaCore

/// Keeps an online rebuild from filling the disk, which would stop all writes.
struct RebuildSpace {
    let replica: ReplicaState
    let plan: RebuildPlan

    /// The most rows that are measured, because writes wait meanwhile. The size of a larger table is therefore underestimated.
    private static let measuredRows = 100_000
    /// A value whose text is at most this long may be a number, which is stored in fewer bytes.
    private static let numberLength: Int64 = 24

    private var connection: Connection { replica.connection }

    /// Throws if the copy of the table and its new indexes cannot fit.
    func checkCopy() throws(StoreError) {
        // An index is first written as sorted runs, except in a table without rowids.
        let indexCopies = plan.table.keying == .packedKey ? 1 : 2
        let copies = 1 + indexCopies * plan.newIndexes.count
        guard let room = try room(), room < Int64(copies) * (try pages("page_count")) else { return }
        let indexed = plan.newIndexes.filter { $0.declaration.predicate == nil }.flatMap { $0.declaration.terms.compactMap(\.column) }
        let columns = plan.to.keyColumns + plan.commonColumns
        guard !columns.isEmpty else { return }
        let weights = columns.map { column in Int64(1 + indexCopies * indexed.count { $0 === column.id }) }
        let sizes = columns.map { "length(CAST(\(quoted($0.name)) AS BLOB))" }.joined(separator: ", ")
        let rows = try connection.prepareUncached("SELECT \(sizes) FROM \(quoted(plan.table.name)) LIMIT \(Self.measuredRows)")
        var needed: Int64 = 0
        while try rows.step() {
            for (place, weight) in weights.enumerated() {
                let size = rows.integer(Int32(place))
                needed += weight * (size > Self.numberLength ? size : 1)
            }
            if needed > room { throw lack }
        }
    }

    /// Throws if what the open transaction has written reaches into the reserve.
    func checkStep() throws(StoreError) {
        if let room = try room(), room < 0 { throw lack }
    }

    /// The bytes that the rebuild may still take; nil if the database is no file on a real disk.
    private func room() throws(StoreError) -> Int64? {
        var file = stat()
        guard !replica.options.simulated, let path = sqlite3_db_filename(connection.handle, "main"), stat(path, &file) == 0 else {
            return nil
        }
        let free = Int64(clamping: FileOperations.freeSpace(beside: .file(String(cString: path))))
        // New pages that are only in the WAL take their space again at the next checkpoint.
        let owed = max(0, try pages("page_count") - Int64(file.st_size))
        return free - owed - replica.options.sharedSchema.rebuildReserve + (try pages("freelist_count"))
    }

    /// In bytes.
    private func pages(_ pragma: String) throws(StoreError) -> Int64 {
        try connection.integer("PRAGMA \(pragma)") * connection.integer("PRAGMA page_size")
    }

    /// It is not SQLite's error for a full disk, which would mean that the database cannot be written.
    private var lack: StoreError {
        StoreError(
            StoreErrorDetail(.notPossibleNow, table: plan.table.name),
            "the disk is too full to rebuild table \(plan.table.name), which needs space for a copy and for new indexes: free up space"
        )
    }
}
