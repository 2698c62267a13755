import CSQLite
import PatinaCore

/// Applies as many of a row's replicated values as its table accepts, and stores the rest beside the table (`HeldCells`).
///
/// The result depends only on the values and the schema, not on the row's previous content or the order of arrival. If the table accepts
/// all values together, they are applied. Otherwise the row starts from its defaults, and columns are applied one by one, in order, until
/// no further one is accepted.
struct RowSettlement {
    let clocks: ClockTables
    let table: Table
    let rowid: Int64
    let key: [Value]
    let packedKey: [UInt8]

    /// - Parameters:
    ///   - clock: the row's clock, as it will be stored.
    ///   - written: the original value of each of its cells.
    ///   - held: the row's current held values.
    func settle(_ clock: RowClock, written: [Value], held: [HeldCell]) throws(StoreError) {
        let all = Array(clock.cells.indices)
        var waiting: [Int: String] = [:]
        if let reason = try put(all, clock, written) {
            for offset in all { waiting[offset] = reason }
            // If even the defaults are rejected, the row stays unchanged.
            _ = try put(all, clock, clock.cells.map { table.columns[$0.column].defaultValue ?? .null }, isLimited: false)
            // An index also evaluates the previous content, which may have been what exceeded the limit.
            if try put(all, clock, written) == nil { waiting = [:] }
            // A constraint may span columns, so one accepted value can make the table accept another that it had rejected.
            var madeProgress = true
            while madeProgress {
                madeProgress = false
                for offset in all where waiting[offset] != nil {
                    waiting[offset] = try put([offset], clock, written)
                    if waiting[offset] == nil { madeProgress = true }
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

    /// Writes values to the columns of some cells. Returns why the table rejects them, or nil on success.
    private func put(
        _ offsets: [Int], _ clock: RowClock, _ values: [Value], isLimited: Bool = true, again: Bool = false
    ) throws(StoreError) -> String? {
        guard !offsets.isEmpty else { return nil }
        do throws(StoreError) {
            let update = try table.statements.update(offsets.map { clock.cells[$0].column })
            let first = try table.bindRow(update, rowid, key)
            for (index, offset) in offsets.enumerated() { try update.bind(first + Int32(index), values[offset]) }
            if isLimited { try update.runMerging(rowBytes: (key + values).reduce(0) { $0 + $1.contentBytes }) } else { try update.run() }
            return nil
        } catch {
            guard error.isRefusedValue else { throw error }
            return !again && table.statements.forgetChecks(error)
                ? try put(offsets, clock, values, isLimited: isLimited, again: true) : error.description
        }
    }
}

/// Reads the current values of one row.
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

    /// The original values of a row's cells: the held value where there is one, otherwise the column's.
    func written(_ clock: RowClock, held: [HeldCell]) throws(StoreError) -> [Value] {
        let shown = try read()
        return clock.cells.map { cell in held.first { $0.isOf(cell) }?.value ?? shown[cell.column] }
    }
}

extension Table {
    /// Binds the rowid or key of a row, and returns the number of the next parameter.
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
    /// True when SQLite rejected a value because of a constraint, a type or a failing expression. The storage is intact, and another value
    /// may succeed.
    var isRefusedValue: Bool {
        guard case .sqlite(let code, _, _) = self else { return false }
        return [SQLITE_ERROR, SQLITE_TOOBIG, SQLITE_CONSTRAINT, SQLITE_MISMATCH].contains(code & 0xFF)
    }
}
