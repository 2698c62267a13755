import PatinaCore

/// The fast path for a version that only updates distinct rows of one table. Like `InsertedRows`, it records only offsets into the chunks,
/// and its initializer returns nil for anything unusual or invalid.
struct UpdatedRows {
    struct Row {
        /// Index into `bodies`.
        let body: Int
        /// The range of the packed key, and its hash.
        let key: Range<Int>
        let hash: UInt64
        /// Indexes into `cells`; never empty.
        let cells: Range<Int>
    }

    struct Cell {
        /// The local column number.
        let column: Int
        var columnVersion: UInt64 = 0
        var sequence: UInt64 = 0
        /// The offset of the value.
        var value = 0
    }

    /// The most columns that a chunk may name, because a bit mask detects duplicates.
    private static let columnLimit = UInt64.bitWidth
    /// Up to this many keys are compared pairwise.
    private static let comparedKeys = 16

    let table: Table
    /// The causal length that all rows share. It is odd.
    private(set) var causalLength: UInt64 = 0
    private(set) var bodies: [[UInt8]] = []
    private(set) var rows: [Row] = []
    private(set) var cells: [Cell] = []

    init?(_ pieces: ArraySlice<Chunk>, catalog: Catalog) {
        guard let table = pieces.first.flatMap({ catalog.onlyTable(of: $0) }), table.recordNumbers == nil else { return nil }
        self.table = table
        for (index, piece) in pieces.enumerated() {
            let isPlain = piece.body.withUnsafeBytes { body in
                withUnsafeTemporaryAllocation(of: Int.self, capacity: Self.columnLimit) { columns in
                    var cursor = ByteCursor(body)
                    guard let count = readColumns(&cursor, into: columns) else { return false }
                    return addRows(&cursor, index, UnsafeBufferPointer(rebasing: columns[..<count]), piece.id.sequences)
                }
            }
            guard isPlain else { return nil }
        }
        // A row that is split across chunks must be assembled first.
        guard !rows.isEmpty, areDistinct else { return nil }
        bodies = pieces.map(\.body)
    }

    /// Reads the header, and maps each column of the body to its local number. Returns the number of columns.
    private func readColumns(_ cursor: inout ByteCursor, into columns: UnsafeMutableBufferPointer<Int>) -> Int? {
        guard cursor.byte() == ChangesetCodec.format, cursor.varint() == 1, cursor.matches(table.wireName), let count = cursor.varint(),
            count <= UInt64(columns.count)
        else { return nil }
        for place in 0..<Int(count) {
            guard let column = cursor.match(oneOf: table.wireColumns), !columns[..<place].contains(column) else { return nil }
            columns.initializeElement(at: place, to: column)
        }
        return Int(count)
    }

    private mutating func addRows(
        _ cursor: inout ByteCursor, _ body: Int, _ columns: UnsafeBufferPointer<Int>, _ sequences: ClosedRange<UInt64>
    ) -> Bool {
        guard let count = cursor.varint(), count <= UInt64(cursor.remaining), sequences.upperBound < CellRun.counterLimit else {
            return false
        }
        for _ in 0..<count {
            // Table 0, no sentinel; the lowest bit says that a causal length follows the key.
            guard let head = cursor.varint(), head <= 1, let size = cursor.varint(), let key = cursor.take(size),
                table.isPlainKey(UnsafeRawBufferPointer(rebasing: cursor.bytes[key])), let length = head == 1 ? cursor.varint() : 1,
                length & 1 == 1, length <= CellRun.versionLimit, rows.isEmpty || length == causalLength
            else { return false }
            causalLength = length
            let first = cells.count
            guard addCells(&cursor, columns, sequences) else { return false }
            // This is most likely an insertion, which has its own fast path.
            if cells.count - first == table.capture.count, cells[first...].allSatisfy({ $0.columnVersion == 1 }) { return false }
            let hash = keyHash(UnsafeRawBufferPointer(rebasing: cursor.bytes[key]))
            rows.append(Row(body: body, key: key, hash: hash, cells: first..<cells.count))
        }
        return cursor.remaining == 0 || (cursor.matches(table.wireKeyField) && cursor.remaining == 0)
    }

    /// Reads a `CellRun`, and skips its values.
    private mutating func addCells(_ cursor: inout ByteCursor, _ columns: UnsafeBufferPointer<Int>, _ sequences: ClosedRange<UInt64>)
        -> Bool
    {
        guard let head = cursor.varint(), head >> 3 > 0, head >> 3 <= UInt64(columns.count) else { return false }
        let added = cells.count..<cells.count + Int(head >> 3)
        var (number, seen): (UInt64, UInt64) = (0, 0)
        for index in added {
            guard let next = index == added.lowerBound || head & 1 == 0 ? cursor.varint() : number + 1, next < UInt64(columns.count),
                seen & 1 << next == 0
            else { return false }
            (number, seen) = (next, seen | 1 << next)
            cells.append(Cell(column: columns[Int(next)]))
        }
        for index in added {
            guard let next = index == added.lowerBound || head & 2 == 0 ? cursor.varint() : number, next <= CellRun.versionLimit else {
                return false
            }
            (number, cells[index].columnVersion) = (next, next)
        }
        for index in added {
            guard let next = index == added.lowerBound || head & 4 == 0 ? cursor.varint() : number + 1, sequences.contains(next) else {
                return false
            }
            (number, cells[index].sequence) = (next, next)
        }
        for index in added {
            cells[index].value = cursor.position
            guard cursor.skipValue(keptBy: table.capture[cells[index].column].affinity) else { return false }
        }
        return true
    }

    /// True when no key occurs twice. A hash collision also gives false.
    private var areDistinct: Bool {
        guard rows.count > Self.comparedKeys else {
            return rows.indices.allSatisfy { row in !(0..<row).contains { rows[$0].hash == rows[row].hash } }
        }
        var index = RowIndex()
        index.reserve(rows.count)
        for (number, row) in rows.enumerated() {
            guard index.find(row.hash, { _ in true }) == nil else { return false }
            index.insert(row.hash, number)
        }
        return true
    }

    /// The lowest and the highest sequence number of a row.
    func sequences(of row: Int) -> ClosedRange<UInt64> {
        var (first, last) = (UInt64.max, UInt64.min)
        for index in rows[row].cells { (first, last) = (min(first, cells[index].sequence), max(last, cells[index].sequence)) }
        return first...last
    }

    /// True when the rows' sequence numbers do not interleave.
    var areInOrder: Bool { rows.indices.dropFirst().allSatisfy { sequences(of: $0 - 1).upperBound < sequences(of: $0).lowerBound } }

    /// A row as `ChangesetCodec` would decode it, with local column numbers, and the values of its key.
    func decoded(_ row: Row) throws(MalformedInput) -> (change: RowChange, key: [Value]) {
        let body = bodies[row.body]
        var change = RowChange(table: 0, key: Array(body[row.key]), causalLength: causalLength, sentinel: nil, cells: [])
        var values = ByteReader(body[cells[row.cells.lowerBound].value...])
        for cell in cells[row.cells] {
            let value = try ValueCodec.read(from: &values)
            change.cells.append(CellChange(column: cell.column, columnVersion: cell.columnVersion, sequence: cell.sequence, value: value))
        }
        return (change, try KeyFit.values(change.key, in: table))
    }
}
