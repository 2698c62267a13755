import PatinaProtocol
import PatinaStore

/// A user's SQL statement with `{name}` placeholders. A placeholder stands for a value, and never for SQL text.
package struct SQLTemplate: Hashable, Sendable {
    /// The original text, without its semicolon.
    package let text: String
    /// With `?1`, `?2`… in place of the braces, or `$1`, `$2`… in PostgreSQL's dialect. In SQLite's, names have backquotes.
    let sql: String
    /// The name of each parameter, such as `key`, `amount` or `read.balance`.
    let names: [String]
    /// The random parameters that the statement defines.
    let draws: [Draw]

    /// A random parameter, such as `{amount: 1..100}` or `{colour: red green}`.
    struct Draw: Hashable, Sendable {
        enum Values: Hashable, Sendable {
            case numbers(ClosedRange<Int64>)
            case choices([Value])
        }

        let name: String
        let values: Values

        func value(using random: inout Random) -> Value {
            switch values {
            case .numbers(let range): .integer(range.lowerBound + Int64(random.below(UInt64(range.upperBound - range.lowerBound) + 1)))
            case .choices(let choices): choices[random.below(choices.count)]
            }
        }
    }

    /// The parameters that need no definition.
    static let builtIn = ["key", "node", "id", "now", "elapsed"]
    /// The prefix of parameters that come from the workload's query.
    static let readPrefix = "read."
    /// Keeps the width of every range within 64 bits.
    private static let numbers: ClosedRange<Int64> = -1_000_000_000_000_000_000...1_000_000_000_000_000_000

    /// Splits a text into statements at semicolons.
    static func all(in text: String, dialect: ScenarioDialect = .sqlite) throws(Condition.ParseError) -> [SQLTemplate] {
        let bytes = Array(text.utf8)
        var position = 0
        var templates: [SQLTemplate] = []
        var (sql, names, draws): ([UInt8], [String], [Draw]) = ([], [], [])
        var written: Range<Int>?
        func close() {
            guard let range = written else { return }
            let text = String(decoding: bytes[range], as: UTF8.self)
            let plain = String(decoding: sql, as: UTF8.self)
            let strict = dialect == .sqlite ? SQLAnalysis(plain).withBackquotes : plain
            templates.append(SQLTemplate(text: text, sql: strict, names: names, draws: draws))
            (sql, names, draws, written) = ([], [], [], nil)
        }
        while let token = dialect.token(in: bytes, from: position) {
            position = token.upperBound
            let (start, first) = (token.lowerBound, bytes[token.lowerBound])
            if first == UInt8(ascii: ";") {
                close()
                continue
            }
            guard dialect == .sqlite ? !"?:@$".utf8.contains(first) : bytes[token].parameterNumber == nil else {
                throw Condition.ParseError(
                    message: "write parameters in braces, such as {key} or {n: 1..100}, not as ?, :name or $name")
            }
            if let written { sql += bytes[written.upperBound..<start] }
            if first == UInt8(ascii: "{") {
                guard let end = bytes[start...].firstIndex(of: UInt8(ascii: "}")) else {
                    throw Condition.ParseError(message: "a brace is opened and not closed")
                }
                let (name, draw) = try parameter(String(decoding: bytes[(start + 1)..<end], as: UTF8.self))
                if let draw { draws.append(draw) }
                if !names.contains(name) { names.append(name) }
                // The space keeps a following digit from extending the parameter number.
                sql += "\(dialect == .sqlite ? "?" : " $")\((names.firstIndex(of: name) ?? 0) + 1) ".utf8
                position = end + 1
            } else {
                sql += bytes[token]
            }
            written = (written?.lowerBound ?? start)..<position
        }
        close()
        return templates
    }

    private static func parameter(_ written: String) throws(Condition.ParseError) -> (name: String, draw: Draw?) {
        let text = written.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        let name = Quantity.trim(parts[0])
        guard parts.count == 2 else { return (name, nil) }
        guard !name.isEmpty, name.allSatisfy({ $0.isLetter || $0.isNumber || $0 == "_" }), !builtIn.contains(name) else {
            throw Condition.ParseError(
                message:
                    "{\(text)}: a random parameter needs a name of letters, digits and _, other than \(builtIn.joined(separator: ", "))"
            )
        }
        let words = parts[1].split(whereSeparator: \.isWhitespace)
        guard !words.isEmpty else {
            throw Condition.ParseError(
                message: "{\(text)}: there are no values to choose from; expected {\(name): 1..100} or {\(name): a b c}")
        }
        // Treat 1-100 as a mistyped range, not as a word.
        let numerals = words[0].split(separator: "-")
        let isDashed = words.count == 1 && numerals.count == 2 && numerals.allSatisfy { Int64($0) != nil }
        guard isDashed || words.contains(where: { $0.contains("..") }) else {
            guard !words.contains(where: { $0.hasSuffix(",") || $0.hasPrefix("'") || $0.hasPrefix("\"") }) else {
                throw Condition.ParseError(message: "{\(text)}: write the choices with neither quotes nor commas: {\(name): a b c}")
            }
            return (name, Draw(name: name, values: .choices(words.map { Int64($0).map(Value.integer) ?? .text(String($0)) })))
        }
        let ends = parts[1].split(separator: "..", omittingEmptySubsequences: false).map { Int64(Quantity.trim($0)) }
        guard ends.count == 2, let low = ends[0], let high = ends[1], low <= high, numbers.contains(low), numbers.contains(high) else {
            throw Condition.ParseError(message: "{\(text)}: a range is two whole numbers of up to 18 digits, the smaller one first: 1..100")
        }
        return (name, Draw(name: name, values: .numbers(low...high)))
    }

    /// The first string literal that appears to contain a placeholder. Braces in JSON are ignored.
    ///
    /// - Parameter known: the parameter names that are already defined.
    func textWithParameter(known: [String]) -> String? {
        SQLAnalysis(sql).strings.first { string in
            string.split(separator: "{", omittingEmptySubsequences: false).dropFirst().contains { piece in
                guard let end = piece.firstIndex(of: "}"), let (name, draw) = try? Self.parameter(String(piece[..<end])) else {
                    return false
                }
                guard let draw else { return known.contains(name) || name.hasPrefix(Self.readPrefix) }
                if case .choices(let words) = draw.values { return words.count > 1 && !piece[..<end].contains { ",'\"".contains($0) } }
                return true
            }
        }
    }

    /// The statement with a value for each name.
    package func bound(_ value: (String) -> Value) -> Statement { Statement(sql, names.isEmpty ? .none : .positional(names.map(value))) }
}
