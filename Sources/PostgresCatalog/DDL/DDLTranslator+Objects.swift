import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// DROP, RENAME and COMMENT, and the dependencies that they observe.
extension DDLTranslator {
    mutating func drop(_ node: ParseNode) throws {
        let noun = (node.string("removeType") ?? "").dropFirst("OBJECT_".count).lowercased()
        if noun == "extension" { return try dropExtensions(node) }
        guard ["table", "view", "index", "sequence", "type"].contains(noun) else { throw refusal(of: node) }
        plan.tag = "DROP " + noun.uppercased()
        let (cascades, ifExists) = (node.string("behavior") == "DROP_CASCADE", node.flag("missing_ok"))
        var tables: [CatalogTable] = []
        for name in node.nodes("objects").map({ noun == "type" ? $0.strings("names") : $0.strings("items") }) {
            if noun == "type" {
                if let type = try userType(name, ifExists: ifExists) { try drop(type: type, cascades: cascades) }
                continue
            }
            switch try existing(name, noun: noun, ifExists: ifExists) {
            case nil: break
            case .table(let table) where table.kind.rawValue == noun: if !tables.contains(where: { $0 === table }) { tables.append(table) }
            case .sequence(let sequence) where noun == "sequence": try drop(sequence, cascades: cascades)
            case .index(let index, let table) where noun == "index":
                guard !index.isConstraint else {
                    throw PostgresError(
                        "2BP01", "cannot drop index \(index.name) because constraint \(index.name) on table \(table.name) requires it",
                        hint: "You can drop the constraint instead.")
                }
                if index.isUnique { try dropForeignKeys(using: index.name, of: table, cascades: cascades) }
                plan.run("DROP INDEX " + quoted(index.name))
            default: throw wrongKind(name, noun == "index" ? "an index" : "a " + noun)
            }
        }
        try drop(tables, noun: noun, cascades: cascades)
    }

    private mutating func drop(_ tables: [CatalogTable], noun: String, cascades: Bool) throws {
        try dropDependents(dependentViews(of: tables), of: "\(noun) \(tables.map(\.name).joined(separator: ", "))", cascades: cascades)
        for table in tables {
            for oid in [table.oid] + catalog.sequences.filter({ $0.owner?.tableOID == table.oid }).map(\.oid) {
                try dropDependents(naming: oid, of: "\(noun) \(table.name)", cascades: cascades) { other, _ in
                    tables.contains { $0 === other }
                }
            }
        }
        var remaining = tables
        func children(_ table: CatalogTable, among others: [CatalogTable]) -> Bool {
            catalog.children(of: table).contains { child in child !== table && others.contains { $0 === child } }
        }
        for table in tables where !cascades {
            guard let child = catalog.children(of: table).first(where: { child in !tables.contains { $0 === child } }) else { continue }
            throw dependency(of: "table \(table.name)", "a foreign key of table \(child.name)")
        }
        // Referencing tables go first, so that only a cycle of foreign keys needs CASCADE.
        while !remaining.isEmpty {
            let free = remaining.firstIndex { !children($0, among: remaining) }
            let table = remaining.remove(at: free ?? 0)
            plan.run("DROP TABLE \(quoted(table.declared.name))\(cascades || free == nil ? " CASCADE" : "")")
            for sequence in catalog.sequences where sequence.owner?.tableOID == table.oid && sequence.storedTable !== table.name {
                plan.run("DROP TABLE " + quoted(sequence.storedTable))
            }
        }
    }

    private mutating func drop(_ sequence: CatalogSequence, cascades: Bool) throws {
        let (storage, owner) = try storage(of: sequence)
        try dropDependents(naming: sequence.oid, of: "sequence \(sequence.name)", cascades: cascades)
        if let owner {
            guard cascades, sequence.identity.isEmpty else { throw dependency(of: "sequence \(sequence.name)", "column \(owner)") }
            return alter(storage, column: owner, [AnnotationKey.identity, .sequence, .start, .increment].map { $0.action(nil) })
        }
        plan.run("DROP TABLE " + quoted(storage.name))
    }

    mutating func userType(_ name: [String], ifExists: Bool = false) throws -> CatalogTable? {
        if let type = catalog.type(named: name.last ?? ""), type.kind == .enumeration || type.kind == .composite { return type }
        try plan.fail("42704", "type \"\(name.joined(separator: "."))\" does not exist", unless: ifExists)
        return nil
    }

    // MARK: Dependencies

    func dependency(of object: String, _ dependent: String) -> PostgresError {
        PostgresError(
            "2BP01", "cannot drop \(object) because other objects depend on it", detail: "\(dependent) depends on \(object)",
            hint: "Use DROP ... CASCADE to drop the dependent objects too.")
    }

    /// The other views that read these relations, directly or not.
    func dependentViews(of relations: [CatalogTable]) -> [CatalogTable] {
        var (found, position) = (relations, 0)
        while position < found.count {
            found += catalog.views(reading: found[position].name).filter { view in !found.contains { $0 === view } }
            position += 1
        }
        return Array(found.dropFirst(relations.count))
    }

    mutating func dropDependents(_ views: [CatalogTable], of object: String, cascades: Bool) throws {
        for view in views where droppedNames.insert(folded(view.name)).inserted {
            guard cascades else { throw dependency(of: object, "view \(view.name)") }
            plan.notice("drop cascades to view \(view.name)")
            plan.run("DROP TABLE " + quoted(view.declared.name))
        }
    }

