import PatinaCore
import PatinaPostgresTypes

/// Writes terms as SQLite expressions, and collects the hosted functions that they call.
final class TermEmitter {
    /// Below SQLite's limit of 127 arguments.
    private static let callArgumentLimit = 100
    /// Longer constants are passed through the host, so that they do not count towards the length of the SQL.
    private static let literalByteLimit = 4096
    private static let (maximumSize, nodeSize) = (128 << 20, 64)
    static let comparisons: Set = ["=", "<>", "!=", "<", "<=", ">", ">="]

    private(set) var functions: [BoundFunction] = []
    private(set) var shortcuts: [Int: ScalarShortcut] = [:]
    private(set) var bindCount = 0
    /// SQLite allows subqueries in statements, but not in the expressions of a schema.
    var allowsSubqueries = false
    private var shared: [String: Int] = [:]
    private var size = 0

    /// Counts one more node of the output, and returns whether the statement is still within `maximumSize`.
    ///
    /// Constructs such as BETWEEN and column defaults repeat terms, so the length of the query text does not limit the output.
    @discardableResult
    func count(bytes: Int = 0) -> Bool {
        size += Self.nodeSize + bytes
        return size <= Self.maximumSize
    }

    /// The emitter produces placeholders once it has exceeded the limit, so every translation must end with this check.
    func checkSize() throws {
        if size > Self.maximumSize { throw failure("54001", "the statement is too complex", hint: "Split the statement.") }
    }

    /// The first two arguments of `patina_call`, `patina_aggregate` or `patina_rows`. Functions with the same key share an index.
    func selector(_ function: BoundFunction, key: String? = nil) -> String {
        bindCount = max(bindCount, 1)
        if let key, let index = shared[key] { return "?1, \(index)" }
        if let key { shared[key] = functions.count }
        functions.append(function)
        return "?1, \(functions.count - 1)"
    }

    /// The working form of the term.
    func sql(_ term: Term) -> String {
        guard count(bytes: min(term.constant?.contentLength ?? 0, Self.literalByteLimit)) else { return "NULL" }
        switch term.kind {
        case .constant(let value): return Self.literal(value) ?? hosted(term)
        case .parameter(let number):
            bindCount = max(bindCount, number + 1)
            return "?\(number + 1)"
        case .column(let column): return column.stored == nil ? unchecked(term) : hosted(term)
        case .call(let call): return native(call, term.arguments) ?? membership(call, term.arguments) ?? hosted(term)
        case .row, .set: return hosted(term)
        case .syntax(let pieces), .aggregate(let pieces), .window(let pieces), .subquery(let pieces, _, _):
            guard count(bytes: pieces.reduce(0) { $0 + $1.utf8.count }) else { return "NULL" }
            return zip(term.arguments, pieces.dropFirst()).reduce(into: pieces[0]) { $0 += operand($1.0, before: $1.1) + $1.1 }
        case .key: return key(term.arguments[0])
        case .unchecked: return unchecked(term.arguments[0])
        }
    }

    /// SQLite's parser replaces `1 IS NULL` with an integer, which is a column number in ORDER BY and GROUP BY.
    private func operand(_ term: Term, before piece: String) -> String {
        allowsSubqueries && term.depths == nil && piece.hasPrefix(" IS ") ? "coalesce(\(sql(term)), NULL)" : sql(term)
    }

    func sql(_ template: TermTemplate) -> String { sql(Term(sql: template)) }

    /// Like `sql(_:)`, but a table's column yields its stored value.
    func unchecked(_ term: Term) -> String {
        guard let column = term.column else { return sql(term) }
        column.noteUse?()
        return column.sql
    }

    /// The term in a form that SQLite compares correctly. A column stays bare if possible, so that its indexes work.
    func key(_ term: Term) -> String {
        guard term.type.ordering != .key else { return hosted(Term(calling: FunctionLibrary.sortKey(for: term.type), [term])) }
        return (term.column?.stored?.isStoredAsIs == true ? unchecked(term) : sql(term)) + collation(of: term)
    }

    /// The COLLATE clause that follows the term wherever SQLite may compare it.
    func collation(of term: Term) -> String {
        if case .collation(let name) = term.type.ordering { return " COLLATE \(name)" }
        return term.traits.contains(.collation) ? " COLLATE BINARY" : ""
    }

    /// Nil for a value that SQLite might not read back exactly, or that is long.
    static func literal(_ value: Value) -> String? {
        switch value {
        case .null: return "NULL"
        case .integer(let number): return String(number)
        case .real(let number): return number.sign == .plus && number < 1e15 && number == number.rounded() ? "\(Int64(number)).0" : nil
        case .text(let bytes):
            guard bytes.count <= literalByteLimit, !bytes.contains(0) else { return nil }
            return String(validating: bytes, as: UTF8.self).map { quoted($0, with: "'") }
        case .blob(let bytes):
            guard bytes.count <= literalByteLimit else { return nil }
            return "x'" + bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() + "'"
        }
    }

