import PatinaCore

/// How a table's clock records find their rows.
enum Keying: Int, Hashable {
    /// The primary key is the rowid: it cannot be renumbered.
    case rowidAlias
    /// By rowid. Each record carries a hash of the key, because a dump and restore renumbers rowids.
    case rowid
    /// By packed primary key: a WITHOUT ROWID table.
    case packedKey
}

/// The indexes by which SQLite's preupdate functions address a column. Virtual generated columns shift them, differently for each kind of
/// value. A negative index marks a column that these functions do not expose.
struct HookIndexes: Hashable {
    /// For an INTEGER PRIMARY KEY, which the hook receives as the rowid.
    static let rowid = HookIndexes(old: rowidIndex, inserted: rowidIndex, updated: rowidIndex, oldReadsAsReal: false)
    /// For the one column for which the hook returns the rowid. Triggers supply its values (`ExactValues`).
    static let hidden = HookIndexes(old: hiddenIndex, inserted: hiddenIndex, updated: hiddenIndex, oldReadsAsReal: false)
    static let rowidIndex: Int32 = -1
    static let hiddenIndex: Int32 = -2

    /// Values before an update or a delete.
    var old: Int32
    /// Values after an insert.
    var inserted: Int32
    /// Values after an update.
    var updated: Int32
    /// SQLite applies the affinity of another column, a REAL one, to the old value: whole numbers arrive as REAL.
    var oldReadsAsReal: Bool

    var isHidden: Bool { old == Self.hiddenIndex }
}

/// The properties of a column that change capture needs. It is small and flat, because it is read for every value of every row.
struct CaptureColumn {
    let hook: HookIndexes
    let affinity: Affinity
    /// A record that lacks the column does not read as NULL (`Column.shortRecordValue`).
    let hasDefault: Bool
}

/// A column of the primary key.
struct KeyColumn {
    let name: String
    let wireID: String
    let hook: HookIndexes
    let affinity: Affinity
}

/// A replicated column outside the primary key. In memory, its number is its position among such columns. On disk, it has a number that is
/// never reused (`Table.recordNumbers`).
struct Column {
    let name: String
    /// What peers call the column: the id of its declaration, or else its name.
    let wireID: String
    let hook: HookIndexes
    let affinity: Affinity
    /// The value of rows in which the column was never written; nil for NULL.
    let defaultValue: Value?
    /// The declared default is not constant, such as a time or a random number. `TableStatements.insert` therefore writes `defaultValue` or
    /// NULL explicitly when it has no value for the column.
    var writesDefault = false
    /// What the table shows for a record that was stored before the column was added.
    var shortRecordValue = Value.null
}

/// Everything in the database from which a table's description is computed.
struct TableSource: Equatable {
    /// As in `sqlite_schema`; nil if the table is missing.
    @Bytewise var name: String?
    @Bytewise var sql: String?
    var declaration: [UInt8]?
    /// See `SchemaBookkeeping.readColumns`.
    @Bytewise var columns: [String?]
}

/// A replicated table on one connection: its description, its runtime flags and its compiled statements.
final class Table {
    /// What is known about the description. That never changes, so none of this has to be invalidated.
    struct Derived {
        var source: TableSource?
        /// The last declaration that was found equal to its own.
        fileprivate var match: TableDeclaration?
        fileprivate var outlineHash: Fingerprint?
    }

    let description: TableDescription
    /// The table's index in `Catalog.tables`; negative if it is not among them.
    @exclusivity(unchecked) var place = -1
    /// False as long as no row of this table was ever deleted: an insert then need not look for a tombstone.
    var mayHaveTombstones: Bool
    /// False as long as the table shows everything as it was written (`HeldCells`).
    var mayHaveHeld = false
    /// Remote changes are deferred (`PauseState`). Every merge path has to check this.
    var isPaused = false
    /// The latest write wins: every cell that a local statement assigns gets a `WriteStamp`, even if its value stays the same.
    @exclusivity(unchecked) var isStamped = false
    /// Nil when tombstones are kept forever, and on reading connections.
    ///
    /// With a retention, every insertion leaves a sentinel. Otherwise no trace of the insertion would remain once all columns are
    /// overwritten. A node that missed it would then receive updates of an unknown row, and could not tell them from updates of a deleted
    /// one.
    var retention: TableRetention?
    /// The summary of the collected tombstones; nil until it is read.
    var collected: CollectedTombstones?
    /// The statements of the writing connection; readers make their own.
    let statements: TableStatements
    var derived = Derived()

    init(_ description: TableDescription, mayHaveTombstones: Bool, connection: Connection) {
        self.description = description
        self.mayHaveTombstones = mayHaveTombstones
        statements = TableStatements(connection: connection, sql: description.sql)
    }

    /// The same table in a later catalog.
    convenience init(like other: Table, mayHaveTombstones: Bool, connection: Connection) {
        self.init(other.description, mayHaveTombstones: mayHaveTombstones, connection: connection)
        derived = other.derived
    }

    /// Whether exactly this declaration is in force. Asking again takes constant time.
    func matches(_ declared: TableDeclaration) -> Bool {
        if derived.match !== declared, declaration == declared.table { derived.match = declared }
        return derived.match === declared
    }

    /// That of its declaration.
    var outlineHash: Fingerprint? {
        if derived.outlineHash == nil { derived.outlineHash = declaration?.outlineHash }
        return derived.outlineHash
    }

