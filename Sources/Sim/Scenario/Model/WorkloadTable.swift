import PatinaProtocol

/// The columns of a table that a workload writes, as reported by SQLite.
public struct WorkloadTable: Hashable, Sendable {
    package struct Column: Hashable, Sendable {
        package var name: String
        package var content: Content
        /// The position in the primary key, from 1; 0 for other columns.
        package var keyPosition: Int

        fileprivate static let rowid = Column(name: "rowid", content: .integer, keyPosition: 1)
    }

    /// What a column is filled with, by its declared type.
    package enum Content: Hashable, Sendable { case integer, real, text, blob }

    /// The maximum number of non-key columns, which must fit in a bit mask.
    package static let valueColumnsMaximum = 63

    package var name: String
    /// The key columns, in the order of the primary key.
    package var keys: [Column]
    /// The others, in the order of their declaration.
    package var values: [Column]

    /// Workloads address the rows of a table without a primary key by its hidden one.
    package var keyed: WorkloadTable {
        guard keys.isEmpty, !values.contains(where: { $0.name.lowercased() == Column.rowid.name }) else { return self }
        return WorkloadTable(name: name, keys: [.rowid], values: values)
    }

    /// The rules of SQLite's type affinity, coarsely.
    package static func content(ofType type: String) -> Content {
        let type = type.uppercased()
        if type.contains("INT") { return .integer }
        if type.contains("CHAR") || type.contains("TEXT") || type.contains("CLOB") || type.isEmpty { return .text }
        if type.contains("BLOB") { return .blob }
        if type.contains("REAL") || type.contains("FLOA") || type.contains("DOUB") { return .real }
        return .integer
    }

    package static func quote(_ name: String) -> String {
        // By bytes, because a quote before a combining mark is not a character of its own.
        "\"" + String(decoding: name.utf8.flatMap { $0 == UInt8(ascii: "\"") ? [$0, $0] : [$0] }, as: UTF8.self) + "\""
    }
}

/// Encodes write numbers in cell values, so that the checks can tell which write produced any cell.
///
/// Every row write of a workload has a unique number, starting at 1.
package enum WriteMark {
    package static func value(_ number: UInt64, as content: WorkloadTable.Content, bytes: Int) -> Value {
        switch content {
        case .integer: return .integer(Int64(number))
        case .real: return .real(Double(number))
        case .text:
            var text = Array("w\(number)".utf8)
            while text.count < bytes { text.append(UInt8(ascii: ".")) }
            return .text(text)
        case .blob:
            var blob = (0..<8).map { UInt8(truncatingIfNeeded: number >> (56 - 8 * UInt64($0))) }
            while blob.count < bytes { blob.append(0) }
            return .blob(blob)
        }
    }

    /// The write number in a cell, or 0 if it has none, as with a default value.
    package static func number(of value: Value) -> UInt64 {
        switch value {
        case .null: return 0
        case .integer(let number): return UInt64(clamping: number)
        case .real(let number): return number >= 0 && number < 9e18 ? UInt64(number) : 0
        case .text(let text):
            // The value was stored as a number before the column's type changed to TEXT.
            guard text.first == UInt8(ascii: "w") else {
                let text = String(decoding: text, as: UTF8.self)
                return UInt64(text.hasSuffix(".0") ? String(text.dropLast(2)) : text) ?? 0
            }
            let digits = text.dropFirst().prefix { $0 != UInt8(ascii: ".") }
            return UInt64(String(decoding: digits, as: UTF8.self)) ?? 0
        case .blob(let blob):
            return blob.count < 8 ? 0 : blob.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        }
    }

    /// The value of a key column.
    package static func key(_ key: UInt64, as content: WorkloadTable.Content, column: String) -> Value {
        switch content {
        case .integer: .integer(Int64(clamping: key))
        case .real: .real(Double(key))
        case .text: .text("\(column)-\(key)")
        case .blob: .blob((0..<8).map { UInt8(truncatingIfNeeded: key >> (56 - 8 * UInt64($0))) })
        }
    }

    /// The key number, from the value of the first key column.
    package static func keyNumber(of value: Value, column: String) -> UInt64? {
        switch value {
        case .integer(let number): return number >= 0 ? UInt64(number) : nil
        case .real(let number): return number >= 0 && number < 9e18 ? UInt64(number) : nil
        case .text(let text):
            let prefix = "\(column)-".utf8
            return text.starts(with: prefix) ? UInt64(String(decoding: text.dropFirst(prefix.count), as: UTF8.self)) : nil
        case .blob(let blob): return blob.count == 8 ? blob.reduce(0) { $0 << 8 | UInt64($1) } : nil
        case .null: return nil
        }
    }
}
