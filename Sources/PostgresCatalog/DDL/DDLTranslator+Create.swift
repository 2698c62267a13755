import PatinaCore
import PatinaHost
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// CREATE of tables, indexes, views, sequences and types.
extension DDLTranslator {
    /// PostgreSQL's limits. They also bound the searches by name.
    private static let (columnLimit, indexColumnLimit) = (1_600, 32)

    mutating func createTable(_ node: ParseNode) throws {
        for (field, feature) in [("inhRelations", "table inheritance"), ("partspec", "partitioning"), ("ofTypename", "a typed table")] {
            if node.has(field) { throw node.unsupported(feature) }
        }
        plan.tag = "CREATE TABLE"
        let name = try newName(node.child("relation"))
        guard try reserve(name, ifNotExists: node.flag("if_not_exists")) else { return }
        guard node.nodes("tableElts").count <= Self.columnLimit else {
            throw PostgresError("54011", "tables can have at most \(Self.columnLimit) columns and constraints")
        }
        var (columns, constraints): ([ColumnDraft], [ConstraintDraft]) = ([], [])
        for element in node.nodes("tableElts") {
            switch element.kind {
            case "ColumnDef":
                columns.append(try draftColumn(element, table: name))
                constraints += columns.last?.constraints ?? []
            case "Constraint": constraints.append(ConstraintDraft(element))
            default: throw element.unsupported("LIKE in CREATE TABLE")
            }
        }
        var draft = try draftTable(name, columns)
        let table = CatalogTable(draft: draft, in: catalog)
        var definitions = try columns.map { try definition(of: $0, in: table) }
        // A foreign key may refer to a key of its own table that is written after it.
        func isForeign(_ constraint: ConstraintDraft) -> Bool { constraint.node.string("contype") == "CONSTR_FOREIGN" }
        for constraint in constraints.filter({ !isForeign($0) }) + constraints.filter(isForeign) {
            definitions.append(try definition(of: constraint, in: &draft))
        }
        plan.run("CREATE TABLE \(quoted(name)) (\(definitions.joined(separator: ", ")))" + optionsClause(node.nodes("options")))
    }

    private func draftTable(_ name: String, _ columns: [ColumnDraft]) throws -> DeclaredTable {
        guard !columns.isEmpty else { throw PostgresError.unsupported("a relation without columns") }
        var seen: BytewiseSet = []
        for column in columns.map(\.declared.name) where !seen.insert(folded(column)).inserted {
            guard columns.count(where: { $0.declared.name === column }) > 1 else { throw Self.caseRefusal(column) }
            throw PostgresError("42701", "column \"\(column)\" specified more than once")
        }
        return DeclaredTable(id: name, name: name, columns: columns.map(\.declared))
    }

    mutating func createIndex(_ node: ParseNode) throws {
        guard !node.flag("nulls_not_distinct") else { throw node.unsupported("NULLS NOT DISTINCT") }
        plan.tag = "CREATE INDEX"
        let table = try table(parts(node.child("relation")))
        let (keys, included, method) = (
            node.nodes("indexParams"), node.nodes("indexIncludingParams"), node.string("accessMethod") ?? "btree"
        )
        guard OperatorClass.methods.contains(where: { $0.name == method }) else {
            throw PostgresError("42704", "access method \"\(method)\" does not exist")
        }
        guard !node.flag("unique") || (method == "btree" && included.isEmpty) else {
            throw node.unsupported("a unique index with INCLUDE or with another method than btree")
        }
        guard keys.count + included.count <= Self.indexColumnLimit else {
            throw PostgresError("54011", "cannot use more than \(Self.indexColumnLimit) columns in an index")
        }
        let labels = (keys + included).map { $0.string("name") ?? $0.node("expr")?.strings("funcname").last ?? "expr" }
        let name = node.string("idxname") ?? PostgresName.choose(table: table.name, columns: labels, label: "idx", isTaken: isTaken)
        guard try reserve(name, ifNotExists: node.flag("if_not_exists")) else { return }

        var (terms, annotations): ([String], String) = ([], "")
        for (position, element) in (keys + included).enumerated() {
            _ = try collation(element.strings("collation"), at: element.start)
            var term: String
            if let column = element.string("name") ?? element.node("expr")?.strings("fields").last {
                term = quoted(try keyColumn(column, of: table, at: nil).name)
            } else {
                let expression = try stored(element.child("expr"), of: table)
                term = "(\(expression.sqlite))"
                annotations += AnnotationKey.term.clause(expression.postgres, position: position)
            }
            if element.string("ordering") == "SORTBY_DESC" { term += " DESC" }
            terms.append(term)
            let nulls = ["SORTBY_NULLS_FIRST": "first", "SORTBY_NULLS_LAST": "last"][element.string("nulls_ordering") ?? ""]
            annotations += AnnotationKey.nullOrder.clause(nulls, position: position)
            guard let operatorClass = element.strings("opclass").last else { continue }
            guard let entry = OperatorClass.all.first(where: { $0.name == operatorClass }) else {
                throw PostgresError("42704", "operator class \"\(operatorClass)\" does not exist for access method \"\(method)\"")
            }
            if !entry.isDefault { annotations += AnnotationKey.operatorClass.clause(operatorClass, position: position) }
        }
        let predicate = try node.node("whereClause").map { try stored($0, of: table, as: .bool) }
        if predicate != nil || terms.contains(where: { $0.first == "(" }) {
            let names = columns(usedBy: terms + [predicate?.sqlite ?? ""], of: table)
            annotations += AnnotationKey.expression.clause(predicate?.postgres) + table.annotations(ofInputs: names).clauses
        }
        annotations += AnnotationKey.keyCount.clause(included.isEmpty ? nil : String(keys.count)) + optionsClause(node.nodes("options"))
        annotations += AnnotationKey.method.clause(method == "btree" ? nil : method)
        if method != "btree", method != "hash" { plan.notice("index \"\(name)\" is built as a B-tree, which serves only comparisons") }
        let head = "CREATE \(node.flag("unique") ? "UNIQUE " : "")INDEX \(quoted(name)) ON \(quoted(table.name))"
        plan.run("\(head) (\(terms.joined(separator: ", ")))" + (predicate.map { " WHERE " + $0.sqlite } ?? "") + annotations)
    }

