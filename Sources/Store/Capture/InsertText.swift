/// Locates the parts of an INSERT in its SQL text. For invalid text, the result is meaningless.
struct InsertText {
    /// The rows that the statement inserts.
    enum Source {
        /// `VALUES (…), (…)`, each row with the tokens of its expressions.
        case rows([Row])
        /// Any query.
        case query(Range<Int>)
        /// `DEFAULT VALUES`
        case defaults(Range<Int>)
    }

    struct Row {
        var values: [ArraySlice<SQLScanner.Token>]
        /// The offset of the closing parenthesis.
        var end: Int
    }

    let text: [UInt8]
    let tokens: [SQLScanner.Token]
    /// The column list after the table name, in lower case; nil when there is none.
    private(set) var columns: [String]?
    /// The offset at which a name can be appended to the column list.
    private(set) var columnsEnd = 0
    private(set) var source = Source.defaults(0..<0)
    /// The offsets of the rows or the query; nil for DEFAULT VALUES.
    private(set) var sourceRange: Range<Int>?
    private var position = 0

    /// Returns nil when the text is not an INSERT.
    init?(_ sql: String) {
        text = Array(sql.utf8)
        var scanner = SQLScanner(text)
        var tokens: [SQLScanner.Token] = []
        while let token = scanner.next() { tokens.append(token) }
        self.tokens = tokens
        guard readTarget() else { return nil }
        readSource()
    }

    private func word(_ index: Int) -> String? {
        guard index < tokens.count, tokens[index].kind == .word, tokens[index].range.count <= 16 else { return nil }
        return SQLScanner(text).text(of: tokens[index])
    }

    private func isSymbol(_ index: Int, _ symbol: Unicode.Scalar) -> Bool {
        index < tokens.count && tokens[index].kind == .symbol(UInt8(ascii: symbol))
    }

    /// The position of the first matching token from `start` on that is outside of parentheses, or the end.
    private func find(from start: Int, _ fits: (Int) -> Bool) -> Int {
        var depth = 0
        for index in min(start, tokens.count)..<tokens.count {
            if depth == 0, fits(index) { return index }
            if isSymbol(index, "(") { depth += 1 }
            if isSymbol(index, ")") { depth -= 1 }
        }
        return tokens.count
    }

    /// Reads the text up to the rows.
    private mutating func readTarget() -> Bool {
        // The keyword comes first or after a WITH clause's closing parenthesis. A common table expression may be named `replace`.
        position = find(from: 0) { index in
            guard index == 0 || isSymbol(index - 1, ")") else { return false }
            return word(index) == "INSERT" || word(index) == "REPLACE"
        }
        position = find(from: position) { word($0) == "INTO" } + 1
        guard position < tokens.count else { return false }
        position += isSymbol(position + 1, ".") ? 3 : 1
        if word(position) == "AS" { position += 2 }
        guard isSymbol(position, "(") else { return position < tokens.count }
        var names: [String] = []
        position += 1
        while position < tokens.count, !isSymbol(position, ")") {
            if !isSymbol(position, ",") { names.append(name(tokens[position])) }
            position += 1
        }
        guard position < tokens.count else { return false }
        columns = names
        columnsEnd = tokens[position].range.lowerBound
        position += 1
        return position < tokens.count
    }

    private func name(_ token: SQLScanner.Token) -> String {
        let bytes = text[token.range]
        guard token.kind != .word, let quote = bytes.first else { return folded(String(decoding: bytes, as: UTF8.self)) }
        var name: [UInt8] = []
        var isDoubled = false
        for byte in bytes.dropFirst().dropLast() {
            // A doubled quote stands for one.
            isDoubled = byte == quote && !isDoubled
            if !isDoubled { name.append(byte) }
        }
        return folded(String(decoding: name, as: UTF8.self))
    }

    private mutating func readSource() {
        let start = tokens[position].range.lowerBound
        if word(position) == "DEFAULT", word(position + 1) == "VALUES" {
            source = .defaults(start..<tokens[position + 1].range.upperBound)
            return
        }
        let end = find(from: position) { index in
            if isSymbol(index, ";") || word(index) == "RETURNING" { return true }
            return word(index) == "ON" && word(index + 1) == "CONFLICT" && (isSymbol(index + 2, "(") || word(index + 2) == "DO")
        }
        guard end > position else { return }
        let range = start..<tokens[end - 1].range.upperBound
        (source, sourceRange) = (readRows(upTo: end).map { .rows($0) } ?? .query(range), range)
    }

    /// The rows of a plain VALUES clause; nil for any other source.
    private func readRows(upTo end: Int) -> [Row]? {
        guard word(position) == "VALUES" else { return nil }
        var rows: [Row] = []
        var index = position + 1
        while index < end {
            guard isSymbol(index, "(") else { return nil }
            var values: [ArraySlice<SQLScanner.Token>] = []
            repeat {
                let next = find(from: index + 1) { isSymbol($0, ",") || isSymbol($0, ")") }
                guard next < end else { return nil }
                values.append(tokens[(index + 1)..<next])
                index = next
            } while isSymbol(index, ",")
            rows.append(Row(values: values, end: tokens[index].range.lowerBound))
            index += 1
            if index == end { return rows }
            guard isSymbol(index, ",") else { return nil }
            index += 1
        }
        return nil
    }
}
