import PatinaCore
import PatinaPostgresTypes

/// Writes a term in plain SQLite over stored values, which every release and every program can evaluate. The text is an approximation
/// unless `Term.isExactInSQLite` holds.
struct StoredExpressionEmitter {
    /// Functions that SQLite has with the same meaning, for the collation "C".
    private static let textFunctions = [
        "lower": "lower", "upper": "upper", "length": "length", "char_length": "length", "character_length": "length", "btrim": "trim",
        "ltrim": "ltrim", "rtrim": "rtrim", "replace": "replace", "strpos": "instr", "position": "instr",
    ]

    let position: Int?

    func sql(_ term: Term) throws -> String {
        switch term.kind {
        case .constant(let value): return try literal(value, term.type)
        case .column(let column):
            // A numeric may be stored as a text.
            if term.type.kind == .numeric, !term.isShortNumericColumn { return "CAST(\(column.sql) AS NUMERIC)" }
            return column.stored?.type.oid == PostgresType.bpchar.oid ? "rtrim(\(column.sql))" : column.sql
        case .unchecked: return try term.arguments[0].column?.sql ?? sql(term.arguments[0])
        case .key where term.type.ordering != .key: return try sql(term.arguments[0])
        case .syntax(let pieces): return try zip(term.arguments, pieces.dropFirst()).reduce(into: pieces[0]) { $0 += try sql($1.0) + $1.1 }
        case .call(let function): return try call(function, term)
        default: throw refusal("this expression", term)
        }
    }

    private func refusal(_ what: String, _ term: Term? = nil) -> PostgresError {
        .unsupported(
            "\(what) in a check, an index or a generated column",
            position: term?.position ?? position
        )
    }

    private func literal(_ value: Value, _ type: PostgresType) throws -> String {
        if value == .null { return "NULL" }
        var stored = value
        switch (type.kind, value) {
        case (.numeric, .text(let digits)) where digits.last.map({ $0 <= UInt8(ascii: "9") }) == true:
            return "(\(String(decoding: digits, as: UTF8.self)))"
        case (.float, .real(let number)) where number.isFinite: return "(\(number))"
        case (.text, .text(let bytes)) where type.oid == PostgresType.bpchar.oid:
            stored = .text(Array(bytes.reversed().drop { $0 == UInt8(ascii: " ") }.reversed()))
        case (.bool, _), (.integer, _), (.oid, _), (.text, _), (.bytea, _), (.uuid, _), (.enumeration, _): break
        case (.numeric, _), (.float, _): throw refusal("a constant that is not a finite number")
        default: stored = try StoredType(declared: StoredType.declaration(of: type), annotated: type).store(value)
        }
        guard let sql = TermEmitter.literal(stored) else { throw refusal("a constant of this length") }
        return sql
    }

    private func call(_ function: BoundFunction, _ term: Term) throws -> String {
        let (name, arguments) = (function.function.name, term.arguments)
        let kinds = arguments.map(\.type.kind)
        if name == "= ANY" || name == "<> ALL", let list = arguments[1].constant, list != .null, let type = arguments[1].type.element,
            type.ordering != .key
        {
            let items = try PostgresArray(decoding: list).elements.map { try literal($0, type) }
            return "(\(try sql(arguments[0])) \(name == "= ANY" ? "IN" : "NOT IN") (\(items.joined(separator: ", "))))"
        }
        if let native = function.function.native, native == "||" || TermEmitter.comparisons.contains(native),
            arguments[0].type.ordering != .key
        {
            return "(\(try arguments.map(sql).joined(separator: " \(native) ")))"
        }
        let isArithmetic = !kinds.isEmpty && kinds.allSatisfy { $0 == .integer || $0 == .float }
        switch name {
        // The term may have been given another type since, as in `s::varchar(3)::text`.
        case Term.castName: return try cast(arguments[0], to: function.resultType, term)
        case "||" where function.argumentTypes == [.text, .text]: return "(\(try sql(arguments[0])) || \(try sql(arguments[1])))"
        case "+" where isArithmetic, "-" where isArithmetic, "*" where isArithmetic:
            let operands = try arguments.map(sql)
            return operands.count == 1 ? "(\(name) \(operands[0]))" : "(\(operands[0]) \(name) \(operands[1]))"
        case "/" where isArithmetic, "%" where isArithmetic:
            // SQLite's division by zero gives NULL, which would pass a check.
            guard let divisor = arguments.last?.constant, divisor != .integer(0), divisor != .real(0) else {
                throw refusal("a division by anything but a constant", term)
            }
            return "(\(try sql(arguments[0])) \(name) \(try sql(arguments[1])))"
        case "abs" where isArithmetic || kinds == [.numeric], "nullif" where arguments[0].type.ordering != .key:
            return "\(name)(\(try arguments.map(sql).joined(separator: ", ")))"
        case "octet_length" where arguments[0].type.oid != PostgresType.bpchar.oid: return "length(CAST(\(try sql(arguments[0])) AS BLOB))"
        case "~~", "!~~", "~~*", "!~~*":
            guard case .text(let pattern)? = arguments[1].constant, arguments[0].type.oid != PostgresType.bpchar.oid else { break }
            let glob = try glob(String(decoding: pattern, as: UTF8.self), ignoresCase: name.hasSuffix("*"))
            return "(\(try sql(arguments[0])) \(name.hasPrefix("!") ? "NOT " : "")GLOB \(quoted(glob, with: "'")))"
        default:
            guard let native = Self.textFunctions[name], kinds.allSatisfy({ $0 == .text }) else { break }
            return "\(native)(\(try arguments.map(sql).joined(separator: ", ")))"
        }
        throw refusal("\(name.first?.isLetter == true ? "the function" : "the operator") \(name) on these types", term)
    }

    private func cast(_ source: Term, to target: PostgresType, _ term: Term) throws -> String {
        let operand = try sql(source)
        switch (source.type.kind, target.kind) {
        case (.integer, .numeric) where target.typmod < 0, (.text, .text) where target == .text || target == .varchar: return operand
        case (.integer, .float) where target == .float8, (.numeric, .float) where target == .float8: return "CAST(\(operand) AS REAL)"
        case (.integer, .text) where target == .text || target == .varchar, (.uuid, .text) where target == .text || target == .varchar:
            return "CAST(\(operand) AS TEXT)"
        case (.bool, .integer): return operand
        default: throw refusal("a cast from \(source.type) to \(target.sqlName)", term)
        }
    }

    /// The GLOB pattern for a LIKE pattern. SQLite's own LIKE ignores case.
    private func glob(_ pattern: String, ignoresCase: Bool) throws -> String {
        var (result, isEscaped) = ("", false)
        for scalar in pattern.unicodeScalars {
            let text = String(scalar)
            switch scalar {
            case "\\" where !isEscaped:
                isEscaped = true
                continue
            case "%" where !isEscaped: result += "*"
            case "_" where !isEscaped: result += "?"
            case "*", "?", "[": result += "[\(text)]"
            case _ where ignoresCase && scalar.isASCII && scalar.properties.isAlphabetic:
                result += "[\(text.lowercased())\(text.uppercased())]"
            default: result += text
            }
            isEscaped = false
        }
        guard !isEscaped else { throw failure("22025", "LIKE pattern must not end with escape character") }
        return result
    }
}