    // MARK: Queries

    private func text(_ range: Range<Int>) -> String { String(decoding: Array(source.utf8)[range], as: UTF8.self) }

    /// The query after AS, without a trailing WITH [NO] DATA.
    private func queryAfterAs() -> String {
        var tokens = SQLToken.all(in: source).drop { $0.depth > 0 || $0.kind != .word("as") }.dropFirst()
        for ending in [["with", "data"], ["with", "no", "data"]]
        where tokens.suffix(ending.count).map(\.kind) == ending.map(SQLToken.Kind.word) {
            tokens.removeLast(ending.count)
        }
        guard let first = tokens.first, let last = tokens.last else { return "" }
        return text(first.range.lowerBound..<last.range.upperBound)
    }

    /// The statement without its clause INTO [UNLOGGED] [TABLE] name.
    private func queryWithoutInto(nameLength: Int) -> String {
        let tokens = SQLToken.all(in: source).drop { $0.depth > 0 || $0.kind != .word("into") }
        let name = tokens.dropFirst().drop { $0.kind == .word("unlogged") || $0.kind == .word("table") }.prefix(nameLength * 2 - 1)
        guard let start = tokens.first?.range.lowerBound, let end = name.last?.range.upperBound else { return "" }
        return text(0..<start) + text(end..<source.utf8.count)
    }

    /// The columns of a query's result, under the given names as far as there are any.
    private func columns(of query: ParseNode, named names: [String]) throws -> [ColumnDraft] {
        guard query.kind == "SelectStmt" else { throw query.unsupported("this query") }
        let translated = try translator.translate(query)
        guard let columns = translated.columns, !translated.writes else { throw query.unsupported("this query") }
        guard names.count <= columns.count else { throw PostgresError("42601", "too many column names were specified") }
        return try columns.enumerated().map { try ColumnDraft(name: $0 < names.count ? names[$0] : $1.name, type: $1.type) }
    }

    mutating func createTableFromQuery(_ node: ParseNode) throws {
        guard node.string("objtype") != "OBJECT_MATVIEW" else { throw node.unsupported("CREATE MATERIALIZED VIEW") }
        let into = try node.child(node.kind == "SelectStmt" ? "intoClause" : "into")
        let name = try newName(into.child("rel"))
        plan.tag = "CREATE TABLE AS"
        guard try reserve(name, ifNotExists: node.flag("if_not_exists")) else { return }
        let query = node.kind == "SelectStmt" ? queryWithoutInto(nameLength: parts(try into.child("rel")).count) : queryAfterAs()
        guard let select = try node.node("query") ?? ParseTree(query).statements.first?.node else { throw refusal(of: node) }
        let columns = try columns(of: select, named: into.strings("colNames"))
        _ = try draftTable(name, columns)
        plan.run(
            "CREATE TABLE \(quoted(name)) (\(columns.map { $0.sql() }.joined(separator: ", ")))" + optionsClause(into.nodes("options")))
        guard !into.flag("skipData") else { return }
        plan.steps.append(.postgres("INSERT INTO public.\(quoted(name)) SELECT * FROM (\(query)\n) AS source"))
        plan.countsRows = true
    }

    // MARK: Objects that are stored as empty tables

    mutating func createObject(_ kind: CatalogTable.Kind, _ name: String, columns: [ColumnDraft] = [], annotations: String) {
        let definitions = columns.isEmpty ? "unused INTEGER" : columns.map { $0.sql() }.joined(separator: ", ")
        plan.run("CREATE TABLE \(quoted(kind.prefix + name)) (\(definitions))" + AnnotationKey.kind.clause(kind.rawValue) + annotations)
    }

