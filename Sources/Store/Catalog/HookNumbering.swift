/// Computes the indexes by which the linked SQLite's preupdate functions address a table's columns.
struct HookNumbering {
    private let shape: TableShape
    private let behaviour: HookBehaviour

    init(_ shape: TableShape, _ behaviour: HookBehaviour) {
        self.shape = shape
        self.behaviour = behaviour
    }

    func indexes(of column: ColumnShape) -> HookIndexes {
        if shape.isRowidAlias, column.keyPosition > 0 { return .rowid }
        let declared = Int32(column.number)
        let stored = Int32(shape.columns.count { $0.number < column.number && $0.kind != .virtualGenerated })
        if behaviour.hidesBehindKey, shape.isRowidAlias, Int64(stored) == shape.keyColumns[0].number { return .hidden }
        func index(_ numbering: HookBehaviour.Numbering) -> Int32 { numbering == .declared ? declared : stored }
        let uses = shape.isWithoutRowid ? behaviour.withoutRowid : behaviour.withRowid
        // The column that was declared at the position that this one has in the record.
        let neighbour = shape.columns[shape.isWithoutRowid ? placeInKeyIndex(column) : Int(stored)]
        let misread = uses.misreadsOld && shape.affinity(of: neighbour) == .real && shape.affinity(of: column) != .real
        return HookIndexes(old: index(uses.old), inserted: index(uses.inserted), updated: index(uses.updated), oldReadsAsReal: misread)
    }

    /// A row of a WITHOUT ROWID table begins with its key.
    private func placeInKeyIndex(_ column: ColumnShape) -> Int {
        let key = shape.keyColumns
        if let place = key.firstIndex(where: { $0.number == column.number }) { return place }
        return key.count + shape.columns.count { $0.number < column.number && $0.kind != .virtualGenerated && $0.keyPosition == 0 }
    }
}

/// How the preupdate hook numbers the columns of a table with virtual generated columns. SQLite versions differ in this.
struct HookBehaviour: Hashable {
    enum Numbering: Hashable {
        /// Columns are numbered by their position in CREATE TABLE.
        case declared
        /// Columns are numbered by their position among the stored columns.
        case stored
    }

    struct Uses: Hashable {
        var old: Numbering
        var inserted: Numbering
        var updated: Numbering
        /// Old values get the affinity of the column that was declared at their position in the record, so integers may arrive as REAL.
        var misreadsOld: Bool
    }

    var withRowid: Uses
    var withoutRowid: Uses
    /// The column that is stored at the declared position of an INTEGER PRIMARY KEY reads as the rowid.
    var hidesBehindKey: Bool
}
