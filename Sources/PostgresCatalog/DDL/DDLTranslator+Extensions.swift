import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// Extensions and enumerations: the objects that add functions and types, which definitions may then use.
extension DDLTranslator {
    private static let labelBytes = 63

    mutating func createExtension(_ node: ParseNode) throws {
        plan.tag = "CREATE EXTENSION"
        let name = node.string("extname") ?? ""
        guard let known = CatalogExtension.available.first(where: { $0.name == name }) else {
            let names = CatalogExtension.available.map(\.name).joined(separator: ", ")
            throw PostgresError.unsupported("the extension \"\(name)\"", hint: "These are built in: \(names).", position: 1)
        }
        guard !catalog.extensions.contains(where: { $0.name == name }) else {
            return try plan.fail("42710", "extension \"\(name)\" already exists", unless: node.flag("if_not_exists"))
        }
        for option in node.nodes("options") where option.string("defname") != "cascade" {
            guard option.node("arg")?.stringValue == (option.string("defname") == "schema" ? "public" : known.version) else {
                throw option.unsupported("another schema or version of an extension")
            }
        }
        let annotations = AnnotationKey.kind.clause(CatalogExtension.kind) + AnnotationKey.comment.clause(known.comment)
        plan.run("CREATE TABLE \(quoted(CatalogExtension.prefix + name)) (unused INTEGER)" + annotations)
    }

    mutating func dropExtensions(_ node: ParseNode) throws {
        plan.tag = "DROP EXTENSION"
        for name in node.nodes("objects") {
            guard let table = try storage(ofExtension: name, ifExists: node.flag("missing_ok")) else { continue }
            if name.stringValue == "uuid-ossp" {
                let user = catalog.tables.first { Self.definitions(of: $0) { $0.strings("funcname").last == "uuid_generate_v4" } }
                try refuseDrop(of: "extension uuid-ossp", usedBy: user, cascades: node.string("behavior") == "DROP_CASCADE")
            }
            plan.run("DROP TABLE " + quoted(table.name))
        }
    }

    /// Returns nil, with a notice, for a missing extension that IF EXISTS tolerates.
    mutating func storage(ofExtension node: ParseNode, ifExists: Bool = false) throws -> DeclaredTable? {
        let name = node.stringValue ?? ""
        guard let installed = catalog.extensions.first(where: { $0.name == name }) else {
            try plan.fail("42704", "extension \"\(name)\" does not exist", unless: ifExists)
            return nil
        }
        guard let table = installed.declared else { throw PostgresError.unsupported("changing the extension \(name)") }
        return table
    }

    static func check(label: String) throws {
        guard label.utf8.count > labelBytes else { return }
        throw PostgresError("42602", "invalid enum label \"\(label)\"", detail: "Labels must be \(labelBytes) bytes or less.")
    }

    mutating func addLabel(_ node: ParseNode) throws {
        plan.tag = "ALTER TYPE"
        guard !node.has("oldVal") else {
            throw PostgresError.unsupported("renaming an enum label", hint: "Add the new label, and update the rows.", position: 1)
        }
        let (name, label) = (node.strings("typeName"), node.string("newVal") ?? "")
        guard let type = try userType(name), type.kind == .enumeration else { throw wrongKind(name, "an enum") }
        try Self.check(label: label)
        var labels = type.declared.annotations.names(.list)
        guard !labels.containsBytewise(label) else {
            return try plan.fail("42710", "enum label \"\(label)\" already exists", unless: node.flag("skipIfNewValExists"))
        }
        var place = labels.count
        if let neighbor = node.string("newValNeighbor") {
            guard let found = labels.bytewiseIndex(of: neighbor) else {
                throw PostgresError("22023", "\"\(neighbor)\" is not an existing enum label")
            }
            place = node.flag("newValIsAfter") ? found + 1 : found
        }
        labels.insert(label, at: place)
        alter(type.declared, [AnnotationKey.list.action(AnnotationKey.encode(labels))])
    }

    mutating func drop(type: CatalogTable, cascades: Bool) throws {
        let user = catalog.tables.first { table in
            table.columns.contains { $0.type.enumeration?.type.oid == type.typeOID }
                || Self.definitions(of: table) { (try? PostgresType(typeName: $0, context))?.enumeration?.type.oid == type.typeOID }
        }
        try refuseDrop(of: "type \(type.name)", usedBy: user, cascades: cascades)
        plan.run("DROP TABLE " + quoted(type.declared.name))
    }

    private func refuseDrop(of object: String, usedBy user: CatalogTable?, cascades: Bool) throws {
        guard let user else { return }
        throw PostgresError(
            cascades ? "0A000" : "2BP01", "cannot drop \(object) because other objects depend on it",
            detail: "\(user.kind.rawValue) \(user.name) depends on \(object)",
            hint: "Drop or change them first. CASCADE is not supported here.")
    }

    /// Whether a view's query or an expression of a table has such a node.
    private static func definitions(of table: CatalogTable, contain predicate: (ParseNode) -> Bool) -> Bool {
        var texts: [String?] = [table.declared.annotations[.query]]
        texts += table.columns.flatMap { [$0.recordedDefault, $0.declared.annotations[.expression]] }
        texts += table.declared.constraints.map { $0.annotations[.expression] }
        texts += table.indexes.flatMap { [$0.predicate?.text] + $0.terms.map(\.expression?.text) }
        return texts.compactMap { $0 }.contains { (try? ParseTree.expression("(\($0)\n)"))?.contains(where: predicate) ?? false }
    }
}
