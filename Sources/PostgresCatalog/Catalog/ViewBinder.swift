import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite

/// Rewrites a view's query so that it means the same in every session and after its tables have gained columns.
struct ViewBinder {
    /// A declaration of the shared schema holds 64 KiB.
    private static let annotationByteLimit = 56 << 10

    let scope: CatalogScope
    let context: FunctionContext

    private var translator: Translator { Translator(scope: scope, context: context) }

    /// The stored definition. One that release 0.5.0 stored is bound to the current schema; nil if its query is no longer valid.
    func definition(of view: CatalogTable) -> ViewDefinition? {
        let stored = ViewDefinition(of: view)
        if stored.isBound { return stored }
        // Its `regclass` constants may lack their schema, and the time zone of its author is unknown.
        let scope = scope.searching(["public"])
        return try? ViewBinder(scope: scope, context: scope.plainContext()).bind(stored.query, fixesTimes: false)
    }

    func bind(_ written: String, fixesTimes: Bool = true) throws -> ViewDefinition {
        let text = try Self.spellingOutTableCommands(in: written)
        let query = try Self.parse(text)
        let (bindings, nodes) = (try translator.bindings(of: query), query.subtree)
        var editor = TokenEditor(text)
        for (node, relation) in bindings.relations where relation.schema != "pg_catalog" {
            guard let index = editor.index(at: node.location) else { continue }
            editor.replace(
                index, count: node.has("schemaname") ? 3 : 1, with: "\(relation.schema).\(PostgresIdentifier.quoted(relation.name))")
        }
        for node in nodes.compactMap({ $0.node("typeName") }) where node.nodes("names").count == 1 {
            guard (try? PostgresType(typeName: node, context))?.enumeration != nil, let index = editor.index(at: node.location) else {
                continue
            }
            editor.replace(index, with: "public." + editor.text(at: index))
        }
        let output = scope.searching([]).plainContext()
        for node in nodes where node.kind == "A_Const" {
            guard let (value, type) = node.position.flatMap({ bindings.constants[$0] }), fixesTimes || type == .regclass,
                let index = editor.index(at: node.location), editor.kind(at: index) == .string
            else { continue }
            let literal = quotedText(String(decoding: try type.text(value, output), as: UTF8.self))
            editor.replace(index, count: editor.tokens[index...].prefix { $0.kind == .string }.count, with: literal)
        }
        let unbound = definition(editor.result, bindings, nodes)
        for (node, names) in bindings.references {
            if let index = editor.index(at: node.location) { editor.replace(index, count: 2 * node.nodes("fields").count - 1, with: names) }
        }
        var bound = unbound
        (bound.query, bound.isBound) = (editor.result, true)
        let original = try translator.translate(query)
        func isEquivalent(_ definition: ViewDefinition) -> Bool {
            guard let other = try? translator.translate(Self.parse(definition.query)) else { return false }
            return other.sql === original.sql && other.columns?.map(\.type) == original.columns?.map(\.type)
        }
        let size = bound.annotations.reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count }
        if size <= Self.annotationByteLimit, !nodes.contains(where: Self.dependsOnColumnPositions), isEquivalent(bound) { return bound }
        guard isEquivalent(unbound) else { throw PostgresError.unsupported("this spelling of a name or a constant in a view") }
        return unbound
    }

    private func definition(_ query: String, _ bindings: QueryBindings, _ nodes: [ParseNode]) -> ViewDefinition {
        var definition = ViewDefinition(query: query, sources: [], groupedTables: [], namedRelations: [], isBound: false)
        // `(t).a` selects a column through the whole row.
        let fields = BytewiseSet(nodes.flatMap { $0.strings("indirection") })
        var (seen, named): (Set<UInt32>, Set<UInt32>) = ([], [])
        for (_, relation) in bindings.relations where seen.insert(relation.oid).inserted {
            guard scope.catalog.table(oid: relation.oid) != nil else {
                named.insert(relation.oid)
                continue
            }
            let used = relation.columns.filter {
                bindings.usedColumns[relation.oid]?.contains($0.number) == true || fields.contains($0.name)
            }
            definition.sources.append(.init(name: relation.name, knownColumns: relation.columns.map(\.name), usedColumns: used.map(\.name)))
            if bindings.groupedTables.contains(relation.oid) { definition.groupedTables.append(relation.name) }
        }
        for case (.integer(let oid), .regclass) in bindings.constants.values { named.insert(UInt32(truncatingIfNeeded: oid)) }
        definition.namedRelations = named.sorted().compactMap(scope.relationName).filter { $0.schema == "public" }.map(\.name)
        return definition
    }

    /// `(t).*`, and column aliases of a join.
    private static func dependsOnColumnPositions(_ node: ParseNode) -> Bool {
        node.nodes("indirection").last?.kind == "A_Star" && node.node("arg")?.kind != "FuncCall"
            || node.kind == "JoinExpr" && node.node("alias")?.has("colnames") == true
    }

    private static func parse(_ text: String) throws -> ParseNode {
        guard let query = try ParseTree(text).statements.first?.node else { throw PostgresError.unsupported("a view without a query") }
        return query
    }

    /// `TABLE t` has no `*` that could be replaced.
    private static func spellingOutTableCommands(in text: String) throws -> String {
        var editor = TokenEditor(text)
        for node in try parse(text).subtree where node.kind == "RangeVar" {
            guard var index = editor.index(at: node.location) else { continue }
            repeat { index -= 1 } while editor.has("(", at: index) || editor.kind(at: index) == .word("only")
            if editor.kind(at: index) == .word("table") { editor.replace(index, with: "SELECT * FROM") }
        }
        return editor.result
    }

    /// A query from which CREATE VIEW, without a list of columns, makes the same view.
    func printedQuery(of view: CatalogTable) -> String {
        let text = (definition(of: view) ?? ViewDefinition(of: view)).query(in: scope.catalog)
        var first = try? Self.parse(text)
        while let left = first?.node("larg") { first = left }
        let targets = first?.nodes("targetList").compactMap { $0.string("name") ?? $0.node("val").map(OutputName.of) } ?? []
        if targets === view.columns.map(\.name) { return text }
        let list = view.columns.map { PostgresIdentifier.quoted($0.name) }.joined(separator: ", ")
        return "SELECT \(list) FROM (\(text)) \(PostgresIdentifier.quoted(view.name))(\(list))"
    }
}

extension CatalogScope {
    /// The same scope with another search path.
    func searching(_ path: [String]) -> CatalogScope {
        var session = session
        session.searchPath = path
        return CatalogScope(catalog, session)
    }

    /// A context with this scope and the default settings.
    func plainContext() -> FunctionContext {
        let context = FunctionContext()
        install(in: context)
        return context
    }
}
