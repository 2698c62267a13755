import PatinaCore

/// The type of a table's column, which converts between stored values and the working form.
///
/// Stored values are what the HTTP API reads and writes: dates and times are ISO 8601 texts (in UTC), arrays are JSON texts, and a
/// numeric is a number where SQLite's numbers can hold it.
package struct StoredType: Hashable, Sendable {
    package let type: PostgresType
    /// Whether the column's affinity makes SQLite turn a text that looks like a number into a number.
    private let convertsText: Bool

    /// The type of a column with this declared SQLite type. `annotated` is the PostgreSQL type that the port recorded, if any.
    package init(declared: String, annotated: PostgresType? = nil) {
        let name = declared.lowercased()
        func has(_ parts: String...) -> Bool {
            parts.contains { part in name.utf8.indices.contains { name.utf8[$0...].starts(with: part.utf8) } }
        }
        let isText = !has("int") && has("char", "clob", "text")
        convertsText = has("int") || !(isText || has("blob") || name.isEmpty || name == "any")
        let named = PostgresType(sqlName: name.hasSuffix(" text") ? String(name.dropLast(5)) : name)
        if let annotated {
            type = annotated
        } else if name == "datetime" {
            type = .timestamp
        } else if let named, (try? Self.declaration(of: named)) != nil, ![.integer, .float].contains(named.kind),
            named.oid != PostgresType.bpchar.oid,
            named.oid != PostgresType.name.oid, named.oid != PostgresType.char.oid
        {
            type = named
        } else {
            // SQLite's integers and reals have 8 bytes, whatever their declared name is.
            type = has("int") ? .int8 : isText ? .text : has("blob") ? .bytea : has("real", "floa", "doub") ? .float8 : .text
        }
        // Without an affinity, a column may hold anything, and it is read as text.
        isUntyped = annotated == nil && type == .text && !isText
    }

    private let isUntyped: Bool

    /// The SQLite type to declare for a new column. Its affinity cannot alter a value. Throws 0A000 if the type cannot be stored.
    package static func declaration(of type: PostgresType) throws -> String {
        switch type.kind {
        case .bool: return "BOOLEAN"
        case .integer: return type.oid == PostgresType.int4.oid ? "INT4" : type.sqlName.uppercased()
        case .oid: return "BIGINT"
        case .float: return type.sqlName.uppercased()
        case .numeric: return type.numericLimits?.precision ?? .max <= 15 ? type.sqlName.uppercased() : "NUMERIC TEXT"
        case .text where type.oid != PostgresType.unknown.oid:
            guard let limit = type.characterLimit else { return "TEXT" }
            return (type.oid == PostgresType.bpchar.oid ? "CHAR" : "VARCHAR") + "(\(limit))"
        case .bytea: return "BLOB"
        case .enumeration: return "TEXT"
        case .uuid, .date, .time, .timestamp, .timestamptz, .interval, .inet: return type.name.uppercased()
        case .json, .jsonb: return type.name.uppercased() + " TEXT"
        case .array where !type.isVector:
            _ = try declaration(of: type.elementType)
            return "JSON TEXT"
        default: throw PostgresError.unsupported("a column of type \(type)")
        }
    }

    /// Whether every stored value that fits is its own working form (bool, integers, float8, text, varchar, uuid, bytea). Such a column
    /// may be compared directly, so that indexes work, and `store` is not needed. `load` still has to check the values that are returned.
    package var isStoredAsIs: Bool {
        switch type.kind {
        case .bool, .integer, .oid, .uuid, .bytea, .enumeration: true
        case .float: !type.isSingle
        case .text: type.oid != PostgresType.bpchar.oid && !isUntyped
        default: false
        }
    }

    /// Converts a stored value to the working form, or throws if it does not fit the type.
    package func load(_ stored: Value) throws -> Value {
        if stored.isSQLNull { return .null }
        guard let value = try fitting(stored) else { throw stored.misfit("a value of type \(type.sqlName)") }
        return value
    }

    /// The working form, or nil if the value does not fit the type.
    private func fitting(_ stored: Value) throws -> Value? {
        do { return try convert(stored) } catch  where !FunctionMeter.raised(error) { return nil }
    }

    private func convert(_ stored: Value) throws -> Value? {
        switch (type.kind, stored) {
        case (.bool, .integer(0...1)), (.bytea, .blob): return stored
        case (.integer, .integer(let number)), (.oid, .integer(let number)): return try type.checked(number)
        case (.float, _):
            if case .integer(let number) = stored, Double(exactly: number) == nil { return nil }
            let number = try stored.asDouble()
            guard type.isSingle, number.isFinite else { return .float(number) }
            let single = Float(number)
            return Double(single) == number || Double(single.description) == number ? .real(Double(single)) : nil
        case (.numeric, _), (.json, _), (.jsonb, _):
            guard let text = Self.text(of: stored) else { return nil }
            return try unchangedByModifier(type.parse(text: text, FunctionContext()))
        case (.text, .integer), (.text, .real): return isUntyped ? Self.text(of: stored).map(Value.text) : nil
        case (.text, .text(let text)):
            try text.checkEncoding()
            // SQLite does not enforce a length, and a longer text is still read as it is.
            return type.oid == PostgresType.bpchar.oid ? try type.fit(stored) : stored
        case (.enumeration, .text(let label)):
            // A row can arrive before the schema change that adds its label.
            try label.checkEncoding()
            return stored
        case (.uuid, .text(let text)): return try PostgresType.parseUUID(text) == stored ? stored : nil
        case (.date, .text(let text)), (.time, .text(let text)), (.timestamp, .text(let text)), (.timestamptz, .text(let text)):
            return .integer(try DateTimeText.parse(text, as: type, nil))
        case (.interval, .text(let text)), (.inet, .text(let text)): return try type.parse(text: text, FunctionContext())
        case (.array, .text(let text)):
            guard let document = try? PostgresJSON(parsing: text), document.kind == .array else {
                return try type.parse(text: text, FunctionContext())
            }
            return try array(from: document).checkedValue
        default: return nil
        }
    }

    /// Gives a numeric its declared scale, unless that would round it.
    private func unchangedByModifier(_ value: Value) throws -> Value? {
        guard type.typmod >= 0 else { return value }
        let fitted = try type.fit(value)
        return try type.compare(value, fitted) == 0 ? fitted : nil
    }

    private static func text(of stored: Value) -> [UInt8]? {
        switch stored {
        case .text(let text): text
        case .integer(let number): Array(String(number).utf8)
        case .real(let number): PostgresFloat.print(number, isSingle: false)
        case .null, .blob: nil
        }
    }

    private func array(from document: PostgresJSON) throws -> PostgresArray {
        let (element, context) = (type.elementType, FunctionContext())
        let isJSON = element.kind == .json || element.kind == .jsonb
        var (reader, rows, texts) = (PostgresJSON.MemberReader(document), [PostgresArray](), [Value]())
        while let item = try reader.next()?.value {
            try FunctionMeter.charge(item.value.heldBytes)
            if isJSON || !item.isContainer {
                texts.append(isJSON && item.kind != .null ? item.value : try item.asText())
            } else if item.kind == .array {
                rows.append(try array(from: item))
            } else {
                throw document.value.misfit("an array")
            }
        }
        guard rows.isEmpty || texts.isEmpty else { throw document.value.misfit("an array") }
        guard rows.isEmpty else { return try .stacking(rows) }
        return try PostgresArray(texts).map { text in
            if [.date, .time, .timestamp, .timestamptz].contains(element.kind) {
                return .integer(try DateTimeText.parse(text.asBytes(), as: element, nil))
            }
            return element.kind == .enumeration ? text : try element.parse(text: text.asBytes(), context)
        }
    }

    /// Converts a working form, to which the type modifier has been applied, to the value to store.
    package func store(_ value: Value) throws -> Value {
        if value.isSQLNull { return .null }
        switch type.kind {
        case .float where type.isSingle: return .float(Double(Float(try value.asDouble()).description) ?? .nan)
        case .numeric, .json, .jsonb, .text: return convertsText ? try number(for: value) : value
        case .date, .time, .timestamp, .timestamptz:
            return .text(DateTimeText.print(try value.asInteger(), as: type, in: .utc, hasFullOffset: true))
        case .interval: return .text(try type.text(value, FunctionContext()))
        case .array:
            // JSON cannot hold lower bounds, nor tell a nested array from an element of type json. Such arrays use the text format.
            let document = try FunctionMeter.scope { try type.json(value, FunctionContext()).value }
            return try fitting(document) == value ? document : .text(try type.text(value, FunctionContext()))
        default: return value
        }
    }

    /// Does the conversion that the column's affinity would do, and fails if that changes the value.
    private func number(for value: Value) throws -> Value {
        let text = try type.text(value, FunctionContext())
        guard text.count < 4096, let exact = try? PostgresNumeric(text: text), exact.special == nil else { return value }
        let stored: Value = (exact.isInteger ? exact.int64 : nil).map(Value.integer) ?? .real(exact.double)
        if let loaded = try fitting(stored), loaded == .text(text) { return stored }
        if type.kind == .numeric, let loaded = try fitting(stored), try type.compare(loaded, value) == 0 { return stored }
        throw PostgresError(
            "22003", "the column cannot hold \(PostgresError.excerpt(text)) exactly, because SQLite would convert it to a number",
            hint: "Declare the column as \((try? Self.declaration(of: type.base)) ?? "TEXT").")
    }
}
