import PatinaCore

/// Checks whether a table can store a remote primary key unchanged, so that SQLite finds the row by that key again.
enum KeyFit {
    /// The values of a packed key, or none when the table cannot store it. Throws when the bytes are not a key.
    static func values(_ key: [UInt8], in table: Table) throws(MalformedInput) -> [Value] {
        let values = try PackedKey.decode(key)
        return misfit(values, in: table) == nil ? values : []
    }

    /// Why the table cannot hold the key; nil when it can.
    static func misfit(_ values: [Value], in table: Table) -> String? {
        guard values.count == table.keyColumns.count else {
            return "the key has \(values.count) columns, here it has \(table.keyColumns.count)"
        }
        for (offset, value) in values.enumerated() {
            let column = table.keyCapture[offset]
            if value == .null { return "key column \(table.keyColumns[offset].name) is NULL" }
            guard column.affinity.keepsUnchanged(value) else {
                return "key column \(table.keyColumns[offset].name) cannot hold the key's value unchanged"
            }
        }
        if table.keying == .rowidAlias {
            guard case .integer = values[0] else { return "the key is not an INTEGER" }
        }
        return nil
    }

    /// True for a key with a NULL column, which no table can have.
    static func hasNull(_ key: [UInt8]) -> Bool { (try? PackedKey.decode(key))?.contains(.null) ?? false }

    /// As above, for packed bytes that were read before.
    static func misfit(_ key: [UInt8], in table: Table) -> String {
        guard let values = try? PackedKey.decode(key) else { return "the key is damaged" }
        return misfit(values, in: table) ?? "the table does not take the key"
    }
}
