import PatinaCore

/// The cells of a table that have no clock, in the columns for which SQLite computes what such cells show. They are derived data: no peer
/// sends them, so each node has to arrive at `Column.defaultValue` by itself.
struct UnwrittenCells {
    /// How far two SQLite versions may be apart when they parse the same number, in units of its last bit.
    private static let parsingError = 4.0
    /// The most characters of a value in a log message.
    private static let shownLimit = 60

    /// The cells of one column that do not show its value.
    private struct Finding {
        /// One that the column's default explains.
        var explained: Value?
        /// The first two distinct others.
        var others: [Value] = []
    }

    private let table: Table
    /// The numbers of those columns.
    private let numbers: [Int]
    /// For each, whether every SQLite version evaluates an expression for it, with a result that cannot be predicted.
    private let isEvaluated: [Bool]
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
        let columns = numbers.map { table.columns[$0] }
        isEvaluated = columns.map { column in
            // A literal has at most a sign beside it.
            let text = shape.column(named: column.name)?.defaultText ?? ""
            return table.declaration == nil && SQLScanner.tokens(of: Array(text.utf8)).count > 2
        }
        isPinned = columns.map {
            if case .real(let number)? = $0.defaultValue { hasDerivedIndex && number != number.rounded() } else { false }
        }
    }

    /// Writes the column's value into each of these cells that shows another result of its default. Any other value stays, because a
    /// client may have written it before the column was replicated. The table's indexes must be current.
    ///
    /// - Returns: messages for the log, and a description of the first row that the table rejected.
    func write(_ clocks: ClockTables) throws(StoreError) -> (events: [String], failure: String?) {
        var (findings, hasCells) = (numbers.map { _ in Finding() }, false)
        try forEachStaleRow(clocks) { _, _, cells in
            hasCells = true
            for (place, shown) in cells where !shown.isIdentical(to: value(at: place)) {
                if isExplained(shown, at: place) {
                    findings[place].explained = shown
                } else if findings[place].others.count < 2, !findings[place].others.contains(where: { $0.isIdentical(to: shown) }) {
                    findings[place].others.append(shown)
                }
            }
        }
        guard hasCells else { return ([], nil) }
        // An earlier SQLite has given all rows the same result.
        let replacesAll = numbers.indices.map { isEvaluated[$0] && findings[$0].others.count == 1 }
        var (counts, failure): ([Int], String?) = (numbers.map { _ in 0 }, nil)
        try forEachStaleRow(clocks) { rowid, key, cells throws(StoreError) in
            let cells = cells.filter { replacesAll[$0.place] || isExplained($0.shown, at: $0.place) }
            let places = cells.map(\.place)
            guard !places.isEmpty else { return }
            do throws(StoreError) { try update(places, rowid: rowid, key: key) } catch {
                guard error.isRefusedValue else { throw error }
                failure = failure ?? "the row with the key \(key.map(Self.text).joined(separator: ", ")) rejects its defaults (\(error))"
                return
            }
            for (place, shown) in cells where !shown.isIdentical(to: value(at: place)) { counts[place] += 1 }
        }
        return (numbers.indices.flatMap { events(at: $0, findings[$0], replacesAll: replacesAll[$0], written: counts[$0]) }, failure)
    }

    private func events(at place: Int, _ finding: Finding, replacesAll: Bool, written: Int) -> [String] {
        let name = "column \(table.columns[numbers[place]].name) of table \(table.name)"
        var events: [String] = []
        if written > 0, let earlier = replacesAll ? finding.others.first : finding.explained {
            events.append(
                "corrected the default of \(name) from \(Self.text(earlier)) to \(Self.text(value(at: place))) (rows: \(written))")
        }
        if !replacesAll, !finding.others.isEmpty {
            events.append("\(name) has values that were never replicated: other hosts show its default in those rows")
        }
        return events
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
