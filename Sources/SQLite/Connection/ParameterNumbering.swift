import CSQLite

/// Maps the parameter tokens in a statement's text to SQLite's parameter indexes. The tokens have to be visited in order.
package struct ParameterNumbering {
    package struct Parameter {
        /// SQLite's index of the parameter, counting from 1.
        package var index: Int
        /// The name with its prefix character; nil for a plain `?`.
        package var name: String?
    }

    private let statement: PreparedStatement
    private let text: [UInt8]
    private let tokens: [SQLScanner.Token]
    package private(set) var position = 0
    /// The highest number so far: a plain question mark takes the next one.
    private var last = 0

    package init(_ statement: PreparedStatement, _ text: [UInt8], _ tokens: [SQLScanner.Token]) {
        self.statement = statement
        self.text = text
        self.tokens = tokens
    }

    /// The parameter that these tokens consist of; nil if they are anything else.
    package mutating func parameter(_ value: ArraySlice<SQLScanner.Token>) -> Parameter? {
        while position < value.startIndex { _ = next() }
        guard value.startIndex == position, let found = next(), position == value.endIndex else { return nil }
        return found
    }

    /// Consumes a token. Returns nil if it is not a parameter.
    package mutating func next() -> Parameter? {
        guard position < tokens.count else { return nil }
        let token = tokens[position]
        position += 1
        guard case .parameter = token.kind else { return nil }
        if token.range.count == 1 {
            last += 1
            return Parameter(index: last)
        }
        let name = String(decoding: text[token.range], as: UTF8.self)
        let index = Int(sqlite3_bind_parameter_index(statement.handle, name))
        guard index > 0 else { return nil }
        last = max(last, index)
        return Parameter(index: index, name: name)
    }

    package var isAtEnd: Bool { position >= tokens.count }
}
