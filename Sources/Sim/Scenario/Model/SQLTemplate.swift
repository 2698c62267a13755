import PatinaProtocol
import PatinaStore

/// One statement that a scenario's author wrote. What stands in braces becomes a parameter: values are bound, never pasted.
package struct SQLTemplate: Hashable, Sendable {
    /// As it was written, without its semicolon.
    package let text: String
    /// With `?1`, `?2`… in place of the braces.
    let sql: String
    /// What each parameter stands for: `key`, `amount`, `read.balance`.
    let names: [String]
    /// The parameters that it defines.
    let draws: [Draw]

    /// `{amount: 1..100}`, `{colour: red green}`.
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
    /// What the names of the columns that were read begin with.
    static let readPrefix = "read."
    /// Keeps the width of every range within a word.
    private static let numbers: ClosedRange<Int64> = -1_000_000_000_000_000_000...1_000_000_000_000_000_000

    /// The statements of a text, which semicolons part.
    static func all(in text: String) throws(Condition.Mistake) -> [SQLTemplate] {
        let bytes = Array(text.utf8)
        var scanner = SQLScanner(bytes)
        var templates: [SQLTemplate] = []
        var (sql, names, draws): ([UInt8], [String], [Draw]) = ([], [], [])
        var written: Range<Int>?
        func close() {
            guard let range = written else { return }
            let text = String(decoding: bytes[range], as: UTF8.self)
            templates.append(SQLTemplate(text: text, sql: String(decoding: sql, as: UTF8.self), names: names, draws: draws))
            (sql, names, draws, written) = ([], [], [], nil)
        }
        while let token = scanner.next() {
            let (start, first) = (token.range.lowerBound, bytes[token.range.lowerBound])
            if first == UInt8(ascii: ";") {
                close()
                continue
            }
            guard !"?:@$".utf8.contains(first) else {
                throw Condition.Mistake(
                    message: "parameters stand in braces here, such as {key} or {n: 1..100}, and not as ?, :name or $name")
            }
            if let written { sql += bytes[written.upperBound..<start] }
            if first == UInt8(ascii: "{") {
                guard let end = bytes[start...].firstIndex(of: UInt8(ascii: "}")) else {
                    throw Condition.Mistake(message: "a brace is opened and not closed")
                }
                let (name, draw) = try parameter(String(decoding: bytes[(start + 1)..<end], as: UTF8.self))
                if let draw { draws.append(draw) }
                if !names.contains(name) { names.append(name) }
                // The blank keeps a digit that follows out of the number.
                sql += "?\((names.firstIndex(of: name) ?? 0) + 1) ".utf8
                scanner = SQLScanner(bytes, from: end + 1)
            } else {
                sql += bytes[token.range]
            }
            written = (written?.lowerBound ?? start)..<scanner.position
        }
        close()
        return templates
    }

    private static func parameter(_ written: String) throws(Condition.Mistake) -> (name: String, draw: Draw?) {
        let text = written.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        let name = Quantity.trim(parts[0])
        guard parts.count == 2 else { return (name, nil) }
        guard !name.isEmpty, name.allSatisfy({ $0.isLetter || $0.isNumber || $0 == "_" }), !builtIn.contains(name) else {
            throw Condition.Mistake(
                message: "{\(text)}: what is drawn needs a name of letters, digits and _ that is none of \(builtIn.joined(separator: ", "))"
            )
        }
        let words = parts[1].split(whereSeparator: \.isWhitespace)
        guard !words.isEmpty else {
            throw Condition.Mistake(message: "{\(text)}: there is nothing to draw from; expected {\(name): 1..100} or {\(name): a b c}")
        }
        // Whoever writes 1-100 means no word.
        let numerals = words[0].split(separator: "-")
        let isDashed = words.count == 1 && numerals.count == 2 && numerals.allSatisfy { Int64($0) != nil }
        guard isDashed || words.contains(where: { $0.contains("..") }) else {
            guard !words.contains(where: { $0.hasSuffix(",") || $0.hasPrefix("'") || $0.hasPrefix("\"") }) else {
                throw Condition.Mistake(message: "{\(text)}: the words to draw from have neither quotes nor commas: {\(name): a b c}")
            }
            return (name, Draw(name: name, values: .choices(words.map { Int64($0).map(Value.integer) ?? .text(String($0)) })))
        }
        let ends = parts[1].split(separator: "..", omittingEmptySubsequences: false).map { Int64(Quantity.trim($0)) }
        guard ends.count == 2, let low = ends[0], let high = ends[1], low <= high, numbers.contains(low), numbers.contains(high) else {
            throw Condition.Mistake(message: "{\(text)}: a range is two whole numbers of up to 18 digits, the smaller one first: 1..100")
        }
        return (name, Draw(name: name, values: .numbers(low...high)))
    }

    /// The first of its texts in quotes in which a parameter seems to stand. JSON has braces, too, and is left alone.
    ///
    /// - Parameter known: the names that need no definition here.
    func textWithParameter(known: [String]) -> String? {
        SQLWords(sql).strings.first { string in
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
