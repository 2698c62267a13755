import CSQLite
import PatinaCore

/// Copies rows of a table to its shadow table, and the values of dropped columns to their archives.
///
/// The shadow table shows what a merge of the written values would show, so the result does not depend on earlier types. Rows that it
/// rejects go to `RebuildRecord.rejected`, and `ShadowSwap` settles them.
struct ShadowCopier {
    let replica: ReplicaState
    let plan: RebuildPlan
    let record: RebuildRecord
    /// A rejected row is an error.
    let refusesUnfitRows: Bool
    var unflushed = UnflushedCells()

    private var connection: Connection { replica.connection }
    private var source: String { quoted(plan.table.name) }
    private var shadow: String { quoted(record.shadow) }

    /// Removes earlier copies of the rows.
    func forget(_ selection: RowSelection) throws(StoreError) {
        try connection.execute("DELETE FROM \(shadow) WHERE", selection, on: plan.newIdentity)
        for name in [record.rejected] + plan.dropped.indices.map(record.archive) {
            try connection.execute("DELETE FROM \(quoted(name)) WHERE", selection, on: numberedNames("i", plan.oldIdentity.count))
        }
    }

    /// Copies rows that have no copy yet. Returns how many of them the shadow table has accepted.
    @discardableResult
    func copy(_ selection: RowSelection) throws(StoreError) -> Int64 {
        let count = try insert(selection)
        for (place, column) in plan.dropped.enumerated() { try archive(column, selection, in: record.archive(place)) }
        if !plan.converted.isEmpty { try convert(selection) }
        return count
    }

    /// The part of `copy` that changes nothing but the shadow table and the list of rejected rows.
    @discardableResult
    func insert(_ selection: RowSelection) throws(StoreError) -> Int64 {
        do throws(StoreError) {
            try connection.execute(insertion, selection, on: plan.oldIdentity)
            return sqlite3_changes64(connection.handle)
        } catch {
            guard error.isRefusedValue else { throw error }
            return try copyOneByOne(selection)
        }
    }

    private var insertion: String {
        let values = plan.to.replicatedColumns.map { column in
            let fill = plan.to.shownFill(of: column).literal
            guard let old = plan.from.column(id: column.id) else { return fill }
            // The old fill may not suit the new column. `convert` restores the values that were really written.
            let isConverted = plan.converted.contains { $0.new.id === column.id }
            return isConverted ? "CASE WHEN \(showsFill(old, in: source)) THEN \(fill) ELSE \(quoted(old.name)) END" : quoted(old.name)
        }
        let columns = (plan.oldIdentity + plan.separateKey + values).joined(separator: ", ")
        return "\(plan.insertion(into: record.shadow)) SELECT \(columns) FROM \(source) WHERE"
    }

    private func showsFill(_ column: DeclaredColumn, in table: String) -> String {
        "(\(table).\(quoted(column.name)) IS \(plan.from.shownFill(of: column).literal) COLLATE BINARY)"
    }

    private func copyOneByOne(_ selection: RowSelection) throws(StoreError) -> Int64 {
        let identity = plan.oldIdentity
        let rows = try connection.prepareUncached(
            "SELECT \(identity.joined(separator: ", ")) FROM \(source) WHERE \(selection.condition(on: identity))")
        try selection.bind(to: rows)
        let insert = try connection.prepareUncached("\(insertion) \(RowSelection.row([]).condition(on: identity))")
        var count: Int64 = 0
        while try rows.step() {
            let row = rows.values(0..<identity.count)
            do throws(StoreError) {
                try insert.bind(row)
                try insert.run()
                count += 1
            } catch {
                try reject(row, error)
            }
        }
        return count
    }

    private func reject(_ identity: [Value], _ error: StoreError) throws(StoreError) {
        guard error.isRefusedValue else { throw error }
        if refusesUnfitRows { throw Self.unfitRow(error, plan, record) }
        let columns = plan.oldIdentity + plan.separateKey + plan.commonColumns.map { quoted($0.name) }
        try connection.execute("DELETE FROM \(shadow) WHERE", .row(identity), on: plan.newIdentity)
        try connection.execute(
            "INSERT INTO \(quoted(record.rejected)) SELECT \(columns.joined(separator: ", ")) FROM \(source) WHERE", .row(identity),
            on: plan.oldIdentity)
    }

    /// SQLite's error for a row, with the real table's name. It keeps the result code, which tells clients the kind of violation.
    static func unfitRow(_ error: StoreError, _ plan: RebuildPlan, _ record: RebuildRecord) -> StoreError {
        guard case .sqlite(let code, let message, _) = error else { return error }
        let reason = message.replacing(record.shadow, with: plan.table.name)
        let text = "a row of table \(plan.table.name) does not fit the new definition (\(reason)): change the row first"
        guard var detail = error.detail else { return .sqlite(code: code, message: text, sql: nil) }
        detail.table = plan.table.name
        return StoreError(detail, text)
    }

    // MARK: Dropped columns

