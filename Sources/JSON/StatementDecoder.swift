import PatinaCore

/// Reads the statements of HTTP bodies, in any of their forms:
///
/// ```json
/// "SELECT 1"
/// ["SELECT ?1", [1]]
/// ["SELECT :a", {":a": 1}]
/// {"query": "SELECT ?1", "params": [1], "named_params": {":a": 1}}
/// ```
///
/// In the last form `params` wins when both are given; other keys are ignored. `TypedStatement` is one more.
public enum StatementDecoder {
    /// The maximum number of parameters in a statement. Common SQLite builds accept no more, and each takes far more memory than its JSON.
    public static let parameterLimit = 250_000

    /// The body of `POST /v1/transactions`: an array of statements, which may be empty.
    public static func statements(_ body: [UInt8]) throws(JSONError) -> [Statement] {
        var statements: [Statement] = []
        try readStatements(body) { next in
            var next = next
            // Consecutive statements usually differ only in their parameters, so they share the SQL string.
            if let last = statements.last, last.sql === next.sql { next.sql = last.sql }
            statements.append(next)
        }
        return statements
    }

    /// As above, for a large body. It needs little more memory than the body, plus a constant per statement.
    ///
    /// - Parameter limit: the maximum number of statements.
    /// - Returns: nil if there are more.
    public static func statements(_ body: [UInt8], atMost limit: Int) throws(JSONError) -> [Statement]? {
        var statements = StatementCollector()
        var isOver = false
        try readStatements(body) { next in
            if statements.count < limit { statements.append(next) } else { isOver = true }
        }
        return isOver ? nil : statements.take()
    }

    private static func readStatements(_ body: [UInt8], _ take: (Statement) -> Void) throws(JSONError) {
        var reader = JSONReader(body)
        let kind = try reader.peek()
        guard kind == .array else { throw reader.shape("expected an array of statements, found \(kind.name)") }
        var remaining: Int? = TypedStatement.repeatedBytes
        try reader.readArray { (reader) throws(JSONError) in try read(&reader, remaining: &remaining, take) }
        try reader.finish()
    }

    /// The body of `POST /v1/queries`: one statement.
    public static func statement(_ body: [UInt8]) throws(JSONError) -> Statement {
        var reader = JSONReader(body)
        var (statement, remaining) = (Statement(""), Int?.none)
        try read(&reader, remaining: &remaining) { statement = $0 }
        try reader.finish()
        return statement
    }

    /// - Parameter remaining: as in `TypedStatement.read`.
    private static func read(_ reader: inout JSONReader, remaining: inout Int?, _ take: (Statement) -> Void) throws(JSONError) {
        switch try reader.peek() {
        case .string: take(Statement(try reader.readString()))
        case .array: take(try arrayForm(&reader))
        case .object: try objectForm(&reader, remaining: &remaining, take)
        case .null, .boolean, .number:
            throw reader.shape("a statement must be a string, an array or an object, not \(try reader.peek().name)")
        }
    }

    /// `[sql, params]`, `[sql, named params]`, or all three, of which each of the last two may be null.
    private static func arrayForm(_ reader: inout JSONReader) throws(JSONError) -> Statement {
        var sql: String?
        var fields = Fields()
        var count = 0
        try reader.readArray { (reader) throws(JSONError) in
            count += 1
            switch (count, try reader.peek()) {
            case (1, _): sql = try reader.readString()
            case (2, .array): fields.positional = try positional(&reader)
            case (2, .object), (3, .object): fields.named = try named(&reader)
            case (2, .null), (3, .null): try reader.readNull()
            case (2, let kind):
                throw reader.shape("parameters must be an array or an object, not \(kind.name): write [\"SELECT ?1, ?2\", [1, 2]]")
            case (3, let kind): throw reader.shape("named parameters must be an object, not \(kind.name)")
            case (_, _): throw reader.shape("a statement has at most three parts: SQL, parameters, named parameters")
            }
        }
        guard let sql, count >= 2 else {
            throw reader.shape("a statement in array form needs parameters: write [\"SELECT ?1\", [1]], or the SQL alone as a string")
        }
        return Statement(sql, fields.parameters)
    }

