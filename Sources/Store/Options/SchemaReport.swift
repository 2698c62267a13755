import PatinaCore

/// What applying schema files changed. Names are sorted.
public struct SchemaReport: Hashable, Sendable {
    public var createdTables: [String] = []
    /// Tables that were there before, and are replicated from now on.
    public var adoptedTables: [String] = []
    /// What the rows of adopted tables became; nil when there were none.
    public var adoption: AdoptedRows?
    /// What the owner of the database should know.
    public var notes: [String] = []
    /// As `table.column`.
    public var addedColumns: [String] = []
    /// As `table.column`. What was stored in them is lost only where destructive changes were allowed.
    public var droppedColumns: [String] = []
    public var changedColumns: [String] = []
    /// Tables whose constraints changed, or the order of their columns.
    public var changedTables: [String] = []
    public var droppedTables: [String] = []
    public var createdIndexes: [String] = []
    public var droppedIndexes: [String] = []

    /// Tables whose columns changed, until the written values of these are taken care of.
    var rebuiltTables: [Rebuilt] = []

    struct Rebuilt: Hashable, Sendable {
        var table: String
        /// The name under which the old table lies.
        var old: String
        var columns: [String]
    }

    public init() {}

    /// True when the database already had this schema.
    public var isEmpty: Bool {
        createdTables.isEmpty && adoptedTables.isEmpty && addedColumns.isEmpty && createdIndexes.isEmpty && droppedIndexes.isEmpty
            && droppedColumns.isEmpty && changedColumns.isEmpty && changedTables.isEmpty && droppedTables.isEmpty
    }

    mutating func sort() {
        createdTables.sort()
        adoptedTables.sort()
        addedColumns.sort()
        droppedColumns.sort()
        changedColumns.sort()
        changedTables.sort()
        droppedTables.sort()
        createdIndexes.sort()
        droppedIndexes.sort()
    }
}

/// The local versions that the rows of tables became which were there before.
public struct AdoptedRows: Hashable, Sendable {
    public var versions: ClosedRange<UInt64>
    /// Those of the first versions, to be broadcast like any others: as many as `Adoption.broadcastBytes` allow. Peers ask for the rest.
    public var chunks: [Chunk]
}
