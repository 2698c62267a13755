import PatinaCore

/// Reduces the row changes (events) in a transaction's `CaptureBuffer` to their net effect. It replays them in order, cell by cell, as
/// cr-sqlite's triggers would.
struct TransactionFolder {
    private let buffer: CaptureBuffer
    private let events: Range<Int>
    private let tables: [Table]
    private let clocks: ClockTables
    private(set) var result: FoldedTransaction
    private var index = RowIndex()
    /// The rolled-back spans that are being replayed, outermost first. Each has the position of its last event and the earlier state of its
    /// rows.
    private var undone: [(end: Int, rows: [(row: Int, before: PendingRow)])] = []
    /// False while the rows are few enough to be searched one by one.
    private let usesIndex: Bool
    private static let searchedRows = 16
    /// A row or cell has exceeded `CellRun.versionLimit`, possibly only in events that were rolled back.
    private var reachedLimit = false
    /// False if no table has `Table.marksInsertions`.
    private let marksInsertions: Bool
    /// An insert gets a sentinel if its column versions make it look like an update, for which peers would wait (`WaitingUpdates`).
    private let marksUnclearInserts: Bool
    private var hasUpdatedInserts = false
    /// Prefetched clocks for the next events.
    private var ahead = ClockPrefetcher()

    /// - Parameters:
    ///   - part: a range of events that shares no row with the others; nil means all events.
    ///   - sequence: the first sequence number that earlier parts have not used.
    init(
        _ buffer: CaptureBuffer, _ part: Range<Int>? = nil, from sequence: UInt64 = 0, tables: [Table], clocks: ClockTables, site: Int,
        version: UInt64, marksInsertions: Bool, marksUnclearInserts: Bool
    ) {
        self.buffer = buffer
        self.marksInsertions = marksInsertions
        self.marksUnclearInserts = marksUnclearInserts
        events = part ?? buffer.events.indices
        self.tables = tables
        self.clocks = clocks
        result = FoldedTransaction(version: version, site: site, nextSequence: sequence)
        result.rows.reserveCapacity(events.count)
        usesIndex = events.count > Self.searchedRows
        if usesIndex { index.reserve(events.count) }
    }

    /// - Parameter stamp: for the cells of tables in which the latest write wins; nil if there are no such tables.
    mutating func fold(stamp: WriteStamp?) throws(StoreError) -> FoldedTransaction {
        for position in events {
            let event = buffer.events[position]
            try ahead.reach(position, buffer, tables, clocks)
            if case .undone(let count) = event.kind {
                undone.append((end: position + Int(count), rows: []))
                continue
            }
            try apply(event)
            while let span = undone.last, span.end == position {
                for (row, before) in span.rows.reversed() { result.rows[row] = before }
                undone.removeLast()
            }
        }
        if reachedLimit { try checkLimit() }
        if hasUpdatedInserts { markOverwrittenInserts() }
        if let stamp { raiseColumnVersions(to: stamp) }
        return result
    }

    /// Gives a sentinel to the new rows whose cells have all been updated. It directly precedes the cells, so it splits no row into pieces.
    /// That sequence number is free: `update` has skipped it, or given it to a cell of this row that was overwritten.
    @inline(never)
    private mutating func markOverwrittenInserts() {
        for row in result.rows.indices where result.rows[row].isNewWithoutSentinel {
            let cells = result.rows[row].cells
            guard cells.allSatisfy({ $0.clock.columnVersion > 1 }), let first = cells.lazy.map(\.clock.sequence).min() else { continue }
            result.rows[row].sentinel = SentinelClock(site: result.site, version: result.version, sequence: first - 1)
        }
    }

    /// A column version that is already greater stays, so a write beats those that its node has seen, whatever the clocks say.
    @inline(never)
    private mutating func raiseColumnVersions(to stamp: WriteStamp) {
        for row in result.rows.indices where tables[result.rows[row].table].isStamped {
            materialize(row)
            for cell in result.rows[row].cells.indices where result.wrote(result.rows[row].cells[cell].clock) {
                let counted = result.rows[row].cells[cell].clock.columnVersion
                result.rows[row].cells[cell].clock.columnVersion = max(counted, stamp.columnVersion)
            }
        }
    }

