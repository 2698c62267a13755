/// The lexer's state within a template: `text <% code %> text <%= value %> text`.
///
/// - A tag ends at the first `%>`, wherever that occurs.
/// - A line ending directly after `<% %>` is dropped if more text follows, so that code-only lines produce no output.
/// - `<%~` and `~%>` trim all white space before and after the tag.
/// - `<%-- --%>` is a comment. At the start of a line it leaves no empty line.
struct TemplateTags {
    fileprivate enum Place { case text, code, output, beforeOutput, interpolation }

    fileprivate var place = Place.text
    /// True if the next text directly follows a `<% %>` tag.
    fileprivate var followsCode = false
    /// True if leading white space is trimmed from the next text.
    fileprivate var trims = false
    /// The end of the current tag's code, and of its closing delimiter.
    fileprivate var codeEnd = 0
    fileprivate var tagEnd = 0
    /// Unclosed tags extend to the end of the template, which is valid but rarely intended.
    private(set) var unclosed: [ScriptPosition] = []

    /// Whether an end mark follows the code that ends here.
    func isClosed(at end: Int) -> Bool { place != .interpolation && end == codeEnd && tagEnd > codeEnd }

    fileprivate mutating func noteUnclosed(_ position: ScriptPosition) { unclosed.append(position) }
}

extension ScriptLexer {
    /// Resumes the template text after the closing brace of `${}`.
    mutating func resumeTemplate() { template?.place = .text }

    mutating func readTemplate() -> (token: ScriptToken, position: ScriptPosition) {
        while true {
            switch template!.place {
            case .beforeOutput:
                template!.place = .output
                return (.output, position)
            case .text:
                end = source.count
                if let found = templateText() { return found }
            case .code, .output, .interpolation:
                let found = read()
                guard case .end = found.token else { return found }
                let place = template!.place
                if place == .interpolation { return found }
                leaveTag()
                if place == .output { return (.outputEnd, found.position) }
            }
        }
    }

    /// The text up to the next tag or `${`; nil when there is none and code follows.
    private mutating func templateText() -> (token: ScriptToken, position: ScriptPosition)? {
        let start = ScriptPosition(line: line, column: column + 1)
        var text = String.UnicodeScalarView()
        skipAfterTag()
        while let character = advance() {
            switch (character, peek()) {
            case ("<", "%"?):
                let tag = position
                _ = advance()
                if peek() == "~" { while text.last?.properties.isWhitespace == true { text.removeLast() } }
                if let fault = enterTag(at: tag) { return (.fault(fault), tag) }
                if !text.isEmpty { return (.text(String(text)), start) }
                if template!.place != .text { return template!.place == .beforeOutput ? readTemplate() : nil }
                skipAfterTag()
            case ("$", "{"?):
                template!.place = .interpolation
                return (.interpolatedText(String(text)), start)
            case ("\\", "$"?) where peek(1) == "{":
                _ = advance()
                text.append("$")
            default:
                if character == "\n" { beginLine() }
                text.append(character)
            }
        }
        if !text.isEmpty { return (.text(String(text)), start) }
        column += 1
        return (.end, position)
    }

    /// Skips the white space that a tag trims from the following text.
    private mutating func skipAfterTag() {
        if template!.trims {
            while let space = peek(), space.properties.isWhitespace {
                _ = advance()
                if space == "\n" { beginLine() }
            }
        } else if template!.followsCode {
            let length = peek() == "\r" && peek(1) == "\n" ? 2 : peek() == "\n" ? 1 : 0
            let isAll = index + length == end || (peek(length) == "<" && peek(length + 1) == "%")
            if length > 0, !isAll {
                index += length
                beginLine()
            }
        }
        template!.followsCode = false
        template!.trims = false
    }

    /// After `<%`: finds where the tag ends and what it is.
    private mutating func enterTag(at start: ScriptPosition) -> ScriptSyntaxError? {
        if peek() == "-", peek(1) == "-" { return skipComment(from: start) }
        if peek() == "~" { _ = advance() }
        if peek() == "#" {
            return ScriptSyntaxError(.reserved, "'#' is a reserved symbol; a comment is written <%-- --%>", start)
        }
        let isOutput = peek() == "="
        if isOutput { _ = advance() }
        var close = index
        while close < source.count, !(source[close] == "%" && close + 1 < source.count && source[close + 1] == ">") { close += 1 }
        template!.tagEnd = min(close + 2, source.count)
        if close == source.count {
            template!.noteUnclosed(start)
            if close > index, source[close - 1] == "%" { close -= 1 }
        }
        if close > index, source[close - 1] == "~" {
            close -= 1
            template!.trims = true
        }
        template!.codeEnd = close
        end = close
        template!.place = isOutput ? .beforeOutput : .code
        return nil
    }

    private mutating func skipComment(from start: ScriptPosition) -> ScriptSyntaxError? {
        while let character = advance() {
            if character == "\n" { beginLine() }
            if character == "-", peek() == "-", peek(1) == "%", peek(2) == ">" {
                for _ in 0..<3 { _ = advance() }
                if start.column == 1 { skipLineEnd() }
                return nil
            }
        }
        return ScriptSyntaxError(.badInput, "The comment is never closed: '--%>' is missing", start)
    }

    private mutating func skipLineEnd() {
        let length = peek() == "\r" && peek(1) == "\n" ? 2 : peek() == "\n" ? 1 : 0
        index += length
        if length > 0 { beginLine() }
    }

    private mutating func leaveTag() {
        template!.followsCode = template!.place == .code
        template!.place = .text
        end = source.count
        // `read` counted one column for the end that it found.
        column += template!.tagEnd - index - 1
        index = template!.tagEnd
    }
}
