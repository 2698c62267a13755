import CSQLite
import PatinaCore

/// Binds the parameters of a client's statement to its compiled form.
extension Statement {
    /// Binds the parameters without copying them. This value has to stay alive until the compiled statement is cleared.
    ///
    /// The parameters have to match the statement exactly, because SQLite would write NULL for a missing one.
    /// - Parameter allowsMissingNames: true for queries, where no data can be lost and clients rely on the NULL.
    package func bind(to statement: PreparedStatement, allowsMissingNames: Bool = false) throws(StoreError) {
        let count = Int(sqlite3_bind_parameter_count(statement.handle))
        switch parameters {
        case .none:
            if count > 0 { throw wrongNumber(got: 0, needed: count, statement) }
        case .positional(let values):
            guard values.count == count else { throw wrongNumber(got: values.count, needed: count, statement) }
            for offset in values.indices { try statement.bindBorrowed(Int32(offset + 1), values[offset]) }
        case .named(let values):
            var isBound = [Bool](repeating: false, count: count)
            for named in values {
                let index = sqlite3_bind_parameter_index(statement.handle, named.name)
                guard index > 0 else { throw .parameter(message: "Invalid parameter name: \(named.name)", sql: sql) }
                try statement.bindBorrowed(index, named.value)
                isBound[Int(index) - 1] = true
            }
            if allowsMissingNames { return }
            for offset in isBound.indices where !isBound[offset] { try requireNone(offset + 1, statement) }
        }
    }

    /// Throws when the statement has a parameter of this number. Numbers may be left out: `?1, ?3`.
    private func requireNone(_ number: Int, _ statement: PreparedStatement) throws(StoreError) {
        if let name = Self.name(number, statement) { throw .parameter(message: "parameter \(name) has no value", sql: sql) }
        let text = Array(sql.utf8)
        var scanner = SQLScanner(text)
        var tokens: [SQLScanner.Token] = []
        while let token = scanner.next() { tokens.append(token) }
        var numbering = ParameterNumbering(statement, text, tokens)
        while !numbering.isAtEnd {
            guard let parameter = numbering.next(), parameter.name == nil, parameter.index == number else { continue }
            throw .parameter(
                message: "the parameter ? number \(number) has no value: name it, or pass all parameters by position", sql: sql)
        }
    }

    private func wrongNumber(got: Int, needed: Int, _ statement: PreparedStatement) -> StoreError {
        var message = "Wrong number of parameters passed to query. Got \(got), needed \(needed)"
        if got < needed, let missing = (got + 1...needed).lazy.compactMap({ Self.name($0, statement) }).first {
            message += ": \(missing) has no value"
        }
        return .parameter(message: message, sql: sql)
    }

    /// The name with its prefix character; nil for a plain `?` and for an unused number.
    private static func name(_ number: Int, _ statement: PreparedStatement) -> String? {
        sqlite3_bind_parameter_name(statement.handle, Int32(clamping: number)).map { String(cString: $0) }
    }
}
