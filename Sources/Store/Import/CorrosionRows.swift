import PatinaCore

/// Streams the live rows and tombstones of one table with their clocks, from either cr-sqlite layout. It writes nothing.
struct CorrosionRows {
    /// A cr-sqlite clock entry: the write of a cell, or the creation or deletion of a row.
    struct Mark {
        /// The index among the table's replicated columns; nil for the sentinel.
        var column: Int?
        var columnVersion: UInt64
        var site = 0
        /// 0 if the write belongs to no version that peers know. It then becomes part of a new local version.
        var version: UInt64 = 0
        var sequence: UInt64 = 0
        /// An NTP64 time; 0 if unknown.
        var timestamp: UInt64 = 0
    }

    struct Row {
        var rowid: Int64 = 0
        /// The packed key. For a tombstone it may be a `HashedKey`.
        var key: [UInt8]
        var causalLength: UInt64 = 1
        /// At least one.
        var marks: [Mark] = []
    }

    let layout: CorrosionLayout
    let table: CorrosionLayout.Replicated
    /// The site for each of cr-sqlite's ordinals.
    let sites: [Int64: Int]

    private var connection: Connection { layout.connection }
    private var shape: TableShape { table.shape }
    private var keyNames: [String] { shape.keyColumns.map { quoted($0.name) } }

    /// Bits of a `cell_key` that number the column.
    private static let columnBits: Int64 = 12

    /// Calls `body` with each tombstone and then each live row, and returns their counts.
    ///
    /// - Throws: `StoreError.corrupt` for rows that cannot be replicated, and for clocks that contradict the rows.
    func read(_ body: (Row) throws(StoreError) -> Void) throws(StoreError) -> CorrosionSurvey.TableCounts {
        var counts = CorrosionSurvey.TableCounts(name: shape.name)
        try readDeletions(&counts, body)
        try readLive(&counts, body)
        return counts
    }

    // MARK: Deletions

    private func readDeletions(
        _ counts: inout CorrosionSurvey.TableCounts, _ body: (Row) throws(StoreError) -> Void
    ) throws(StoreError) {
        let key = keyNames.map { "k.\($0)" }.joined(separator: ", ")
        let sql =
            switch table.clocks {
            case .first(let hasTimestamps):
                """
                SELECT c.col_version, c.site_id, c.db_version, c.seq, \(hasTimestamps ? "c.ts" : "0"), NULL, \(key)
                FROM \(table.part("clock")) AS c CROSS JOIN \(table.part("pks")) AS k ON k.__crsql_key = c.key
                WHERE c.col_name = '-1' AND c.col_version % 2 = 0
                """
            case .second(isHashed: true, _):
                """
                SELECT c.cl, c.site_id, c.db_version, c.seq, c.ts, c.hashed_pk, \(key)
                FROM \(table.part("v2_tombstones")) AS c LEFT JOIN \(table.part("v2_tombstone_pks")) AS k ON k.hashed_pk = c.hashed_pk
                """
            case .second(isHashed: false, _):
                "SELECT k.cl, k.site_id, k.db_version, k.seq, k.ts, NULL, \(key) FROM \(table.part("v2_tombstones")) AS k"
            }
        let rows = try connection.prepareUncached(sql)
        let keyCount = shape.keyColumns.count
        while try rows.step() {
            let mark = try mark(rows, column: nil)
            var row = Row(key: Self.key(of: rows, from: 6, count: keyCount), causalLength: mark.columnVersion, marks: [mark])
            guard row.causalLength > 0, row.causalLength & 1 == 0 else {
                throw layout.damage("a deletion in table '\(shape.name)' has the causal length \(row.causalLength)")
            }
            if rows.isNull(6), !rows.isNull(5) {
                guard rows.bytes(5).count == HashedKey.hashBytes else {
                    throw layout.refusal(
                        "the hashed_pk of table '\(shape.name)' has \(rows.bytes(5).count) bytes, which is an unknown layout")
                }
                row.key = HashedKey.make(hash: rows.blob(5))
                counts.deletionsWithoutKey += 1
            }
            counts.deletions += 1
            try body(row)
        }
    }

    // MARK: Live rows

