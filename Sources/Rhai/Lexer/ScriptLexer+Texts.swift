/// Scans string and character literals.
extension ScriptLexer {
    /// A text or a character in quotes, or the first part of a text in back-ticks.
    mutating func quoted(_ quote: Unicode.Scalar, from start: ScriptPosition) -> (ScriptToken, ScriptPosition) {
        if quote == "`" {
            skipFirstLineEnd()
            switch plainText() {
            case .success(let part): return (part.goesOn ? .interpolated(part.text) : .string(part.text), start)
            case .failure(let fault): return (.fault(ScriptSyntaxError(fault.cause, fault.text, start)), start)
            }
        }
        if quote == "'", peek() == "'" { return (.fault(ScriptSyntaxError(.badInput, "Invalid character: ''", start)), start) }
        do {
            let text = try escapedText(quote, from: start)
            guard quote == "'" else { return (.string(text), start) }
            let characters = Array(text.unicodeScalars.prefix(2))
            guard characters.count == 1 else {
                return (.fault(ScriptSyntaxError(.badInput, "Invalid character: '\(text)'", start)), start)
            }
            return (.character(characters[0]), start)
        } catch {
            return (.fault(error), error.position)
        }
    }

    /// What follows the closing brace of `${}`.
    mutating func restOfText() -> (ScriptToken, ScriptPosition) {
        let start = ScriptPosition(line: line, column: column + 1)
        switch plainText() {
        case .success(let part): return (part.goesOn ? .interpolated(part.text) : .string(part.text), start)
        case .failure(let fault): return (.fault(fault), fault.position)
        }
    }

    /// A line ending directly after the opening backtick is not part of the string.
    private mutating func skipFirstLineEnd() {
        if peek() == "\r", peek(1) == "\n" { index += 1 }
        guard peek() == "\n" || peek() == "\r" else { return }
        index += 1
        beginLine()
    }

    /// Text without escapes, up to its closing back-tick or `${`.
    private mutating func plainText() -> Result<(text: String, goesOn: Bool), ScriptSyntaxError> {
        let start = position
        var text = String.UnicodeScalarView()
        while let character = advance() {
            switch (character, peek()) {
            case ("$", "{"?): return .success((String(text), true))
            case ("\\", "$"?) where peek(1) == "{":
                _ = advance()
                text.append("$")
            case ("`", "`"?):
                _ = advance()
                text.append("`")
            case ("`", _): return checked(String(text), at: start).map { ($0, false) }
            case ("\r", "\n"?): continue
            case ("\n", _):
                beginLine()
                text.append("\n")
            default: text.append(character)
            }
        }
        return .failure(ScriptSyntaxError(.badInput, "Open string is not terminated", start))
    }

    private func checked(_ text: String, at start: ScriptPosition) -> Result<String, ScriptSyntaxError> {
        guard limits.stringSize > 0, text.utf8.count > limits.stringSize else { return .success(text) }
        return .failure(ScriptSyntaxError(.literalTooLarge, "Length of string exceeds the maximum limit (\(limits.stringSize))", start))
    }

    /// Text in quotes on one line; a backslash at its end joins it with the next.
    private mutating func escapedText(_ quote: Unicode.Scalar, from start: ScriptPosition) throws(ScriptSyntaxError) -> String {
        var text = String.UnicodeScalarView()
        /// The column before which white space is left out, after a joined line.
        var indentation = 0
        while let character = advance() {
            switch character {
            case quote where peek() == quote:
                _ = advance()
                text.append(quote)
            case quote: return try checked(String(text), at: start).get()
            case "\\": try escape(quote, into: &text, from: start, indentation: &indentation)
            case "\r" where peek() == "\n": continue
            case "\n":
                index -= 1
                throw ScriptSyntaxError(.badInput, "Open string is not terminated", start)
            case let space where space.properties.isWhitespace && column < indentation: continue
            default:
                indentation = 0
                text.append(character)
            }
        }
        throw ScriptSyntaxError(.badInput, "Open string is not terminated", start)
    }

    private mutating func escape(
        _ quote: Unicode.Scalar, into text: inout String.UnicodeScalarView, from start: ScriptPosition, indentation: inout Int
    ) throws(ScriptSyntaxError) {
        if peek() == "\r", peek(1) == "\n" { index += 1 }
        guard let mark = advance() else { throw ScriptSyntaxError(.badInput, "Open string is not terminated", start) }
        switch mark {
        case "\\", quote: text.append(mark)
        case "n": text.append("\n")
        case "r": text.append("\r")
        case "t": text.append("\t")
        case "\n" where quote == "\"":
            beginLine()
            indentation = start.column + 1
        case "x", "u", "U":
            var sequence = "\\\(Character(mark))"
            var value: UInt32 = 0
            for _ in 0..<(mark == "x" ? 2 : mark == "u" ? 4 : 8) {
                guard let digit = advance() else { throw malformed(sequence) }
                sequence.unicodeScalars.append(digit)
                guard let number = Character(digit).hexDigitValue, digit.isASCII else { throw malformed(sequence) }
                value = value &* 16 &+ UInt32(number)
            }
            guard let character = Unicode.Scalar(value) else { throw malformed(sequence) }
            text.append(character)
        default: throw malformed("\\\(Character(mark))")
        }
    }

    private func malformed(_ sequence: String) -> ScriptSyntaxError {
        ScriptSyntaxError(.badInput, "Invalid escape sequence: '\(sequence)'", position)
    }

    /// A raw string, `#"..."#`, with any number of hash signs and no escapes.
    mutating func rawText(from start: ScriptPosition) -> (ScriptToken, ScriptPosition) {
        var signs = 1
        while peek() == "#" {
            _ = advance()
            signs += 1
        }
        guard peek() == "\"" else { return (.reserved("#"), start) }
        _ = advance()
        var text = String.UnicodeScalarView()
        while let character = advance() {
            if character == "\"", (0..<signs).allSatisfy({ peek($0) == "#" }) {
                for _ in 0..<signs { _ = advance() }
                switch checked(String(text), at: start) {
                case .success(let text): return (.string(text), start)
                case .failure(let fault): return (.fault(fault), start)
                }
            }
            if character == "\n" { beginLine() }
            text.append(character)
        }
        return (.fault(ScriptSyntaxError(.badInput, "Open string is not terminated", start)), start)
    }
}
