import CSQLite

/// Explains errors caused by newer SQL syntax that cannot be emulated, and suggests what to write instead.
///
/// The last of these features, `jsonb_each`, arrives in SQLite 3.51.
enum UnsupportedSyntax {
    private static func lacks(_ what: String, since: String, _ advice: String) -> String {
        "SQLite \(DateModifiers().versionText) has no \(what), added in \(since): \(advice)"
    }

    /// Adds the explanation to a compilation error. Other errors are returned unchanged.
    static func explained(_ error: StoreError, in text: @autoclosure () -> [UInt8]) -> StoreError {
        guard case .sqlite(let code, let message, let sql) = error, let reason = reason(message, text) else { return error }
        return .sqlite(code: code, message: "\(message): \(reason)", sql: sql)
    }

    private static func reason(_ message: String, _ text: () -> [UInt8]) -> String? {
        let (version, reported) = (sqlite3_libversion_number(), folded(message))
        if version < 3_044_000, reported == "near \"order\": syntax error", let function = orderedAggregate(text()) {
            return lacks(
                "ORDER BY inside an aggregate, as in \(function)(… ORDER BY …)", since: "3.44",
                "order the rows in a sub-query, SELECT \(function)(…) FROM (SELECT … ORDER BY …)")
        }
        if version < 3_046_000, reported.hasPrefix("unrecognized token: \""), case let token = reported.utf8.dropFirst(21).dropLast(),
            token.first.map({ $0.isDecimalDigit || $0.equals(".") }) == true, token.contains(UInt8(ascii: "_"))
        {
            return lacks("digit separators", since: "3.46", "write the number without underscores")
        }
        for name in ["each", "tree"] where reported == "no such table: jsonb_\(name)" {
            return lacks("jsonb_\(name)()", since: "3.51", "json_\(name)() reads JSONB too, and jsonb(value) encodes an array or object")
        }
        if NextVersionFunctions.names.contains(where: { reported == "no such function: \($0)" }) {
            return "the next version is known only inside a transaction; crsql_db_version() returns the latest one"
        }
        return nil
    }

    /// The first function that has ORDER BY among its arguments.
    private static func orderedAggregate(_ text: [UInt8]) -> String? {
        var scanner = SQLScanner(text)
        // Nil for a parenthesis that is not a call.
        var open: [String?] = []
        var last: SQLScanner.Token?
        while let token = scanner.next(), open.count <= SQLRewriter.depthLimit {
            if token.kind == .symbol(UInt8(ascii: "(")) {
                open.append(last.map { folded(scanner.name(of: $0)) }.flatMap { AllowedSQL.functions.contains($0) ? $0 : nil })
            } else if token.kind == .symbol(UInt8(ascii: ")")) {
                _ = open.popLast()
            } else if token.kind == .word, let function = open.last ?? nil, scanner.text(of: token) == "ORDER" {
                return function
            }
            last = token
        }
        return nil
    }

    /// How many bytes of a statement, with its parameters expanded, are searched for JSON5.
    private static let searchLimit = 1 << 20

    /// Explains a "malformed JSON" error if a literal or parameter of the statement is JSON5; nil otherwise.
    static func refusalOfJSON5(in statement: PreparedStatement) -> String? {
        guard sqlite3_libversion_number() < 3_042_000, let expanded = sqlite3_expanded_sql(statement.handle) else { return nil }
        defer { sqlite3_free(expanded) }
        var length = 0
        while length < searchLimit, expanded[length] != 0 { length += 1 }
        var scanner = SQLScanner(Array(UnsafeRawBufferPointer(start: expanded, count: length)))
        while let token = scanner.next() {
            guard token.kind == .string else { continue }
            let isJSON5 = Array(scanner.name(of: token).utf8).withUnsafeBytes { text in
                var encoder = JSONBEncoder(text, into: SQLBytes(limit: 2 * searchLimit))
                // A bare word like 'nan' was probably not meant as JSON.
                guard text.contains(where: { $0.equals("{") || $0.equals("[") }), (try? encoder.encode()) == true else { return false }
                return encoder.isJSON5
            }
            if isJSON5 { return lacks("JSON5", since: "3.42", "write JSON, or pass the text through jsonb(), which reads JSON5") }
        }
        return nil
    }
}
