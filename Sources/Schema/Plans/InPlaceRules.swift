import PatinaCore
import PatinaSQLite

/// The changes that may replace a table's text in `sqlite_schema` without rewriting its records or indexes, in both schema modes.
///
/// SQLite does not check such a replacement, and a wrong one corrupts the table. Names, CHECK constraints and foreign keys do not affect
/// what is stored. Apart from those, only these changes are allowed, and every other one rebuilds the table:
///
/// 1. A column's type is written differently, or NOT NULL is removed or gets another conflict clause (`Column.mayBecome`).
/// 2. A default changes, and no stored record would read another value (`mayChangeDefault`).
/// 3. An ordinary column is appended whose default is read correctly from records that lack it (`mayAppend`).
package struct InPlaceRules {
    /// The properties of a column on which records and index entries depend.
    package struct Column<Generation: Equatable> {
        private let affinity: Affinity
        private let strictType: String?
        private let collation: String
        private let generation: Generation
        private let isNotNull: Bool
        private let unwritten: Value

        /// - Parameters:
        ///   - strictType: the declared type in a STRICT table, and otherwise nil.
        ///   - generation: equal for columns that are not generated, or are generated and stored in the same way.
        ///   - unwritten: what the column shows in cells that were never written.
        package init(affinity: Affinity, strictType: String?, collation: String?, generation: Generation, isNotNull: Bool, unwritten: Value)
        {
            (self.affinity, self.strictType, self.collation) = (affinity, strictType.map(folded), folded(collation ?? "binary"))
            (self.generation, self.isNotNull, self.unwritten) = (generation, isNotNull, unwritten)
        }

        /// Rows from other nodes may have NULLs, which only a rebuild can replace and hold.
        package func mayBecome(_ new: Column) -> Bool {
            affinity == new.affinity && strictType === new.strictType && collation === new.collation && generation == new.generation
                && (isNotNull || !new.isNotNull) && unwritten.isIdentical(to: new.unwritten)
        }
    }

    private let table: TableShape
    private let capturableNames: BytewiseSet
    private let defaults: DefaultValues

    /// - Parameters:
    ///   - table: the new definition.
    ///   - capturableNames: in lower case, the words in the present generated columns and indexes that would start to mean a new column of
    ///     that name, such as `true` or `"done"`.
    package init(for table: TableShape, capturableNames: BytewiseSet, _ defaults: DefaultValues) {
        (self.table, self.capturableNames, self.defaults) = (table, capturableNames, defaults)
    }

    /// A record that is older than a column reads it from the DEFAULT clause.
    package func mayChangeDefault(of column: ColumnShape, to text: String?, isInEveryRecord: Bool) throws(StoreError) -> Bool {
        if isInEveryRecord || column.defaultText === text { return true }
        var new = column
        new.defaultText = text
        let value = try defaults.value(of: column, in: table).value
        guard try shortRecords(read: column, as: value) else { return false }
        return try shortRecords(read: new, as: value)
    }

    /// - Parameter unwritten: the value that the existing rows must show.
    package func mayAppend(_ column: ColumnShape, showing unwritten: Value) throws(StoreError) -> Bool {
        guard column.kind == .ordinary, !capturableNames.contains(folded(column.name)) else { return false }
        return try shortRecords(read: column, as: unwritten)
    }

    private func shortRecords(read column: ColumnShape, as value: Value) throws(StoreError) -> Bool {
        guard try defaults.suitsShortRecords(column, in: table) else { return false }
        return try defaults.value(of: column, in: table).value.isIdentical(to: value)
    }
}
