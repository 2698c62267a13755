import PatinaCore

/// Reads the names at the start of a chunk's body, without decoding its rows.
enum ChunkHeader {
    /// The format, the number of tables and the length of a name, at their longest, precede the first name.
    static let firstNameEnd = 5 + ClusterRecord.table.utf8.count

    /// The chunk's tables with their columns, as far as they can be read.
    static func tables(in body: [UInt8]) -> [Changeset.Table] {
        var tables: [Changeset.Table] = []
        _ = contains(body) { table, column in
            let name = String(decoding: column ?? table, as: UTF8.self)
            if column == nil {
                tables.append(Changeset.Table(name: name, columns: []))
            } else {
                tables[tables.count - 1].columns.append(name)
            }
            return false
        }
        return tables
    }

    /// Whether the chunk's first rows are cluster records. One or two bytes rule out nearly all chunks.
    static func beginsWithRecords(_ body: [UInt8]) -> Bool {
        let start = body.count > 1 && body[1] >= 0x80 ? 3 : 2
        return body.count > start && body[start] == ClusterRecord.table.utf8.count
            && body[(start + 1)...].starts(with: ClusterRecord.table.utf8)
    }

    /// Tests each table alone, and then with each of its columns. It allocates nothing.
    static func contains(_ body: [UInt8], where matches: (_ table: UnsafeRawBufferPointer, _ column: UnsafeRawBufferPointer?) -> Bool)
        -> Bool
    {
        body.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            func name() -> UnsafeRawBufferPointer? {
                guard let size = cursor.varint(), let range = cursor.take(size) else { return nil }
                return UnsafeRawBufferPointer(rebasing: bytes[range])
            }
            guard cursor.byte() == ChangesetCodec.format, let count = cursor.varint() else { return false }
            for _ in 0..<count {
                guard let table = name(), let columns = cursor.varint() else { return false }
                if matches(table, nil) { return true }
                for _ in 0..<columns {
                    guard let column = name() else { return false }
                    if matches(table, column) { return true }
                }
            }
            return false
        }
    }
}
