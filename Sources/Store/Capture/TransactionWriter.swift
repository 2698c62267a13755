import PatinaCore

/// Stores the clocks of a `FoldedTransaction` and builds its chunks from the capture buffer, without reading the rows again.
struct TransactionWriter {
    let buffer: CaptureBuffer
    let folded: FoldedTransaction
    let tables: [Table]
    let clocks: ClockTables
    let chunkBytes: Int
    /// If false, the clocks go straight to their tables instead of a `ClockLog`.
    let logsClocks: Bool

    /// From this many inserted rows on, their clocks go straight to the table, where they are adjacent just as the rows are.
    private static let directInserts = 64
    /// Enough for most clock records.
    private static let recordBytes = 64

    /// Writes the clocks and tombstones to their tables, or to a `ClockLog` in replay order.
    ///
    /// - Returns: the log, if any, and the last sequence number; nil when the transaction had no net effect.
    func writeClocks(_ tally: WriteTally?) throws(StoreError) -> (clocks: [UInt8]?, lastSequence: UInt64)? {
        var log = logsClocks ? ClockLog(rows: min(folded.rows.count, Self.directInserts)) : ClockLog()
        let insertsAlone =
            folded.rows.count >= Self.directInserts && folded.rows.allSatisfy { $0.freshSequence != nil && $0.origin == .none }
        // Removals come first, because a new row may reuse the rowid of an old one.
        for index in folded.rows.indices where folded.rows[index].origin != .none {
            let row = folded.rows[index]
            guard isTouched(row) else { continue }
            let table = tables[row.table]
            switch row.origin {
            case .none: break
            case .clock(let rowid):
                let staysInPlace = row.exists && (table.keying == .packedKey || row.rowid == rowid)
                if staysInPlace { break }
                if logsClocks {
                    withKey(row) { log.drop(table, rowid: rowid, $0) }
                } else {
                    try clocks.delete(table, rowid: rowid, buffer.bytes, row.key)
                }
            case .tombstone:
                if !row.exists { break }
                if logsClocks {
                    withKey(row) { log.dropTombstone(table, $0) }
                } else {
                    try clocks.deleteTombstone(table, buffer.bytes, row.key)
                }
            }
        }
        var last: UInt64?
        var record: [UInt8] = []
        record.reserveCapacity(Self.recordBytes)
        var batch = ClockBatch(clocks)
        var run = WriteTally.Run()
        for row in folded.rows where isTouched(row) {
            let table = tables[row.table]
            let written = sequences(of: row)
            last = max(last ?? 0, written.last)
            run.add(row, cells: written.count, to: tally)
            guard row.exists else {
                guard let sentinel = row.sentinel else { preconditionFailure("a deleted row has a sentinel") }
                if logsClocks {
                    withKey(row) { log.setTombstone(table, $0, causalLength: row.causalLength, sequence: sentinel.sequence) }
                    table.mayHaveTombstones = true
                } else {
                    try clocks.writeTombstone(table, buffer.bytes, row.key, causalLength: row.causalLength, sentinel)
                }
                continue
            }
            encode(row, table, into: &record)
            if !logsClocks || insertsAlone && !clocks.isOverlaid(table, rowid: row.rowid, buffer.bytes, row.key) {
                try buffer.bytes.withBytes { (all) throws(StoreError) in
                    try record.withBytes { (record) throws(StoreError) in
                        try batch.write(
                            table, rowid: row.rowid, key: UnsafeRawBufferPointer(rebasing: all[row.key]), record: record,
                            isNew: row.freshSequence != nil)
                    }
                }
            } else {
                withKey(row) { log.set(table, rowid: row.rowid, $0, record: record) }
            }
        }
        try batch.finish()
        run.end(in: tally)
        return last.map { (log.bytes.isEmpty ? nil : log.bytes, $0) }
    }

    private func isTouched(_ row: PendingRow) -> Bool {
        if row.freshSequence != nil { return true }
        if let sentinel = row.sentinel, folded.wrote(sentinel) { return true }
        return row.cells.contains { folded.wrote($0.clock) }
    }