    private func readLive(_ counts: inout CorrosionSurvey.TableCounts, _ body: (Row) throws(StoreError) -> Void) throws(StoreError) {
        let (columns, keyCount) = (shape.replicatedColumns, shape.keyColumns.count)
        let rowid = shape.keying == .packedKey ? "0" : shape.keying == .rowidAlias ? keyNames[0] : shape.rowidName ?? ""
        let names = ([rowid] + keyNames + columns.map { quoted($0.name) }).joined(separator: ", ")
        let rows = try connection.prepareUncached("SELECT \(names) FROM \(quoted(shape.name))")
        let rules = AdoptableRow(table.declaration, valueBytes: Limits().valueBytes, remedy: "through Corrosion first")
        let lookup = try Lookup(self)
        var known = 0
        while try rows.step() {
            do throws(StoreError) { try rules.check(rows, from: 1) } catch {
                guard case .schema(_, _, let message) = error else { throw error }
                throw layout.refusal(message)
            }
            var row = Row(rowid: rows.integer(0), key: Self.key(of: rows, from: 1, count: keyCount))
            if try readClock(of: &row, rows, lookup) { known += 1 }
            guard row.causalLength & 1 == 1 else {
                throw layout.damage("table '\(shape.name)' has the row \(rules.key(of: rows, from: 1)), which its clocks mark as deleted")
            }
            if row.marks.isEmpty {
                // With column version 0, any other node's write to the row wins, as it would in cr-sqlite.
                row.marks = columns.indices.map { Mark(column: $0, columnVersion: 0) }
                if columns.isEmpty { row.marks = [Mark(column: nil, columnVersion: row.causalLength)] }
                counts.rowsWithoutClock += 1
            }
            counts.rows += 1
            try body(row)
        }
        switch table.clocks {
        case .first:
            let all = try connection.integer("SELECT count(DISTINCT key) FROM \(table.part("clock"))")
            counts.clocksWithoutRow = Int(all) - counts.deletions - known
        case .second:
            counts.clocksWithoutRow = Int(try connection.integer("SELECT count(*) FROM \(table.part("v2_pks"))")) - known
            // Both clocks without rows and rows without clocks suggest a different hash function or renumbered rows.
            guard counts.clocksWithoutRow == 0 || known == counts.rows else {
                throw layout.damage("\(counts.rows - known) rows of table '\(shape.name)' do not match the keys in \(table.part("v2_pks"))")
            }
        }
    }

    /// The statements that find the clocks of a row.
    private struct Lookup {
        /// Gives `__crsql_key`, and in the second layout the causal length.
        let row: PreparedStatement
        let cells: PreparedStatement
        /// Gives the causal length of a deletion; nil where the sentinel has it.
        var deletion: PreparedStatement?
        let columnsByName: NameIndex
        var columnsByID: [Int64: Int] = [:]

        init(_ rows: CorrosionRows) throws(StoreError) {
            let (connection, table) = (rows.connection, rows.table)
            columnsByName = NameIndex(rows.shape.replicatedColumns.map(\.name))
            let isKey = rows.keyNames.enumerated().map { "\($0.element) = ?\($0.offset + 1)" }.joined(separator: " AND ")
            switch table.clocks {
            case .first(let hasTimestamps):
                row = try connection.prepareUncached("SELECT __crsql_key FROM \(table.part("pks")) WHERE \(isKey)")
                cells = try connection.prepareUncached(
                    """
                    SELECT col_version, site_id, db_version, seq, \(hasTimestamps ? "ts" : "0"), col_name FROM \(table.part("clock"))
                    WHERE key = ?1
                    """)
            case .second(let isHashed, let isByRowid):
                let isRow = isHashed ? "hashed_pk = ?1" : isKey
                row = try connection.prepareUncached(
                    "SELECT __crsql_key, cl FROM \(table.part("v2_pks")) WHERE \(isByRowid && !isHashed ? "__crsql_key = ?1" : isRow)")
                cells = try connection.prepareUncached(
                    """
                    SELECT col_version, site_id, db_version, seq, ts, cell_key - (?1 << \(columnBits)) FROM \(table.part("v2_clock"))
                    WHERE cell_key BETWEEN ?1 << \(columnBits) AND (?1 << \(columnBits)) + \((1 << columnBits) - 1)
                    """)
                deletion = try connection.prepareUncached("SELECT cl FROM \(table.part("v2_tombstones")) WHERE \(isRow)")
                let names = try connection.prepareUncached("SELECT col_id, col_name FROM \(table.part("v2_col_map"))")
                while try names.step() { columnsByID[names.integer(0)] = columnsByName[names.text(1)] }
            }
        }
    }

