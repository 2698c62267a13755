import PatinaCore

/// A version all of whose rows were inserted whole into one table, as its chunks have them: the most common large version by far. Only the
/// places of the rows are noted; keys and values go from the chunks' bytes straight into the statements.
///
/// Whatever is not plain, or not valid, makes the initializer return nil: the chunks then go the ordinary way, which also knows what is
/// wrong with them.
struct InsertedRows {
    struct Row {
        /// Index into `bodies`.
        let body: Int
        /// Where the packed key is.
        let key: Range<Int>
        /// The sequence number of its first cell; the others follow.
        let sequence: UInt64
        /// Where its first value is; the others follow.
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
        // Keys whose columns have another order, or other names, need a closer look.
        return cursor.remaining == 0 || (cursor.matches(table.wireKeyField) && cursor.remaining == 0)
    }

    /// Binds the key and the values of a row, which stay where they are, to a statement that takes them in this order.
    static func bind(_ row: Row, _ body: UnsafeRawBufferPointer, of table: Table, to statement: PreparedStatement) throws(StoreError) {
        let first = try statement.bindBorrowed(1, plainKey: UnsafeRawBufferPointer(rebasing: body[row.key]))
        var values = ByteCursor(body, from: row.values)
        for offset in 0..<Int32(table.capture.count) { try statement.bindBorrowed(first + offset, valueAt: &values) }
    }
}
