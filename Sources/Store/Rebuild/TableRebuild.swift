import PatinaCore

/// Rebuilds a table from one declaration to another through a shadow table (`docs/internals/schema.md`).
///
/// It works inside a transaction that the caller opens. All progress is in the database, so any later value with the same declarations
/// continues the work, also after a crash.
struct TableRebuild {
    private let replica: ReplicaState
    private let plan: RebuildPlan

    private var connection: Connection { replica.connection }
    private var journal: RebuildJournal { RebuildJournal(connection) }
    private var source: String { quoted(plan.table.name) }
    var space: RebuildSpace { RebuildSpace(replica: replica, plan: plan) }

    /// The most rows that one step copies or sorts.
    private static let stepRows = 8_192
    /// A copying step also ends when it has filled this many pages, because a single row may occupy hundreds.
    private static let stepPages: Int64 = 1_024
    /// The rows of a step's first statement, and so the fewest of a step. Each further statement copies twice as many.
    private static let firstPortion = 16
    /// The rows that `tryRows` stores at a time.
    private static let triedPortion = 256
    /// The most entries of the change log that one statement handles.
    private static let loggedPortion: Int64 = 512

    /// - Parameters:
    ///   - from: the declaration in force. The table and the columns that remain must already have the names that `to` gives them.
    ///   - indexName: the name in the database of an index of either declaration.
    init(_ replica: ReplicaState, table: Table, from: DeclaredTable, to: DeclaredTable, indexName: (DeclaredIndex) -> String)
        throws(StoreError)
    {
        self.replica = replica
        // Rows and clocks are found by their identity, and the index of the key is kept.
        let keying: Keying = to.isWithoutRowid ? .packedKey : to.isRowidAlias || to.hasHiddenKey ? .rowidAlias : .rowid
        let keyCollations = [from, to].map { $0.keyColumns.map { folded($0.collation ?? "binary") } }
        guard keying == table.keying, from.primaryKey === to.primaryKey, from.descendingKeys === to.descendingKeys,
            keyCollations[0] === keyCollations[1]
        else { throw .statementRefused(message: "a rebuild cannot change how table \(table.name) stores its primary key", sql: "") }
        let listed = try replica.connection.prepareUncached("SELECT name FROM pragma_index_list(\(quotedText(table.name)), 'main')")
        var existing: BytewiseSet = []
        while try listed.step() { existing.insert(folded(listed.text(0))) }
        plan = RebuildPlan(table: table, from: from, to: to, existingIndexes: existing, indexName: indexName)
    }

    /// Rebuilds the table completely. A row that the new definition rejects is an error.
    ///
    /// - Parameter register: called after the swap. It records the new declaration, and reloads the catalog.
    func run(register: () throws(StoreError) -> Void) throws(StoreError) {
        replica.context.stopCapturing()
        defer { replica.context.setCapturing(true) }
        if try journal.cancel(table: plan.table.id) { replica.schemaWork.mayHaveCleanup = true }
        let record = try begin(isOnline: false)
        var copier = ShadowCopier(replica: replica, plan: plan, record: record, refusesUnfitRows: true)
        if !plan.converted.isEmpty || !plan.dropped.isEmpty { copier.unflushed = UnflushedCells(of: plan.table, replica) }
        try copier.copy(.range(after: nil, through: nil))
        try finish(record, isOnline: false, register)
    }

    /// Throws the error that `run` would for a row that the new definition rejects, and leaves the table as it is.
    ///
    /// Each portion of rows is deleted from the shadow table before the next, so this takes hardly any disk space.
    func tryRows() throws(StoreError) {
        replica.context.stopCapturing()
        defer { replica.context.setCapturing(true) }
        if try journal.cancel(table: plan.table.id) { replica.schemaWork.mayHaveCleanup = true }
        let record = try begin(isOnline: false)
        let copier = ShadowCopier(replica: replica, plan: plan, record: record, refusesUnfitRows: true)
        var cursor: [Value]?
        repeat {
            let end = try row(Self.triedPortion, of: .range(after: cursor, through: nil))
            try copier.insert(.range(after: cursor, through: end))
            try connection.execute("DELETE FROM \(quoted(record.shadow))")
            cursor = end
        } while cursor != nil
        try journal.remove(record, dropsTables: true)
        try replica.reloadCatalog(changed: [])
    }

    /// The identity of the row at a position, counting from 1; nil if there are fewer rows.
    private func row(_ position: Int, of rows: RowSelection) throws(StoreError) -> [Value]? {
        let (list, condition) = (plan.oldIdentity.joined(separator: ", "), rows.condition(on: plan.oldIdentity))
        return try connection.firstRow(
            "SELECT \(list) FROM \(source) WHERE \(condition) ORDER BY \(list) LIMIT 1 OFFSET \(position - 1)", rows)
    }