    /// Returns false if cr-sqlite has no metadata for the row. Cells of dropped columns are skipped.
    private func readClock(of row: inout Row, _ source: PreparedStatement, _ lookup: Lookup) throws(StoreError) -> Bool {
        guard case .second(let isHashed, let isByRowid) = table.clocks else {
            for index in 1...Int32(row.key[0]) { try lookup.row.bind(index, source.value(index)) }
            guard let number = try Self.numbers(lookup.row)?.first else { return false }
            try lookup.cells.bind(1, number)
            var isKnown = false
            while try lookup.cells.step() {
                isKnown = true
                let name = lookup.cells.text(5)
                if name == "-1" {
                    row.marks.append(try mark(lookup.cells, column: nil))
                    row.causalLength = lookup.cells.unsigned(0)
                } else if let column = lookup.columnsByName[name] {
                    row.marks.append(try mark(lookup.cells, column: column))
                }
            }
            return isKnown
        }
        let name: Value = isHashed ? .blob(HashedKey.hash(of: row.key)) : source.value(1)
        try lookup.row.bind(1, isByRowid && !isHashed ? .integer(row.rowid) : name)
        let found = try Self.numbers(lookup.row)
        if let found {
            row.causalLength = try counter(found[1])
            try lookup.cells.bind(1, found[0])
            while try lookup.cells.step() {
                if let column = lookup.columnsByID[lookup.cells.integer(5)] {
                    row.marks.append(try mark(lookup.cells, column: column))
                } else if lookup.cells.integer(5) == 0, shape.replicatedColumns.isEmpty {
                    // The only cell of a table that has only key columns.
                    row.marks.append(try mark(lookup.cells, column: nil))
                }
            }
        }
        if let deletion = lookup.deletion {
            try deletion.bind(1, name)
            if let length = try Self.numbers(deletion)?.first { row.causalLength = max(row.causalLength, try counter(length)) }
        }
        return found != nil
    }

    // MARK: Parts

    /// The first row of a statement; nil when it has none.
    private static func numbers(_ statement: PreparedStatement) throws(StoreError) -> [Int64]? {
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return (0..<statement.columnCount).map { statement.integer($0) }
    }

    private static func key(of row: PreparedStatement, from first: Int32, count: Int) -> [UInt8] {
        var key: [UInt8] = [UInt8(count)]
        for offset in 0..<count { row.appendKeyColumn(first + Int32(offset), to: &key) }
        return key
    }

    /// - Parameter row: begins with the column version, the site, the version, the sequence number and the timestamp.
    private func mark(_ row: PreparedStatement, column: Int?) throws(StoreError) -> Mark {
        var mark = Mark(column: column, columnVersion: try counter(row.integer(0)))
        // Rows that predate the table's replication may have version 0, which peers never request.
        guard layout.hasVersions, row.integer(2) > 0 else { return mark }
        guard let site = sites[row.integer(1)] else {
            throw layout.damage("a clock of table '\(shape.name)' names the site \(row.integer(1)), which crsql_site_id does not have")
        }
        guard row.unsigned(2) <= CorrosionBookkeeping.lastVersion, row.unsigned(3) <= ImportedVersions.lastSequence else {
            throw layout.damage("a clock of table '\(shape.name)' has the db_version \(row.integer(2)) and the seq \(row.integer(3))")
        }
        (mark.site, mark.version, mark.sequence, mark.timestamp) = (site, row.unsigned(2), row.unsigned(3), row.timestamp(4))
        return mark
    }

    private func counter(_ number: Int64) throws(StoreError) -> UInt64 {
        guard let counter = UInt64(exactly: number), counter < CellRun.versionLimit else {
            throw layout.damage("a clock of table '\(shape.name)' has the col_version or cl \(number)")
        }
        return counter
    }
}

extension PreparedStatement {
    /// An NTP64 time as cr-sqlite has it, in decimal text or as an integer; 0 for anything else.
    func timestamp(_ index: Int32) -> UInt64 {
        if case .integer(let number) = cell(index) { return UInt64(bitPattern: number) }
        return UInt64(text(index)) ?? 0
    }
}
