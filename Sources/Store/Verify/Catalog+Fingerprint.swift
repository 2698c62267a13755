import CSQLite
import PatinaCore

/// Computes a digest of the replicated rows, for comparing databases.
extension Catalog {
    /// See `Store.contentFingerprint`.
    func contentFingerprint(_ connection: Connection) throws(StoreError) -> Fingerprint {
        var total = Fingerprint.zero
        for table in tables {
            // Columns are sorted by lower-case id, because their order and case may differ between nodes.
            let all = table.keyColumns.map { (folded($0.wireID), $0.name) } + table.columns.map { (folded($0.wireID), $0.name) }
            let columns = all.sorted { Bytewise($0.0) < Bytewise($1.0) }
            let names = columns.map(\.1)
            // The statement is not cached: it is rarely needed, and a simulation has thousands of stores.
            let statement = try connection.prepareUncached("SELECT \(names.map(quoted).joined(separator: ", ")) FROM \(quoted(table.name))")
            let labels = columns.map { Array($0.0.utf8) }
            var head = Fingerprint.Hasher(seed: 0x726F_7773)
            head.combine(folded(table.wireID))
            while try statement.step() {
                var hasher = head
                for (index, label) in labels.enumerated() {
                    hasher.combine(label)
                    statement.combine(Int32(index), into: &hasher)
                }
                total += hasher.finish()
            }
        }
        return total
    }
}

extension PreparedStatement {
    /// As `combine(value(index))`, without a copy of the bytes.
    fileprivate func combine(_ index: Int32, into hasher: inout Fingerprint.Hasher) {
        switch sqlite3_column_type(handle, index) {
        case SQLITE_TEXT:
            hasher.combine(3)
            hasher.combine(textBytes(index))
        case SQLITE_BLOB:
            hasher.combine(4)
            hasher.combine(bytes(index))
        default: hasher.combine(value(index))
        }
    }
}
