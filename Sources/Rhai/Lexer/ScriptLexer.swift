/// Splits source text into tokens on demand, because the meaning of a backtick or brace depends on the parser's state.
///
/// Templates use the same lexer. Their literal text appears as tokens between those of the tags.
struct ScriptLexer {
    /// The source text.
    let source: [Unicode.Scalar]
    var index = 0
    /// Where reading ends: the end of the source, or of a template's tag.
    var end: Int
    var line = 1
    var column = 0
    /// True if a following plus or minus sign is part of a number.
    private var expectsOperand = true
    /// True if the rest of a backtick string comes next.
    private var isInText = false
    let limits: ScriptLimits
    var template: TemplateTags?

    init(_ text: String, limits: ScriptLimits, isTemplate: Bool = false) {
        source = Array(text.unicodeScalars)
        end = source.count
        self.limits = limits
        if isTemplate {
            template = TemplateTags()
            end = 0
        }
    }

    var position: ScriptPosition { ScriptPosition(line: line, column: column) }

    func peek(_ ahead: Int = 0) -> Unicode.Scalar? { index + ahead < end ? source[index + ahead] : nil }

    mutating func advance() -> Unicode.Scalar? {
        guard index < end else { return nil }
        defer { index += 1 }
        column += 1
        return source[index]
    }

    mutating func beginLine() {
        line += 1
        column = 0
    }

    /// Resumes the string after the closing brace of `${}`.
    mutating func resumeText() { isInText = true }

    mutating func next() -> (token: ScriptToken, position: ScriptPosition) {
        var found: (token: ScriptToken, position: ScriptPosition)
        if isInText {
            isInText = false
            found = restOfText()
        } else {
            found = template == nil ? read() : readTemplate()
        }
        expectsOperand = found.token.startsOperand
        return found
    }

    mutating func read() -> (token: ScriptToken, position: ScriptPosition) {
        while let character = advance() {
            let start = position
            switch character {
            case "\n": beginLine()
            case " ", "\t", "\r", "\u{c}": continue
            case "/" where peek() == "/":
                if let fault = skipLineComment(from: start) { return (.fault(fault), start) }
            case "/" where peek() == "*":
                _ = advance()
                skipBlockComment()
            case "0"..."9": return (number(character, isNegative: false, at: start), start)
            case "-" where expectsOperand && peek().map(isDigit) == true:
                let digit = advance()!
                return (number(digit, isNegative: true, at: start), start)
            case "\"", "'", "`": return quoted(character, from: start)
            case "#" where peek() == "\"" || peek() == "#": return rawText(from: start)
            case "a"..."z", "A"..."Z", "_": return (word(character, at: start), start)
            default: return (sign(character, at: start), start)
            }
        }
        column += 1
        return (.end, position)
    }

    private mutating func word(_ first: Unicode.Scalar, at start: ScriptPosition) -> ScriptToken {
        var name = String(Character(first))
        while let character = peek(), isDigit(character) || isLetter(character) || character == "_" {
            name.unicodeScalars.append(character)
            _ = advance()
        }
        if let symbol = ScriptSymbol(rawValue: name) { return .symbol(symbol) }
        if ReservedWords.all.contains(name) { return .reserved(name) }
        guard ReservedWords.isIdentifier(name) else {
            return .fault(ScriptSyntaxError(.badInput, "Variable name is not proper: '\(name)'", start))
        }
        return .identifier(name)
    }

    /// The longest symbol that starts here.
    private mutating func sign(_ first: Unicode.Scalar, at start: ScriptPosition) -> ScriptToken {
        if first == "!", peek() == "i", peek(1) == "n", peek(2).map({ isDigit($0) || isLetter($0) || $0 == "_" }) != true {
            _ = (advance(), advance())
            return .symbol(.notIn)
        }
        for length in [3, 2, 1] where index + length - 1 <= end {
            var text = String(Character(first))
            for ahead in 0..<(length - 1) { text.unicodeScalars.append(source[index + ahead]) }
            if let symbol = ScriptSymbol(rawValue: text), !symbol.isKeyword {
                for _ in 1..<length { _ = advance() }
                return .symbol(symbol)
            }
            if Self.foreignSigns.contains(text) {
                for _ in 1..<length { _ = advance() }
                if let advice = ReservedWords.advice[text] { return .fault(ScriptSyntaxError(.badInput, advice, start)) }
                return .reserved(text)
            }
        }
        return .fault(ScriptSyntaxError(.badInput, "Unexpected '\(Character(first))'", start))
    }

    /// Symbols that are reserved or that come from other languages.
    private static let foreignSigns: Set<String> = [
        "===", "!==", "->", "<-", ":=", ":;", "::<", "(*", "*)", "# {", "#!", "#", "++", "--", "...", "<|", "|>", "!.", "~", "@", "$", "?",
    ]

    /// Skips to the end of the line. In a template the line must end inside the tag, or the rest of the line would be lost.
    private mutating func skipLineComment(from start: ScriptPosition) -> ScriptSyntaxError? {
        while let character = advance() {
            if character == "\n" || character == "\r" {
                if character == "\r", peek() == "\n" { index += 1 }
                beginLine()
                return nil
            }
        }
        guard let template, template.isClosed(at: end) else { return nil }
        return ScriptSyntaxError(
            .badInput, "The comment hides the end of its tag: write /* */, or '%>' on the next line", start)
    }

    /// An unclosed comment extends to the end of the script.
    private mutating func skipBlockComment() {
        var depth = 1
        while depth > 0, let character = advance() {
            switch (character, peek()) {
            case ("/", "*"?):
                _ = advance()
                depth += 1
            case ("*", "/"?):
                _ = advance()
                depth -= 1
            case ("\n", _): beginLine()
            default: continue
            }
        }
    }
}

func isDigit(_ character: Unicode.Scalar) -> Bool { character >= "0" && character <= "9" }
func isLetter(_ character: Unicode.Scalar) -> Bool { (character >= "a" && character <= "z") || (character >= "A" && character <= "Z") }
