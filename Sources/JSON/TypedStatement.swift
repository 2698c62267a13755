import PatinaCore

/// The statement form that supports base64 blobs, and one SQL text for many rows:
///
/// ```json
/// {"sql": "INSERT INTO files VALUES (?, ?)", "args": [1, {"base64": "AQID"}]}
/// {"sql": "DELETE FROM files WHERE id = ?", "many": [[1], [2]]}
/// ```
///
/// It deliberately has no `query` key, so that an older agent rejects it instead of storing a blob object as text.
struct TypedStatement {
    /// The maximum total bytes of SQL that `many` may expand to in one body. Each statement's SQL is scanned, and that cannot always be
    /// interrupted.
    static let repeatedBytes = 256 << 20

    // Where the values begin. They are read once it is known that the object is of this form.
    private var sql: JSONReader?
    private var one: JSONReader?
    private var many: JSONReader?
    private var isTwice = false

    /// Remembers a member that the reader is about to skip.
    mutating func note(_ key: String, at reader: JSONReader) {
        switch key {
        case "sql": (isTwice, sql) = (isTwice || sql != nil, reader)
        case "args": (isTwice, one) = (isTwice || one != nil || many != nil, reader)
        case "many": (isTwice, many) = (isTwice || one != nil || many != nil, reader)
        default: break
        }
    }

    /// Passes each statement to `take`. Returns false if the object is not of this form.
    ///
    /// - Parameter remaining: the remainder of `repeatedBytes`, or nil if only one statement is allowed.
    func read(remaining: inout Int?, _ take: (Statement) -> Void) throws(JSONError) -> Bool {
        guard var text = sql, var reader = one ?? many else { return false }
        guard !isTwice else { throw reader.shape("a statement needs \"sql\" exactly once, and either \"args\" or \"many\"") }
        let sql = try text.readString()
        guard many != nil else {
            take(Statement(sql, try Self.parameters(&reader)))
            return true
        }
        guard var left = remaining else { throw reader.shape("\"many\" works only in transactions: use \"args\" in a query") }
        try reader.readArray { (reader) throws(JSONError) in
            left -= sql.utf8.count
            guard left >= 0 else {
                throw reader.shape(
                    "\"many\" expands to more than \(Self.repeatedBytes >> 20) MiB of SQL: split it into several transactions")
            }
            take(Statement(sql, try Self.parameters(&reader)))
        }
        remaining = left
        return true
    }

    private static func parameters(_ reader: inout JSONReader) throws(JSONError) -> Statement.Parameters {
        switch try reader.peek() {
        case .array: .positional(try StatementDecoder.positional(&reader, isTyped: true))
        case .object: .named(try StatementDecoder.named(&reader, isTyped: true))
        case let kind: throw reader.shape("parameters must be an array or an object, not \(kind.name)")
        }
    }

    static func value(_ reader: inout JSONReader) throws(JSONError) -> Value {
        guard try reader.peek() != .array else {
            throw reader.shape("with \"sql\", write a blob as {\"base64\": \"…\"} and JSON as a string")
        }
        return try StatementDecoder.cell(&reader)
    }
}

extension StatementDecoder {
    /// A value of a row, whose blobs may be of either `BlobForm`.
    package static func cell(_ reader: inout JSONReader) throws(JSONError) -> Value {
        guard try reader.peek() == .object else { return try parameter(&reader) }
        let expected =
            "an object must be a blob here, such as {\"base64\": \"AQID\"}, with padding and without line breaks; write JSON as a string"
        var blob: [UInt8]?
        try reader.readObject { (reader, key) throws(JSONError) in
            guard key == "base64", blob == nil, let bytes = Base64.decoded(try reader.readText()) else { throw reader.shape(expected) }
            blob = bytes
        }
        guard let blob else { throw reader.shape(expected) }
        return .blob(blob)
    }
}

extension JSONWriter {
    /// A statement as `TypedStatement` describes it.
    package mutating func typed(_ statement: Statement) {
        raw("{\"sql\":")
        string(statement.sql)
        raw(",\"args\":")
        switch statement.parameters {
        case .none: raw("[]")
        case .positional(let values): array(values) { $0.value($1, blobs: .base64) }
        case .named(let values): object(of: values, blobs: .base64)
        }
        raw("}")
    }
}
