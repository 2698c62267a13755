import PatinaCore

/// The rows that still have cells of one version, in sequence order. Only their keys and clocks are kept in memory. Values are read when
/// their chunk is built.
struct VersionRows {
    /// A row, and the cells that it still has of the version.
    private struct Row {
        let table: Int
        let row: ListedRow
        let causalLength: UInt64
        /// The sequence number of the sentinel, if the version wrote it.
        let sentinel: UInt64?
        /// The cells that the version wrote, in ascending order of sequence number.
        let cells: [CellNumbers]
        /// The key hash in the clock record, if it has one.
        let hash: UInt32?
        /// Other versions have written the row too.
        var isShared = false
        /// The stored change, for a held row.
        var held: HeldRows.Kept?

        var first: UInt64 {
            guard let cell = cells.first?.sequence else { return sentinel ?? 0 }
            return sentinel.map { min($0, cell) } ?? cell
        }

        var last: UInt64 {
            guard let cell = cells.last?.sequence else { return sentinel ?? 0 }
            return sentinel.map { max($0, cell) } ?? cell
        }
    }

    /// A row, or the part of it with certain sequence numbers.
    private struct Piece {
        /// Index in `rows`.
        let row: Int
        let sequences: ClosedRange<UInt64>
    }

    private let stored: StoredVersion
    private let clocks: ClockTables
    let omitted: [Changeset.Table]
    private var rows: [Row] = []
    private var pieces: [Piece] = []
    /// How chunks of these rows depend on other versions.
    private(set) var ties = ChunkTies.none
    /// Some update of the version waits here for its row's insert.
    private(set) var lacksInserts = false

    /// True when the version is empty for every peer.
    var isEmpty: Bool { pieces.isEmpty && omitted.isEmpty }

    /// - Parameters:
    ///   - thin: the names that the version may lack; nil when they are irrelevant.
    ///   - sequences: restricts the rows and cells to these sequence numbers; nil selects all.
    ///   - held: the version's held rows, if the caller has read them for several pages.
    init(
        _ stored: StoredVersion, clocks: ClockTables, thin: ThinVersions?, within wanted: ClosedRange<UInt64>? = nil,
        held known: [HeldRows.Kept]? = nil
    ) throws(StoreError) {
        self.stored = stored
        self.clocks = clocks
        let catalog = clocks.catalog
        var listed: [(table: Int, row: ListedRow)] = []
        do {
            omitted = try thin?.omitted(stored, in: catalog) ?? []
            try KeyList.forEach(stored.keys, in: catalog) { id, row in
                if let table = catalog.index(ofID: id) { listed.append((table, row)) }
            }
        } catch {
            throw .corrupt(
                message:
                    "\(clocks.connection.name): the key list of version \(stored.version) of \(stored.actor) is damaged: \(error.reason)")
        }
        for (table, row) in listed {
            if let row = try read(row, table, within: wanted) { rows.append(row) }
        }
        let allHeld = if let known { known } else { try HeldRows(clocks: clocks).read(site: stored.site, version: stored.version) }
        lacksInserts = allHeld.contains(where: \.isWaiting)
        for held in allHeld where held.sequence <= wanted?.upperBound ?? .max && held.lastSequence >= wanted?.lowerBound ?? 0 {
            if let row = row(of: held, within: wanted) { rows.append(row) }
        }
        // A rowid may be listed twice when pieces of a row met different causal lengths. Both entries find the same cells.
        if rows.count > 1 { rows.sort { $0.first < $1.first } }
        var (next, overlap): (UInt64, Bool) = (0, false)
        for row in rows {
            if row.first < next { overlap = true }
            next = row.last + 1
        }
        if overlap {
            pieces = Self.interleaved(rows)
        } else {
            pieces = rows.indices.map { Piece(row: $0, sequences: rows[$0].first...rows[$0].last) }
        }
        let sequences = wanted?.clamped(to: 0...stored.lastSequence) ?? 0...stored.lastSequence
        if countSequences(overlap) < sequences.upperBound - sequences.lowerBound + 1 {
            ties = .reduced
        } else if rows.contains(where: \.isShared) {
            ties = .shared
        }
    }

    /// The number of the version's sequence numbers that remain. Unused numbers look overwritten, which only delays a receiver that is
    /// catching up.
    private func countSequences(_ overlap: Bool) -> UInt64 {
        guard overlap else { return rows.reduce(0) { $0 + UInt64($1.cells.count) + ($1.sentinel == nil ? 0 : 1) } }
        var all = Set<UInt64>()
        for row in rows {
            if let sentinel = row.sentinel { all.insert(sentinel) }
            for cell in row.cells { all.insert(cell.sequence) }
        }
        return UInt64(all.count)
    }