    mutating func createView(_ node: ParseNode) throws {
        guard node.string("withCheckOption") ?? "NO_CHECK_OPTION" == "NO_CHECK_OPTION", !node.has("options") else {
            throw node.unsupported("a view with options")
        }
        guard !SQLToken.all(in: source).prefix(4).contains(where: { $0.kind == .word("recursive") }) else {
            throw node.unsupported("CREATE RECURSIVE VIEW")
        }
        plan.tag = "CREATE VIEW"
        let (name, query) = (try newName(node.child("view")), try node.child("query"))
        var columns = try columns(of: query, named: node.strings("aliases"))
        _ = try draftTable(name, columns)
        let definition = try viewBinder.bind(queryAfterAs())
        let reads = definition.sources.map(\.name)
        var comment: String?
        if node.flag("replace"), let old = catalog.table(named: name) {
            guard old.kind == .view else { throw wrongKind([name], "a view") }
            let kept = old.columns.map { [$0.name, ColumnDraft.recordedName(of: $0.type)] }
            guard columns.map({ [$0.declared.name, $0.declared.annotations[.type] ?? ""] }).starts(with: kept) else {
                throw PostgresError("42P16", "cannot drop, rename or change the type of a column of view \"\(name)\"")
            }
            guard !([old] + dependentViews(of: [old])).contains(where: { reads.containsBytewise($0.name) }) else {
                throw PostgresError("42P17", "view \"\(name)\" would read itself")
            }
            plan.run("DROP TABLE \(quoted(old.declared.name))")
            comment = old.comment
            for column in old.columns { columns[column.number - 1].annotate(.comment, column.declared.annotations[.comment]) }
            if columns.count > kept.count { try bindViews(reading: old, gaining: columns.dropFirst(kept.count).map(\.declared.name)) }
        } else {
            _ = try reserve(name)
        }
        let annotations = definition.annotations.clauses
        createObject(.view, name, columns: columns, annotations: annotations + AnnotationKey.comment.clause(comment))
    }

    /// The annotations for the options AS and OWNED BY, and for those that an identity has too.
    func standaloneOptions(_ options: [ParseNode], width: IdentityWidth) throws -> [(AnnotationKey, String)] {
        var (width, annotations): (IdentityWidth, [(AnnotationKey, String)]) = (width, [])
        for option in options where option.string("defname") == "as" {
            guard let chosen = IdentityWidth(try PostgresType(typeName: option.child("arg"), context)) else {
                throw PostgresError("22023", "sequence type must be smallint, integer, or bigint")
            }
            (width, annotations) = (chosen, [(.type, chosen.type.sqlName)])
        }
        for names in options.filter({ $0.string("defname") == "owned_by" }).map({ $0.strings("arg") }) {
            let owner = names == ["none"] ? nil : try table(names.dropLast())
            let ids = try owner.map { [$0.declared.id, try column(names.last ?? "", of: $0).declared.id] }
            annotations.append((.owner, AnnotationKey.encode(ids ?? [])))
        }
        return annotations + (try sequenceOptions(options, width: width))
    }

    mutating func createSequence(_ node: ParseNode) throws {
        plan.tag = "CREATE SEQUENCE"
        let name = try newName(node.child("sequence"))
        guard try reserve(name, ifNotExists: node.flag("if_not_exists")) else { return }
        createObject(.sequence, name, annotations: try standaloneOptions(node.nodes("options"), width: .big).map { $0.clause($1) }.joined())
        // Otherwise a sequence with an owner would continue after the column's highest value.
        if let start = node.nodes("options").first(where: { $0.string("defname") == "start" }).flatMap({ number(in: $0) }),
            scope.session.mayWrite(CatalogTable.Kind.sequence.prefix + name)
        {
            plan.steps.append(.restart(sequence: name, at: start))
        }
    }

    mutating func createType(_ node: ParseNode) throws {
        plan.tag = "CREATE TYPE"
        let name = try node.node("typevar").map(newName) ?? newName(node.strings("typeName"))
        guard catalog.type(named: name) == nil else { throw PostgresError("42710", "type \"\(name)\" already exists") }
        if catalog.tables.contains(where: { $0.kind == .enumeration && folded($0.name) === folded(name) }) { throw Self.caseRefusal(name) }
        if node.kind == "CreateEnumStmt" {
            let labels = node.strings("vals")
            try labels.forEach(Self.check(label:))
            guard BytewiseSet(labels).count == labels.count else { throw PostgresError("42710", "an enum label is used more than once") }
            return createObject(.enumeration, name, annotations: AnnotationKey.list.clause(AnnotationKey.encode(labels)))
        }
        _ = try reserve(name)
        let columns = try node.nodes("coldeflist").map {
            try ColumnDraft(name: $0.string("colname") ?? "", type: columnType($0.child("typeName")))
        }
        _ = try draftTable(name, columns)
        createObject(.composite, name, columns: columns, annotations: "")
    }
}
