import PatinaCore
import PatinaPostgresTypes

/// An item of a FROM clause, as names see it.
struct RangeEntry {
    struct Column {
        var name: String
        var term: Term
        var origin: ColumnOrigin?
        /// Whether `*` leaves the column out.
        var isSystem = false
    }

    /// Nil for a join without an alias.
    var name: String?
    /// Set for a relation without an alias.
    var schema: String?
    /// The relation's own name, if an alias hides it.
    var hiddenName: String?
    var columns: [Column]
    /// Whether the columns need the item's name in front, because a join has its own list of them.
    var needsQualifier = false
    /// Whether the name alone means the only column, as it does for a function that returns a scalar.
    var isScalar = false
    /// Whether an outer join can leave the item without a row.
    var isOptional = false
    /// A column that is NULL only if the item has no row.
    var presence: Term?
    /// Whether the item is a subquery or a query of WITH.
    var isQuery = false

    var visibleColumns: [Column] { columns.filter { !$0.isSystem } }

    /// The entry of a table whose existing rows the statement reads, so that its indexes apply.
    func reading(_ relation: Relation) -> RangeEntry {
        guard case .table = relation.source, relation.schema != "pg_catalog" else { return self }
        var entry = self
        let table = ColumnSource.Table(relation)
        for (place, column) in columns.enumerated() where !relation.columns[place].hasCollation {
            guard var reference = column.term.column else { continue }
            reference.source = ColumnSource(table: table, place: place)
            entry.columns[place].term = Term(.column(reference), type: column.term.type)
        }
        return entry
    }

    /// The entry on the side of an outer join that may have no row.
    var optional: RangeEntry {
        var entry = self
        entry.isOptional = true
        entry.presence = presence ?? columns.first { $0.term.column?.isNotNull == true }?.term
        for (index, column) in columns.enumerated() {
            guard var reference = column.term.column else { continue }
            reference.isNotNull = false
            reference.source?.isOptional = true
            entry.columns[index].term = Term(.column(reference), type: column.term.type, fields: column.term.fields)
        }
        return entry
    }
}

/// A query of a WITH clause.
final class CommonTable {
    let name: String
    let sqlName: String
    var plan: SelectPlan
    /// The depths of the queries that have it in their FROM clause.
    var uses: [Int] = []
    /// The tables that it reads.
    var tables: [String] = []
    /// False for a write without RETURNING.
    var hasRows = true
    /// The SQL names of the volatile WITH queries that a use of it evaluates, including its own. Empty if it is not volatile.
    var volatileQueries: [String] = []

    init(name: String, sqlName: String, plan: SelectPlan) { (self.name, self.sqlName, self.plan) = (name, sqlName, plan) }
}

/// The names that one query can see.
final class QueryLevel {
    let parent: QueryLevel?
    let depth: Int
    var entries: [RangeEntry] = []
    var commonTables: [CommonTable] = []
    /// The definitions of the WINDOW clause.
    var windows: [ParseNode] = []
    /// Whether the query is the operand of EXISTS.
    var isExistenceTest = false
    var isRecursiveTerm = false
    /// Whether FROM has a volatile LATERAL item so far. The later items must be inner loops, or SQLite would run it for their rows too.
    var hasVolatileLateral = false
    /// The columns of enclosing queries that this query or its subqueries use.
    private(set) var outerReferences: [Term] = []

    init(parent: QueryLevel?) {
        self.parent = parent
        depth = parent.map { $0.depth + 1 } ?? 0
    }

    /// What precedes the next item of FROM. SQLite never reorders a CROSS JOIN.
    var itemSeparator: String { hasVolatileLateral ? " CROSS JOIN " : ", " }

    private var chain: some Sequence<QueryLevel> { sequence(first: self) { $0.parent } }

    func commonTable(named name: String) -> CommonTable? {
        chain.lazy.compactMap { $0.commonTables.last { $0.name === name } }.first
    }

    /// Runs `body` with only these entries visible at this level.
    func seeing<Result>(_ visible: [RangeEntry], _ body: () throws -> Result) rethrows -> Result {
        let saved = entries
        entries = visible
        defer { entries = saved }
        return try body()
    }

    /// Records the use of a column, and returns it with the position of that use.
    func use(_ term: Term, at position: Int?) -> Term {
        let term = term.with(at: position)
        guard let source = term.depths?.upperBound else { return term }
        for level in chain.prefix(while: { $0.depth > source }) { level.outerReferences.append(term) }
        return term
    }

    /// Finds a column by its name alone, in the innermost query that has one.
    func column(named name: String, searchesOuter: Bool = true, at position: Int?) throws -> RangeEntry.Column? {
        for level in chain.prefix(searchesOuter ? .max : 1) {
            let found = level.entries.filter { !$0.needsQualifier }.flatMap { $0.columns.filter { $0.name === name } }
            guard found.count <= 1 else { throw failure("42702", "column reference \"\(name)\" is ambiguous", at: position) }
            if let column = found.first { return column }
        }
        return nil
    }

    func entry(named name: String, schema: String? = nil) -> RangeEntry? {
        chain.lazy.compactMap { $0.entries.first { $0.name === name && (schema == nil || $0.schema === schema) } }.first
    }

    /// Finds the item that the leading parts of a column reference name.
    func entry(qualifiedBy names: [String], at position: Int?) throws -> RangeEntry {
        guard names.count <= 2, let name = names.last else {
            throw PostgresError.unsupported("a column reference with a database name", position: position)
        }
        if let entry = entry(named: name, schema: names.dropLast().first) { return entry }
        if let alias = chain.lazy.compactMap({ $0.entries.first { $0.hiddenName === name }?.name }).first {
            throw failure(
                "42P01", "invalid reference to FROM-clause entry for table \"\(name)\"",
                hint: "Perhaps you meant to reference the table alias \"\(alias)\".", at: position)
        }
        throw failure("42P01", "missing FROM-clause entry for table \"\(name)\"", at: position)
    }
}
