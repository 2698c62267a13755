import PatinaCore

extension Statement: ExpressibleByStringLiteral {
    public init(stringLiteral sql: String) { self.init(sql) }
}

/// Lets an array literal such as `[1, "x", nil]` supply the positional parameters `?` and `?1`.
extension Statement.Parameters: ExpressibleByArrayLiteral {
    public init(arrayLiteral values: (any ColumnValue)?...) { self.init(values) }

    /// Positional parameters, in order.
    public init(_ values: some Sequence<(any ColumnValue)?>) { self = .positional(values.map { $0?.columnValue ?? .null }) }
}

/// Lets a dictionary literal such as `[":id": 1]` supply named parameters. The keys are written as in the SQL.
extension Statement.Parameters: ExpressibleByDictionaryLiteral {
    public init(dictionaryLiteral values: (String, (any ColumnValue)?)...) {
        self = .named(values.map { .init(name: $0.0, value: $0.1?.columnValue ?? .null) })
    }
}

extension Statement {
    /// Throws `misuse` if a parameter cannot be encoded faithfully.
    func check() throws(AgentClientError) {
        switch parameters {
        case .none: return
        case .positional(let values): for (index, value) in values.enumerated() { try Self.check("\(index + 1)", value) }
        case .named(let values):
            for parameter in values {
                // The agent would bind NULL to a placeholder whose name does not match.
                guard let sigil = parameter.name.first, ":@$".contains(sigil) else {
                    throw .misuse("parameter \(parameter.name): write the name as in the SQL, such as \":\(parameter.name)\"")
                }
                try Self.check(parameter.name, parameter.value)
            }
        }
    }

    private static func check(_ name: String, _ value: Value) throws(AgentClientError) {
        if case .real(let number) = value, !number.isFinite {
            throw .misuse("parameter \(name) is \(number), which JSON cannot carry: pass nil or a finite number")
        }
        if case .text(let bytes) = value, bytes.contains(where: { $0 >= 0x80 }), String(validating: bytes, as: UTF8.self) == nil {
            throw .misuse("parameter \(name) is text that is not UTF-8, which JSON cannot carry: pass it as a blob")
        }
    }

    /// A lexical guess: the statement has RETURNING or does not write. Quoted text and comments are skipped.
    var returnsRows: Bool {
        var words: [String] = []
        var rest = Array(sql.utf8)[...]
        let quotes: [(open: String, close: String)] = [("'", "'"), ("\"", "\""), ("`", "`"), ("[", "]"), ("--", "\n"), ("/*", "*/")]
        while !rest.isEmpty {
            let word = rest.prefix { $0 == 0x5F || $0 >= 0x80 || (0x61...0x7A).contains($0 | 0x20) || (0x30...0x39).contains($0) }
            if !word.isEmpty { words.append(String(decoding: word, as: UTF8.self).lowercased()) }
            guard word.isEmpty, let quote = quotes.first(where: { rest.starts(with: $0.open.utf8) }) else {
                rest = rest.dropFirst(max(1, word.count))
                continue
            }
            rest = rest.dropFirst(quote.open.utf8.count)
            while !rest.isEmpty, !rest.starts(with: quote.close.utf8) { rest = rest.dropFirst() }
            rest = rest.dropFirst(quote.close.utf8.count)
        }
        let writes = words.contains { ["into", "update", "delete"].contains($0) }
        return words.contains("returning") || !writes && ["select", "with", "values"].contains(words.first)
    }

    /// The statement in the API's JSON format.
    func json() throws(AgentClientError) -> [UInt8] {
        try check()
        return StatementBody.one(self).json()
    }
}