    /// Refuses counters that peers would reject.
    private func checkLimit() throws(StoreError) {
        for row in result.rows {
            let table = tables[row.table].name
            if row.causalLength > CellRun.versionLimit {
                throw .tooLarge(
                    message:
                        "table \(table): a row's key cannot be used again: a peer reports that it was used \(row.causalLength / 2) times")
            }
            guard let cell = row.cells.first(where: { $0.clock.columnVersion > CellRun.versionLimit }) else { continue }
            throw .tooLarge(
                message:
                    "table \(table): column \(tables[row.table].columns[cell.clock.column].name) of a row cannot be changed "
                    + "again: a peer reports that it was changed \(CellRun.versionLimit) times; delete the row and insert it "
                    + "again")
        }
    }

    private mutating func apply(_ event: CaptureBuffer.Event) throws(StoreError) {
        switch event.kind {
        case .insert:
            let row = try find(event.table, event.key, rowid: event.rowid, isNewRow: true)
            insert(row, rowid: event.rowid, values: event.payload)
        case .update:
            let row = try find(event.table, event.key, rowid: event.rowid, isNewRow: false)
            try update(row, payload: event.payload)
        case .delete:
            delete(try find(event.table, event.key, rowid: event.rowid, isNewRow: false))
        case .move:
            try move(event)
        case .stamp:
            try stamp(event)
        case .undone: break
        }
    }

    private mutating func takeSequence() -> UInt64 {
        defer { result.nextSequence += 1 }
        return result.nextSequence
    }

    // MARK: Events

    private mutating func insert(_ row: Int, rowid: Int64, values: Range<Int>) {
        let table = tables[result.rows[row].table]
        // Stamps replace column versions, so those cannot tell an insert from an update.
        let isUnclear = marksUnclearInserts && table.isStamped
        createRow(row, rowid: rowid, alwaysWithSentinel: isUnclear || marksInsertions && table.marksInsertions)
        let count = table.columns.count
        let sequence = result.nextSequence
        result.nextSequence += UInt64(count)
        result.rows[row].freshSequence = sequence
        result.rows[row].freshValues = values
    }

    /// Makes a row exist by making its causal length odd. The caller sets the cells.
    private mutating func createRow(_ row: Int, rowid: Int64, alwaysWithSentinel: Bool) {
        let table = tables[result.rows[row].table]
        if marksInsertions { noteReplacedVersions(of: row) }
        let isResurrection = result.rows[row].causalLength > 0
        result.rows[row].causalLength += 1
        if result.rows[row].causalLength > CellRun.versionLimit { reachedLimit = true }
        result.rows[row].rowid = rowid
        result.rows[row].cells = []
        result.rows[row].sentinel = nil
        // A row with only key columns needs a sentinel to show that it exists.
        guard alwaysWithSentinel || isResurrection || table.columns.isEmpty else { return }
        let sequence = takeSequence()
        result.rows[row].sentinel = SentinelClock(site: result.site, version: result.version, sequence: sequence)
    }

    private mutating func update(_ row: Int, payload: Range<Int>) throws(StoreError) {
        materialize(row)
        if marksUnclearInserts, result.rows[row].isNewWithoutSentinel, !payload.isEmpty {
            _ = takeSequence()
            hasUpdatedInserts = true
        }
        var position = payload.lowerBound
        while position < payload.upperBound {
            let column = Int(buffer.readVarint(&position))
            write(row, column, buffer.skipValue(&position))
        }
    }

    /// Called before a row is deleted or created.
    @inline(never)
    private mutating func noteReplacedVersions(of row: Int) {
        guard tables[result.rows[row].table].retention != nil else { return }
        if let sentinel = result.rows[row].sentinel { result.noteReplaced(site: sentinel.site, version: sentinel.version) }
        for cell in result.rows[row].cells { result.noteReplaced(site: cell.clock.site, version: cell.clock.version) }
    }

    private mutating func delete(_ row: Int) {
        if marksInsertions { noteReplacedVersions(of: row) }
        // A row that was inserted without a clock counts as created once.
        let length = result.rows[row].causalLength
        result.rows[row].causalLength = length == 0 ? 2 : length + 1
        if length >= CellRun.versionLimit { reachedLimit = true }
        let sequence = takeSequence()
        result.rows[row].sentinel = SentinelClock(site: result.site, version: result.version, sequence: sequence)
        result.rows[row].freshSequence = nil
        result.rows[row].cells = []
    }