    /// The last sequence number that the transaction gave to the row, and how many it gave.
    private func sequences(of row: PendingRow) -> (last: UInt64, count: Int) {
        var (last, count): (UInt64, Int) = (0, 0)
        if let sentinel = row.sentinel, folded.wrote(sentinel) { (last, count) = (sentinel.sequence, 1) }
        if let fresh = row.freshSequence {
            let columns = tables[row.table].columns.count
            return (columns == 0 ? last : fresh + UInt64(columns) - 1, count &+ columns)
        }
        for cell in row.cells where folded.wrote(cell.clock) { (last, count) = (max(last, cell.clock.sequence), count &+ 1) }
        return (last, count)
    }

    private func encode(_ row: PendingRow, _ table: Table, into record: inout [UInt8]) {
        let hash = table.keying == .rowid ? UInt32(truncatingIfNeeded: row.hash) : nil
        if let fresh = row.freshSequence, table.recordNumbers == nil {
            ClockRecord.encodeFresh(
                columns: table.columns.count, sequence: fresh, site: folded.site, version: folded.version, causalLength: row.causalLength,
                sentinel: row.sentinel, hash: hash, into: &record)
        } else {
            guard table.recordNumbers != nil else {
                row.cells.withUnsafeBufferPointer { cells in
                    ClockRecord.encode(
                        causalLength: row.causalLength, sentinel: row.sentinel, count: cells.count, hash: hash, into: &record
                    ) { cells[$0].clock }
                }
                return
            }
            var clock = RowClock(causalLength: row.causalLength, sentinel: row.sentinel, cells: row.cells.map(\.clock))
            if let fresh = row.freshSequence {
                clock.cells = table.columns.indices.map {
                    CellClock(
                        column: $0, columnVersion: 1, site: folded.site, version: folded.version, sequence: fresh + UInt64($0))
                }
            }
            ClockRecord.encode(table.recorded(clock), hash: hash, into: &record)
        }
    }