    // Shortcuts into the description. Each compiles to one load.
    var id: Int64 { description.id }
    var name: String { description.name }
    var wireID: String { description.wireID }
    var declaration: DeclaredTable? { description.declaration }
    var keying: Keying { description.keying }
    var keyColumns: [KeyColumn] { description.keyColumns }
    var columns: [Column] { description.columns }
    var keyCapture: [CaptureColumn] { description.keyCapture }
    var capture: [CaptureColumn] { description.capture }
    var wireName: [UInt8] { description.wireName }
    var wireColumns: [[UInt8]] { description.wireColumns }
    var allWireColumns: [UInt8] { description.allWireColumns }
    var wireKey: [UInt8] { description.wireKey }
    var wireKeyField: [UInt8] { description.wireKeyField }
    var columnOrder: [Int] { description.columnOrder }
    var columnNumbers: NameIndex { description.columnNumbers }
    var wireColumnNumbers: NameIndex { description.wireColumnNumbers }
    var recordNumbers: [Int]? { description.recordNumbers }
    var columnsByRecordNumber: [Int] { description.columnsByRecordNumber }
    var rowidName: String { description.rowidName }

    /// Every local insertion leaves a sentinel that updates do not replace. Under a shared schema, it keeps the row in one version on all
    /// nodes after the columns of all its cells were dropped.
    var marksInsertions: Bool { retention != nil || description.declaration != nil }

    /// True for a table that DDL created, so that every row's insertion has a sentinel. What stands in for it until it arrives is then
    /// derived, and is never served. Only the ids that DDL makes have an `@` that the name lacks.
    var hasOnlyMarkedRows: Bool { declaration.map { $0.id.utf8.contains(0x40) && !$0.name.utf8.contains(0x40) } ?? false }

    /// Converts a clock to the column numbers of stored records, which stay the same when columns are dropped.
    func recorded(_ clock: RowClock) -> RowClock {
        guard let recordNumbers else { return clock }
        var result = clock
        for index in result.cells.indices { result.cells[index].column = recordNumbers[result.cells[index].column] }
        result.cells.sort { $0.column < $1.column }
        return result
    }

    /// Converts a stored clock to the current column numbers, without the cells of dropped columns. If nothing else shows that the row
    /// exists, one of those cells becomes its sentinel.
    func current(_ recorded: RowClock) -> RowClock {
        guard recordNumbers != nil else { return recorded }
        var result = recorded
        result.cells.removeAll { columnsByRecordNumber[$0.column] < 0 }
        if result.cells.isEmpty, result.sentinel == nil,
            let first = recorded.cells.min(by: { ($0.version, $0.sequence, $0.site) < ($1.version, $1.sequence, $1.site) })
        {
            result.sentinel = SentinelClock(
                site: first.site, version: first.version, sequence: first.sequence, isDerived: hasOnlyMarkedRows)
        }
        for index in result.cells.indices { result.cells[index].column = columnsByRecordNumber[result.cells[index].column] }
        result.cells.sort { $0.column < $1.column }
        return result
    }

    var clockTable: String { Self.clockTable(of: name) }
    var tombstoneTable: String { Self.tombstoneTable(of: name) }

    static let reservedInfix = ReservedNames.infix
    static func clockTable(of name: String) -> String { name + "__patina_clock" }
    static func tombstoneTable(of name: String) -> String { name + "__patina_tombstone" }
    static let guardInfix = "__patina_guard"

    static func clockDefinition(of name: String, _ keying: Keying) -> String {
        let key = keying == .packedKey ? "BLOB NOT NULL" : "INTEGER"
        let options = keying == .packedKey ? " WITHOUT ROWID" : ""
        return "CREATE TABLE \(quoted(clockTable(of: name))) (key \(key) PRIMARY KEY, clock BLOB NOT NULL)\(options)"
    }

    static func tombstoneDefinition(of name: String) -> String {
        """
        CREATE TABLE \(quoted(tombstoneTable(of: name))) (key BLOB NOT NULL PRIMARY KEY, length INTEGER NOT NULL,
            site INTEGER NOT NULL, version INTEGER NOT NULL, sequence INTEGER NOT NULL) WITHOUT ROWID
        """
    }

    /// The name prefix of the dropped tables of a shared schema, which stay replicated until their retention expires.
    static let hiddenPrefix = reservedInfix + "_hidden_"

    /// True for the name of a replicated table that clients do not see.
    static func isInternal(_ name: String) -> Bool { ControlTable.includes(name) || name.hasPrefix(hiddenPrefix) }

    /// The name prefix of discarded tables, which `SchemaCleanup` removes.
    static let discardedPrefix = reservedInfix + "_discarded_"

    /// The same for the staging tables of a snapshot.
    static let stagedPrefix = discardedPrefix + "copy_"

    /// The same for the tables and triggers of a table rebuild.
    static let rebuildPrefix = discardedPrefix + "rebuild_"

    /// Appended to a table's name, it names cr-sqlite's table of primary keys.
    static let keyTableSuffix = "__crsql_pks"
}

extension TableShape {
    /// A table without a primary key has its rowid as a hidden key.
    var keying: Keying { isWithoutRowid ? .packedKey : isRowidAlias || keyColumns.isEmpty ? .rowidAlias : .rowid }
}
