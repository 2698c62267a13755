import PatinaCore

/// The form of a statement in which blobs travel as such, and SQL once for many rows:
///
/// ```json
/// {"sql": "INSERT INTO files VALUES (?, ?)", "args": [1, {"base64": "AQID"}]}
/// {"sql": "DELETE FROM files WHERE id = ?", "many": [[1], [2]]}
/// ```
///
/// It lacks the key `query` on purpose. An agent that does not know it refuses it, where it would store an object as text.
struct TypedStatement {
    /// Bytes of SQL that `many` may stand for in one body: each statement's is looked at, also where nothing can end that.
    static let repeatedBytes = 256 << 20

    // Where the values begin. They are read once it is known that the object is of this form.
    private var sql: JSONReader?
    private var one: JSONReader?
    private var many: JSONReader?
    private var isTwice = false

    /// Takes note of a member that the reader is about to pass over.
    mutating func note(_ key: String, at reader: JSONReader) {
        switch key {
        case "sql": (isTwice, sql) = (isTwice || sql != nil, reader)
        case "args": (isTwice, one) = (isTwice || one != nil || many != nil, reader)
        case "many": (isTwice, many) = (isTwice || one != nil || many != nil, reader)
        default: break
        }
    }

    /// Gives its statements; false when the object is not of this form.
    ///
    /// - Parameter room: what is left of `repeatedBytes`; nil where one statement is expected.
    func read(room: inout Int?, _ take: (Statement) -> Void) throws(JSONError) -> Bool {
        guard var text = sql, var reader = one ?? many else { return false }
        guard !isTwice else { throw reader.shape("a statement has \"sql\" once, and either \"args\" or \"many\"") }
        let sql = try text.readString()
        guard many != nil else {
            take(Statement(sql, try Self.parameters(&reader)))
            return true
        }
        guard var left = room else { throw reader.shape("\"many\" is for transactions: a query has \"args\"") }
        try reader.readArray { (reader) throws(JSONError) in
            left -= sql.utf8.count
            guard left >= 0 else {
                throw reader.shape("\"many\" stands for more than \(Self.repeatedBytes >> 20) MiB of SQL: make several transactions of it")
            }
            take(Statement(sql, try Self.parameters(&reader)))
        }
        room = left
        return true
    }

    private static func parameters(_ reader: inout JSONReader) throws(JSONError) -> Statement.Parameters {
        switch try reader.peek() {
        case .array: .positional(try StatementDecoder.positional(&reader, isTyped: true))
        case .object: .named(try StatementDecoder.named(&reader, isTyped: true))
        case let kind: throw reader.shape("parameters are an array or an object, this is \(kind.name)")
        }
    }

    static func value(_ reader: inout JSONReader) throws(JSONError) -> Value {
        guard try reader.peek() != .array else { throw reader.shape("beside \"sql\" a blob is {\"base64\": \"…\"}, and JSON is a string") }
        return try StatementDecoder.cell(&reader)
    }
}

extension StatementDecoder {
    /// A value of a row, whose blobs may be of either `BlobForm`.
    package static func cell(_ reader: inout JSONReader) throws(JSONError) -> Value {
        guard try reader.peek() == .object else { return try parameter(&reader) }
        let expected = "an object is a blob here, {\"base64\": \"AQID\"} with padding and without line breaks; JSON is a string"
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
