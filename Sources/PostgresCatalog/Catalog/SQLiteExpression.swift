import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// Translates the common defaults and expressions of SQLite's dialect to PostgreSQL's.
struct SQLiteExpression {
    private static let renamedWords = ["ifnull": "coalesce", "instr": "strpos", "like": "ILIKE"]
    /// PostgreSQL reads these with another meaning.
    private static let misleadingWords: Set = ["random", "format", "json", "jsonb", "round"]
    private static let (utc, epoch) = ("timezone('UTC', now())", "extract(epoch FROM now())")

    let scope: CatalogScope

    /// A constant that stands for an expression without a translation, which follows as a comment.
    static func placeholder(_ constant: String, for text: String) -> String {
        var comment: [UInt8] = []
        for byte in text.utf8 {
            if let last = comment.last, Set([last, byte]) == Set("/*".utf8) { comment.append(UInt8(ascii: " ")) }
            comment.append(byte)
        }
        return "\(constant) /* not translated: \(String(decoding: comment, as: UTF8.self)) */"
    }

    func translation(of expression: DeclaredExpression, in table: CatalogTable, as type: PostgresType?, isCheck: Bool) -> String? {
        // SQLite uses integers and truth values interchangeably.
        var candidates = ["", "::integer"].compactMap { booleanCast in
            let parts = expression.parts.map { part -> String in
                switch part {
                case .text(let text): text
                case .column(let id): table.column(id: id).map { quoted($0.name) + ($0.type == .bool ? booleanCast : "") } ?? ""
                }
            }
            return Self.respelled(parts.joined(), isCheck: isCheck)
        }
        if type == .bool { candidates += candidates.map { "(\($0)) <> 0" } }
        return firstValid(candidates, in: table, as: type) {
            _ = try StoredExpressionWriter(scope: scope, context: $0, table: table).sql($1, as: type, isCheck: isCheck)
        }
    }

    func translation(ofDefault text: String, for column: CatalogColumn) -> String? {
        let candidate = Self.idiom(text, for: column.type) ?? Self.respelled(text, isCheck: false)
        return firstValid(candidate.map { [$0] } ?? [], in: nil, as: column.type) {
            _ = try Translator(scope: scope, context: $0).constantDefault($1, column: column.name, type: column.type)
        }
    }

    private func firstValid(
        _ texts: [String], in table: CatalogTable?, as type: PostgresType?, check: (FunctionContext, ParseNode) throws -> Void
    )
        -> String?
    {
        let context = scope.plainContext()
        let printer = ExpressionPrinter(library: scope.library, context: context) { table?.column(named: $0) }
        return texts.compactMap { try? printer.text(ParseTree.expression($0), as: type) }.first {
            (try? check(context, ParseTree.expression($0))) != nil
        }
    }

    private static func respelled(_ text: String, isCheck: Bool) -> String? {
        var editor = TokenEditor(text)
        for (index, token) in editor.tokens.enumerated() {
            if editor.has("=", at: index), editor.has("=", at: index + 1) { editor.replace(index, count: 2, with: "=") }
            // SQLite's JSON operators take paths, and its LIKE has no escape character.
            if editor.has("-", at: index), editor.has(">", at: index + 1) { return nil }
            if differsForSomeValues(at: index, editor) { return nil }
            guard case .word(let word) = token.kind else { continue }
            if misleadingWords.contains(word) || word == "like" && text.utf8.contains(UInt8(ascii: "\\")) { return nil }
            if let name = renamedWords[word] { editor.replace(index, with: name) }
            // The cast fails where the function returns 0, which is the same only if that would violate the check.
            if word == "json_valid", isCheck, index + 4 == editor.tokens.count, editor.kind(at: index - 1) != .word("not") {
                let value = editor.text(at: index + 2)
                editor.replace(index, count: 4, with: "(\(value) IS NULL OR \(value)::json IS NOT NULL)")
            }
        }
        return editor.result
    }

    /// In SQLite, a division by zero gives NULL, CAST truncates and never fails, and `substr` counts negative positions from the end.
    private static func differsForSomeValues(at index: Int, _ editor: TokenEditor) -> Bool {
        func isPositive(_ index: Int) -> Bool { index < editor.tokens.count && Double(editor.text(at: index)) ?? 0 > 0 }
        if editor.has("/", at: index) || editor.has("%", at: index) { return !isPositive(index + 1) }
        if editor.kind(at: index) == .word("as") { return editor.kind(at: index + 1) != .word("text") }
        guard editor.kind(at: index) == .word("substr") || editor.kind(at: index) == .word("substring") else { return false }
        var next = index + 3
        while editor.has(",", at: next), isPositive(next + 1) { next += 2 }
        return !editor.has(")", at: next)
    }

    /// The equivalent of a default that is usually written in this way.
    private static func idiom(_ text: String, for type: PostgresType) -> String? {
        let editor = TokenEditor(text)
        if editor.tokens.count == 1, case .quotedName(let string) = editor.tokens[0].kind { return quotedText(string) }
        var words = editor.tokens.indices.map { editor.tokens[$0].name ?? editor.text(at: $0) }[...]
        while words.first == "(", words.last == ")" { words = words.dropFirst().dropLast() }
        func now(_ format: String) -> String {
            type.kind == .text ? "to_char(\(utc), '\(format)')" : type.kind == .timestamptz ? "now()" : utc
        }
        switch words.joined() {
        case "unixepoch()", "unixepoch('now')", "strftime('%s')", "strftime('%s','now')", "cast(strftime('%s','now')asinteger)":
            return "floor(\(epoch))"
        case "unixepoch('subsec')", "unixepoch('now','subsec')": return "round(\(epoch), 3)"
        case "current_timestamp", "datetime()", "datetime('now')": return now("YYYY-MM-DD HH24:MI:SS")
        case "current_time", "time()", "time('now')": return now("HH24:MI:SS")
        case "current_date", "date()", "date('now')": return type.kind == .text ? now("YYYY-MM-DD") : utc + "::date"
        case "strftime('%Y-%m-%dT%H:%M:%SZ','now')": return now("YYYY-MM-DD\"T\"HH24:MI:SS\"Z\"")
        case "strftime('%Y-%m-%dT%H:%M:%fZ','now')": return now("YYYY-MM-DD\"T\"HH24:MI:SS.MS\"Z\"")
        case "lower(hex(randomblob(16)))": return "md5(gen_random_uuid()::text)"
        case "true" where type != .bool: return "1"
        case "false" where type != .bool: return "0"
        default: return nil
        }
    }
}
