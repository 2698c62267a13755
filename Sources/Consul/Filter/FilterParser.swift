import PatinaServices

/// A recursive-descent parser for Consul's `?filter=` language.
///
/// ```
/// Service.Port == 8001 and ("v2" in Service.Tags or not ServiceMeta.version matches "^1")
/// ```
struct FilterParser {
    /// The maximum length of a filter, and the maximum nesting of its parentheses.
    private static let lengthLimit = 8_192
    private static let depthLimit = 64

    private let text: [UInt8]
    private var position = 0
    private var depth = 0

    init(_ text: String) { self.text = Array(text.utf8) }

    mutating func parse() throws(FilterError) -> FilterExpression {
        guard text.count <= Self.lengthLimit else { throw FilterError("the filter has more than \(Self.lengthLimit) bytes") }
        let expression = try alternatives()
        skipBlanks()
        guard position == text.count else { throw expected("\"and\"", "\"or\"", "[ \\t\\r\\n]", "EOF") }
        return expression
    }

    /// A syntax error in Consul's format: line, column and the expected tokens.
    private func expected(_ tokens: String...) -> FilterError {
        let list = tokens.count == 1 ? tokens[0] : "\(tokens.dropLast().joined(separator: ", ")) or \(tokens[tokens.count - 1])"
        return FilterError("1:\(position + 1) (\(position)): no match found, expected: \(list)")
    }

    private var termExpected: FilterError {
        expected("\"(\"", "\"-\"", "\"0\"", "\"\\\"\"", "\"`\"", "\"not\"", "[ \\t\\r\\n]", "[1-9]", "[a-zA-Z]")
    }

    // MARK: Connections

    private mutating func alternatives() throws(FilterError) -> FilterExpression {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.depthLimit else {
            throw FilterError("the brackets are nested too deeply: the limit is \(Self.depthLimit) levels")
        }
        var found = [try conjunction()]
        while take(word: "or") { found.append(try conjunction()) }
        return found.count == 1 ? found[0] : .any(found)
    }

    private mutating func conjunction() throws(FilterError) -> FilterExpression {
        var found = [try negation()]
        while take(word: "and") { found.append(try negation()) }
        return found.count == 1 ? found[0] : .all(found)
    }

    private mutating func negation() throws(FilterError) -> FilterExpression {
        var isNegated = false
        while take(word: "not") { isNegated.toggle() }
        let expression = try comparison()
        return isNegated ? .not(expression) : expression
    }

    private mutating func comparison() throws(FilterError) -> FilterExpression {
        skipBlanks()
        if take("(") {
            let expression = try alternatives()
            skipBlanks()
            guard take(")") else { throw expected("\")\"", "\"and\"", "\"or\"", "[ \\t\\r\\n]") }
            return expression
        }
        guard let first = try operand() else { throw termExpected }
        if take(word: "in") { return .compare(try selector(), .contains, first.text) }
        if take(word: "is") {
            let isNegated = take(word: "not")
            guard take(word: "empty") else { throw expected("\"empty\"") }
            let expression = FilterExpression.isEmpty(try selector(of: first))
            return isNegated ? .not(expression) : expression
        }
        if take("==") { return .compare(try selector(of: first), .equals, try value()) }
        if take("!=") { return .not(.compare(try selector(of: first), .equals, try value())) }
        if take(word: "contains") { return .compare(try selector(of: first), .contains, try value()) }
        if take(word: "matches") { return .matches(try selector(of: first), try pattern()) }
        if take(word: "not") {
            if take(word: "in") { return .not(.compare(try selector(), .contains, first.text)) }
            if take(word: "contains") { return .not(.compare(try selector(of: first), .contains, try value())) }
            if take(word: "matches") { return .not(.matches(try selector(of: first), try pattern())) }
            throw expected("\"contains\"", "\"in\"", "\"matches\"")
        }
        skipBlanks()
        throw expected("\"!=\"", "\"==\"", "\"contains\"", "\"in\"", "\"is\"", "\"matches\"", "\"not\"", "[ \\t\\r\\n]")
    }

    // MARK: Operands

    private struct Operand {
        var text: String
        /// Nil for quoted strings and numbers.
        var selector: [String]?
    }