    private func native(_ call: BoundFunction, _ arguments: [Term]) -> String? {
        guard let name = call.function.native else { return nil }
        if Self.comparisons.contains(name) {
            // For a lookup in an index, SQLite would evaluate a volatile operand once instead of for each row.
            let hidesColumns = arguments.contains { $0.traits.contains(.volatile) && $0.first(where: \.isVolatileCall) != nil }
            return "(" + arguments.map { hidesColumns && $0.column != nil ? "+" + key($0) : key($0) }.joined(separator: " \(name) ") + ")"
        }
        guard name == "||" else {
            let operands = arguments.map(sql)
            if name.first?.isLetter == true { return "\(name)(\(operands.joined(separator: ", ")))" }
            return operands.count == 1 ? "(\(name) \(operands[0]))" : "(" + operands.joined(separator: " \(name) ") + ")"
        }
        // One pair of parentheses for a whole chain spares SQLite's parser stack.
        var operands = arguments
        while case .call(let left) = operands[0].kind, left.function.native == name { operands[0...0] = operands[0].arguments[...] }
        return "(" + operands.map(sql).joined(separator: " || ") + ")"
    }

    /// One `patina_call` for a whole tree of hosted functions. Nested calls would be slower, and SQLite's parser allows only 18 levels.
    private func hosted(_ term: Term) -> String {
        var leaves: [String] = []
        let program = compile(term, leaves: &leaves)
        let (arguments, layers) = packed(leaves, limit: Self.callArgumentLimit)
        var function = BoundFunction("expression", [], term.type, isStrict: false) { call in
            try program.evaluate(try HostedProgram.unpack(call.values, layers: layers), call.context)
        }
        function.function.copiesArguments = false
        if layers == 0 { shortcuts[functions.count] = program.shortcut }
        return "patina_call(\(([selector(function)] + arguments).joined(separator: ", ")))"
    }

    private func compile(_ term: Term, leaves: inout [String]) -> HostedProgram {
        guard count() else { return .constant(.null) }
        switch term.kind {
        case .constant(let value): return .constant(value)
        case .call(let call) where call.function.native == nil, .set(let call):
            return .call(call, term.arguments.map { compile($0, leaves: &leaves) })
        case .row: return .call(FunctionLibrary.rowConstructor(term.fields ?? []), term.arguments.map { compile($0, leaves: &leaves) })
        default:
            leaves.append(unchecked(term))
            let leaf = HostedProgram.argument(leaves.count - 1)
            guard let stored = term.column?.stored else { return leaf }
            let load = HostedProgram.call(FunctionLibrary.load(stored), [leaf])
            // The expressions of a schema must be charged the same steps by every release.
            return allowsSubqueries ? .column(leaves.count - 1, CanonicalForm(stored.type), otherwise: load) : load
        }
    }

    /// Wraps the values in arrays until there are at most `limit`. `HostedProgram.unpack` undoes that.
    func packed(_ values: [String], limit: Int) -> (values: [String], layers: Int) {
        var (values, layers) = (values, 0)
        while values.count > limit {
            let pack = selector(BoundFunction("pack", [], .bytea, isStrict: false) { PostgresArray($0.values).value }, key: "pack")
            values = values.chunks(of: Self.callArgumentLimit).map { "patina_call(\(pack), \($0.joined(separator: ", ")))" }
            layers += 1
        }
        return (values, layers)
    }
}

/// A tree of hosted functions over the arguments of one `patina_call`.
enum HostedProgram: Sendable {
    case argument(Int)
    case constant(Value)
    indirect case call(BoundFunction, [HostedProgram])
    /// An argument that is a stored value.
    indirect case column(Int, CanonicalForm, otherwise: HostedProgram)

    func evaluate(_ arguments: [Value], _ context: FunctionContext) throws -> Value {
        switch self {
        case .argument(let index): index < arguments.count ? arguments[index] : .null
        case .constant(let value): value
        case .column(let index, let form, let load):
            try (index < arguments.count ? form.value(of: arguments[index]) : nil) ?? load.evaluate(arguments, context)
        case .call(let function, let operands): try function.call(context) { try operands.map { try $0.evaluate(arguments, context) } }
        }
    }

    static func unpack(_ values: [Value], layers: Int) throws -> [Value] {
        try (0..<layers).reduce(values) { values, _ in try values.flatMap { try PostgresArray(decoding: $0).elements } }
    }
}
