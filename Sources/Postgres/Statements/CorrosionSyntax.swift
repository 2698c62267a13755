import PatinaCore
import PatinaPostgresTypes
import PatinaStore

/// Rewrites the parts of PostgreSQL's syntax that Corrosion's port accepts in SQLite's dialect: `x::type`, and schemas before names.
struct CorrosionSyntax {
    /// Stands for `::` while the text is scanned, because SQLite reads that as part of a parameter. SQLite has no such operator.
    private static let castMark = UInt8(ascii: "^")
    /// The keywords that may precede a parenthesis without being the name of a function.
    private static let keywords = names(
        """
        all and as between by case distinct else escape from glob having in is like limit match not offset on or regexp returning select \
        then when where
        """)
    /// Together with the names that begin with `pg_`, these suggest a query of the catalogue.
    private static let catalogNames = names(
        """
        information_schema version current_database current_schema current_schemas current_setting current_user session_user format_type \
        col_description obj_description quote_ident parse_ident regexp_replace string_agg string_to_array array_to_string array_length \
        array_lower array_upper
        """)
    /// The words after the first in the name of a type.
    private static let typeWords = names("precision varying with without time zone")

    private static func names(_ text: String) -> Set<String> { Set(text.split(separator: " ").map(String.init)) }

    private(set) var bytes: [UInt8]
    private(set) var tokens: [SQLScanner.Token]
    /// The statement as written, if it may be meant for the catalogue.
    private(set) var catalogQuery: String?
    /// Set if a cast has no equivalent in SQLite, or if its literal is invalid.
    private(set) var refusal: PostgresError?
    private var words: [String] = []

    /// - Parameter tokens: those of one statement in `source`.
    init(_ source: [UInt8], _ tokens: [SQLScanner.Token]) {
        (bytes, self.tokens) = (source, tokens)
        guard let start = tokens.first?.range.lowerBound, let end = tokens.last?.range.upperBound else { return }
        var (text, hasCasts) = (Array(source[start..<end]), false)
        for token in tokens where token.kind == .parameter {
            for offset in token.range where text[(offset - start)...].starts(with: "::".utf8) {
                (text[offset - start], text[offset - start + 1], hasCasts) = (Self.castMark, UInt8(ascii: " "), true)
            }
        }
        if hasCasts { (bytes, self.tokens) = (text, SQLScanner.tokens(of: text)) }
        let scanner = SQLScanner(bytes)
        words = self.tokens.map { $0.kind == .string || $0.kind == .blob ? "'" : folded(scanner.text(of: $0)) }
        let namesCatalog = words.contains { $0.hasPrefix("pg_") || Self.catalogNames.contains($0) }
        if hasCasts || namesCatalog || words.contains("public") {
            rewrite { hasCasts && $0.kind == .symbol(Self.castMark) && source[start + $0.range.lowerBound] != Self.castMark }
        }
        if namesCatalog || refusal != nil { catalogQuery = String(decoding: source[start..<end], as: UTF8.self) }
    }

    private func word(_ index: Int) -> String { words.indices.contains(index) ? words[index] : "" }
    /// Empty for a quoted name, which is never a keyword or punctuation.
    private func bare(_ index: Int) -> String { words.indices.contains(index) && tokens[index].kind != .quotedName ? words[index] : "" }

