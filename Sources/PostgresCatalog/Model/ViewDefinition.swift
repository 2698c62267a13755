import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSchema

/// A view's query, and the state of the schema in which its names were resolved (`Sources/PostgresCatalog/definitions.md`).
struct ViewDefinition {
    /// A table or a view that the query reads.
    struct Source {
        var name: String
        var knownColumns: [String]
        var usedColumns: [String]
    }

    var query: String
    var sources: [Source]
    var groupedTables: [String]
    var namedRelations: [String]
    /// False if a new column of a source could change the query's meaning.
    var isBound: Bool

    var annotations: [Annotation] {
        var lists = [(AnnotationKey.list.text(), sources.map(\.name))]
        for (position, source) in sources.enumerated() where isBound {
            lists.append((AnnotationKey.knownColumns.text(position), source.knownColumns))
            lists.append((AnnotationKey.usedColumns.text(position), source.usedColumns))
        }
        lists += [(AnnotationKey.groupedTables.text(), groupedTables), (AnnotationKey.namedRelations.text(), namedRelations)]
        return [Annotation(key: AnnotationKey.query.text(), value: query)]
            + lists.filter { !$1.isEmpty }.map { Annotation(key: $0, value: AnnotationKey.encode($1)) }
    }

    /// The query for the current schema. Column aliases hide the newer columns that would capture a name or make it ambiguous.
    func query(in catalog: SchemaCatalog) -> String {
        let changed = sources.filter { isBound && !(catalog.table(named: $0.name)?.columns.map(\.name) ?? [] === $0.knownColumns) }
        guard !changed.isEmpty, let nodes = (try? ParseTree(query))?.statements.first?.node.subtree else { return query }
        var editor = TokenEditor(query)
        let (capturable, hasNaturalJoin) = (Self.capturableNames(in: nodes), nodes.contains { $0.flag("isNatural") })
        let columns = sources.compactMap { catalog.table(named: $0.name) }.flatMap(\.columns)
        var taken = BytewiseSet(editor.tokens.compactMap(\.name) + columns.map(\.name))
        var number = 0
        func unusedName() -> String {
            repeat { number += 1 } while !taken.insert("unused_\(number)").inserted
            return "unused_\(number)"
        }
        for node in nodes where node.string("schemaname") == "public" {
            guard let source = changed.first(where: { $0.name === node.string("relname") }), let table = catalog.table(named: source.name)
            else { continue }
            let aliases = node.node("alias")?.strings("colnames") ?? []
            let known = BytewiseDictionary(Array(zip(source.knownColumns, aliases + source.knownColumns.dropFirst(aliases.count))))
            let names = table.columns.map { known[$0.name] ?? (hasNaturalJoin || capturable.contains($0.name) ? unusedName() : $0.name) }
            if !(names === aliases + table.columns.dropFirst(aliases.count).map(\.name)) { Self.alias(node, as: names, in: &editor) }
        }
        return editor.result
    }

    /// Whether the alias that would hide a new column would show in a whole row, as in `to_jsonb(t)`.
    func exposesAlias(of column: String, in table: String) -> Bool {
        guard let nodes = (try? ParseTree(query))?.statements.first?.node.subtree,
            nodes.contains(where: { $0.flag("isNatural") }) || Self.capturableNames(in: nodes).contains(column)
        else { return false }
        let names = nodes.filter { $0.string("relname") === table }.map { $0.node("alias")?.string("aliasname") ?? table }
        return nodes.contains { node in
            let fields = node.nodes("fields")
            guard fields.count == 1 || fields.last?.kind == "A_Star" else { return false }
            return names.containsBytewise(fields.compactMap(\.stringValue).last ?? "")
        }
    }

    /// The locations of the items of ORDER BY that name an output column, which takes precedence over a table's.
    private static func sortedOutputs(of node: ParseNode) -> [Int] {
        let outputs = node.nodes("targetList").compactMap { $0.string("name") ?? $0.node("val").map(OutputName.of) }
        let items = node.nodes("sortClause").compactMap { $0.node("node") }.filter { $0.nodes("fields").count == 1 }
        return items.filter { outputs.containsBytewise($0.strings("fields").first ?? "") }.compactMap(\.location)
    }

    private static func capturableNames(in nodes: [ParseNode]) -> BytewiseSet {
        // The alias of a join qualifies the columns of several relations.
        let hasJoinAlias = nodes.contains { $0.kind == "JoinExpr" && $0.has("alias") }
        let outputs = Set(nodes.flatMap(sortedOutputs))
        return BytewiseSet(
            nodes.flatMap { node -> [String] in
                guard node.kind == "ColumnRef" else { return node.strings("usingClause") + node.strings("colnames") }
                if outputs.contains(node.location ?? -1) { return [] }
                return hasJoinAlias || node.nodes("fields").count == 1 ? node.strings("fields") : []
            })
    }

    /// Sets the column aliases in `[ONLY] [(] public.name [) | *] [[AS] alias [(columns)]]`.
    private static func alias(_ node: ParseNode, as names: [String], in editor: inout TokenEditor) {
        guard let start = editor.index(at: node.location) else { return }
        var last = start + 2
        if editor.has("*", at: last + 1) || editor.has("(", at: start - 1) && editor.kind(at: start - 2) == .word("only") { last += 1 }
        var count = 1
        if let old = node.node("alias")?.nodes("colnames") {
            count += (editor.kind(at: last + 1) == .word("as") ? 2 : 1) + (old.isEmpty ? 0 : 2 * old.count + 1)
        }
        let name = PostgresIdentifier.quoted(node.node("alias")?.string("aliasname") ?? node.string("relname") ?? "")
        let list = names.map(PostgresIdentifier.quoted).joined(separator: ", ")
        editor.replace(last, count: count, with: "\(editor.text(at: last)) \(name)(\(list))")
    }
}

extension ViewDefinition {
    init(of view: CatalogTable) {
        let annotations = view.declared.annotations
        let sources = annotations.names(.list).enumerated().map {
            Source(name: $1, knownColumns: annotations.names(.knownColumns, $0), usedColumns: annotations.names(.usedColumns, $0))
        }
        self.init(
            query: annotations[.query] ?? "", sources: sources, groupedTables: annotations.names(.groupedTables),
            namedRelations: annotations.names(.namedRelations), isBound: annotations[.knownColumns, 0] != nil)
    }
}
