import PatinaCore

/// A held value: the original value of a replicated cell that the local column rejects or converts.
struct HeldCell {
    /// The column's number in its table.
    let column: Int
    let site: Int
    let version: UInt64
    let sequence: UInt64
    let value: Value
    /// Why the column rejects the value and shows its default instead. Nil when the column shows a converted value.
    let reason: String?

    /// False once the cell has been overwritten. Writers therefore need not look for held values.
    func isOf(_ cell: CellClock) -> Bool {
        column == cell.column && sequence == cell.sequence && version == cell.version && site == cell.site
    }

    /// The same, for a cell of a version.
    func isOf(_ cell: CellNumbers, site: Int, version: UInt64) -> Bool {
        column == cell.column && sequence == cell.sequence && self.version == version && self.site == site
    }

    /// True when the cell of `column` in a row's clock is still this one.
    func isCurrent(in clock: RowClock) -> Bool {
        let position = clock.position(of: column)
        return position.isPresent && isOf(clock.cells[position.index])
    }
}

/// Stores held values: replicated values that the local table cannot show as they were written, because of a different column type, a
/// constraint, an index or a generated column.
///
/// The original value is kept in `__patina_held`. It breaks ties, is served to peers, and is applied again after a schema change. See
/// `docs/internals/merging.md`.
struct HeldCells {
    let clocks: ClockTables

    private var connection: Connection { clocks.connection }

    /// The held values of a row, including overwritten ones, but not those of dropped columns.
    func read(_ table: Table, key: [UInt8]) throws(StoreError) -> [HeldCell] {
        guard table.mayHaveHeld else { return [] }
        let statement = try connection.statement(
            "SELECT number, site, version, sequence, value, reason FROM __patina_held WHERE table_id = ?1 AND key = ?2")
        try statement.bind(1, table.id)
        try statement.bind(2, blob: key)
        var held: [HeldCell] = []
        while try statement.step() {
            let (number, site) = (statement.integer(0), statement.integer(1))
            guard number >= 0, number < Int64(table.columnsByRecordNumber.count), site >= 0, site < Int64(clocks.sites.count) else {
                statement.reset()
                throw .corrupt(message: "\(connection.name): a held value of table \(table.name) names column \(number) of site \(site)")
            }
            let column = table.columnsByRecordNumber[Int(number)]
            if column < 0 { continue }
            held.append(
                HeldCell(
                    column: column, site: Int(site), version: statement.unsigned(2),
                    sequence: statement.unsigned(3), value: statement.value(4), reason: statement.isNull(5) ? nil : statement.text(5)))
        }
        return held
    }

    /// Stores the original value of a cell, replacing an earlier one.
    /// - Parameter reason: why the column rejects it; nil when the column shows a converted value.
    /// - Throws: `StoreError.tooLarge` when the limit on held values is reached.
    func hold(_ value: Value, of cell: CellClock, in table: Table, key: [UInt8], reason: String?) throws(StoreError) {
        // Converted values replace each other without being counted.
        if clocks.catalog.held.values > 0 { try drop(cell.column, of: table, key: key) }
        let statement = try connection.statement("INSERT OR REPLACE INTO __patina_held VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)")
        try statement.bind(1, table.id)
        try statement.bind(2, blob: key)
        try statement.bind(3, table.recordNumbers?[cell.column] ?? cell.column)
        try statement.bind(4, cell.site)
        try statement.bind(5, cell.version)
        try statement.bind(6, cell.sequence)
        try statement.bind(7, value)
        if let reason {
            try checkLimit(for: "table \(table.name): \(reason)")
            let bytes = value.contentBytes + key.count
            try statement.bind(8, text: reason)
            try statement.bind(9, text: Self.text(ofKey: key))
            try statement.bind(10, bytes)
            clocks.catalog.held.values += 1
            clocks.catalog.held.bytes += bytes
        } else {
            try statement.bind(8, .null)
            try statement.bind(9, .null)
            try statement.bind(10, 0)
        }
        try statement.run()
        table.mayHaveHeld = true
    }

    /// Throws when the limit on held values is reached.
    func checkLimit(for what: String) throws(StoreError) {
        let held = clocks.catalog.held
        guard held.values + held.rows >= clocks.catalog.heldLimit || held.bytes >= HeldTotals.byteLimit else { return }
        throw .tooLarge(message: "\(what); \(held.values + held.rows) values and rows wait already")
    }

    /// Deletes the held value of a column.
    func drop(_ column: Int, of table: Table, key: [UInt8]) throws(StoreError) {
        clocks.catalog.held.subtract(try remove(column, from: table, key: key))
    }

    /// The same, but it returns the deleted amount instead of updating the totals.
    func remove(_ column: Int, from table: Table, key: [UInt8]) throws(StoreError) -> HeldTotals {
        let statement = try connection.statement(
            "DELETE FROM __patina_held WHERE table_id = ?1 AND key = ?2 AND number = ?3 RETURNING reason, bytes")
        try statement.bind(1, table.id)
        try statement.bind(2, blob: key)
        try statement.bind(3, table.recordNumbers?[column] ?? column)
        return try delete(statement)
    }

    /// Deletes a row's held values of dropped columns, which older releases left behind.
    func dropRetired(of table: Table, key: [UInt8]) throws(StoreError) {
        guard table.recordNumbers != nil else { return }
        let statement = try connection.statement(
            """
            DELETE FROM __patina_held WHERE table_id = ?1 AND key = ?2
            AND number IN (SELECT number FROM __patina_columns WHERE table_id = ?1 AND name IS NULL) RETURNING reason, bytes
            """)
        try statement.bind(1, table.id)
        try statement.bind(2, blob: key)
        clocks.catalog.held.subtract(try delete(statement))
    }

    /// Deletes all held values of a row, because the row is deleted or its table was dropped.
    func drop(table: Int64, key: [UInt8]) throws(StoreError) {
        clocks.catalog.held.subtract(try remove(from: table, key: key))
    }

    /// The same, but it returns the deleted amount instead of updating the totals.
    func remove(from table: Int64, key: [UInt8]) throws(StoreError) -> HeldTotals {
        let statement = try connection.statement(
            "DELETE FROM __patina_held WHERE table_id = ?1 AND key = ?2 RETURNING reason, bytes")
        try statement.bind(1, table)
        try statement.bind(2, blob: key)
        return try delete(statement)
    }

    private func delete(_ statement: PreparedStatement) throws(StoreError) -> HeldTotals {
        var waited = HeldTotals()
        while try statement.step() {
            // After RETURNING, SQLite 3.40.1 evaluates `reason IS NOT NULL` to true in every row of a WITHOUT ROWID table.
            guard !statement.isNull(0) else { continue }
            waited.values += 1
            waited.bytes += Int(statement.integer(1))
        }
        return waited
    }

    /// A packed key in readable form: its values, separated by commas.
    static func text(ofKey key: [UInt8]) -> String {
        guard let values = try? PackedKey.decode(key) else { return "x'\(hexadecimal(key))'" }
        return values.map(text).joined(separator: ", ")
    }

    private static func text(_ value: Value) -> String {
        switch value {
        case .null: "NULL"
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .text(let text): String(decoding: text, as: UTF8.self)
        case .blob(let blob): "x'\(hexadecimal(blob))'"
        }
    }

    private static func hexadecimal(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
