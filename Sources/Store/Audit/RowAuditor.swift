import PatinaCore

/// Reads rows and their clocks for an audit. It works on any connection, inside a read transaction.
struct RowAuditor {
    let clocks: ClockTables

    private var connection: Connection { clocks.connection }

    /// The number of rows in one survey, and in each range of it.
    private static let sliceRows = 512
    private static let rangeRows = 32
    /// The most rows that are reported for one range. Another node may have many more rows in it.
    private static let reportedRows = 4 * rangeRows

    func answer(_ task: AuditTask, byteLimit: Int) throws(StoreError) -> AuditResult {
        switch task {
        case .survey(let place): .survey(try survey(after: place))
        case .examine(let question): .answer(try examine(question, byteLimit: byteLimit))
        case .repair: preconditionFailure("a reader cannot repair rows")
        }
    }

    // MARK: Tasks

    /// Surveys the rows that follow `place`. Returns nil after the last table.
    private func survey(after place: AuditPlace) throws(StoreError) -> AuditSurvey? {
        // Tables are ordered by name, because their ids differ between nodes.
        let paused = try pausedNames()
        func name(_ table: Table) -> Bytewise<String> { Bytewise(folded(table.wireID)) }
        let tables = clocks.catalog.tables.filter { !paused.containsBytewise(folded($0.wireID)) }.sorted { name($0) < name($1) }
        let last = Bytewise(place.table)
        guard let table = tables.first(where: { place.key == nil ? name($0) > last : name($0) >= last }) else { return nil }
        let audited = AuditedTable(table)
        var start = folded(table.wireID) === place.table ? place.key : nil
        var (ranges, rows): ([AuditRange], Int) = ([], 0)
        var digest = RangeDigest()
        try forEachRow(of: audited, after: start, through: nil, limit: Self.sliceRows) { row in
            rows += 1
            digest.add(row)
            if rows % Self.rangeRows == 0 {
                ranges.append(AuditRange(after: start, through: row.key, digest: digest.take()))
                start = row.key
            }
            return true
        }
        if rows < Self.sliceRows { ranges.append(AuditRange(after: start, through: nil, digest: digest.take())) }
        return AuditSurvey(table: folded(table.wireID), shape: audited.shape, ranges: ranges, rows: rows)
    }

    private func examine(_ question: AuditQuestion, byteLimit: Int) throws(StoreError) -> AuditAnswer {
        var answer = AuditAnswer()
        guard let table = clocks.catalog.table(onWire: question.table), try !pausedNames().containsBytewise(folded(table.wireID)) else {
            return answer
        }
        let audited = AuditedTable(table)
        guard audited.shape == question.shape else { return answer }
        var bytes = 0
        let evidence = question.keys.isEmpty ? nil : try AuditEvidence(table, clocks)
        for key in question.keys where bytes < byteLimit {
            guard let row = try row(key.key, of: audited, withOrigins: true), row.bytes <= byteLimit else { continue }
            if let uncertainty = try evidence?.uncertainty(about: row, madeOf: key.needs) {
                answer.uncertainRows.append(AuditAnswer.UncertainRow(key: key.key, reason: uncertainty))
                continue
            }
            bytes += row.bytes
            answer.rows.append(row)
        }
        for (index, range) in question.ranges.enumerated() where bytes < byteLimit {
            var reported = AuditAnswer.Range(index: index, rows: [], isCut: false)
            var digest = RangeDigest()
            var size = 0
            try forEachRow(of: audited, after: range.after, through: range.through, limit: -1) { row in
                digest.add(row)
                size += row.bytes
                guard reported.rows.count < Self.reportedRows, bytes + size <= byteLimit else {
                    reported.isCut = true
                    return false
                }
                reported.rows.append(row)
                return true
            }
            guard reported.isCut || digest.take() != range.digest else { continue }
            bytes += size
            answer.ranges.append(reported)
        }
        return answer
    }

    /// Paused tables are expected to differ between nodes.
    private func pausedNames() throws(StoreError) -> [String] { try PauseSwitches.read(connection, clocks.catalog).map(\.table) }

    // MARK: Rows

    /// Reads a row by its key, even a deleted or unknown one. Returns nil when the key does not fit the table.
    func row(_ key: [UInt8], of audited: AuditedTable, withOrigins: Bool) throws(StoreError) -> AuditedRow? {
        guard let values = try? KeyFit.values(key, in: audited.table), !values.isEmpty else { return nil }
        let statement = try connection.statement(audited.select + " WHERE " + audited.bound("="))
        defer { statement.reset() }
        for (offset, value) in values.enumerated() { try statement.bind(Int32(offset + 1), value) }
        guard try statement.step() else {
            let tombstone = try clocks.readEitherTombstone(audited.table, key)
            return AuditedRow(
                key: key, causalLength: tombstone?.causalLength ?? 0, cells: [], sentinel: tombstone?.sentinel.map(mark))
        }
        var row = try read(statement, audited)
        if withOrigins { row.origins = try origins(of: row) }
        return row
    }

    /// Calls `body` with each row between two keys, in their order, until it returns false.
    private func forEachRow(
        of audited: AuditedTable, after: [UInt8]?, through: [UInt8]?, limit: Int, _ body: (AuditedRow) -> Bool
    ) throws(StoreError) {
        var conditions: [String] = []
        var values: [Value] = []
        for (key, comparison) in [(after, ">"), (through, "<=")] {
            guard let key else { continue }
            // Bounds also come from peers. One that is not a key of this table selects no rows.
            guard let bound = try? PackedKey.decode(key), bound.count == audited.table.keyColumns.count else { return }
            conditions.append(audited.bound(comparison, from: values.count + 1))
            values += bound
        }
        let filter = conditions.isEmpty ? "" : " WHERE " + conditions.joined(separator: " AND ")
        let statement = try connection.statement("\(audited.select)\(filter) ORDER BY \(audited.order) LIMIT \(limit)")
        defer { statement.clear() }
        for (offset, value) in values.enumerated() { try statement.bind(Int32(offset + 1), value) }
        while try statement.step() {
            guard body(try read(statement, audited)) else { return }
        }
    }