    private mutating func selector() throws(FilterError) -> [String] {
        guard let operand = try operand() else { throw expected("[ \\t\\r\\n]", "[a-zA-Z]") }
        return try selector(of: operand)
    }

    private func selector(of operand: Operand) throws(FilterError) -> [String] {
        guard let selector = operand.selector else { throw FilterError("expected a selector, but \"\(operand.text)\" is a value") }
        return selector
    }

    private mutating func value() throws(FilterError) -> String {
        guard let operand = try operand() else {
            throw expected("\"-\"", "\"0\"", "\"\\\"\"", "\"`\"", "[ \\t\\r\\n]", "[1-9]", "[a-zA-Z]")
        }
        return operand.text
    }

    private mutating func pattern() throws(FilterError) -> TextPattern {
        let text = try value()
        do throws(TextPattern.ParseError) {
            return try TextPattern(text)
        } catch {
            throw FilterError("error parsing regexp: \(error.reason)")
        }
    }

    private mutating func operand() throws(FilterError) -> Operand? {
        skipBlanks()
        guard position < text.count else { return nil }
        switch text[position] {
        case UInt8(ascii: "\""), UInt8(ascii: "`"): return Operand(text: try quoted())
        case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"):
            let number = run { $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: ".") || Self.isDigit($0) }
            return Operand(text: number)
        case let byte where Self.isLetter(byte):
            let start = position
            var parts = [name()]
            while true {
                if position + 1 < text.count, text[position] == UInt8(ascii: "."), Self.isLetter(text[position + 1]) {
                    position += 1
                    parts.append(name())
                } else if take("[") {
                    skipBlanks()
                    guard position < text.count, text[position] == UInt8(ascii: "\"") || text[position] == UInt8(ascii: "`") else {
                        throw expected("\"\\\"\"", "\"`\"")
                    }
                    parts.append(try quoted())
                    skipBlanks()
                    guard take("]") else { throw expected("\"]\"") }
                } else {
                    return Operand(text: String(decoding: text[start..<position], as: UTF8.self), selector: parts)
                }
            }
        default: return nil
        }
    }

    private mutating func name() -> String {
        run { Self.isLetter($0) || Self.isDigit($0) || $0 == UInt8(ascii: "_") || $0 == UInt8(ascii: "/") }
    }

    private mutating func quoted() throws(FilterError) -> String {
        let quote = text[position]
        position += 1
        var content: [UInt8] = []
        while position < text.count {
            let byte = text[position]
            position += 1
            if byte == quote { return String(decoding: content, as: UTF8.self) }
            if byte == UInt8(ascii: "\\"), quote == UInt8(ascii: "\""), position < text.count {
                content.append(Self.unescaped(text[position]))
                position += 1
            } else {
                content.append(byte)
            }
        }
        throw FilterError("Unterminated string literal")
    }

    private static func unescaped(_ byte: UInt8) -> UInt8 {
        switch byte {
        case UInt8(ascii: "n"): 0x0A
        case UInt8(ascii: "r"): 0x0D
        case UInt8(ascii: "t"): 0x09
        default: byte
        }
    }

    // MARK: Characters

    private static func isLetter(_ byte: UInt8) -> Bool { (byte | 0x20) &- UInt8(ascii: "a") < 26 }
    private static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }

    private mutating func run(while isWanted: (UInt8) -> Bool) -> String {
        let start = position
        while position < text.count, isWanted(text[position]) { position += 1 }
        return String(decoding: text[start..<position], as: UTF8.self)
    }

    private mutating func skipBlanks() {
        while position < text.count, [0x20, 0x09, 0x0A, 0x0D].contains(text[position]) { position += 1 }
    }

    /// Consumes a token after optional whitespace.
    private mutating func take(_ token: String) -> Bool {
        let start = position
        skipBlanks()
        if text[position...].starts(with: token.utf8) {
            position += token.utf8.count
            return true
        }
        position = start
        return false
    }

    /// Consumes a keyword, unless it is only the start of a longer name.
    private mutating func take(word: String) -> Bool {
        let start = position
        guard take(word) else { return false }
        if position < text.count, Self.isLetter(text[position]) || Self.isDigit(text[position]) || text[position] == UInt8(ascii: ".") {
            position = start
            return false
        }
        return true
    }
}
