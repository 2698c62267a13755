import CSQLite
import Glibc
import PatinaCore

/// Records the rows of subscribed tables that the open transaction changes, whether a client, a merge or the store itself wrote them.
///
/// It is exact under rollbacks. A statement that SQLite aborted may leave entries for unchanged rows, which only cost subscribers a check.
final class ChangeRecorder {
    let feed: CommitFeed
    @exclusivity(unchecked) private(set) var changes = CommittedChanges()
    /// The recorded tables, with the indexes of their columns in the preupdate hook.
    private var subscribed: [SubscribedTable] = []
    /// The revision of the feed's table list when the transaction began.
    private var revision = 0
    /// The names of the recorded tables as C strings, in `strcmp` order, each with its index in `subscribed`.
    private var sortedNames: [(name: [CChar], index: Int)] = []
    /// Entries and bytes when savepoint number n was opened.
    private var marks: [Mark] = []
    /// Entries of transactions that made no version.
    private var silent: [Range<Int>] = []
    private var isFull = false
    /// A row's key before an update, followed by its key after it.
    private var key: [UInt8] = []
    /// The tables were not looked up yet, or the schema has changed since.
    private var isStale = true
    /// The database was changed without the hook, so any row may differ.
    var hasForeignChanges = false
    /// The schema has changed since `subscribe`. This is false in a commit that only reports an earlier change, such as one that was rolled
    /// back.
    var isReshaped = false

    struct SubscribedTable {
        var table: CommittedChanges.Table
        var columns: [CaptureColumn]
        /// By column, the value that the table shows for a record that lacks the column.
        var shortRecordValues: [Value]
        /// Its catalog entry when the transaction began; nil if it is not replicated.
        var known: TableDescription?
    }

    struct Mark {
        fileprivate var entries = 0
        fileprivate var bytes = 0
    }

    /// The most bytes of rows that are recorded for one transaction. Beyond that, only the tables are reported.
    static let largestTransaction = 16 << 20
    /// The same limit when a `ChangeHistory` is kept.
    private let largestKept = QueryMemory.largestHistory
    var keepsHistory = false

    init(_ feed: CommitFeed) { self.feed = feed }

    var hasSubscribers: Bool { !subscribed.isEmpty }

    /// Called when a transaction begins. Returns true when the tables must be looked up again with `subscribe`.
    func begin() -> Bool {
        clear()
        return feed.beginWriting() != revision || isStale
    }

    /// Called after a rollback.
    func end() {
        clear()
        feed.endWriting()
    }

    func subscribe(_ tables: [SubscribedTable], revision: Int) {
        self.revision = revision
        (isStale, isReshaped) = (false, false)
        subscribed = tables
        sortedNames = tables.indices.sorted { tables[$0].table.name.utf8.lexicographicallyPrecedes(tables[$1].table.name.utf8) }
            .map { (Array(tables[$0].table.name.utf8CString), $0) }
        changes = CommittedChanges()
        changes.tables = tables.map(\.table)
        clear()
    }

    /// Discards everything that was recorded since the transaction began.
    func clear() {
        marks.removeAll(keepingCapacity: true)
        silent.removeAll(keepingCapacity: true)
        isFull = false
        if changes.isEmpty { return }
        changes.entries = []
        changes.bytes = []
        changes.origins = []
        changes.incomplete = []
    }

    /// The part of the committing transaction that the history stores.
    func kept(_ catalog: Catalog, _ connection: Connection) throws(StoreError) -> CommittedChanges {
        guard isReshaped || hasForeignChanges else { return silent.isEmpty ? changes : changes.without(silent) }
        // The rows were recorded with the tables' old columns, or not at all.
        var kept = CommittedChanges()
        var names = hasForeignChanges ? subscribed.map(\.table.name) : changes.entries.map { changes.tables[$0.table].name }
        if isReshaped { names += try reshapedTables(catalog, connection) }
        kept.incomplete = BytewiseSet(names + changes.incomplete).sorted()
        return kept
    }

    /// Returns the recorded changes of the commit that has just been made.
    func take(changesSchema: Bool) -> CommittedChanges {
        var taken = changes
        end()
        taken.changesSchema = changesSchema
        if isReshaped {
            // The rows were recorded with the tables' old columns.
            taken.entries = []
            taken.bytes = []
            taken.origins = []
            isStale = true
        }
        if hasForeignChanges {
            taken.incomplete = subscribed.map(\.table.name)
            hasForeignChanges = false
        }
        // A client that subscribed to a table during the transaction has missed rows of it.
        if feed.revision != revision {
            let known = subscribed.map(\.table.name)
            taken.incomplete += feed.tables.filter { !known.containsBytewise($0) }
        }
        return taken
    }

    /// Attributes the changes since the last call to a version.
    func endVersion(_ actor: ActorID, _ version: UInt64) {
        let end = changes.entries.count
        guard end > (changes.origins.last?.end ?? 0) else { return }
        changes.origins.append(CommittedChanges.Origin(end: end, actor: actor, version: version))
    }

    /// Excludes the changes since `mark` from the history, which must be the same on all nodes. They produced no version: the rows are
    /// unchanged, or their tables are not replicated.
    func endWithoutVersion(since mark: Mark) {
        if mark.entries < changes.entries.count { silent.append(mark.entries..<changes.entries.count) }
    }

    /// Records no more rows of the open transaction, which is about to change the tables' columns.
    func stopRecording() { isFull = true }