    /// Starts or continues the rebuild by one short step. A rebuild towards another declaration is abandoned.
    ///
    /// - Returns: true if this step has swapped the tables and called `register`.
    func step(register: () throws(StoreError) -> Void) throws(StoreError) -> Bool {
        replica.context.stopCapturing()
        defer { replica.context.setCapturing(true) }
        guard var record = try journal.record(ofTable: plan.table.id), record.signature === plan.signature else {
            if try journal.cancel(table: plan.table.id) { replica.schemaWork.mayHaveCleanup = true }
            try space.checkCopy()
            try journal.save(try begin(isOnline: true))
            try replica.reloadCatalog(changed: [])
            return false
        }
        // A simulation lowers the size of small tables, and so gets many steps too.
        let rows = min(Self.stepRows, max(Self.firstPortion, replica.options.sharedSchema.smallTableRows))
        switch record.phase {
        case .copying: try copy(&record, rows: rows)
        case .sorting: try sort(&record, rows: rows)
        case .catchingUp:
            if try catchUp(record, rows: rows) {
                try finish(record, isOnline: true, register)
                return true
            }
        }
        try space.checkStep()
        record.seenEntry = try connection.integer("SELECT max(entry) FROM \(quoted(record.log))")
        try journal.save(record)
        return false
    }

    // MARK: Phases

    /// False if SQLite maintains the new indexes from the start. The entries of a WITHOUT ROWID table's indexes end in varying parts of its
    /// key, which `IndexSorter` does not reproduce.
    private var sortsIndexes: Bool {
        plan.table.keying != .packedKey && plan.newIndexes.allSatisfy { $0.declaration.terms.count <= IndexSorter.termLimit }
    }

    private func sorters(_ record: RebuildRecord) -> [IndexSorter] {
        sortsIndexes ? plan.newIndexes.indices.map { IndexSorter(connection, plan, record, place: $0) } : []
    }

    private func begin(isOnline: Bool) throws(StoreError) -> RebuildRecord {
        var record = try journal.add(table: plan.table.id, signature: plan.signature)
        try connection.execute(plan.definition(storing: plan.to, name: record.shadow))
        try connection.execute(plan.auxiliaryDefinition(name: record.rejected, values: plan.commonColumns.count))
        for place in plan.dropped.indices { try connection.execute(plan.auxiliaryDefinition(name: record.archive(place), values: 2)) }
        for place in plan.newIndexes.indices {
            let sorter = IndexSorter(connection, plan, record, place: place)
            if isOnline, sortsIndexes { try sorter.begin() } else { try connection.execute(sorter.indexDefinition) }
        }
        guard isOnline else { return record }
        // VACUUM would renumber the rows of a table without any index.
        try connection.execute("CREATE INDEX \(quoted(record.shadow + "_rowids")) ON \(quoted(record.shadow)) (0) WHERE 0")
        try logChanges(record)
        let (identity, order) = (plan.oldIdentity.joined(separator: ", "), plan.oldIdentity.map { "\($0) DESC" }.joined(separator: ", "))
        record.lastRow = try connection.firstRow(
            "SELECT \(identity) FROM \(source) ORDER BY \(order) LIMIT 1"
        )
        return record
    }

    /// Creates the change log and its triggers. They are stored in the database, so no local write, merge or restart can bypass them.
    private func logChanges(_ record: RebuildRecord) throws(StoreError) {
        let columns = numberedNames("i", plan.oldIdentity.count).joined(separator: ", ")
        try connection.execute("CREATE TABLE \(quoted(record.log)) (entry INTEGER PRIMARY KEY, \(columns))")
        let (old, new) = (
            plan.oldIdentity.map { "OLD.\($0)" }.joined(separator: ", "), plan.oldIdentity.map { "NEW.\($0)" }.joined(separator: ", ")
        )
        let insert = "INSERT INTO \(quoted(record.log)) (\(columns))"
        for event in GuardedEvent.allCases {
            let body =
                switch event {
                case .insert: "\(insert) VALUES (\(new));"
                case .delete: "\(insert) VALUES (\(old));"
                case .update: "\(insert) VALUES (\(old)); \(insert) SELECT \(new) WHERE (\(new)) IS NOT (\(old));"
                }
            try connection.execute(
                "CREATE TRIGGER \(quoted(record.trigger(event))) AFTER \(event.rawValue.uppercased()) ON \(source) BEGIN \(body) END")
        }
    }

    /// The rows of a step that inserts into indexes in random order, where each entry may dirty a page.
    private func unsortedRows(_ rows: Int) -> Int { max(Self.firstPortion, rows / (1 + 8 * plan.newIndexes.count)) }