    /// Handles a change of the primary key. The old key is deleted. The new key is created and takes over the cells with their column
    /// versions raised by one, so that it wins over what other nodes have under that key. Then the changed columns are written.
    ///
    /// A column without a cell keeps its default and gets no cell. As in cr-sqlite, it still consumes a sequence number.
    private mutating func move(_ event: CaptureBuffer.Event) throws(StoreError) {
        let old = try find(event.table, event.key, rowid: event.rowid, isNewRow: false)
        materialize(old)
        let moved = result.rows[old].cells
        // A row without a clock may hold any values.
        let hasClock = result.rows[old].sentinel != nil || !moved.isEmpty
        var changes: [(column: Int, isChanged: Bool, value: Range<Int>)] = []
        var position = event.payload.lowerBound
        while position < event.payload.upperBound {
            let head = buffer.readVarint(&position)
            let value = buffer.skipValue(&position)
            changes.append((Int(head >> 1), head & 1 != 0, value))
        }
        delete(old)
        let new = try find(event.table, event.newKey, rowid: event.newRowid, isNewRow: true)
        let rowid = tables[event.table].keying == .rowidAlias ? event.newRowid : event.rowid
        createRow(new, rowid: rowid, alwaysWithSentinel: true)
        for change in changes {
            let sequence = takeSequence()
            let cell = moved.first { $0.clock.column == change.column }
            if cell == nil && hasClock { continue }
            let clock = CellClock(
                column: change.column, columnVersion: (cell?.clock.columnVersion ?? 0) + 1, site: result.site, version: result.version,
                sequence: sequence)
            if clock.columnVersion > CellRun.versionLimit { reachedLimit = true }
            result.rows[new].cells.append(PendingRow.Cell(clock: clock, value: change.value))
        }
        for change in changes where change.isChanged { write(new, change.column, change.value) }
    }

    /// Starts a new incarnation of a row or its tombstone. The causal length always rises, so the write beats those that its node has seen,
    /// whatever the clocks say.
    @inline(never)
    private mutating func stamp(_ event: CaptureBuffer.Event) throws(StoreError) {
        guard !event.payload.isEmpty else { return }
        var position = event.payload.lowerBound
        let least = buffer.readVarint(&position)
        let row = try find(event.table, event.key, rowid: event.rowid, isNewRow: least & 1 == 0)
        if least & 1 == 1 {
            delete(row)
            insert(row, rowid: event.rowid, values: position..<event.payload.upperBound)
            // Nodes whose clocks are behind the row count up to the same causal length. Their rows must not be mixed then.
            materialize(row)
            for cell in result.rows[row].cells.indices { result.rows[row].cells[cell].clock.columnVersion = least }
        } else {
            createRow(row, rowid: result.rows[row].rowid, alwaysWithSentinel: false)
            delete(row)
        }
        result.rows[row].causalLength = max(result.rows[row].causalLength, least)
    }

    // MARK: Cells

    private mutating func write(_ row: Int, _ column: Int, _ value: Range<Int>) {
        let sequence = takeSequence()
        let position = result.rows[row].cells.firstIndex { $0.clock.column >= column } ?? result.rows[row].cells.count
        var clock = CellClock(column: column, columnVersion: 1, site: result.site, version: result.version, sequence: sequence)
        if position < result.rows[row].cells.count, result.rows[row].cells[position].clock.column == column {
            clock.columnVersion = result.rows[row].cells[position].clock.columnVersion + 1
            if clock.columnVersion > CellRun.versionLimit { reachedLimit = true }
            result.rows[row].cells[position] = PendingRow.Cell(clock: clock, value: value)
        } else {
            result.rows[row].cells.insert(PendingRow.Cell(clock: clock, value: value), at: position)
        }
    }

    /// Turns a plain insert into cells of its own.
    private mutating func materialize(_ row: Int) {
        guard let first = result.rows[row].freshSequence else { return }
        result.rows[row].freshSequence = nil
        var position = result.rows[row].freshValues.lowerBound
        let count = tables[result.rows[row].table].columns.count
        result.rows[row].cells = (0..<count).map { column in
            let clock = CellClock(
                column: column, columnVersion: 1, site: result.site, version: result.version, sequence: first + UInt64(column))
            // A rolled-back insert has no values, and they are never read.
            let hasValue = position < result.rows[row].freshValues.upperBound
            return PendingRow.Cell(clock: clock, value: hasValue ? buffer.skipValue(&position) : 0..<0)
        }
    }

