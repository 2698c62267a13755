import CPgQuery
import PatinaPostgresTypes

/// The statements of a query text, parsed by PostgreSQL's own grammar.
package struct ParseTree: Sendable {
    /// The longest query text. The parser needs up to 200 times as much memory.
    package static let maximumBytes = 16 << 20
    /// The most tokens in a query text.
    package static let maximumTokens = 1_000_000
    /// The deepest nesting of parse nodes. It bounds every recursion over the tree.
    package static let maximumDepth = 300

    /// One statement of the text.
    package struct Entry: Sendable {
        /// The root, for example a `SelectStmt`.
        package let node: ParseNode
        /// The statement's own text. Node locations refer to the whole query text.
        package let text: String
    }

    package let statements: [Entry]

    package init(_ text: String) throws {
        let source = Array(text.utf8)
        guard source.count <= Self.maximumBytes else {
            throw failure(
                "54000", "the query is longer than \(Self.maximumBytes) bytes", hint: "Send large values as parameters, or use COPY.")
        }
        guard !source.contains(0) else { throw failure("22021", "invalid byte sequence for encoding \"UTF8\": 0x00") }
        try NestingScanner.check(source)

        try ParserState.prepareThread()
        let result = pg_query_parse(text)
        defer { pg_query_free_parse_result(result) }
        if let error = result.error?.pointee {
            let message = error.message.map { String(cString: $0) } ?? "syntax error"
            throw failure("42601", message, at: error.cursorpos > 0 ? Int(error.cursorpos) : nil)
        }
        guard let json = result.parse_tree else { throw failure("XX000", "the parser returned no tree") }
        var reader = ParseTreeReader(json: UnsafeRawPointer(json).assumingMemoryBound(to: UInt8.self), source: source)
        statements = try reader.object(depth: 0).nodes("stmts").map { raw in
            let start = min(max(raw.integer("stmt_location"), 0), source.count)
            let length = raw.integer("stmt_len")
            let end = length > 0 ? min(start + length, source.count) : source.count
            return Entry(node: try raw.child("stmt"), text: String(decoding: source[start..<end], as: UTF8.self))
        }
    }

    /// Roughly the memory that parsing and translating a text needs. A text that `init` refuses for its length needs none.
    package static func estimatedBytes(of text: String) -> Int {
        guard text.utf8.count <= maximumBytes else { return 0 }
        return 10 * text.utf8.count + 512 * NestingScanner.tokenCount(Array(text.utf8))
    }

    /// Parses a single expression, such as a stored default.
    package static func expression(_ text: String) throws -> ParseNode {
        let statements = try ParseTree("SELECT (\(text)\n)").statements
        guard statements.count == 1, let targets = statements.first?.node.nodes("targetList"), targets.count == 1 else {
            throw failure("42601", "\"\(text)\" is not a single expression")
        }
        return try targets[0].child("val")
    }
}