    private func archive(_ column: DeclaredColumn, _ selection: RowSelection, in storage: String) throws(StoreError) {
        let (table, identity) = (plan.table, plan.oldIdentity)
        let (columns, number) = (identity + plan.separateKey + [quoted(column.name)], table.columnNumbers[column.name])
        let rows = try connection.prepareUncached(
            "SELECT \(columns.joined(separator: ", ")), \(showsFill(column, in: source)) FROM \(source) WHERE "
                + selection.condition(on: identity))
        try selection.bind(to: rows)
        let insert = try connection.prepareUncached("INSERT INTO \(quoted(storage)) VALUES (\(columns.map { _ in "?, " }.joined())?)")
        let keyColumns = (plan.separateKey.isEmpty ? 0 : identity.count)..<(columns.count - 1)
        while try rows.step() {
            let values = rows.values(0..<columns.count)
            let (key, rowid) = (PackedKey.encode(Array(values[keyColumns])), table.keying == .packedKey ? 0 : rows.integer(0))
            var clock: ColumnArchive.Clock?
            if !unflushed.isInserted(key: key), let row = try replica.clocks.readUnchecked(table, rowid: rowid, key, 0..<key.count)?.clock {
                var cell =
                    row.cells.first { $0.column == number } ?? CellClock(column: 0, columnVersion: 0, site: 0, version: 0, sequence: 0)
                if unflushed.contains(key: key, column: column.id) { cell.columnVersion += 1 }
                clock = ColumnArchive.Clock(causalLength: row.causalLength, cell: cell)
            }
            // A cell that was set back to the fill has to win over older writes that arrive late.
            guard rows.integer(Int32(columns.count)) == 0 || (clock?.cell.columnVersion ?? 0) > 1 else { continue }
            try insert.bind(values + [clock.map { Value.blob($0.bytes) } ?? .null])
            try insert.run()
        }
    }

    // MARK: Converted columns

    /// A converted column of one row.
    private struct Cell {
        let before: Value
        let after: Value
        /// The old table shows the column's fill.
        let wasFill: Bool
    }

    /// Corrects the copied rows in which the old table does not show the written value, and holds the values that the new types convert.
    ///
    /// They can be held before the swap, because a held value that equals the shown one has no effect.
    private func convert(_ selection: RowSelection) throws(StoreError) {
        let (identity, keys) = (plan.oldIdentity.map { "o.\($0)" }, plan.separateKey.map { "o.\($0)" })
        let columns = plan.converted.flatMap { ["o.\(quoted($0.old.name))", "n.\(quoted($0.new.name))", showsFill($0.old, in: "o")] }
        let isSameRow = zip(identity, plan.newIdentity).map { "n.\($1) = \($0)" }.joined(separator: " AND ")
        let rows = try connection.prepareUncached(
            """
            SELECT \((identity + keys + columns).joined(separator: ", ")) FROM \(source) AS o CROSS JOIN \(shadow) AS n ON \(isSameRow)
            WHERE \(selection.condition(on: identity))
            """)
        try selection.bind(to: rows)
        let (first, hasHeld) = (identity.count + keys.count, plan.table.mayHaveHeld)
        while try rows.step() {
            let cells = plan.converted.indices.map { place in
                let column = Int32(first + 3 * place)
                return Cell(before: rows.value(column), after: rows.value(column + 1), wasFill: rows.integer(column + 2) != 0)
            }
            guard hasHeld || cells.contains(where: { !$0.before.isIdentical(to: $0.after) }) else { continue }
            let row = rows.values(0..<identity.count)
            try convert(row, key: PackedKey.encode(keys.isEmpty ? row : rows.values(identity.count..<first)), cells)
        }
    }

    private func convert(_ identity: [Value], key: [UInt8], _ cells: [Cell]) throws(StoreError) {
        let (table, heldCells) = (plan.table, HeldCells(clocks: replica.clocks))
        var rowid: Int64 = 0
        if table.keying != .packedKey, case .integer(let number) = identity[0] { rowid = number }
        let clock = try replica.clocks.readUnchecked(table, rowid: rowid, key, 0..<key.count)?.clock
        let held = try heldCells.read(table, key: key)
        for (column, cell) in zip(plan.converted, cells) {
            var stamp: CellClock?
            if let clock, !unflushed.contains(key: key, column: column.old.id), let number = table.columnNumbers[column.old.name] {
                let position = clock.position(of: number)
                // A cell that was never written shows the new fill already.
                if position.isPresent { stamp = clock.cells[position.index] } else if cell.wasFill { continue }
            }
            let original = stamp.flatMap { stamp in held.first { $0.isOf(stamp) } }
            let written = original?.value ?? cell.before
            var shown = cell.after
            if original != nil || cell.wasFill, !written.isIdentical(to: shown) {
                guard let stored = try put(written, into: column.new, of: identity) else { return }
                shown = stored
            }
            guard let stamp, original == nil, !shown.isIdentical(to: written) else { continue }
            try heldCells.hold(written, of: stamp, in: table, key: key, reason: nil)
        }
    }

    /// Writes one value of the shadow table, and returns what it shows. Nil if it has rejected the row.
    private func put(_ value: Value, into column: DeclaredColumn, of identity: [Value]) throws(StoreError) -> Value? {
        let (name, row) = (quoted(column.name), RowSelection.row(identity).condition(on: plan.newIdentity))
        do throws(StoreError) {
            let update = try connection.statement("UPDATE OR ABORT \(shadow) SET \(name) = ? WHERE \(row)")
            try update.bind([value] + identity)
            try update.run()
        } catch {
            try reject(identity, error)
            return nil
        }
        let read = try connection.statement("SELECT \(name) FROM \(shadow) WHERE \(row)")
        try read.bind(identity)
        defer { read.reset() }
        return try read.step() ? read.value(0) : nil
    }
}