    // MARK: Rows

    /// The row of a key that an event is about to change, read from its clock or tombstone the first time.
    private mutating func find(_ table: Int, _ key: Range<Int>, rowid: Int64, isNewRow: Bool) throws(StoreError) -> Int {
        let hash = buffer.hash(of: key)
        let known = usesIndex ? index.find(hash) { isRow($0, table, key, hash) } : result.rows.indices.first { isRow($0, table, key, hash) }
        let row: Int
        if let known { row = known } else { row = try read(table, key, hash, rowid: rowid, isNewRow: isNewRow) }
        if !undone.isEmpty { undone[undone.count - 1].rows.append((row, result.rows[row])) }
        return row
    }

    private mutating func read(_ table: Int, _ key: Range<Int>, _ hash: UInt64, rowid: Int64, isNewRow: Bool) throws(StoreError) -> Int {
        var row = PendingRow(table: table, key: key, hash: hash, origin: .none, rowid: rowid, causalLength: 0)
        if isNewRow {
            if tables[table].mayHaveTombstones, let tombstone = try clocks.readDeletion(tables[table], buffer.bytes, key) {
                row = PendingRow(
                    table: table, key: key, hash: hash, origin: .tombstone, rowid: rowid, causalLength: tombstone.causalLength,
                    sentinel: tombstone.sentinel)
            }
        } else if let clock = try readClock(tables[table], key, hash, rowid: rowid) {
            row = PendingRow(
                table: table, key: key, hash: hash, origin: .clock(rowid: rowid), rowid: rowid, causalLength: clock.causalLength,
                sentinel: clock.sentinel, cells: clock.cells)
        } else {
            row.causalLength = 1
        }
        result.rows.append(consume row)
        if usesIndex { index.insert(hash, result.rows.count - 1) }
        return result.rows.count - 1
    }

    private mutating func readClock(_ table: Table, _ key: Range<Int>, _ hash: UInt64, rowid: Int64) throws(StoreError) -> PendingRow.Found?
    {
        let found: PendingRow.Found?
        if let known = ahead.take(rowid, of: table) {
            found = known
        } else {
            found = try clocks.readUnchecked(table, rowid: rowid, buffer.bytes, key, hash: hash) { PendingRow.Cell($0) }
        }
        if let stored = found?.hash { try clocks.check(stored, isOf: hash, table) }
        return found
    }

    private func isRow(_ row: Int, _ table: Int, _ key: Range<Int>, _ hash: UInt64) -> Bool {
        result.rows[row].hash == hash && result.rows[row].table == table && buffer.isEqual(result.rows[row].key, key)
    }
}

extension CaptureBuffer {
    func hash(of key: Range<Int>) -> UInt64 { bytes.withUnsafeBytes { keyHash(UnsafeRawBufferPointer(rebasing: $0[key])) } }

    func isEqual(_ left: Range<Int>, _ right: Range<Int>) -> Bool { left == right || bytes[left] == bytes[right] }

    /// Reads a varint that the buffer itself wrote.
    func readVarint(_ position: inout Int) -> UInt64 { Self.readVarint(bytes, &position) }

    static func readVarint(_ bytes: [UInt8], _ position: inout Int) -> UInt64 {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while true {
            let byte = bytes[position]
            position += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte & 0x80 == 0 { return value }
            shift += 7
        }
    }

    /// Returns the range of the encoded value at `position`, and advances past it.
    func skipValue(_ position: inout Int) -> Range<Int> { Self.skipValue(bytes, &position) }

    static func skipValue(_ bytes: [UInt8], _ position: inout Int) -> Range<Int> {
        let start = position
        guard let tag = ValueCodec.Tag(rawValue: bytes[position]) else { preconditionFailure("the capture buffer holds encoded values") }
        position += 1
        switch tag {
        case .null: break
        case .integer: _ = readVarint(bytes, &position)
        case .real: position += 8
        case .text, .blob: position += Int(readVarint(bytes, &position))
        }
        return start..<position
    }
}