    private func read(_ statement: PreparedStatement, _ audited: AuditedTable) throws(StoreError) -> AuditedRow {
        let table = audited.table
        var key: [UInt8] = [UInt8(table.keyColumns.count)]
        for offset in table.keyColumns.indices { statement.appendKeyColumn(Int32(1 + offset), to: &key) }
        // If the clock record is damaged or belongs to another row, the row counts as having no writes.
        guard let clock = try clock(of: table, statement.integer(0), key) else {
            return AuditedRow(key: key, causalLength: 1, cells: [], sentinel: nil)
        }
        let held = try HeldCells(clocks: clocks).read(table, key: key)
        var cells: [AuditedRow.Cell] = []
        cells.reserveCapacity(clock.cells.count)
        for column in audited.columns {
            let position = clock.position(of: column.number)
            guard position.isPresent else { continue }
            let cell = clock.cells[position.index]
            let value = held.first { $0.isOf(cell) }?.value ?? statement.value(Int32(1 + table.keyColumns.count + column.number))
            cells.append(
                AuditedRow.Cell(
                    column: column.name, columnVersion: cell.columnVersion,
                    mark: AuditedRow.Mark(actor: clocks.sites.actors[cell.site], version: cell.version, sequence: cell.sequence),
                    value: value))
        }
        let sentinel = clock.sentinel.flatMap { $0.isDerived ? nil : mark($0) }
        return AuditedRow(key: key, causalLength: clock.causalLength, cells: cells, sentinel: sentinel)
    }

    private func clock(of table: Table, _ rowid: Int64, _ key: [UInt8]) throws(StoreError) -> RowClock? {
        do throws(StoreError) {
            return try clocks.read(table, rowid: rowid, key, 0..<key.count, hash: key.withUnsafeBytes { keyHash($0) })
        } catch {
            guard case .corrupt = error else { throw error }
            return nil
        }
    }

    private func mark(_ sentinel: SentinelClock) -> AuditedRow.Mark {
        AuditedRow.Mark(actor: clocks.sites.actors[sentinel.site], version: sentinel.version, sequence: sentinel.sequence)
    }

    private func origins(of row: AuditedRow) throws(StoreError) -> [AuditedRow.Origin] {
        var origins: [AuditedRow.Origin] = []
        for mark in row.marks where !origins.contains(where: { $0.actor == mark.actor && $0.version == mark.version }) {
            guard let site = clocks.sites.ordinal(of: mark.actor),
                let stored = try Bookkeeping.readVersion(connection, site: site, mark.version, actor: mark.actor)
            else { continue }
            origins.append(
                AuditedRow.Origin(
                    actor: mark.actor, version: mark.version, timestamp: stored.timestamp, lastSequence: stored.lastSequence))
        }
        return origins
    }
}

/// A table as audits compare it. Its columns are ordered by name, so that the declared order does not matter.
struct AuditedTable {
    let table: Table
    let columns: [(name: String, number: Int)]
    let shape: UInt64
    /// Selects the rowid (or 0), the key columns and the other columns.
    let select: String

    init(_ table: Table) {
        self.table = table
        columns = table.columns.indices.map { (folded(table.columns[$0].wireID), $0) }.sorted { Bytewise($0.name) < Bytewise($1.name) }
        var hasher = Fingerprint.Hasher(seed: 0x7368_6170)
        for key in table.keyColumns { hasher.combine(folded(key.wireID)) }
        hasher.combine(UInt64(columns.count))
        for column in columns { hasher.combine(column.name) }
        shape = hasher.finish().low
        let rowid: String
        switch table.keying {
        case .packedKey: rowid = "0"
        case .rowid: rowid = table.rowidName
        case .rowidAlias: rowid = quoted(table.keyColumns[0].name)
        }
        let names = table.keyColumns.map { quoted($0.name) } + table.columns.map { quoted($0.name) }
        select = "SELECT \(([rowid] + names).joined(separator: ", ")) FROM \(quoted(table.name))"
    }

    var order: String { table.keyColumns.map { quoted($0.name) }.joined(separator: ", ") }

    /// Returns an SQL condition that compares the key with numbered parameters.
    func bound(_ comparison: String, from first: Int = 1) -> String {
        let parameters = table.keyColumns.indices.map { "?\(first + $0)" }.joined(separator: ", ")
        return "(\(order)) \(comparison) (\(parameters))"
    }
}

/// An order-dependent digest of the rows in a key range. Audits compare digests before they exchange rows.
package struct RangeDigest {
    private var hasher = Fingerprint.Hasher(seed: 0x7261_6E67)

    package init() {}

    package mutating func add(_ row: AuditedRow) { hasher.combine(row.digest) }

    /// Returns the digest, which is never 0, and resets it.
    package mutating func take() -> UInt64 {
        defer { hasher = Fingerprint.Hasher(seed: 0x7261_6E67) }
        return hasher.finish().low | 1
    }
}

extension AuditedRow {
    /// The approximate size of the row in a response.
    fileprivate var bytes: Int { cells.reduce(64 + key.count) { $0 + 48 + $1.value.contentBytes } }
}