    /// Drops the foreign keys that refer to a unique index.
    mutating func dropForeignKeys(using index: String, of table: CatalogTable, cascades: Bool) throws {
        for child in catalog.children(of: table) {
            for constraint in child.constraints where constraint.foreignKey.flatMap(catalog.parent)?.index?.name === index {
                let dependent = "constraint \(constraint.name) on table \(child.name)"
                guard cascades else { throw dependency(of: index, dependent) }
                plan.notice("drop cascades to " + dependent)
                alter(child.declared, ["DROP CONSTRAINT " + quoted(constraint.name)])
                droppedForeignKeys.append((child.name, constraint.name))
            }
        }
    }

    // MARK: RENAME and COMMENT

    mutating func rename(_ node: ParseNode) throws {
        guard let relation = node.node("relation") else { throw refusal(of: node) }
        let kind = (node.string("renameType") ?? "").dropFirst("OBJECT_".count)
        let (old, new) = (node.string("subname") ?? "", node.string("newname") ?? "")
        plan.tag = ["INDEX", "VIEW", "SEQUENCE"].contains(kind) ? "ALTER " + kind : "ALTER TABLE"
        guard let object = try existing(parts(relation), ifExists: node.flag("missing_ok")) else { return }
        func refuse(_ views: [CatalogTable]) throws {
            guard let view = views.first else { return }
            throw PostgresError.unsupported("renaming what view \(view.name) uses", hint: "Drop the view, and create it again afterwards.")
        }
        switch (kind, object) {
        case ("COLUMN", .table(let table)):
            let column = try column(old, of: table)
            try refuse(views(using: column, of: table))
            try bindViews(reading: table, gaining: [new])
            if table.column(named: new) == nil, folded(new) !== folded(old), table.declared.column(named: new) != nil {
                throw Self.caseRefusal(new)
            }
            alter(table.declared, ["RENAME COLUMN \(quoted(column.name)) TO \(quoted(new))"])
        case ("TABCONSTRAINT", .table(let table)): try renameConstraint(old, of: table, to: new)
        case ("TABLE", .table(let table)), ("VIEW", .table(let table)):
            try refuse(catalog.views(reading: table.name) + views(naming: table.oid))
            if folded(new) !== folded(table.name) { _ = try reserve(new) }
            alter(table.declared, ["RENAME TO " + quoted(table.kind.prefix + new)])
        case ("INDEX", .index(let index, let table)), ("TABLE", .index(let index, let table)):
            if index.isConstraint { return try renameConstraint(index.name, of: table, to: new) }
            _ = try reserve(new)
            plan.run("ALTER INDEX \(quoted(index.name)) RENAME TO \(quoted(new))")
        case ("SEQUENCE", .sequence(let sequence)), ("TABLE", .sequence(let sequence)):
            try refuse(views(naming: sequence.oid))
            guard defaults(naming: sequence.oid).isEmpty else { throw node.unsupported("renaming a sequence that a default names") }
            _ = try reserve(new)
            let (table, column) = try storage(of: sequence)
            let action = column == nil ? "RENAME TO " + quoted(CatalogTable.Kind.sequence.prefix + new) : AnnotationKey.sequence.action(new)
            alter(table, column: column, [action])
        default: throw refusal(of: node)
        }
    }

    private func constraint(_ name: String, of table: CatalogTable) throws -> CatalogConstraint {
        guard let constraint = table.constraints.first(where: { $0.name === name }) else {
            throw PostgresError("42704", "constraint \"\(name)\" for table \"\(table.name)\" does not exist")
        }
        return constraint
    }

    private mutating func renameConstraint(_ name: String, of table: CatalogTable, to new: String) throws {
        if try constraint(name, of: table).indexOID != 0 { _ = try reserve(new) }
        alter(table.declared, ["RENAME CONSTRAINT \(quoted(name)) TO \(quoted(new))"])
    }

    mutating func comment(_ node: ParseNode) throws {
        plan.tag = "COMMENT"
        let (kind, text) = (
            (node.string("objtype") ?? "").dropFirst("OBJECT_".count), node.string("comment").flatMap { $0.isEmpty ? nil : $0 }
        )
        let (name, action) = (node.strings("object"), AnnotationKey.comment.action(text))
        switch kind {
        case "TABLE", "VIEW": alter(try table(name, kinds: [kind == "VIEW" ? .view : .table]).declared, [action])
        case "TYPE": if let type = try userType(node.child("object").strings("names")) { alter(type.declared, [action]) }
        case "COLUMN":
            let table = try table(name.dropLast(), kinds: [.table, .view, .composite])
            alter(table.declared, column: try column(name.last ?? "", of: table).name, [action])
        case "EXTENSION": if let table = try storage(ofExtension: node.child("object")) { alter(table, [action]) }
        case "TABCONSTRAINT":
            let table = try table(name.dropLast())
            let constraint = try constraint(name.last ?? "", of: table)
            let change =
                constraint.isTableKey ? AnnotationKey.keyComment.action(text) : "ALTER CONSTRAINT \(quoted(constraint.name)) \(action)"
            alter(table.declared, [change])
        case "INDEX":
            guard case .index(let index, _) = try existing(name) else { throw wrongKind(name, "an index") }
            guard !index.isConstraint else {
                throw PostgresError.unsupported("a comment on this index", hint: "Use COMMENT ON CONSTRAINT.")
            }
            plan.run("ALTER INDEX \(quoted(index.name)) \(action)")
        case "SEQUENCE":
            guard case .sequence(let sequence) = try existing(name) else { throw wrongKind(name, "a sequence") }
            let (table, column) = try storage(of: sequence)
            guard column == nil else { throw node.unsupported("a comment on the sequence of a column") }
            alter(table, [action])
        default: throw PostgresError.unsupported("COMMENT ON \(kind)", position: 1)
        }
    }
}