    /// Splits interleaved rows into consecutive pieces.
    private static func interleaved(_ rows: [Row]) -> [Piece] {
        var items: [(sequence: UInt64, row: Int)] = []
        for (index, row) in rows.enumerated() {
            if let sentinel = row.sentinel { items.append((sentinel, index)) }
            for cell in row.cells { items.append((cell.sequence, index)) }
        }
        items.sort { ($0.sequence, $0.row) < ($1.sequence, $1.row) }
        var pieces: [Piece] = []
        for (offset, item) in items.enumerated() {
            if offset > 0, items[offset - 1].sequence == item.sequence { continue }
            if let last = pieces.last, rows[last.row].table == rows[item.row].table, rows[last.row].row == rows[item.row].row {
                pieces[pieces.count - 1] = Piece(row: last.row, sequences: last.sequences.lowerBound...item.sequence)
            } else {
                pieces.append(Piece(row: item.row, sequences: item.sequence...item.sequence))
            }
        }
        return pieces
    }

    // MARK: Clocks

    /// The cells that a row still has of the version; nil when there are none.
    private func read(_ row: ListedRow, _ index: Int, within wanted: ClosedRange<UInt64>?) throws(StoreError) -> Row? {
        let table = clocks.catalog.tables[index]
        let found: FoundClock?
        switch row {
        case .deleted(let key): found = try clocks.readTombstone(table, key, 0..<key.count).map { FoundClock($0, hash: nil) }
        // Whether the clock is of this row is checked when the row is read.
        case .rowid(let rowid): found = try clocks.readUnchecked(table, rowid: rowid, [], 0..<0)
        case .packedKey(let key): found = try clocks.readUnchecked(table, rowid: 0, key, 0..<key.count)
        }
        guard let clock = found else { return nil }
        var sentinel: UInt64?
        if let present = clock.sentinel, isOurs(present), wanted?.contains(present.sequence) ?? true { sentinel = present.sequence }
        var cells: [CellNumbers] = []
        var isSorted = true
        for cell in clock.cells where isOurs(cell) && wanted?.contains(cell.sequence) ?? true {
            if cells.isEmpty { cells.reserveCapacity(clock.cells.count) }
            if let last = cells.last, last.sequence > cell.sequence { isSorted = false }
            cells.append(
                CellNumbers(column: cell.column, columnVersion: min(cell.columnVersion, CellRun.versionLimit), sequence: cell.sequence))
        }
        guard sentinel != nil || !cells.isEmpty else { return nil }
        if !isSorted { cells.sort { $0.sequence < $1.sequence } }
        var result = Row(table: index, row: row, causalLength: clock.causalLength, sentinel: sentinel, cells: cells, hash: clock.hash)
        result.isShared =
            clock.causalLength > 1 || cells.count < clock.cells.count || cells.contains { $0.columnVersion > 1 }
        return result
    }

    /// A held row, without the cells of columns that were dropped since.
    private func row(of held: HeldRows.Kept, within wanted: ClosedRange<UInt64>?) -> Row? {
        guard let index = clocks.catalog.index(onWire: held.table.name) else { return nil }
        let table = clocks.catalog.tables[index]
        var cells: [CellNumbers] = []
        for cell in held.change.cells where wanted?.contains(cell.sequence) ?? true {
            guard let column = table.wireColumnNumbers[held.table.columns[cell.column]] else { continue }
            cells.append(CellNumbers(column: column, columnVersion: min(cell.columnVersion, CellRun.versionLimit), sequence: cell.sequence))
        }
        cells.sort { $0.sequence < $1.sequence }
        let sentinel = held.change.sentinel.flatMap { wanted?.contains($0.sequence) ?? true ? $0.sequence : nil }
        guard sentinel != nil || !cells.isEmpty else { return nil }
        return Row(
            table: index, row: .packedKey(held.change.key), causalLength: held.change.causalLength, sentinel: sentinel, cells: cells,
            hash: nil, held: held)
    }

    private func isOurs(_ sentinel: SentinelClock) -> Bool {
        !sentinel.isDerived && sentinel.site == stored.site && sentinel.version == stored.version
    }

    private func isOurs(_ cell: CellClock) -> Bool { cell.site == stored.site && cell.version == stored.version }

    // MARK: Chunks

    /// Adds what lies in `range` to chunks, and hands over those that are finished, until `body` returns false.
    func add(_ range: ClosedRange<UInt64>, to cutter: inout ChunkCutter, _ body: (Chunk) -> Bool) throws(StoreError) -> Bool {
        for piece in pieces where piece.sequences.overlaps(range) {
            try add(piece, within: piece.sequences.clamped(to: range), to: &cutter)
            guard cutter.takeChunks().allSatisfy(body) else { return false }
        }
        return true
    }

    // MARK: Pages

    /// Splits the rows into key lists of a fixed number of rows, in sequence order. Held rows are not listed.
    func forEachPage(
        of count: Int, _ body: (_ first: UInt64, _ keys: [UInt8]) throws(StoreError) -> Void
    ) throws(StoreError) {
        var start = 0
        while start < pieces.count {
            let end = min(pieces.count, start + count)
            var keys = KeyListBuilder()
            for row in pieces[start..<end].lazy.map({ rows[$0.row] }) where row.held == nil {
                keys.add(row.row, of: clocks.catalog.tables[row.table])
            }
            try body(start == 0 ? 0 : pieces[start].sequences.lowerBound, keys.finish())
            start = end
        }
    }

