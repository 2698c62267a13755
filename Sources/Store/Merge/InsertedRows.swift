import PatinaCore

/// The fast path for a version that only inserts whole rows into one table, which is by far the most common large version. It records only
/// the rows' offsets. Keys and values are bound straight from the chunks' bytes.
///
/// The initializer returns nil for anything unusual or invalid. The chunks then take the general path, which also reports errors.
struct InsertedRows {
    struct Row {
        /// Index into `bodies`.
        let body: Int
        /// The range of the packed key.
        let key: Range<Int>
        /// The sequence number of its first cell; the others follow.
        let sequence: UInt64
        /// The offset of its first value; the others follow.
        let values: Int
    }

    let table: Table
    private(set) var bodies: [[UInt8]] = []
    private(set) var rows: [Row] = []

    init?(_ pieces: ArraySlice<Chunk>, catalog: Catalog) {
        guard let table = pieces.first.flatMap({ catalog.onlyTable(of: $0) }), table.recordNumbers == nil, !table.columns.isEmpty
        else { return nil }
        self.table = table
        for (index, piece) in pieces.enumerated() {
            let isPlain = piece.body.withUnsafeBytes { body in
                var cursor = ByteCursor(body)
                return addRows(&cursor, index, piece.id.sequences)
            }
            guard isPlain else { return nil }
        }
        bodies = pieces.map(\.body)
    }

    private mutating func addRows(_ cursor: inout ByteCursor, _ body: Int, _ sequences: ClosedRange<UInt64>) -> Bool {
        let columns = table.columns.count
        guard cursor.byte() == ChangesetCodec.format, cursor.varint() == 1, cursor.matches(table.wireName),
            cursor.varint() == UInt64(columns), cursor.matches(table.allWireColumns), let count = cursor.varint(),
            count <= UInt64(cursor.remaining)
        else { return false }
        rows.reserveCapacity(rows.count + Int(count))
        for _ in 0..<count {
            // Table 0, causal length 1, no sentinel; all columns in order, with column version 1 and consecutive sequence numbers.
            guard cursor.varint() == 0, let size = cursor.varint(), let key = cursor.take(size),
                table.isPlainKey(UnsafeRawBufferPointer(rebasing: cursor.bytes[key])),
                cursor.varint() == UInt64(columns << 3 | 7), cursor.varint() == 0, cursor.varint() == 1, let sequence = cursor.varint(),
                sequence >= sequences.lowerBound, sequence <= sequences.upperBound,
                sequences.upperBound - sequence >= UInt64(columns - 1)
            else { return false }
            rows.append(Row(body: body, key: key, sequence: sequence, values: cursor.position))
            for column in table.capture where !cursor.skipValue(keptBy: column.affinity) { return false }
        }
        // Keys with other column names or another order need the general path.
        return cursor.remaining == 0 || (cursor.matches(table.wireKeyField) && cursor.remaining == 0)
    }

    /// Binds a row's key and values, in that order, without copying them.
    static func bind(_ row: Row, _ body: UnsafeRawBufferPointer, of table: Table, to statement: PreparedStatement) throws(StoreError) {
        let first = try statement.bindBorrowed(1, plainKey: UnsafeRawBufferPointer(rebasing: body[row.key]))
        var values = ByteCursor(body, from: row.values)
        for offset in 0..<Int32(table.capture.count) { try statement.bindBorrowed(first + offset, valueAt: &values) }
    }
}
