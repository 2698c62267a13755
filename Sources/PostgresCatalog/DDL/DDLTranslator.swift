import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// Translates PostgreSQL's DDL to that of the shared schema. What SQLite's dialect cannot say is kept in annotations.
package struct DDLTranslator {
    let scope: CatalogScope
    let context: FunctionContext
    /// The text of the statement.
    let source: String
    var plan = DDLPlan()
    /// The folded names of the relations that the statement has created and dropped so far.
    var newNames: BytewiseSet = []
    var droppedNames: BytewiseSet = []
    /// The foreign keys that the statement has dropped together with the key that they reference.
    var droppedForeignKeys: [(table: String, name: String)] = []

    var catalog: SchemaCatalog { scope.catalog }
    var translator: Translator { Translator(scope: scope, context: context) }

    package static let filesModeRefusal = PostgresError(
        "0A000", "the schema cannot be changed with SQL, because this node takes it from schema files",
        hint: "Change the files in db.schema_paths on every host and run `patina reload`, or set db.schema = \"shared\".")

    package static func handles(_ node: ParseNode) -> Bool {
        if node.kind == "SelectStmt" { return node.has("intoClause") }
        let others = [
            "IndexStmt", "ViewStmt", "RenameStmt", "CommentStmt", "CompositeTypeStmt", "ConstraintsSetStmt", "DefineStmt", "RuleStmt",
        ]
        return ["Create", "Alter", "Drop", "Grant"].contains { node.kind.hasPrefix($0) } || others.contains(node.kind)
    }

    /// False for SET CONSTRAINTS, which needs neither the shared schema nor the right to change it.
    package static func changesSchema(_ node: ParseNode) -> Bool { node.kind != "ConstraintsSetStmt" }

    package static func translate(_ entry: ParseTree.Entry, scope: CatalogScope, context: FunctionContext) throws -> DDLPlan {
        guard scope.session.mayChangeSchema || !changesSchema(entry.node) else {
            throw PostgresError("42501", "permission denied for schema public", hint: "Use a token that was created with --schema.")
        }
        scope.install(in: context)
        var translator = DDLTranslator(scope: scope, context: context, source: entry.text)
        try translator.translate(entry.node)
        return translator.plan
    }

    private mutating func translate(_ node: ParseNode) throws {
        switch node.kind {
        case "CreateStmt": try createTable(node)
        case "CreateTableAsStmt", "SelectStmt": try createTableFromQuery(node)
        case "AlterTableStmt": try alterTable(node)
        case "IndexStmt": try createIndex(node)
        case "RenameStmt": try rename(node)
        case "DropStmt": try drop(node)
        case "CommentStmt": try comment(node)
        case "ViewStmt": try createView(node)
        case "CreateSeqStmt": try createSequence(node)
        case "AlterSeqStmt": try alterSequence(node)
        case "CreateEnumStmt", "CompositeTypeStmt": try createType(node)
        case "AlterEnumStmt": try addLabel(node)
        case "CreateExtensionStmt": try createExtension(node)
        case "ConstraintsSetStmt": try setConstraints(node)
        case "CreateSchemaStmt" where node.string("schemaname") == "public":
            plan.tag = "CREATE SCHEMA"
            try plan.fail("42P06", "schema \"public\" already exists", unless: node.flag("if_not_exists"))
        default: throw refusal(of: node)
        }
    }

    func refusal(of node: ParseNode) -> PostgresError {
        let words = SQLToken.all(in: source).prefix(5).compactMap(\.name).filter { $0 != "or" && $0 != "replace" }
        let isAboutRights = node.kind.hasPrefix("Grant") || node.kind.hasSuffix("RoleStmt")
        let hint =
            isAboutRights ? "Rights belong to tokens: see `patina token`." : words.contains("schema") ? "Use the schema public." : nil
        let command = words.prefix(node.kind.hasPrefix("Grant") ? 1 : 2).joined(separator: " ").uppercased()
        return .unsupported(command, hint: hint, position: node.start ?? 1)
    }

    private mutating func setConstraints(_ node: ParseNode) throws {
        let names = node.nodes("constraints").compactMap { $0.string("relname") }
        for name in names where !catalog.tables.contains(where: { $0.constraints.contains { $0.name === name } }) {
            throw PostgresError("42704", "constraint \"\(name)\" does not exist")
        }
        plan.tag = "SET CONSTRAINTS"
        let list = names.isEmpty ? "ALL" : names.map(quoted).joined(separator: ", ")
        plan.run("SET CONSTRAINTS \(list) \(node.flag("deferred") ? "DEFERRED" : "IMMEDIATE")")
    }

    // MARK: Names

    /// The parts of the name in a `RangeVar`.
    func parts(_ relation: ParseNode) -> [String] { [relation.string("schemaname"), relation.string("relname")].compactMap { $0 } }

    /// The declared relation with a possibly qualified name.
    func object(_ parts: [String]) throws -> SchemaCatalog.Object? {
        guard let oid = scope.relationOID(schema: parts.dropLast().last, name: parts.last ?? "") else { return nil }
        guard let object = catalog.objects[oid] else {
            throw PostgresError("42501", "permission denied: \"\(parts.last ?? "")\" is a system catalog")
        }
        return object
    }

    /// Returns nil, with a notice, for a missing relation that IF EXISTS tolerates.
    mutating func existing(_ parts: [String], noun: String = "relation", ifExists: Bool = false) throws -> SchemaCatalog.Object? {
        if let object = try object(parts) { return object }
        try plan.fail(noun == "index" ? "42704" : "42P01", "\(noun) \"\(parts.joined(separator: "."))\" does not exist", unless: ifExists)
        return nil
    }

    func table(_ parts: [String], kinds: [CatalogTable.Kind] = [.table]) throws -> CatalogTable {
        guard let object = try object(parts) else {
            throw PostgresError("42P01", "relation \"\(parts.joined(separator: "."))\" does not exist")
        }
        guard case .table(let table) = object, kinds.contains(table.kind) else { throw wrongKind(parts, "a table") }
        return table
    }

    func wrongKind(_ parts: [String], _ expected: String) -> PostgresError {
        PostgresError("42809", "\"\(parts.last ?? "")\" is not \(expected)")
    }

    func column(_ name: String, of table: CatalogTable) throws -> CatalogColumn {
        guard let column = table.column(named: name) else {
            throw PostgresError("42703", "column \"\(name)\" of relation \"\(table.name)\" does not exist")
        }
        return column
    }

    func isTaken(_ name: String) -> Bool {
        newNames.contains(folded(name)) || (catalog.isTaken(name) && !droppedNames.contains(folded(name)))
    }

    /// SQLite ignores the case of names.
    static func caseRefusal(_ name: String) -> PostgresError {
        .unsupported("the name \"\(name)\", which differs from another only in case,")
    }

    /// Reserves the name of a new relation. Returns false, with a notice, if it exists and IF NOT EXISTS tolerates that.
    mutating func reserve(_ name: String, ifNotExists: Bool = false) throws -> Bool {
        guard isTaken(name) else { return newNames.insert(folded(name)).inserted }
        if !newNames.contains(folded(name)), catalog.relationOID(named: name) == nil { throw Self.caseRefusal(name) }
        try plan.fail("42P07", "relation \"\(name)\" already exists", unless: ifNotExists)
        return false
    }

    /// Checks that the object is to be created permanently and in the schema `public`.
    func newName(_ relation: ParseNode) throws -> String {
        guard relation.string("relpersistence") != "t", relation.string("schemaname") != "pg_temp" else {
            throw PostgresError.unsupported(
                "a temporary relation", hint: "Use WITH, or a table that you drop.", position: relation.position)
        }
        return try newName(parts(relation), at: relation.position)
    }

    func newName(_ parts: [String], at position: Int? = nil) throws -> String {
        guard let schema = parts.dropLast().last ?? scope.session.schemas(includingImplicit: false).first else {
            throw PostgresError("3F000", "no schema has been selected to create in", position: position)
        }
        if schema == "public" { return parts.last ?? "" }
        guard CatalogOID.namespaces.contains(where: { $0.name == schema }) else {
            throw PostgresError("3F000", "schema \"\(schema)\" does not exist", hint: "The only schema is public.", position: position)
        }
        throw PostgresError("42501", "permission denied for schema \(schema)", position: position)
    }

    /// Storage options as `name=value`. They are recorded, and have no effect.
    func options(_ elements: [ParseNode]) -> [String] {
        elements.filter { $0.string("defname") != "oids" }.map { element in
            let argument = element.node("arg")
            let text = argument?.stringValue ?? argument?.decimalValue ?? argument?.strings("names").last
            return "\(element.string("defname") ?? "")=\(argument?.integerValue.map(String.init) ?? text ?? "true")"
        }
    }

    func optionsClause(_ elements: [ParseNode]) -> String {
        AnnotationKey.options.clause(options(elements).isEmpty ? nil : AnnotationKey.encode(options(elements)))
    }
}