    private func add(_ piece: Piece, within sequences: ClosedRange<UInt64>, to cutter: inout ChunkCutter) throws(StoreError) {
        let row = rows[piece.row]
        let table = clocks.catalog.tables[row.table]
        if let held = row.held { return add(held, row, within: sequences, to: &cutter) }
        if case .deleted(let key) = row.row {
            key.withUnsafeBytes {
                cutter.add(
                    table, index: row.table, key: $0, causalLength: row.causalLength, sentinel: row.sentinel,
                    cells: UnsafeBufferPointer(start: nil, count: 0), values: UnsafeRawBufferPointer(start: nil, count: 0))
            }
            return
        }
        let statement = try table.statements(.readForSync)
        switch row.row {
        case .rowid(let number): try statement.bind(1, number)
        case .packedKey(let key):
            for (offset, value) in try decodeKey(key, table).enumerated() { try statement.bind(Int32(offset + 1), value) }
        case .deleted: return
        }
        guard try statement.step() else { return }
        defer { statement.reset() }
        var key: [UInt8] = [UInt8(table.keyColumns.count)]
        for offset in table.keyColumns.indices { statement.appendKeyColumn(Int32(table.columns.count + offset), to: &key) }
        if let hash = row.hash { try clocks.check(hash, isOf: key.withUnsafeBytes { keyHash($0) }, table) }
        var sentinel = row.sentinel
        if let present = sentinel, !sequences.contains(present) { sentinel = nil }
        let isWhole = row.cells.allSatisfy { sequences.contains($0.sequence) }
        let cells = isWhole ? row.cells : row.cells.filter { sequences.contains($0.sequence) }
        var values: [UInt8] = []
        let held = try HeldCells(clocks: clocks).read(table, key: key)
        for cell in cells {
            if let held = held.first(where: { $0.isOf(cell, site: stored.site, version: stored.version) }) {
                ValueCodec.append(held.value, to: &values)
            } else {
                statement.appendValue(Int32(cell.column), to: &values)
            }
        }
        if let first = cells.first?.sequence, Self.isInserted(cells, columns: table.columns.count) {
            key.withUnsafeBytes { key in
                values.withUnsafeBytes {
                    cutter.addInserted(
                        table, index: row.table, key: key, causalLength: row.causalLength, sentinel: sentinel, sequence: first, values: $0)
                }
            }
            return
        }
        key.withUnsafeBytes { key in
            cells.withUnsafeBufferPointer { cells in
                values.withUnsafeBytes {
                    cutter.add(
                        table, index: row.table, key: key, causalLength: row.causalLength, sentinel: sentinel, cells: cells, values: $0)
                }
            }
        }
    }

    /// Adds a part of a held row.
    private func add(_ held: HeldRows.Kept, _ row: Row, within sequences: ClosedRange<UInt64>, to cutter: inout ChunkCutter) {
        let cells = row.cells.filter { sequences.contains($0.sequence) }
        var values: [UInt8] = []
        for cell in cells {
            guard let written = held.change.cells.first(where: { $0.sequence == cell.sequence }) else { continue }
            ValueCodec.append(written.value, to: &values)
        }
        held.change.key.withUnsafeBytes { key in
            cells.withUnsafeBufferPointer { cells in
                values.withUnsafeBytes {
                    cutter.add(
                        clocks.catalog.tables[row.table], index: row.table, key: key, causalLength: row.causalLength,
                        sentinel: row.sentinel.flatMap { sequences.contains($0) ? $0 : nil }, cells: cells, values: $0)
                }
            }
        }
    }

    /// True when the cells are those of an insertion without later changes, which the cutter encodes faster.
    private static func isInserted(_ cells: [CellNumbers], columns: Int) -> Bool {
        guard cells.count == columns, let first = cells.first?.sequence else { return false }
        return cells.indices.allSatisfy {
            cells[$0].column == $0 && cells[$0].columnVersion == 1 && cells[$0].sequence == first + UInt64($0)
        }
    }

    private func decodeKey(_ key: [UInt8], _ table: Table) throws(StoreError) -> [Value] {
        let values: [Value]
        do { values = try PackedKey.decode(key) } catch {
            throw .corrupt(message: "a key list of table \(table.name): \(error.reason)")
        }
        guard values.count == table.keyColumns.count else {
            throw .corrupt(message: "a key list of table \(table.name) has a key of another table")
        }
        return values
    }
}

extension KeyPages {
    /// Writes the key pages of a version whose clocks are already stored, inside the open transaction.
    ///
    /// - Returns: the head to store in the version's row.
    static func write(_ stored: StoredVersion, clocks: ClockTables) throws(StoreError) -> [UInt8] {
        let rows = try VersionRows(stored, clocks: clocks, thin: nil)
        let id = Bookkeeping.versionID(stored.site, stored.version)
        try rows.forEachPage(of: pageRows) { (first: UInt64, keys: [UInt8]) throws(StoreError) in
            try insert(clocks.connection, id: id, first: first, keys: keys)
        }
        do { return head(try KeyList.tables(stored.keys, in: clocks.catalog)) } catch {
            throw .corrupt(message: "a key list that was just built cannot be read: \(error.reason)")
        }
    }
}
