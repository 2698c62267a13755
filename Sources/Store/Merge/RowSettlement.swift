import CSQLite
import PatinaCore

/// Brings a row as near as its table lets it to what was written to it, and holds what the table does not take.
///
/// What the row shows in the end depends on the written values and the schema alone, not on what it showed before nor on the order in which
/// the values came: all of them, if the table takes them together. Otherwise defaults, over which the columns are written one by one, in
/// their order, until none of those that are left is taken.
struct RowSettlement {
    let clocks: ClockTables
    let table: Table
    let rowid: Int64
    let key: [Value]
    let packedKey: [UInt8]

    /// - Parameters:
    ///   - clock: the row's, as it will be stored.
    ///   - written: for each of its cells what was written.
    ///   - held: what is held of the row.
    func settle(_ clock: RowClock, written: [Value], held: [HeldCell]) throws(StoreError) {
        let all = Array(clock.cells.indices)
        var waiting: [Int: String] = [:]
        if let reason = try put(all, clock, written) {
            for offset in all { waiting[offset] = reason }
            // Where not even that is taken, the row stays as it is.
            _ = try put(all, clock, clock.cells.map { table.columns[$0.column].defaultValue ?? .null })
            var isMoving = true
            while isMoving {
                isMoving = false
                for offset in all where waiting[offset] != nil {
                    waiting[offset] = try put([offset], clock, written)
                    if waiting[offset] == nil { isMoving = true }
                }
            }
        }
        let cells = HeldCells(clocks: clocks)
        let shown = try RowValues(clocks: clocks, table: table, rowid: rowid, key: key).read()
        for (offset, cell) in clock.cells.enumerated() {
            let reason = waiting[offset]
            if reason != nil || !shown[cell.column].isIdentical(to: written[offset]) {
                try cells.hold(written[offset], of: cell, in: table, key: packedKey, reason: reason)
            } else if held.contains(where: { $0.column == cell.column }) {
                try cells.drop(cell.column, of: table, key: packedKey)
            }
        }
    }

    /// Writes values to the columns of some cells. Returns why the table does not take them; nil when it did.
    private func put(
        _ offsets: [Int], _ clock: RowClock, _ values: [Value], again: Bool = false
    ) throws(StoreError) -> String? {
        guard !offsets.isEmpty else { return nil }
        do throws(StoreError) {
            let update = try table.statements.update(offsets.map { clock.cells[$0].column })
            let first = try table.bindRow(update, rowid, key)
            for (index, offset) in offsets.enumerated() { try update.bind(first + Int32(index), values[offset]) }
            try update.run()
            return nil
        } catch {
            guard error.isRefusedValue else { throw error }
            return !again && table.statements.forgetChecks(error) ? try put(offsets, clock, values, again: true) : error.description
        }
    }
}

/// Reads what a row shows.
struct RowValues {
    let clocks: ClockTables
    let table: Table
    let rowid: Int64
    let key: [Value]

    /// The values of the replicated columns outside the key.
    func read() throws(StoreError) -> [Value] {
        let statement = try table.statements(.readValues)
        _ = try table.bindRow(statement, rowid, key)
        defer { statement.reset() }
        guard try statement.step() else { return table.columns.map { _ in .null } }
        return table.columns.indices.map { statement.value(Int32($0)) }
    }

    /// What was written to the cells of a row: what the row shows, or what is held of it.
    func written(_ clock: RowClock, held: [HeldCell]) throws(StoreError) -> [Value] {
        let shown = try read()
        return clock.cells.map { cell in held.first { $0.isOf(cell) }?.value ?? shown[cell.column] }
    }
}

extension Table {
    /// Binds what names a row, and returns the number of the next parameter.
    func bindRow(_ statement: PreparedStatement, _ rowid: Int64, _ key: [Value]) throws(StoreError) -> Int32 {
        guard keying == .packedKey else {
            try statement.bind(1, rowid)
            return 2
        }
        for (offset, value) in key.enumerated() { try statement.bind(Int32(offset + 1), value) }
        return Int32(key.count + 1)
    }
}

extension StoreError {
    /// True when SQLite would not have a value: a constraint, a type, an expression that fails. Another value may do, and the storage is
    /// fine.
    var isRefusedValue: Bool {
        guard case .sqlite(let code, _, _) = self else { return false }
        return [SQLITE_ERROR, SQLITE_TOOBIG, SQLITE_CONSTRAINT, SQLITE_MISMATCH].contains(code & 0xFF)
    }
}
