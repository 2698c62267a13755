import PatinaCore
import PatinaPostgresTypes

/// An expression whose names and types are resolved.
final class Term {
    enum Kind {
        /// A working form. An untyped literal is a text of the type `unknown`.
        case constant(Value)
        case parameter(Int)
        case column(ColumnReference)
        case call(BoundFunction)
        /// `ROW(...)` or a whole-row reference.
        case row
        /// SQLite text, with one argument between each two pieces.
        case syntax([String])
        case aggregate([String])
        case window([String])
        /// `source` identifies the subquery, and `references` are the columns of outer queries that it uses.
        case subquery([String], source: ParseNode, references: [Term])
        /// A call of a set-returning function in the select list.
        case set(BoundFunction)
        /// The argument in a form that SQLite compares as PostgreSQL does.
        case key
        /// The argument, without converting or checking it if it is a table's column.
        case unchecked
    }

    /// What a term or one of its arguments is.
    struct Traits: OptionSet {
        let rawValue: UInt8
        static let aggregate = Traits(rawValue: 1)
        static let window = Traits(rawValue: 2)
        static let set = Traits(rawValue: 4)
        static let volatile = Traits(rawValue: 8)
        /// The SQL has a COLLATE clause, which SQLite passes up to enclosing expressions.
        static let collation = Traits(rawValue: 16)
    }

    /// The limit on `size`. BETWEEN and some other constructs repeat an operand, so nesting them doubles the SQL each time.
    static let maximumSize = 64 << 20
    /// The function name of every call that is a cast.
    static let castName = "cast"

    let kind: Kind
    let arguments: [Term]
    let type: PostgresType
    let position: Int?
    /// The fields of a record, if they are known.
    let fields: [PostgresFunction.Column]?
    let traits: Traits
    /// The lowest and the highest depth of the queries whose columns the term uses.
    let depths: ClosedRange<Int>?
    /// An estimate of the length of the SQL.
    let size: Int

    init(
        _ kind: Kind, _ arguments: [Term] = [], type: PostgresType, at position: Int? = nil, fields: [PostgresFunction.Column]? = nil,
        traits own: Traits = []
    ) {
        (self.kind, self.arguments, self.type, self.position, self.fields) = (kind, arguments, type, position, fields)
        var (traits, size, depths) = (own, 16, ClosedRange<Int>?.none)
        func include(_ other: ClosedRange<Int>?) {
            guard let other else { return }
            depths = depths.map { min($0.lowerBound, other.lowerBound)...max($0.upperBound, other.upperBound) } ?? other
        }
        switch kind {
        case .constant(.text(let bytes)), .constant(.blob(let bytes)): size += min(bytes.count, 4096)
        case .column(let column): include(column.depth...column.depth)
        case .call(let call):
            if call.function.volatility == .volatile { traits.insert(.volatile) }
            if call.function.native != nil, case .collation? = arguments.first?.type.ordering { traits.insert(.collation) }
        case .aggregate: traits.insert(.aggregate)
        case .window: traits.insert(.window)
        case .set: traits.insert(.set)
        case .key: if case .collation = type.ordering { traits.insert(.collation) }
        case .subquery(let pieces, _, let references):
            for piece in pieces { size += piece.utf8.count }
            for reference in references { include(reference.depths) }
        default: break
        }
        for argument in arguments {
            traits.formUnion(argument.traits)
            size = min(size + argument.size, Self.maximumSize + 1)
            include(argument.depths)
        }
        (self.traits, self.size, self.depths) = (traits, size, depths)
    }

    convenience init(_ value: Value, _ type: PostgresType, at position: Int? = nil) {
        self.init(.constant(value), type: type, at: position)
    }

    convenience init(sql: TermTemplate, _ type: PostgresType = .bool, fields: [PostgresFunction.Column]? = nil) {
        self.init(.syntax(sql.pieces), sql.terms, type: type, fields: fields)
    }

    convenience init(calling function: BoundFunction, _ arguments: [Term], at position: Int? = nil) {
        self.init(.call(function), arguments, type: function.resultType, at: position)
    }

    convenience init(row values: [Term], names: [String]) {
        self.init(.row, values, type: .record, fields: zip(names, values).map { .init(name: $0, type: $1.type) })
    }

