import PatinaStore

/// Static analysis of a user's SQL statement from its tokens: the table that it writes, and any non-deterministic functions.
struct SQLAnalysis {
    private let bytes: [UInt8]
    private let scanner: SQLScanner
    private let tokens: [SQLScanner.Token]
    /// The text of each token, with keywords in upper case.
    private let words: [String]

    init(_ sql: String) {
        bytes = Array(sql.utf8)
        let scanner = SQLScanner(bytes)
        self.scanner = scanner
        tokens = SQLScanner.tokens(of: bytes)
        words = tokens.map { scanner.text(of: $0) }
    }

    private func word(_ index: Int) -> String { words.indices.contains(index) ? words[index] : "" }

    /// The contents of the string literals.
    var strings: [String] { tokens.filter { $0.kind == .string }.map { scanner.name(of: $0) } }

    /// The keywords and names, in lower case.
    var names: [String] { tokens.filter { $0.kind == .word || $0.kind == .quotedName }.map { scanner.name(of: $0).lowercased() } }

    /// True if the statement starts like a query, unlike PRAGMA or EXPLAIN.
    var beginsAsQuery: Bool { ["SELECT", "WITH", "VALUES"].contains(words.first { $0 != "(" }) }

    /// The statement with double quotes replaced by backquotes. SQLite treats an unknown name in double quotes as a string, which would let
    /// a rule pass after its column was renamed. It reports an error for one in backquotes.
    var withBackquotes: String {
        replacing { token in
            guard token.kind == .quotedName, bytes[token.range.lowerBound] == UInt8(ascii: "\"") else { return nil }
            return "`\(scanner.name(of: token).replacing("`", with: "``"))`"
        }
    }

    /// The statement with 1 and 0 in place of a `'t'` or `'f'` that follows a boolean column, so that such a comparison can match.
    func withNumbers(forBooleans booleans: [String], among columns: [String]) -> String {
        var isAfterBoolean = false
        return replacing { token in
            guard [.string, .word, .quotedName].contains(token.kind) else { return nil }
            let name = scanner.name(of: token).lowercased()
            if token.kind == .string {
                return isAfterBoolean ? ["t": "1", "true": "1", "f": "0", "false": "0"][name].map { " \($0) " } : nil
            }
            if let column = columns.first(where: { $0.lowercased() == name }) { isAfterBoolean = booleans.contains(column) }
            return nil
        }
    }

    private func replacing(_ replacement: (SQLScanner.Token) -> String?) -> String {
        var (result, position): ([UInt8], Int) = ([], 0)
        for token in tokens {
            guard let text = replacement(token) else { continue }
            result += bytes[position..<token.range.lowerBound]
            result += text.utf8
            position = token.range.upperBound
        }
        return String(decoding: result + bytes[position...], as: UTF8.self)
    }

    /// The token index of the table that the statement writes.
    private var targetIndex: Int? {
        let verbs = ["INTO", "UPDATE", "DELETE"]
        guard let verb = words.indices.first(where: { tokens[$0].kind == .word && verbs.contains(words[$0]) }) else { return nil }
        var index = verb + (words[verb] == "DELETE" ? 2 : word(verb + 1) == "OR" ? 3 : 1)
        if word(index + 1) == "." { index += 2 }
        return index < tokens.count ? index : nil
    }

    /// The lower-case name of the table that the statement writes, or nil if it only reads.
    var target: String? { targetIndex.map { scanner.name(of: tokens[$0]).lowercased() } }

    /// The lower-case column list of an INSERT. Nil if it has no list, or for other statements.
    var insertedColumns: [String]? {
        guard var index = targetIndex, words[..<index].contains("INTO") else { return nil }
        index += word(index + 1) == "AS" ? 3 : 1
        if word(index) == "DEFAULT" { return [] }
        guard word(index) == "(" else { return nil }
        return tokens[index...].prefix { $0.kind != .symbol(UInt8(ascii: ")")) }.map { scanner.name(of: $0).lowercased() }
    }

    private static let dateFunctions = ["DATE", "TIME", "DATETIME", "JULIANDAY", "UNIXEPOCH", "STRFTIME", "TIMEDIFF"]

    /// The first non-deterministic construct and a suggested replacement, if there is one.
    var nondeterminism: (what: String, instead: String)? {
        let clock = "{now} is the node's clock in milliseconds: datetime({now} / 1000, 'unixepoch')"
        for index in words.indices {
            let name = words[index].uppercased()
            let isCall = word(index + 1) == "("
            if isCall || tokens[index].kind == .word, ["CURRENT_TIME", "CURRENT_DATE", "CURRENT_TIMESTAMP"].contains(name) {
                return (name, clock)
            }
            guard isCall else { continue }
            if name == "RANDOM" || name == "RANDOMBLOB" {
                return ("\(name.lowercased())()", "{n: 1..100} is a random number derived from the seed, and {id} is a unique number")
            }
            guard Self.dateFunctions.contains(name) else { continue }
            let arguments = arguments(behind: index + 1).dropFirst(name == "STRFTIME" ? 1 : 0)
            if arguments.first.map({ ["'subsec'", "'subsecond'"].contains($0.joined()) || $0.isEmpty }) ?? true {
                return ("\(name.lowercased())() without a time", clock)
            }
            if arguments.joined().contains("'now'") { return ("'now'", clock) }
            if let zone = arguments.joined().first(where: { $0 == "'localtime'" || $0 == "'utc'" }) {
                return (zone, "it depends on the machine's time zone; add hours, as with '+2 hours'")
            }
        }
        return nil
    }

    /// The lower-case tokens of each argument of a function call.
    private func arguments(behind opening: Int) -> [[String]] {
        var (arguments, depth): ([[String]], Int) = ([[]], 0)
        for word in words[(opening + 1)...] {
            depth += word == "(" ? 1 : word == ")" ? -1 : 0
            if depth < 0 { break }
            if depth == 0, word == "," { arguments.append([]) } else { arguments[arguments.count - 1].append(word.lowercased()) }
        }
        return arguments
    }
}
