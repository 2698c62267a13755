import PatinaCore

/// One row of a result. Read its values by column name or position, or decode it into your own type:
///
/// ```swift
/// let text: String = try row["text"]
/// let note = try row.decode(Note.self)
/// ```
public struct ResultRow: Hashable, Sendable, CustomStringConvertible {
    public let columns: [String]
    /// One for each column.
    public let values: [Value]

    /// - Parameter values: one for each column.
    init(columns: [String], values: [Value]) {
        self.columns = columns
        self.values = values
    }

    /// The value of a column.
    ///
    /// Throws `misuse` if the name matches no column or several, or if the value has another type. Use an optional type to accept NULL.
    public subscript<T: ColumnValue>(_ column: String) -> T {
        get throws(AgentClientError) { try value(at: try position(of: column)) }
    }

    /// The value at a zero-based position. Throws like the subscript by name.
    public subscript<T: ColumnValue>(_ position: Int) -> T {
        get throws(AgentClientError) {
            guard values.indices.contains(position) else { throw .misuse("there is no column \(position): the row has \(values.count)") }
            return try value(at: position)
        }
    }

    private func value<T: ColumnValue>(at position: Int) throws(AgentClientError) -> T {
        guard let value = T(columnValue: values[position]) else { throw mismatch(at: position, T.self) }
        return value
    }

    func position(of column: String) throws(AgentClientError) -> Int {
        guard let position = columns.firstIndex(of: column) else {
            throw .misuse("there is no column \(column): the row has \(columns.joined(separator: ", "))")
        }
        guard !columns[(position + 1)...].contains(column) else {
            throw .misuse("two columns are named \(column): give one another name with AS")
        }
        return position
    }

    func mismatch(at position: Int, _ type: Any.Type) -> AgentClientError {
        let value = values[position]
        let advice = value == .null ? "ask for \(type)?, or give it a value with coalesce()" : "ask for the type that it has"
        return .misuse("column \(columns[position]) holds \(value.kind), which is not a \(type): \(advice)")
    }

    /// `id: 1, text: "hello"`
    public var description: String { zip(columns, values).map { "\($0): \($1.literal)" }.joined(separator: ", ") }
}

extension Value {
    fileprivate var kind: String {
        switch self {
        case .null: "NULL"
        case .integer(let number): "the INTEGER \(number)"
        case .real(let number): "the REAL \(number)"
        case .text: "TEXT"
        case .blob: "a BLOB"
        }
    }

    fileprivate var literal: String {
        switch self {
        case .null: "NULL"
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .text(let bytes): String(decoding: bytes, as: UTF8.self).debugDescription
        case .blob(let bytes): "x'\(hexadecimalString(bytes))'"
        }
    }
}
