import PatinaStore

/// What the words of a statement say before it runs.
struct SQLWords {
    private let bytes: [UInt8]
    private let scanner: SQLScanner
    private let tokens: [SQLScanner.Token]
    /// Keywords in capitals.
    private let words: [String]

    init(_ sql: String) {
        bytes = Array(sql.utf8)
        let scanner = SQLScanner(bytes)
        self.scanner = scanner
        tokens = SQLScanner.tokens(of: bytes)
        words = tokens.map { scanner.text(of: $0) }
    }

    private func word(_ index: Int) -> String { words.indices.contains(index) ? words[index] : "" }

    /// What stands in single quotes.
    var strings: [String] { tokens.filter { $0.kind == .string }.map { scanner.name(of: $0) } }

    /// It begins as a query does, unlike a PRAGMA or an EXPLAIN.
    var beginsAsQuery: Bool { ["SELECT", "WITH", "VALUES"].contains(word(0)) }

    /// The statement with backquotes for its double quotes; nil when it has none. What names no column in double quotes is a text to
    /// SQLite, and in backquotes an error.
    var withBackquotes: String? {
        let quoted = tokens.filter { $0.kind == .quotedName && bytes[$0.range.lowerBound] == UInt8(ascii: "\"") }
        guard !quoted.isEmpty else { return nil }
        var result = bytes
        for token in quoted.reversed() {
            let name = scanner.name(of: token).split(separator: "`", omittingEmptySubsequences: false).joined(separator: "``")
            result.replaceSubrange(token.range, with: Array("`\(name)`".utf8))
        }
        return String(decoding: result, as: UTF8.self)
    }

    /// Where the name of the table stands that it writes.
    private var targetIndex: Int? {
        let verbs = ["INTO", "UPDATE", "DELETE"]
        guard let verb = words.indices.first(where: { tokens[$0].kind == .word && verbs.contains(words[$0]) }) else { return nil }
        var index = verb + (words[verb] == "DELETE" ? 2 : word(verb + 1) == "OR" ? 3 : 1)
        if word(index + 1) == "." { index += 2 }
        return index < tokens.count ? index : nil
    }

    /// The table that it writes, in small letters; nil for one that only reads.
    var target: String? { targetIndex.map { scanner.name(of: tokens[$0]).lowercased() } }

    /// The columns that an insertion names, in small letters; nil for one that gives all of them, and for other statements.
    var insertedColumns: [String]? {
        guard var index = targetIndex, words[..<index].contains("INTO") else { return nil }
        index += word(index + 1) == "AS" ? 3 : 1
        if word(index) == "DEFAULT" { return [] }
        guard word(index) == "(" else { return nil }
        return tokens[index...].prefix { $0.kind != .symbol(UInt8(ascii: ")")) }.map { scanner.name(of: $0).lowercased() }
    }

    private static let dateFunctions = ["DATE", "TIME", "DATETIME", "JULIANDAY", "UNIXEPOCH", "STRFTIME", "TIMEDIFF"]

    /// What in it gives something else in each run, and what to write instead; nil when nothing does.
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
                return ("\(name.lowercased())()", "{n: 1..100} is drawn from the seed, and {id} is a number that never comes twice")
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

    /// The words of each argument of a call, in small letters.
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
