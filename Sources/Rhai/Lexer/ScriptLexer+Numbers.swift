/// Scans number literals.
extension ScriptLexer {
    mutating func number(_ first: Unicode.Scalar, isNegative: Bool, at start: ScriptPosition) -> ScriptToken {
        if first == "0", let mark = peek(), let radix = Self.radixes[mark] {
            _ = advance()
            var digits = ""
            while let character = peek() {
                if character != "_" {
                    guard character.isASCII, let value = Character(character).hexDigitValue, value < radix else { break }
                    digits.unicodeScalars.append(character)
                }
                _ = advance()
            }
            guard let value = UInt64(digits, radix: radix) else {
                return .fault(ScriptSyntaxError(.badInput, "Invalid number: '\(digits)'", start))
            }
            let number = Int64(bitPattern: value)
            return .integer(isNegative ? 0 &- number : number)
        }
        var text = isNegative ? "-" : ""
        text.unicodeScalars.append(first)
        var isFloat = false
        readDigits(into: &text)
        if peek() == ".", let after = fraction() {
            _ = advance()
            text += "."
            if after { readDigits(into: &text) } else { text += "0" }
            isFloat = true
        }
        if peek() == "e" || peek() == "E", let sign = peek(1) {
            if isDigit(sign) || ((sign == "+" || sign == "-") && peek(2).map(isDigit) == true) {
                _ = advance()
                text += "e"
                if !isDigit(sign) { text.unicodeScalars.append(advance()!) }
                readDigits(into: &text)
                isFloat = true
            }
        }
        if !isFloat, let value = Int64(text) { return .integer(value) }
        return Double(text).map { .float($0) } ?? .fault(ScriptSyntaxError(.badInput, "Invalid number: '\(text)'", start))
    }

    private static let radixes: [Unicode.Scalar: Int] = ["x": 16, "X": 16, "o": 8, "O": 8, "b": 2, "B": 2]

    private mutating func readDigits(into text: inout String) {
        while let character = peek(), isDigit(character) || character == "_" {
            if character != "_" { text.unicodeScalars.append(character) }
            _ = advance()
        }
    }

    /// Whether digits follow the point; nil when the point is no part of the number: `1..2`, `1.abs()`.
    private func fraction() -> Bool? {
        guard let next = peek(1) else { return nil }
        if isDigit(next) { return true }
        return next == "_" || next == "." || isLetter(next) ? nil : false
    }
}
