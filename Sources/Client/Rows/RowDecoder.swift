import PatinaCore

extension ResultRow {
    /// Decodes the row into a type whose properties are named like the columns, or a one-column row into a type such as `Int`.
    ///
    /// Throws `misuse` if a column is missing or has the wrong type.
    public func decode<T: Decodable>(_ type: T.Type = T.self) throws(AgentClientError) -> T {
        do {
            if let single = try CellDecoder.direct(type, in: self, at: 0) {
                guard columns.count == 1 else { throw AgentClientError.misuse("\(type) is one value, but the row has \(columns.count)") }
                return single
            }
            return try T(from: RowDecoder(row: self))
        } catch let error as AgentClientError {
            throw error
        } catch {
            throw .misuse("cannot decode the row (\(self)) as \(type): \(error)")
        }
    }
}

/// The `Decoder` for a row, keyed by column name.
private struct RowDecoder: Decoder {
    let row: ResultRow
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(RowContainer(row: row))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        throw AgentClientError.misuse("a row is not an array: decode a type whose properties are named like the columns")
    }

    func singleValueContainer() throws -> any SingleValueDecodingContainer {
        guard row.columns.count == 1 else { throw AgentClientError.misuse("one value is asked for, but the row has \(row.columns.count)") }
        return CellDecoder(row: row, position: 0)
    }
}

/// The keyed container of `RowDecoder`: it decodes a row's values by column name.
private struct RowContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let row: ResultRow
    let codingPath: [any CodingKey] = []

    var allKeys: [Key] { row.columns.compactMap { Key(stringValue: $0) } }
    func contains(_ key: Key) -> Bool { row.columns.contains(key.stringValue) }
    func decodeNil(forKey key: Key) throws -> Bool { row.values[try row.position(of: key.stringValue)] == .null }

    // This also satisfies the protocol's separate requirement for each number type.
    func decode<T: Decodable>(_ type: T.Type, forKey key: Key) throws -> T {
        try CellDecoder(row: row, position: try row.position(of: key.stringValue)).decode(type)
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws -> KeyedDecodingContainer<Nested> {
        throw CellDecoder.nested(key.stringValue)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer { throw CellDecoder.nested(key.stringValue) }
    func superDecoder() throws -> any Decoder { RowDecoder(row: row) }
    func superDecoder(forKey key: Key) throws -> any Decoder { CellDecoder(row: row, position: try row.position(of: key.stringValue)) }
}

/// The `Decoder` for a single value, such as an enum with string raw values.
private struct CellDecoder: Decoder, SingleValueDecodingContainer {
    let row: ResultRow
    let position: Int
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    static func nested(_ column: String) -> AgentClientError {
        .misuse("column \(column) is one value, which has no parts: read it as a String, and decode that")
    }

    /// Converts the value directly. Returns nil if the type has no direct conversion.
    static func direct<T>(_ type: T.Type, in row: ResultRow, at position: Int) throws -> T? {
        guard row.values.indices.contains(position) else { return nil }
        let value = row.values[position]
        if let known = type as? any ColumnValue.Type {
            guard let result = known.init(columnValue: value) as? T else { throw row.mismatch(at: position, type) }
            return result
        }
        if let known = type as? any FixedWidthInteger.Type {
            guard case .integer(let number) = value, let result = known.init(exactly: number) as? T else {
                throw row.mismatch(at: position, type)
            }
            return result
        }
        return nil
    }

    func decodeNil() -> Bool { row.values[position] == .null }
    func decode<T: Decodable>(_ type: T.Type) throws -> T { try Self.direct(type, in: row, at: position) ?? T(from: self) }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { self }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        throw Self.nested(row.columns[position])
    }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Self.nested(row.columns[position]) }
}
