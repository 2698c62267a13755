import PatinaCore

/// The cells of a table that have no clock, in the columns for which SQLite computes what such cells show. They are derived data: no peer
/// sends them, so each node has to arrive at `Column.defaultValue` by itself.
struct UnwrittenCells {
    /// How far two SQLite versions may be apart when they parse the same number, in units of its last bit.
    private static let parsingError = 4.0
    /// The most characters of a value in a log message.
    private static let shownLimit = 60

    private let table: Table
    /// The numbers of those columns.
    private let numbers: [Int]
    /// For each, whether its value is also written where it already shows. An earlier SQLite may parse the default of a short record
    /// differently, and would then not find it in an index.
    private let isPinned: [Bool]

    /// Nil if the table has no such column. Reads no rows.
    init?(of table: Table, _ shape: TableShape, hasDerivedIndex: Bool = false) {
        self.table = table
        numbers = table.columns.indices.filter { number in
            let column = table.columns[number]
            return column.writesDefault || shape.column(named: column.name)?.hasComputedDefault == true
        }
        if numbers.isEmpty { return nil }
        isPinned = numbers.map { number in
            guard hasDerivedIndex, case .real(let value)? = table.columns[number].defaultValue else { return false }
            return Int32(exactly: value) == nil
        }
    }

    /// Writes the column's value into each of these cells that shows another reading of its default. Any other value stays, because a
    /// client may have written it before the column was replicated. The table's indexes must be current.
    ///
    /// - Returns: messages for the log, and a description of the first row that has such a value or that the table rejected.
    func write(_ clocks: ClockTables) throws(StoreError) -> (events: [String], failure: String?) {
        var corrected: [(earlier: Value, rows: Int)] = numbers.map { _ in (.null, 0) }
        var failure: String?
        try forEachStaleRow(clocks) { rowid, key, cells throws(StoreError) in
            var row: String { "the row with the key \(key.map(Self.text).joined(separator: ", "))" }
            if failure == nil, let (place, shown) = cells.first(where: { !isExplained($0.shown, at: $0.place) }) {
                failure =
                    "\(row) has the value \(Self.text(shown)) in column \(table.columns[numbers[place]].name), which was never replicated, "
                    + "so other hosts may show \(Self.text(value(at: place))): write such rows again with REPLACE"
            }
            let cells = cells.filter { isExplained($0.shown, at: $0.place) }
            guard !cells.isEmpty else { return }
            do throws(StoreError) { try update(cells.map(\.place), rowid: rowid, key: key) } catch {
                guard error.isRefusedValue else { throw error }
                failure = failure ?? "\(row) rejects its defaults (\(error))"
                return
            }
            for (place, shown) in cells where !shown.isIdentical(to: value(at: place)) {
                corrected[place] = (shown, corrected[place].rows + 1)
            }
        }
        let events = numbers.indices.filter { corrected[$0].rows > 0 }.map { place in
            "corrected the default of column \(table.columns[numbers[place]].name) of table \(table.name) from "
                + "\(Self.text(corrected[place].earlier)) to \(Self.text(value(at: place))) (rows: \(corrected[place].rows))"
        }
        return (events, failure)
    }

    /// Calls `body` for each row with such cells that are pinned or do not show their column's value. A place is a position in `numbers`.
    private func forEachStaleRow(
        _ clocks: ClockTables, _ body: (_ rowid: Int64, _ key: [Value], _ cells: [(place: Int, shown: Value)]) throws(StoreError) -> Void
    ) throws(StoreError) {
        let keys = table.keyColumns.map { quoted($0.name) }
        let rowid = table.keying == .packedKey ? "0" : table.keying == .rowidAlias ? keys[0] : table.rowidName
        let list = keys + numbers.map { quoted(table.columns[$0].name) } + [rowid]
        let rows = try clocks.connection.prepareUncached("SELECT \(list.joined(separator: ", ")) FROM \(quoted(table.name)) NOT INDEXED")
        while try rows.step() {
            var cells = numbers.indices.map { (place: $0, shown: rows.value(Int32(keys.count + $0))) }
            cells.removeAll { !isPinned[$0.place] && $0.shown.isIdentical(to: value(at: $0.place)) }
            guard !cells.isEmpty else { continue }
            var key = [UInt8(keys.count)]
            for place in keys.indices { rows.appendKeyColumn(Int32(place), to: &key) }
            let (id, hash) = (rows.integer(Int32(list.count - 1)), key.withUnsafeBytes { keyHash($0) })
            // Only the row's own clock can show that a cell was never written.
            guard let found = try clocks.readUnchecked(table, rowid: id, key, 0..<key.count, hash: hash),
                found.hash == nil || found.hash == UInt32(truncatingIfNeeded: hash)
            else { continue }
            cells.removeAll { found.clock.position(of: numbers[$0.place]).isPresent }
            if !cells.isEmpty { try body(id, rows.values(0..<keys.count), cells) }
        }
    }

    private static func text(_ value: Value) -> String { String(value.readableLiteral.prefix(shownLimit)) }

    /// Whether it is what a short record shows, or the column's number with other last digits.
    private func isExplained(_ shown: Value, at place: Int) -> Bool {
        if shown.isIdentical(to: table.columns[numbers[place]].shortRecordValue) { return true }
        guard case (.real(let number), .real(let right)) = (shown, value(at: place)) else { return false }
        return abs(number - right) <= Self.parsingError * right.ulp
    }

    private func value(at place: Int) -> Value { table.columns[numbers[place]].defaultValue ?? .null }

    /// As in a merge, a CHECK does not apply.
    private func update(_ places: [Int], rowid: Int64, key: [Value], isRetry: Bool = false) throws(StoreError) {
        do throws(StoreError) {
            let statement = try table.statements.update(places.map { numbers[$0] })
            let first = try table.bindRow(statement, rowid, key)
            for (offset, place) in places.enumerated() { try statement.bind(first + Int32(offset), value(at: place)) }
            try statement.run()
        } catch {
            guard !isRetry, table.statements.forgetChecks(error) else { throw error }
            try update(places, rowid: rowid, key: key, isRetry: true)
        }
    }
}