    private func withKey<Result>(_ row: PendingRow, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        buffer.bytes.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[row.key])) }
    }

    // MARK: Keys

    /// The key list of a small version.
    func listKeys() -> [UInt8] {
        if folded.rows.count == 1 {
            let (row, table) = (folded.rows[0], tables[folded.rows[0].table])
            return withKey(row) {
                row.exists ? KeyListBuilder.ofOneRow(table, rowid: row.rowid, key: $0) : KeyListBuilder.ofOneDeletion(table, key: $0)
            }
        }
        var keys = KeyListBuilder()
        for row in folded.rows where isTouched(row) { list(row, in: &keys) }
        return keys.finish()
    }

    /// Writes the key pages of a large version, or of a part of it, in the order of sequence numbers.
    func listKeys(in pages: inout KeyPageWriter) throws(StoreError) {
        var keys = KeyListBuilder()
        var (first, count): (UInt64, Int) = (0, 0)
        try forEachPiece { (row, sequences) throws(StoreError) in
            if count == 0 { first = sequences?.lowerBound ?? firstSequence(of: row) }
            list(row, in: &keys)
            count += 1
            guard count == KeyPages.pageRows else { return }
            try pages.add(keys, first: first)
            (keys, count) = (KeyListBuilder(), 0)
        }
        try pages.add(keys, first: first)
    }

    private func list(_ row: PendingRow, in keys: inout KeyListBuilder) {
        let table = tables[row.table]
        withKey(row) { if row.exists { keys.addRow(table, rowid: row.rowid, key: $0) } else { keys.addDeleted(table, key: $0) } }
    }

    // MARK: Chunks

    func makeChunks(actor: ActorID, timestamp: HybridTimestamp, lastSequence: UInt64) -> [Chunk] {
        let whole = ChunkID(actor: actor, version: folded.version, sequences: 0...lastSequence, lastSequence: lastSequence)
        if let whole, let body = bodyOfOneCell() ?? bodyOfOneRow() { return [Chunk(id: whole, timestamp: timestamp, body: body)] }
        var cutter = ChunkCutter(
            actor: actor, version: folded.version, timestamp: timestamp, lastSequence: lastSequence, from: 0, chunkBytes: chunkBytes)
        addRows(to: &cutter)
        cutter.finish(at: lastSequence)
        return cutter.chunks
    }

    /// Adds what the transaction, or a part of it, wrote.
    func addRows(to cutter: inout ChunkCutter) {
        buffer.bytes.withUnsafeBytes { bytes in forEachPiece { add($0, only: $1, to: &cutter, bytes) } }
    }

    /// Calls `body` with the changed rows in the order of their sequence numbers. Rows whose writes are interleaved come in several pieces,
    /// each with its range of sequence numbers.
    private func forEachPiece<Failure: Error>(
        _ body: (PendingRow, ClosedRange<UInt64>?) throws(Failure) -> Void
    ) throws(Failure) {
        if rowsFollowEachOther {
            for row in folded.rows where isTouched(row) { try body(row, nil) }
        } else {
            for piece in interleaved() { try body(folded.rows[piece.row], piece.sequences) }
        }
    }

    /// The body of the only chunk, when the transaction wrote one cell and nothing else.
    private func bodyOfOneCell() -> [UInt8]? {
        guard folded.rows.count == 1, folded.rows[0].freshSequence == nil, folded.rows[0].exists else { return nil }
        let row = folded.rows[0]
        if let sentinel = row.sentinel, folded.wrote(sentinel) { return nil }
        guard let written = onlyCell(of: row, within: nil) else { return nil }
        let table = tables[row.table]
        return buffer.bytes.withUnsafeBytes { bytes in
            ChangesetWriter.body(
                encodedTable: table.wireName, keyField: table.wireKeyField, encodedColumn: table.wireColumns[written.clock.column],
                key: UnsafeRawBufferPointer(rebasing: bytes[row.key]), causalLength: row.causalLength,
                columnVersion: written.clock.columnVersion, sequence: written.clock.sequence,
                value: UnsafeRawBufferPointer(rebasing: bytes[written.value]))
        }
    }

    /// The body of the only chunk, when the transaction inserted or deleted one row and did nothing else.
    private func bodyOfOneRow() -> [UInt8]? {
        guard folded.rows.count == 1, folded.rows[0].freshSequence != nil || !folded.rows[0].exists else { return nil }
        let row = folded.rows[0]
        return buffer.bytes.withUnsafeBytes { bytes in
            ChunkCutter.bodyOfOneRow(
                tables[row.table], key: UnsafeRawBufferPointer(rebasing: bytes[row.key]), causalLength: row.causalLength,
                sentinel: row.sentinel.flatMap { folded.wrote($0) ? $0.sequence : nil }, sequence: row.freshSequence,
                values: UnsafeRawBufferPointer(rebasing: bytes[row.exists ? row.freshValues : 0..<0]), chunkBytes: chunkBytes)
        }
    }

    /// True when no two rows have interleaved sequence numbers, which is nearly always the case.
    private var rowsFollowEachOther: Bool {
        var next: UInt64 = 0
        for row in folded.rows where isTouched(row) {
            guard firstSequence(of: row) >= next else { return false }
            next = sequences(of: row).last + 1
        }
        return true
    }

    private func firstSequence(of row: PendingRow) -> UInt64 {
        var first = row.freshSequence ?? .max
        if let sentinel = row.sentinel, folded.wrote(sentinel) { first = min(first, sentinel.sequence) }
        for cell in row.cells where folded.wrote(cell.clock) { first = min(first, cell.clock.sequence) }
        return first
    }

    /// The pieces of rows whose writes are interleaved.
    private func interleaved() -> [(row: Int, sequences: ClosedRange<UInt64>)] {
        var items: [(sequence: UInt64, row: Int)] = []
        for (index, row) in folded.rows.enumerated() where isTouched(row) {
            if let sentinel = row.sentinel, folded.wrote(sentinel) { items.append((sentinel.sequence, index)) }
            if let fresh = row.freshSequence {
                for column in tables[row.table].columns.indices { items.append((fresh + UInt64(column), index)) }
            }
            for cell in row.cells where folded.wrote(cell.clock) { items.append((cell.clock.sequence, index)) }
        }
        items.sort { $0.sequence < $1.sequence }
        var pieces: [(row: Int, sequences: ClosedRange<UInt64>)] = []
        var start = 0
        while start < items.count {
            var end = start + 1
            while end < items.count, items[end].row == items[start].row { end += 1 }
            pieces.append((items[start].row, items[start].sequence...items[end - 1].sequence))
            start = end
        }
        return pieces
    }

    /// Adds what the transaction wrote to a row, or only the part with the given sequence numbers.
    private func add(_ row: PendingRow, only sequences: ClosedRange<UInt64>?, to cutter: inout ChunkCutter, _ bytes: UnsafeRawBufferPointer)
    {
        let table = tables[row.table]
        let key = UnsafeRawBufferPointer(rebasing: bytes[row.key])
        var sentinel: UInt64?
        if let clock = row.sentinel, folded.wrote(clock), sequences?.contains(clock.sequence) ?? true { sentinel = clock.sequence }
        if let fresh = row.freshSequence, sequences == nil {
            cutter.addInserted(
                table, index: row.table, key: key, causalLength: row.causalLength, sentinel: sentinel, sequence: fresh,
                values: UnsafeRawBufferPointer(rebasing: bytes[row.freshValues]))
            return
        }
        if row.freshSequence == nil, let cell = onlyCell(of: row, within: sequences) {
            let number = CellNumbers(column: cell.clock.column, columnVersion: cell.clock.columnVersion, sequence: cell.clock.sequence)
            withUnsafePointer(to: number) {
                cutter.add(
                    table, index: row.table, key: key, causalLength: row.causalLength, sentinel: sentinel,
                    cells: UnsafeBufferPointer(start: $0, count: 1), values: UnsafeRawBufferPointer(rebasing: bytes[cell.value]))
            }
            return
        }
        var written = cells(of: row, bytes).filter { folded.wrote($0.clock) && sequences?.contains($0.clock.sequence) ?? true }
        written.sort { $0.clock.sequence < $1.clock.sequence }
        var numbers: [CellNumbers] = []
        var values: [UInt8] = []
        for cell in written {
            numbers.append(CellNumbers(column: cell.clock.column, columnVersion: cell.clock.columnVersion, sequence: cell.clock.sequence))
            values.append(contentsOf: bytes[cell.value])
        }
        numbers.withUnsafeBufferPointer { cells in
            values.withUnsafeBytes {
                cutter.add(table, index: row.table, key: key, causalLength: row.causalLength, sentinel: sentinel, cells: cells, values: $0)
            }
        }
    }

    /// The cell that the transaction wrote to the row, within the given sequence numbers; nil when it is not exactly one.
    private func onlyCell(of row: PendingRow, within sequences: ClosedRange<UInt64>?) -> PendingRow.Cell? {
        row.cells.withUnsafeBufferPointer { cells in
            var found: Int?
            for index in cells.indices where folded.wrote(cells[index].clock) {
                if let sequences, !sequences.contains(cells[index].clock.sequence) { continue }
                if found != nil { return nil }
                found = index
            }
            return found.map { cells[$0] }
        }
    }

    private func cells(of row: PendingRow, _ bytes: UnsafeRawBufferPointer) -> [PendingRow.Cell] {
        guard let fresh = row.freshSequence else { return row.cells }
        var position = row.freshValues.lowerBound
        return tables[row.table].columns.indices.map { column in
            let start = position
            position += encodedSize(bytes, at: start)
            let clock = CellClock(
                column: column, columnVersion: 1, site: folded.site, version: folded.version, sequence: fresh + UInt64(column))
            return PendingRow.Cell(clock: clock, value: start..<position)
        }
    }
}
