import PatinaCore

/// The values that violate a local UNIQUE constraint or a foreign key. A front end may show them only to a client that may read `table`.
package struct ViolatedKey: Sendable {
    package enum Cause: String, Sendable {
        case duplicate, missingParent, stillReferenced
        /// Found while the constraint was being added.
        case existingDuplicate
    }

    /// Longer values are left out of an error.
    private static let byteLimit = 4_096

    package let cause: Cause
    /// The table that has the values.
    package let table: String
    /// The other table of a foreign key.
    package var otherTable = ""
    package let columns: [String]
    /// Stored values, or none if they are too long.
    package let values: [Value]

    /// Appends the key to the names of the error's `StoreErrorDetail`.
    func attached(to error: StoreError) -> StoreError {
        guard case .sqlite(let code, let message, let names?) = error else { return error }
        let shown = values.reduce(0) { $0 + $1.contentBytes } <= Self.byteLimit ? values : []
        let fields = [names, cause.rawValue, table, otherTable, shown.map(Self.encode).joined(separator: " ")] + columns
        return .sqlite(code: code, message: message, sql: fields.joined(separator: "\0"))
    }

    private static func encode(_ value: Value) -> String {
        switch value {
        case .null: "n"
        case .integer(let number): "i\(number)"
        case .real(let number): "r\(number)"
        case .text(let bytes): "t" + bytes.map(String.init).joined(separator: ",")
        case .blob(let bytes): "b" + bytes.map(String.init).joined(separator: ",")
        }
    }

    private static func decode(_ text: Substring) -> Value {
        let content = text.dropFirst()
        let bytes = content.split(separator: ",").compactMap { UInt8($0) }
        switch text.first {
        case "i": return Int64(content).map(Value.integer) ?? .null
        case "r": return Double(content).map(Value.real) ?? .null
        case "t": return .text(bytes)
        case "b": return .blob(bytes)
        default: return .null
        }
    }
}

extension ViolatedKey {
    /// Nil if no key is attached to the error.
    package init?(_ error: StoreError) {
        guard error.detail?.constraint != nil, case .sqlite(_, _, let names?) = error else { return nil }
        let fields = names.utf8.split(separator: 0, omittingEmptySubsequences: false).dropFirst(3).map {
            String(decoding: $0, as: UTF8.self)
        }
        guard fields.count > 4, let cause = Cause(rawValue: fields[0]) else { return nil }
        self.init(
            cause: cause, table: fields[1], otherTable: fields[2], columns: Array(fields[4...]),
            values: fields[3].split(separator: " ").map(Self.decode))
    }
}
