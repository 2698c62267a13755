import PatinaCore

/// The cells of a table that have no clock, in the columns for which SQLite computes what such cells show. They are derived data: no peer
/// sends them, so each node has to arrive at `Column.defaultValue` by itself.
struct UnwrittenCells {
    /// The most values that earlier SQLite versions are taken to have computed for one default.
    private static let earlierValueLimit = 2
    /// The most characters of a value in a log message.
    private static let shownLimit = 60

    /// The cells of one column that do not show its value.
    private struct Finding {
        var cells = 0
        /// Their distinct values, apart from that of short records. It stops growing above `earlierValueLimit`.
        var values: [Value] = []

        /// A default cannot have left so many values. Another program may have written them, and no other node has a copy.
        var isForeign: Bool { values.count > earlierValueLimit }
    }

    private let table: Table
    /// The numbers of those columns.
    private let numbers: [Int]

    /// Nil if the table has no such column. Reads no rows.
    init?(of table: Table, _ shape: TableShape) {
        self.table = table
        numbers = table.columns.indices.filter { number in
            let column = table.columns[number]
            return column.writesDefault || shape.column(named: column.name)?.hasComputedDefault == true
        }
        if numbers.isEmpty { return nil }
    }

    /// Writes the column's value into each of these cells that shows another. The table's indexes must be current.
    ///
    /// - Returns: messages for the log, and a description of the first row that the table rejected.
    func write(_ clocks: ClockTables) throws(StoreError) -> (events: [String], failure: String?) {
        var findings = numbers.map { _ in Finding() }
        try forEachStaleRow(clocks) { _, _, cells in
            for (place, shown) in cells {
                findings[place].cells += 1
                guard !findings[place].isForeign, !isOfShortRecord(shown, at: place) else { continue }
                if !findings[place].values.contains(where: { $0.isIdentical(to: shown) }) { findings[place].values.append(shown) }
            }
        }
        guard findings.contains(where: { $0.cells > 0 }) else { return ([], nil) }
        var (counts, failure): ([Int], String?) = (numbers.map { _ in 0 }, nil)
        try forEachStaleRow(clocks) { rowid, key, cells throws(StoreError) in
            let places = cells.filter { !findings[$0.place].isForeign || isOfShortRecord($0.shown, at: $0.place) }.map(\.place)
            guard !places.isEmpty else { return }
            do throws(StoreError) { try update(places, rowid: rowid, key: key) } catch {
                guard error.isRefusedValue else { throw error }
                failure = failure ?? "the row with the key \(key.map(Self.text).joined(separator: ", ")) rejects its defaults (\(error))"
                return
            }
            for place in places { counts[place] += 1 }
        }
        return (numbers.indices.flatMap { events(at: $0, findings[$0], written: counts[$0]) }, failure)
    }

    private func events(at place: Int, _ finding: Finding, written: Int) -> [String] {
        let column = table.columns[numbers[place]]
        let name = "column \(column.name) of table \(table.name)"
        var events: [String] = []
        if written > 0 {
            let earlier = (finding.isForeign || finding.values.isEmpty ? [column.shortRecordValue] : finding.values).map(Self.text)
            events.append(
                "corrected the default of \(name) from \(earlier.joined(separator: " or ")) to \(Self.text(value(at: place))) "
                    + "(rows: \(written))")
        }
        if finding.isForeign { events.append("\(name) has values that were never replicated: other hosts show its default in those rows") }
        return events
    }

    /// Calls `body` for each row in which some of these cells do not show their column's value. A place is a position in `numbers`.
    private func forEachStaleRow(
        _ clocks: ClockTables, _ body: (_ rowid: Int64, _ key: [Value], _ cells: [(place: Int, shown: Value)]) throws(StoreError) -> Void
    ) throws(StoreError) {
        let keys = table.keyColumns.map { quoted($0.name) }
        let rowid = table.keying == .packedKey ? "0" : table.keying == .rowidAlias ? keys[0] : table.rowidName
        let list = keys + numbers.map { quoted(table.columns[$0].name) } + [rowid]
        let rows = try clocks.connection.prepareUncached("SELECT \(list.joined(separator: ", ")) FROM \(quoted(table.name)) NOT INDEXED")
        while try rows.step() {
            var cells = numbers.indices.map { (place: $0, shown: rows.value(Int32(keys.count + $0))) }
            cells.removeAll { $0.shown.isIdentical(to: value(at: $0.place)) }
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

    private func isOfShortRecord(_ shown: Value, at place: Int) -> Bool {
        shown.isIdentical(to: table.columns[numbers[place]].shortRecordValue)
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