    /// Joins conditions with AND or OR. Long lists are grouped, because SQLite limits the depth of an expression.
    static func joining(_ terms: [Term], with connective: String) -> Term {
        if terms.count == 1 { return terms[0] }
        // SQLite's parser replaces `0 AND x` with 0, which loses the aggregates in x and is a column number in ORDER BY.
        let terms = terms.map { $0.constant == .integer(0) ? Term(sql: "(+0)") : $0 }
        guard terms.count > 64 else { return Term(sql: "(\(terms, separator: " \(connective) "))") }
        return joining(terms.chunks(of: 64).map { joining($0, with: connective) }, with: connective)
    }

    func with(type: PostgresType? = nil, arguments: [Term]? = nil, at position: Int? = nil) -> Term {
        Term(
            kind, arguments ?? self.arguments, type: type ?? self.type, at: position ?? self.position, fields: fields,
            traits: traits.intersection(.volatile))
    }

    var constant: Value? { if case .constant(let value) = kind { value } else { nil } }
    var column: ColumnReference? { if case .column(let column) = kind { column } else { nil } }
    var isRow: Bool { if case .row = kind { true } else { false } }
    var isVolatileCall: Bool { if case .call(let call) = kind { call.function.volatility == .volatile } else { false } }
    var isUntyped: Bool { type.oid == PostgresType.unknown.oid }
    var unchecked: Term { Term(.unchecked, [self], type: type) }

    /// A value of an enumeration as text; any other term as it is. Equality needs only the labels, and can then use an index.
    var asLabel: Term { type.kind == .enumeration ? with(type: .text) : self }

    /// Whether the term is a constant or a parameter.
    var isFixed: Bool {
        switch kind {
        case .constant, .parameter: true
        default: false
        }
    }

    /// The term as an operand of a comparison, or as a key for sorting or grouping.
    func key(_ operation: String = "an equality") throws -> Term {
        guard type.ordering != .none else {
            throw failure("42883", "could not identify \(operation) operator for type \(type)", at: position)
        }
        return Term(.key, [self], type: type)
    }

    /// Whether both terms are the same expression, as GROUP BY and DISTINCT require.
    func matches(_ other: Term) -> Bool {
        if self === other { return true }
        guard arguments.count == other.arguments.count else { return false }
        let isSameKind =
            switch (kind, other.kind) {
            case (.constant(let a), .constant(let b)): a == b && type.oid == other.type.oid
            case (.parameter(let a), .parameter(let b)): a == b
            case (.column(let a), .column(let b)): a.sql === b.sql
            case (.call(let a), .call(let b)), (.set(let a), .set(let b)):
                a.function.name === b.function.name && a.argumentTypes == b.argumentTypes && a.resultType == b.resultType
            case (.syntax(let a), .syntax(let b)), (.aggregate(let a), .aggregate(let b)), (.window(let a), .window(let b)): a === b
            case (.subquery(_, let a, _), .subquery(_, let b, _)): a.hasSameText(as: b)
            case (.row, .row), (.key, .key), (.unchecked, .unchecked): true
            default: false
            }
        return isSameKind && zip(arguments, other.arguments).allSatisfy { $0.matches($1) }
    }

    /// The first subterm that satisfies the predicate. It includes the outer columns that subqueries use.
    func first(where predicate: (Term) -> Bool) -> Term? {
        if predicate(self) { return self }
        if case .subquery(_, _, let references) = kind, let found = references.first(where: predicate) { return found }
        for argument in arguments { if let found = argument.first(where: predicate) { return found } }
        return nil
    }
}

/// A column of an item in FROM.
struct ColumnReference {
    var sql: String
    /// The depth of the query whose FROM clause has the item.
    var depth: Int
    /// Set if `sql` yields a stored value and not a working form.
    var stored: StoredType?
    var isNotNull = false
    var source: ColumnSource?
    /// The SQL of the primary key columns of the same table. Grouping by all of them determines this column.
    var primaryKey: [String] = []
    /// Called when the column appears in the SQL.
    var noteUse: (() -> Void)?
}

extension Array {
    func chunks(of size: Int) -> [[Element]] {
        stride(from: 0, to: count, by: size).map { Array(self[$0..<Swift.min($0 + size, count)]) }
    }
}

extension Sequence<String> {
    var withoutRepeats: [String] {
        var seen = BytewiseSet()
        return filter { seen.insert($0).inserted }
    }
}
