import PatinaProtocol
import PatinaStore

/// The language of a scenario's migrations, transactions and rules.
package enum ScenarioDialect: String, Hashable, Sendable, CaseIterable {
    case sqlite, postgres

    /// The next token at or after `position`, skipping spaces and comments.
    func token(in text: [UInt8], from position: Int) -> Range<Int>? {
        if self == .postgres { return PostgresTokens(text: text).token(from: position) }
        var scanner = SQLScanner(text, from: position)
        return scanner.next()?.range
    }

    private func tokens(in text: [UInt8]) -> [Range<Int>] {
        var tokens: [Range<Int>] = []
        while let next = token(in: text, from: tokens.last?.upperBound ?? 0) { tokens.append(next) }
        return tokens
    }

    /// The tokens in upper case. Strings and quoted names keep their quotes.
    func words(in sql: String) -> [String] {
        let text = Array(sql.utf8)
        return tokens(in: text).map { String(decoding: text[$0], as: UTF8.self).uppercased() }
    }

    /// The statements without BEGIN and COMMIT. The transactions of a migration before time 0 can be joined, because nothing else writes.
    func statements(in script: String) -> [String] { parts(in: script).filter { !begins($0) && !commits($0) } }

    /// All statements, including BEGIN and COMMIT. A dump loses those that concern its server rather than its tables.
    func parts(in script: String) -> [String] {
        let text = Array(script.utf8)
        let parts = tokens(in: text).split { text[$0.lowerBound] == UInt8(ascii: ";") }
        let all = parts.map { String(decoding: text[$0[$0.startIndex].lowerBound..<$0[$0.endIndex - 1].upperBound], as: UTF8.self) }
        return self == .postgres && Self.isDump(script) ? all.filter { !concernsServer($0) } : all
    }

    /// Whether pg_dump wrote the script.
    package static func isDump(_ script: String) -> Bool {
        script.prefix(200).split(whereSeparator: \.isNewline).contains("-- PostgreSQL database dump")
    }

    /// Owners and grants, which `--no-owner --no-acl` would omit, and a time limit that newer servers have.
    private func concernsServer(_ statement: String) -> Bool {
        let words = words(in: statement)
        let beginnings = [["GRANT"], ["REVOKE"], ["ALTER", "DEFAULT", "PRIVILEGES"], ["SET", "TRANSACTION_TIMEOUT"]]
        return beginnings.contains { words.starts(with: $0) } || words.first == "ALTER" && words.dropLast().suffix(2) == ["OWNER", "TO"]
    }

    /// The comments that are between statements or above the first. SQLite's are found well enough with PostgreSQL's rules.
    static func commentsBeforeStatements(in text: [UInt8]) -> [Range<Int>] {
        let scanner = PostgresTokens(text: text)
        var (comments, position, isBetween): ([Range<Int>], Int, Bool) = ([], 0, true)
        while let token = scanner.token(from: position) {
            while isBetween, position < token.lowerBound, let end = scanner.endOfGap(at: position) {
                if end - position > 1 { comments.append(position..<end) }
                position = end
            }
            (position, isBetween) = (token.upperBound, text[token.lowerBound] == UInt8(ascii: ";"))
        }
        return comments
    }

    func begins(_ statement: String) -> Bool { ["BEGIN", "START"].contains(words(in: String(statement.prefix(16))).first) }
    func commits(_ statement: String) -> Bool { ["COMMIT", "END"].contains(words(in: String(statement.prefix(16))).first) }
}

/// Finds the boundaries of PostgreSQL's tokens. Its parser cannot do that for a text with `{parameters}`.
private struct PostgresTokens {
    let text: [UInt8]

    func token(from position: Int) -> Range<Int>? {
        var start = position
        while start < text.count, let next = endOfGap(at: start) { start = next }
        return start < text.count ? start..<min(text.count, endOfToken(at: start)) : nil
    }

    private func has(_ prefix: String, at index: Int) -> Bool { text.dropFirst(index).starts(with: prefix.utf8) }

    private static func isOfWord(_ byte: UInt8) -> Bool {
        byte >= 0x80 || byte == UInt8(ascii: "_") || (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte &- UInt8(ascii: "0") < 10
    }

    func endOfGap(at start: Int) -> Int? {
        if text[start] <= UInt8(ascii: " ") { return start + 1 }
        // pg_dump encloses its script in these two commands of psql.
        if has("--", at: start) || has("\\restrict ", at: start) || has("\\unrestrict ", at: start) {
            return text[start...].firstIndex { $0 == 10 || $0 == 13 } ?? text.count
        }
        guard has("/*", at: start) else { return nil }
        var (index, depth) = (start + 2, 1)
        while index < text.count, depth > 0 {
            let change = has("/*", at: index) ? 1 : has("*/", at: index) ? -1 : 0
            (index, depth) = (index + 1 + abs(change), depth + change)
        }
        // An unclosed comment is left to the parser, which reports it.
        return depth == 0 ? index : nil
    }

    private func endOfToken(at start: Int) -> Int {
        let (first, dollar) = (text[start], UInt8(ascii: "$"))
        if first == UInt8(ascii: "'") || first == UInt8(ascii: "\"") { return endOfQuotes(at: start, hasEscapes: false) }
        if first | 0x20 == UInt8(ascii: "e"), has("'", at: start + 1) { return endOfQuotes(at: start + 1, hasEscapes: true) }
        if Self.isOfWord(first) { return text[start...].firstIndex { !Self.isOfWord($0) && $0 != dollar } ?? text.count }
        guard first == dollar else { return has("/*", at: start) ? text.count : start + 1 }
        let end = text[(start + 1)...].firstIndex { !Self.isOfWord($0) } ?? text.count
        guard has("$", at: end) else { return end }
        return text[(end + 1)...].firstRange(of: text[start...end])?.upperBound ?? text.count
    }

    private func endOfQuotes(at start: Int, hasEscapes: Bool) -> Int {
        var index = start + 1
        while index < text.count {
            let isQuote = text[index] == text[start]
            if isQuote, index + 1 == text.count || text[index + 1] != text[start] { break }
            index += isQuote || hasEscapes && text[index] == UInt8(ascii: "\\") ? 2 : 1
        }
        return index + 1
    }
}

extension Statement {
    /// The statement with a literal for each of `$1`, `$2`… A scenario declares no types, and PostgreSQL infers those of literals best.
    package var postgresText: String {
        guard case .positional(let values) = parameters else { return sql }
        let text = Array(sql.utf8)
        var (result, position): ([UInt8], Int) = ([], 0)
        while let token = ScenarioDialect.postgres.token(in: text, from: position) {
            result += text[position..<token.lowerBound]
            position = token.upperBound
            if let number = text[token].parameterNumber, values.indices.contains(number - 1) {
                result += " \(values[number - 1].postgresLiteral)".utf8
            } else {
                result += text[token]
            }
        }
        return String(decoding: result, as: UTF8.self)
    }
}

extension ArraySlice<UInt8> {
    /// The number of a token such as `$1`.
    var parameterNumber: Int? { first == UInt8(ascii: "$") ? Int(String(decoding: dropFirst(), as: UTF8.self)) : nil }
}

extension Value {
    fileprivate var postgresLiteral: String {
        switch self {
        case .null: "NULL"
        case .integer(let number): "(\(number))"
        case .real(let number): "(\(number))"
        case .text(let text): quotedText(String(decoding: text, as: UTF8.self))
        case .blob(let bytes): "'\\x\(hexadecimalString(bytes))'"
        }
    }
}