    /// Reports that any row of these tables may have changed.
    func noteIncomplete(tables names: BytewiseSet) {
        for index in subscribed.indices where names.contains(subscribed[index].table.name) { noteIncomplete(index) }
    }

    /// Reports the tables whose definition has changed the values of their rows since the transaction began.
    func noteRedefinedTables(in catalog: Catalog) {
        for (index, each) in subscribed.enumerated() {
            guard let old = each.known, let new = catalog.table(named: old.name) else { continue }
            if !new.description.keepsValues(of: old) { noteIncomplete(index) }
        }
    }

    /// The tables are looked up again with the next transaction.
    func invalidateTables() { isStale = true }

    // MARK: Savepoints

    var mark: Mark { Mark(entries: changes.entries.count, bytes: changes.bytes.count) }

    func rollBack(to mark: Mark) {
        guard mark.entries < changes.entries.count else { return }
        changes.entries.removeSubrange(mark.entries...)
        changes.bytes.removeSubrange(mark.bytes...)
        while let last = changes.origins.last, last.end > mark.entries { changes.origins.removeLast() }
        while let last = silent.last, last.upperBound > mark.entries { silent.removeLast() }
    }

    func savepointOpened(_ number: Int) {
        while marks.count <= number { marks.append(mark) }
        marks[number] = mark
    }

    func rolledBack(to number: Int) { rollBack(to: number < marks.count ? marks[number] : Mark()) }

    // MARK: Rows

    /// Called by SQLite's hook before each row that changes.
    func rowChanges(_ operation: Int32, _ name: UnsafePointer<CChar>, _ values: HookValues) {
        guard !isFull, let index = index(of: name) else { return }
        if operation == SQLITE_UPDATE, changesKey(values, subscribed[index]) {
            // Other nodes see a key change as a delete and an insert, so subscribers do too.
            note(index, values, operation, hasBefore: true, hasAfter: false)
            note(index, values, operation, hasBefore: false, hasAfter: true)
        } else {
            note(index, values, operation, hasBefore: operation != SQLITE_INSERT, hasAfter: operation != SQLITE_DELETE)
        }
    }

    private func changesKey(_ values: HookValues, _ subscribed: SubscribedTable) -> Bool {
        key.removeAll(keepingCapacity: true)
        for place in subscribed.table.key {
            let column = subscribed.columns[place]
            values.oldKey(column.hook).normalized(column.affinity).append(to: &key)
        }
        let end = key.count
        for place in subscribed.table.key {
            let column = subscribed.columns[place]
            values.updated(column.hook).normalized(column.affinity).append(to: &key)
        }
        return !key[..<end].elementsEqual(key[end...])
    }

    private func note(_ index: Int, _ values: HookValues, _ operation: Int32, hasBefore: Bool, hasAfter: Bool) {
        guard !isFull else { return }
        let subscribed = subscribed[index]
        changes.entries.append(
            CommittedChanges.Entry(table: index, hasBefore: hasBefore, hasAfter: hasAfter, start: changes.bytes.count))
        if hasBefore {
            for (place, column) in subscribed.columns.enumerated() {
                var value = values.oldKey(column.hook)
                if column.hasDefault, case .null = value, values.isMissingFromOld(column.hook) {
                    ValueCodec.append(subscribed.shortRecordValues[place], to: &changes.bytes)
                    continue
                }
                if column.hook.oldReadsAsReal, case .real(let number) = value, number == number.rounded() {
                    // The value may be an integer that the hook shows as REAL. A large one has lost precision. In a column without
                    // affinity, an unchanged REAL cannot be distinguished from an integer that becomes that REAL.
                    if number.magnitude >= 0x1p53 || column.affinity == .blob && hasAfter && value.isEqual(values.updated(column.hook)) {
                        noteIncomplete(index)
                    } else if column.affinity != .blob {
                        value = .integer(Int64(number))
                    }
                }
                value.normalized(column.affinity).append(to: &changes.bytes)
            }
        }
        if hasAfter {
            for (place, column) in subscribed.columns.enumerated() {
                let value = operation == SQLITE_INSERT ? values.inserted(column.hook) : values.updated(column.hook)
                if column.hasDefault, case .null = value, operation == SQLITE_INSERT, values.isMissingFromInserted(column.hook) {
                    ValueCodec.append(subscribed.shortRecordValues[place], to: &changes.bytes)
                    continue
                }
                value.normalized(column.affinity).append(to: &changes.bytes)
            }
        }
        guard changes.bytes.count > (keepsHistory ? largestKept : Self.largestTransaction) else { return }
        isFull = true
        changes.incomplete = self.subscribed.map(\.table.name)
        changes.entries = []
        changes.bytes = []
        changes.origins = []
        marks = []
        silent = []
    }

    private func noteIncomplete(_ index: Int) {
        let name = subscribed[index].table.name
        if !changes.incomplete.containsBytewise(name) { changes.incomplete.append(name) }
    }

    /// The address of a name does not identify a table. SQLite may reload its schema within a transaction, and then reuses the memory.
    private func index(of name: UnsafePointer<CChar>) -> Int? {
        var (low, high) = (0, sortedNames.count)
        while low < high {
            let middle = (low + high) / 2
            let order = strcmp(sortedNames[middle].name, name)
            if order == 0 { return sortedNames[middle].index }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return nil
    }
}
