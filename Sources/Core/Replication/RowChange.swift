/// What one version did to one row: its causal length and the cells that it wrote.
///
/// This corresponds to cr-sqlite's change rows, grouped by row. `docs/internals/merging.md` has the rules.
public struct RowChange: Hashable, Sendable {
    /// Index into `Changeset.tables`.
    public var table: Int
    /// The primary key, packed as by cr-sqlite's `crsql_pack_columns`.
    public var key: [UInt8]
    /// Odd if the row exists, even if it is deleted. It grows with every deletion and re-insertion.
    public var causalLength: UInt64
    /// The creation or deletion itself, when this version recorded one (cr-sqlite's column `-1`).
    public var sentinel: Sentinel?
    public var cells: [CellChange]

    public init(table: Int, key: [UInt8], causalLength: UInt64, sentinel: Sentinel?, cells: [CellChange]) {
        self.table = table
        self.key = key
        self.causalLength = causalLength
        self.sentinel = sentinel
        self.cells = cells
    }

    public struct Sentinel: Hashable, Sendable {
        public var columnVersion: UInt64
        public var sequence: UInt64
        public init(columnVersion: UInt64, sequence: UInt64) {
            self.columnVersion = columnVersion
            self.sequence = sequence
        }
    }
}

/// One cell that a version wrote: its value, and the numbers that the merge rule compares.
public struct CellChange: Hashable, Sendable {
    /// Index into the table's `columns`.
    public var column: Int
    public var columnVersion: UInt64
    public var sequence: UInt64
    public var value: Value

    public init(column: Int, columnVersion: UInt64, sequence: UInt64, value: Value) {
        self.column = column
        self.columnVersion = columnVersion
        self.sequence = sequence
        self.value = value
    }
}

/// The decoded body of a chunk: changed rows, and the tables and columns that they refer to.
public struct Changeset: Hashable, Sendable {
    /// The tables and columns that the rows use. They are identified by name, because nodes may have declared their columns in different
    /// orders.
    public var tables: [Table]
    public var rows: [RowChange]
    /// The tables and columns that the sending node has dropped. Sequence numbers without a cell may have belonged to these columns, or to
    /// any column of a table that is listed without columns. Nearly always empty.
    public var omitted: [Table]

    public init(tables: [Table] = [], rows: [RowChange] = [], omitted: [Table] = []) {
        self.tables = tables
        self.rows = rows
        self.omitted = omitted
    }

    public struct Table: Hashable, Sendable {
        public var name: String
        public var columns: [String]
        /// The primary key's columns, in the order in which the rows' keys are packed. Empty for a single-column key and if the sender did
        /// not say; the receiver then assumes its own order.
        public var keys: [String]
        public init(name: String, columns: [String], keys: [String] = []) {
            self.name = name
            self.columns = columns
            self.keys = keys
        }

        public static func == (left: Table, right: Table) -> Bool {
            left.name === right.name && left.columns === right.columns && left.keys === right.keys
        }
    }
}
