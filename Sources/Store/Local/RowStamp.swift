import PatinaCore

/// Makes one row, as the transaction has left it so far, beat every concurrent write with a lower stamp: the whole row if it exists, and
/// its absence otherwise. The table itself is not touched.
///
/// The row's causal length rises to the stamp, as if the row had been deleted and inserted that often. The merge rule prefers the greater
/// causal length, so it needs no change, and nodes of earlier releases merge such rows correctly.
package struct RowStamp {
    private let table: String
    private let key: [Statement.NamedValue]
    private let stamp: UInt64

    private static let keyword = "STAMP "
    /// Proves by its address that a statement comes from this process. A client can send the same bytes, but never this array, so its
    /// statement remains a syntax error.
    private static let proof = Array(keyword.utf8)

    /// - Parameters:
    ///   - key: the primary key, by column name. The stamp has no effect on a table that has another key or is not replicated.
    ///   - stamp: see `stamp(milliseconds:tieBreaker:)`.
    package init(table: String, key: [Statement.NamedValue], stamp: UInt64) {
        (self.table, self.key, self.stamp) = (table, key, min(stamp, CellRun.versionLimit / 2))
    }

    /// A time since 1970 on the scale of `WriteStamp`.
    ///
    /// - Parameter tieBreaker: a random number, which orders the writes of different nodes within one millisecond.
    package static func stamp(milliseconds: Int64, tieBreaker: UInt64) -> UInt64 {
        min(UInt64(clamping: milliseconds), CellRun.versionLimit / 1_024) * 1_024 + tieBreaker % 1_024
    }

    // MARK: As a statement

    /// Belongs after the statements that write the row. It fails as they do if the table does not exist.
    package var statement: Statement {
        let head = [Value.blob(Self.proof), .text(table), .integer(Int64(stamp))].map { Statement.NamedValue(name: "", value: $0) }
        return Statement(Self.keyword + table, .named(head + key))
    }

    /// Nil unless `statement` made it.
    init?(_ statement: Statement) {
        guard case .named(let values) = statement.parameters, values.count >= 3, case .blob(let given) = values[0].value,
            given.withUnsafeBytes({ given in Self.proof.withUnsafeBytes { $0.baseAddress == given.baseAddress } }),
            case .text(let table) = values[1].value, case .integer(let stamp) = values[2].value
        else { return nil }
        self.init(table: String(decoding: table, as: UTF8.self), key: Array(values[3...]), stamp: UInt64(clamping: stamp))
    }

    // MARK: In the transaction

    /// Adds the row to the captured changes.
    func capture(_ replica: ReplicaState) throws(StoreError) {
        guard let index = replica.catalog.index(of: table) else {
            _ = try replica.connection.prepareUncached("SELECT 1 FROM \(quoted(table))")
            return
        }
        let table = replica.catalog.tables[index]
        let values = table.keyColumns.map { column in key.first { folded($0.name) === folded(column.name) }?.value ?? .null }
        var packed = PackedKey.encode(values)
        // No node can have a row with such a key.
        guard KeyFit.misfit(values, in: table) == nil, packed.count <= replica.options.limits.valueBytes / CaptureBuffer.keyShare
        else { return }
        let find = try table.statements(.findRow)
        defer { find.reset() }
        for (offset, value) in values.enumerated() { try find.bind(Int32(offset + 1), value) }
        let rowid = try find.step() ? find.integer(0) : nil
        var payload: [UInt8] = []
        appendVarint(rowid == nil ? stamp & ~1 : stamp | 1, to: &payload)
        if let rowid {
            // Under a collation, the stored key may have other bytes.
            packed = [UInt8(values.count)]
            for offset in values.indices { find.appendKeyColumn(Int32(1 + offset), to: &packed) }
            let read = try table.statements(.readValues)
            defer { read.reset() }
            _ = try table.bindRow(read, rowid, values)
            guard try read.step() else { return }
            for column in table.columns.indices { read.appendValue(Int32(column), to: &payload) }
        }
        replica.context.buffer.record(.stamp, key: packed, payload, table: index, rowid: rowid ?? 0)
    }
}