    private static func objectForm(_ reader: inout JSONReader, remaining: inout Int?, _ take: (Statement) -> Void) throws(JSONError) {
        var typed = TypedStatement()
        var sql: String?
        var fields = Fields()
        var seen: [String] = []
        try reader.readObject { (reader, key) throws(JSONError) in
            switch key {
            case "query", "params", "named_params":
                guard !seen.contains(key) else { throw reader.shape("the key \"\(key)\" occurs twice") }
                seen.append(key)
            default:
                typed.note(key, at: reader)
                try reader.skipValue()
                return
            }
            switch (key, try reader.peek()) {
            case ("query", _): sql = try reader.readString()
            case (_, .null): try reader.readNull()
            case ("params", .array): fields.positional = try positional(&reader)
            case ("params", let kind): throw reader.shape("\"params\" must be an array, not \(kind.name): use \"named_params\" for names")
            case (_, .object): fields.named = try named(&reader)
            case (_, let kind): throw reader.shape("\"named_params\" must be an object, not \(kind.name)")
            }
        }
        if let sql { return take(Statement(sql, fields.parameters)) }
        guard seen.isEmpty, try typed.read(remaining: &remaining, take) else {
            throw reader.shape("a statement in object form needs the key \"query\"")
        }
    }

    private struct Fields {
        var positional: [Value]?
        var named: [Statement.NamedValue]?

        var parameters: Statement.Parameters {
            if let positional { return .positional(positional) }
            if let named { return .named(named) }
            return .none
        }
    }

    static func positional(_ reader: inout JSONReader, isTyped: Bool = false) throws(JSONError) -> [Value] {
        var values: [Value] = []
        try reader.readArray { (reader) throws(JSONError) in
            guard values.count < parameterLimit else { throw reader.shape("a statement has at most \(parameterLimit) parameters") }
            values.append(isTyped ? try TypedStatement.value(&reader) : try parameter(&reader))
        }
        return values
    }

    /// In the order in which they are written; a name that is repeated has its last value.
    static func named(_ reader: inout JSONReader, isTyped: Bool = false) throws(JSONError) -> [Statement.NamedValue] {
        var values: [Statement.NamedValue] = []
        var positions: BytewiseDictionary<Int> = [:]
        try reader.readObject { (reader, name) throws(JSONError) in
            let value = isTyped ? try TypedStatement.value(&reader) : try parameter(&reader)
            if let position = positions[name] {
                values[position].value = value
            } else {
                guard values.count < parameterLimit else { throw reader.shape("a statement has at most \(parameterLimit) parameters") }
                positions[name] = values.count
                values.append(Statement.NamedValue(name: name, value: value))
            }
        }
        return values
    }

    /// Integers of 64 bits with sign stay integers, all other numbers become REAL, booleans 1 and 0, arrays of bytes BLOB; objects and
    /// other arrays become their JSON, as TEXT.
    public static func parameter(_ reader: inout JSONReader) throws(JSONError) -> Value {
        switch try reader.peek() {
        case .null:
            try reader.readNull()
            return .null
        case .boolean:
            return .integer(try reader.readBoolean() ? 1 : 0)
        case .number:
            switch try reader.readNumber() {
            case .integer(let value): return .integer(value)
            case .real(let value): return .real(value)
            }
        case .string:
            return .text(try reader.readText())
        case .array:
            var array = reader
            if let blob = try bytes(&array) {
                reader = array
                return .blob(blob)
            }
            return .text(try reader.readRaw())
        case .object:
            return .text(try reader.readRaw())
        }
    }

    /// An array of integers from 0 to 255; nil for any other.
    private static func bytes(_ reader: inout JSONReader) throws(JSONError) -> [UInt8]? {
        var blob: [UInt8] = []
        var isBlob = true
        try reader.readArray { (reader) throws(JSONError) in
            guard isBlob, try reader.peek() == .number else {
                isBlob = false
                return try reader.skipValue()
            }
            if case .integer(let value) = try reader.readNumber(), let byte = UInt8(exactly: value) {
                blob.append(byte)
            } else {
                isBlob = false
            }
        }
        return isBlob ? blob : nil
    }
}