    private func copy(_ record: inout RebuildRecord, rows: Int) throws(StoreError) {
        let (sorters, start) = (sorters(record), record.cursor)
        let copier = ShadowCopier(replica: replica, plan: plan, record: record, refusesUnfitRows: false)
        var remaining = sorters.isEmpty ? unsortedRows(rows) : max(Self.firstPortion, rows / sorters.count)
        // Each converted value costs a clock lookup and a held value.
        if !plan.converted.isEmpty { remaining = min(remaining, max(Self.firstPortion, rows / (4 * plan.converted.count))) }
        var portion = Self.firstPortion
        let pageLimit = try usedPages() + Self.stepPages
        var isComplete = record.lastRow == nil
        while !isComplete, remaining > 0, try usedPages() < pageLimit {
            portion = min(portion, remaining)
            let end = try row(portion, of: .range(after: record.cursor, through: record.lastRow))
            record.copiedRows += try copier.copy(.range(after: record.cursor, through: end ?? record.lastRow))
            (record.cursor, isComplete) = (end ?? record.lastRow, end == nil)
            remaining -= portion
            portion *= 2
        }
        try checkRejectedRows(record)
        if !sorters.isEmpty {
            let copied = RowSelection.range(after: start, through: record.cursor)
            try postponeUnsortableRows(copied, sorters, record)
            record.runs += 1
            for sorter in sorters { try sorter.addRun(record.runs, of: copied) }
        }
        if isComplete { (record.phase, record.cursor) = (sorters.isEmpty ? .catchingUp : .sorting, nil) }
    }

    /// Moves rows from the shadow table to the change log if an index entry has a NULL or cannot be computed. They are copied again once
    /// SQLite maintains the indexes.
    private func postponeUnsortableRows(_ selection: RowSelection, _ sorters: [IndexSorter], _ record: RebuildRecord) throws(StoreError) {
        let (log, shadow, identity) = (quoted(record.log), quoted(record.shadow), plan.newIdentity)
        let before = try connection.integer("SELECT max(entry) FROM \(log)")
        let insert = "INSERT INTO \(log) (i0) SELECT \(identity[0]) FROM \(shadow) WHERE"
        do throws(StoreError) {
            try connection.execute("\(insert) (\(sorters.map(\.hasNullTerm).joined(separator: " OR "))) AND", selection, on: identity)
        } catch {
            guard error.isRefusedValue else { throw error }
            try connection.execute(insert, selection, on: identity)
        }
        try connection.execute("DELETE FROM \(shadow) WHERE \(identity[0]) IN (SELECT i0 FROM \(log) WHERE entry > \(before))")
    }

    private func sort(_ record: inout RebuildRecord, rows: Int) throws(StoreError) {
        let sorters = sorters(record)
        if record.sortedIndexes < sorters.count {
            record.cursor = try sorters[record.sortedIndexes].merge(after: record.cursor, rows: rows)
            guard record.cursor == nil else { return }
            record.sortedIndexes += 1
            try replica.reloadCatalog(changed: [])
        }
        if record.sortedIndexes >= sorters.count { record.phase = .catchingUp }
    }

    /// Copies changed rows again. Returns true when the log is empty.
    ///
    /// A step handles as many entries as writers have added since the previous one, and some more, so that it gains on any write load.
    private func catchUp(_ record: RebuildRecord, rows: Int) throws(StoreError) -> Bool {
        let log = quoted(record.log)
        let (first, newest) = (
            try connection.integer("SELECT min(entry) FROM \(log)"), try connection.integer("SELECT max(entry) FROM \(log)")
        )
        guard newest > 0 else { return true }
        let last = min(newest, first - 1 + max(0, newest - record.seenEntry) + Int64(unsortedRows(rows / 2)))
        let copier = ShadowCopier(replica: replica, plan: plan, record: record, refusesUnfitRows: false)
        for start in stride(from: first, through: last, by: Int(Self.loggedPortion)) {
            let end = min(last, start + Self.loggedPortion - 1)
            try copier.forget(.logged(in: record.log, through: end))
            try copier.copy(.logged(in: record.log, through: end))
            try connection.execute("DELETE FROM \(log) WHERE entry <= \(end)")
        }
        try checkRejectedRows(record)
        return last == newest
    }

    private func finish(_ record: RebuildRecord, isOnline: Bool, _ register: () throws(StoreError) -> Void) throws(StoreError) {
        try checkRejectedRows(record)
        try ShadowSwap(replica: replica, plan: plan, record: record).run(register: register)
        try journal.remove(record, dropsTables: !isOnline)
        // Dropping tables changes the schema again.
        if !isOnline { try replica.reloadCatalog(changed: []) }
        replica.schemaWork.schemaChanged()
    }

    /// Each rejected row needs a held value, so the rebuild fails as soon as there are too many.
    private func checkRejectedRows(_ record: RebuildRecord) throws(StoreError) {
        let limit = replica.catalog.heldLimit
        guard try connection.integer("SELECT count(*) FROM \(quoted(record.rejected))") > limit else { return }
        throw .tooLarge(
            message:
                "more than \(limit) rows of table \(plan.table.name) do not fit its new definition: change the rows, or revert the change")
    }

    private func usedPages() throws(StoreError) -> Int64 {
        try connection.integer("PRAGMA page_count") - connection.integer("PRAGMA freelist_count")
    }
}