    private mutating func rewrite(isCast: (SQLScanner.Token) -> Bool) {
        // For each token, the first token of the operand that ends with it.
        var starts = Array(tokens.indices)
        var (open, prefixes, replacements, index): ([Int], [Int: [String]], [Int: String], Int) = ([], [:], [:], 0)
        while index < tokens.count {
            defer { index += 1 }
            if index > 0, isCast(tokens[index]) {
                let (last, first) = (endOfType(at: index + 1), starts[index - 1])
                let cast = cast(to: (index + 1)..<(last + 1), isParameter: tokens[index - 1].kind == .parameter)
                if tokens[index - 1].kind == .string, let value = constant(tokens[index - 1], as: (index + 1)..<(last + 1)) {
                    replacements[index - 1] = value
                }
                prefixes[first, default: []].append(cast.prefix)
                for place in index...last { replacements[place] = place == index ? cast.suffix : "" }
                (starts[last], index) = (first, last)
            } else if bare(index) == "(" || bare(index) == "case" {
                open.append(index)
            } else if let first = open.last, bare(index) == (bare(first) == "(" ? ")" : "end") {
                open.removeLast()
                let isCall = first > 0 && bare(first) == "(" && [.word, .quotedName].contains(tokens[first - 1].kind)
                starts[index] = isCall && !Self.keywords.contains(bare(first - 1)) ? starts[first - 1] : first
            } else if index > 0,
                bare(index) == "." || [".", "over"].contains(bare(index - 1))
                    || bare(index - 1) == ")" && ["filter", "over"].contains(bare(index))
            {
                starts[index] = starts[index - 1]
            } else if word(index) == "pg_catalog", bare(index + 1) == ".", bare(index + 3) == "(" {
                (replacements[index], replacements[index + 1]) = ("", "")
            } else if word(index) == "public", bare(index + 1) == ".", bare(index - 2) != "distinct" || bare(index + 3) == "." {
                // The catalogue reports this schema. Anywhere else, the word may be the name of a table.
                if ["from", "join", "into", "update"].contains(bare(index - 1)) || bare(index + 3) == "." { replacements[index] = " main" }
            }
        }
        var (text, end): ([UInt8], Int) = ([], tokens[0].range.lowerBound)
        for (index, token) in tokens.enumerated() {
            text += bytes[end..<token.range.lowerBound]
            if let prefix = prefixes[index] { text += (" " + prefix.reversed().joined()).utf8 }
            if let replacement = replacements[index] { text += replacement.utf8 } else { text += bytes[token.range] }
            end = token.range.upperBound
        }
        (bytes, tokens) = (text, SQLScanner.tokens(of: text))
    }

    /// The position of the last token of a type's name.
    private func endOfType(at start: Int) -> Int {
        var last = min(bare(start + 1) == "." ? start + 2 : start, tokens.count - 1)
        while last + 1 < tokens.count {
            if bare(last + 1) == "(", let close = [last + 3, last + 5].first(where: { bare($0) == ")" }) {
                last = close
            } else if Self.typeWords.contains(bare(last + 1)) || bytes[tokens[last + 1].range].elementsEqual("[]".utf8) {
                last += 1
            } else {
                break
            }
        }
        return last
    }

    private func typeName(at range: Range<Int>) -> String {
        let parts = tokens[range].dropFirst(word(range.lowerBound) == "pg_catalog" ? 2 : 0)
        return parts.map { String(decoding: bytes[$0.range], as: UTF8.self) }.joined(separator: " ")
    }

    /// SQLite's form of a literal that CAST would misread. Drivers such as psycopg2 send parameters as `'\x41'::bytea`.
    private mutating func constant(_ literal: SQLScanner.Token, as range: Range<Int>) -> String? {
        guard let type = PostgresType(sqlName: typeName(at: range)), [.bool, .bytea, .float].contains(type.kind) else { return nil }
        do {
            let text = Array(SQLScanner(bytes).name(of: literal).utf8)
            switch try (type.kind == .float ? PostgresType.float8 : type).parse(text: text, FunctionContext()) {
            case .real(let number) where !number.isNaN: return number.isFinite ? nil : number < 0 ? "-9e999" : "9e999"
            case .real, .text: throw PostgresError.unsupported("NaN in SQLite's dialect")
            case let value: return value.literal
            }
        } catch {
            refusal = PostgresError(error)
            return nil
        }
    }

    /// The text to put around the operand.
    private mutating func cast(to range: Range<Int>, isParameter: Bool) -> (prefix: String, suffix: String) {
        let name = typeName(at: range)
        let type = folded(name) == "blob" ? .bytea : PostgresType(sqlName: name)
        let affinity: String? =
            switch (type?.element ?? type)?.kind {
            case .bool: "BOOLEAN"
            case .integer, .oid: "INTEGER"
            case .float: "REAL"
            case .numeric: "NUMERIC"
            case .bytea: "BLOB"
            case .text, .uuid, .json, .jsonb, .inet, .timestamp, .timestamptz: "TEXT"
            default: nil
            }
        // CAST would turn 'true' into 0.
        if type == .bool, !isParameter { return ("(lower(", ") NOT IN ('0', '0.0', '', 'f', 'false', 'n', 'no', 'off'))") }
        if type == .date { return ("date(", ")") }
        guard let type, let affinity, isParameter || !type.isArray else {
            refusal = .unsupported("a cast to \"\(name)\" in SQLite's dialect", hint: "Run SET patina.dialect = postgres first.")
            return ("", "")
        }
        return ("CAST(", " AS \(affinity)\(type.isArray ? "[]" : ""))")
    }
}
