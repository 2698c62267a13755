import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// ALTER TABLE and ALTER SEQUENCE.
extension DDLTranslator {
    /// Holds the converted values while a column changes its type.
    private static let conversionColumn = ReservedNames.conversionColumn
    /// The most actions in one ALTER TABLE.
    private static let actionLimit = 1_600
    /// Actions that tune PostgreSQL's storage or planner, or that concern objects which no table has here.
    private static let ineffectiveActions = [
        "AT_SetStatistics", "AT_SetStorage", "AT_SetCompression", "AT_SetOptions", "AT_ResetOptions", "AT_ClusterOn", "AT_DropCluster",
        "AT_DropOids", "AT_SetLogged", "AT_ValidateConstraint", "AT_DisableRowSecurity", "AT_DisableTrigUser", "AT_EnableTrigUser",
    ]

    mutating func alterTable(_ node: ParseNode) throws {
        let (name, actions) = (parts(try node.child("relation")), node.nodes("cmds"))
        plan.tag = "ALTER " + (node.string("objtype") ?? "OBJECT_TABLE").dropFirst("OBJECT_".count)
        guard try existing(name, ifExists: node.flag("missing_ok")) != nil else { return }
        guard actions.count <= Self.actionLimit else {
            throw PostgresError("54000", "ALTER TABLE can have at most \(Self.actionLimit) actions")
        }
        // The client is the owner of every object, so it can only confirm that.
        let changes = actions.filter { action in
            guard let owner = action.node("newowner") else { return true }
            return owner.string("rolename") ?? scope.session.user !== scope.session.user
        }
        guard !changes.isEmpty else { return }
        guard plan.tag == "ALTER TABLE" else { throw refusal(of: node) }
        var draft = try table(name).declared
        for action in try changeTypes(among: changes, in: &draft) { try alter(&draft, action) }
    }

    mutating func alter(_ table: DeclaredTable, column: String? = nil, _ actions: [String]) {
        let prefix = column.map { "ALTER COLUMN \(quoted($0)) " } ?? ""
        plan.run("ALTER TABLE \(quoted(table.name)) " + actions.map { prefix + $0 }.joined(separator: ", "))
    }

    mutating func alter(_ draft: inout DeclaredTable, _ action: ParseNode) throws {
        let (kind, name, table) = (
            action.string("subtype") ?? "AT_AddColumn", action.string("name") ?? "", CatalogTable(draft: draft, in: catalog)
        )
        let cascades = action.string("behavior") == "DROP_CASCADE"
        switch kind {
        case "AT_AddColumn": try addColumn(action, to: &draft)
        case "AT_DropColumn":
            guard let column = table.column(named: name) else {
                return try plan.fail(
                    "42703", "column \"\(name)\" of relation \"\(table.name)\" does not exist", unless: action.flag("missing_ok"))
            }
            let views = views(using: column, of: table)
            try dropDependents(views + dependentViews(of: views), of: "column \(name) of table \(table.name)", cascades: cascades)
            try bindViews(reading: table)
            try dropSequences(ownedBy: column, of: table, cascades: cascades)
            alter(draft, ["DROP COLUMN \(quoted(column.name))\(cascades ? " CASCADE" : "")"])
            draft.columns.removeAll { $0.id === column.declared.id }
            draft.constraints.removeAll { $0.columns.containsBytewise(column.declared.id) }
            draft.indexes.removeAll { $0.columns.containsBytewise(column.declared.id) }
        case "AT_AddConstraint":
            let definition = try definition(of: ConstraintDraft(action.child("def")), in: &draft)
            alter(draft, ["ADD " + definition])
        case "AT_DropConstraint":
            guard let constraint = table.constraints.first(where: { $0.name === name }) else {
                let message = "constraint \"\(name)\" of relation \"\(table.name)\" does not exist"
                return try plan.fail("42704", message, unless: action.flag("missing_ok"))
            }
            if constraint.indexOID != 0 { try dropForeignKeys(using: name, of: table, cascades: cascades) }
            if constraint.typeCode == "p" { try dropViews(groupingBy: constraint, of: table, cascades: cascades) }
            alter(draft, ["DROP CONSTRAINT " + quoted(name)])
            draft.constraints.removeAll { $0.name === name }
            droppedNames.insert(folded(name))
        case "AT_SetRelOptions", "AT_ResetRelOptions":
            let changed = options(action.nodes("def"))
            var kept = draft.annotations.names(.options).filter { old in
                !changed.contains { $0.prefix { $0 != "=" } == old.prefix { $0 != "=" } }
            }
            if kind == "AT_SetRelOptions" { kept += changed }
            draft.annotations[key: AnnotationKey.options.rawValue] = kept.isEmpty ? nil : AnnotationKey.encode(kept)
            alter(draft, [AnnotationKey.options.action(draft.annotations[.options])])
        case "AT_ColumnDefault", "AT_SetNotNull", "AT_DropNotNull", "AT_AlterColumnType", "AT_AddIdentity", "AT_SetIdentity",
            "AT_DropIdentity":
            let column = try column(name, of: table)
            draft.columns[column.number - 1] = try alter(column, of: table, action, kind: kind)
        case "AT_DisableTrigAll", "AT_EnableTrigAll":
            // A table's only triggers are those of foreign keys. Tools switch them for all tables, most of which need no schema change.
            let hasTriggers = !catalog.children(of: table).isEmpty || table.constraints.contains { $0.foreignKey != nil }
            let state = kind == "AT_DisableTrigAll" && hasTriggers ? "disabled" : nil
            if state != draft.annotations[.triggers] { alter(draft, [AnnotationKey.triggers.action(state)]) }
            draft.annotations[key: AnnotationKey.triggers.rawValue] = state
        case _ where Self.ineffectiveActions.contains(kind): break
        default: throw action.unsupported("the action \(kind.dropFirst("AT_".count)) of ALTER TABLE")
        }
    }

    private mutating func addColumn(_ action: ParseNode, to draft: inout DeclaredTable) throws {
        let name = try action.child("def").string("colname") ?? ""
        guard draft.column(named: name) == nil else {
            if CatalogTable(draft: draft, in: catalog).column(named: name) == nil { throw Self.caseRefusal(name) }
            return try plan.fail(
                "42701", "column \"\(name)\" of relation \"\(draft.name)\" already exists", unless: action.flag("missing_ok"))
        }
        try bindViews(reading: table(["public", draft.name]), gaining: [name])
        let column = try draftColumn(action.child("def"), table: draft.name)
        draft.columns.append(column.declared)
        if column.needsBackfill {
            var bare = column
            (bare.declared.isNotNull, bare.defaultValue) = (false, nil)
            alter(draft, ["ADD COLUMN " + bare.sql()])
            if column.defaultValue != nil { alter(draft, column: name, DefaultDraft.actions(column.defaultValue)) }
            plan.steps.append(.postgres("UPDATE public.\(quoted(draft.name)) SET \(quoted(name)) = DEFAULT"))
            if column.declared.isNotNull { alter(draft, column: name, ["SET NOT NULL"]) }
        } else {
            if column.declared.isNotNull, column.defaultValue == nil, column.generation == nil {
                let message = quotedText("column \"\(name)\" of relation \"\(draft.name)\" contains null values")
                plan.steps.append(.postgres("SELECT patina_raise('23502', \(message)) FROM public.\(quoted(draft.name)) LIMIT 1"))
            }
            alter(draft, ["ADD COLUMN " + (try definition(of: column, in: CatalogTable(draft: draft, in: catalog)))])
        }
        for constraint in column.constraints {
            let definition = try definition(of: constraint, in: &draft)
            alter(draft, ["ADD " + definition])
        }
    }

    /// Returns the column as later actions of the statement see it.
    private mutating func alter(_ column: CatalogColumn, of table: CatalogTable, _ action: ParseNode, kind: String) throws -> DeclaredColumn
    {
        var declared = column.declared
        let subject = "column \"\(column.name)\" of relation \"\(table.name)\""
        var actions: [String] = []
        func annotate(_ key: AnnotationKey, _ value: String?) {
            declared.annotations[key: key.rawValue] = value
            actions.append(key.action(value))
        }
        func dropSequence() { for key in [AnnotationKey.identity, .sequence, .start, .increment] { annotate(key, nil) } }
        switch kind {
        case "AT_ColumnDefault":
            guard column.identity.isEmpty, declared.generated == nil else {
                throw PostgresError("42601", "\(subject) is an identity column or a generated column")
            }
            let draft = try action.node("def").flatMap { try draftDefault($0, column: column.name, type: column.type) }
            if let sequence = column.sequence,
                draft?.postgres == "nextval(\(quotedText("public." + PostgresIdentifier.quoted(sequence.name)))::regclass)"
            {
                break
            }
            if let sequence = column.sequence {
                detach(sequence, from: column, of: table)
                dropSequence()
            }
            actions += DefaultDraft.actions(draft)
            declared.defaultSQL = draft?.sqlite
            declared.annotations[key: AnnotationKey.defaultValue.rawValue] = draft?.postgres
            declared.annotations[key: AnnotationKey.declaredDefault.rawValue] = draft?.sqlite
        case "AT_SetNotNull": (actions, declared.isNotNull) = (["SET NOT NULL"], true)
        case "AT_DropNotNull":
            guard table.primaryKey?.columns.contains(column.number) != true else {
                throw PostgresError("42P16", "column \"\(column.name)\" is in a primary key")
            }
            guard column.identity.isEmpty else { throw PostgresError("42601", "\(subject) is an identity column") }
            (actions, declared.isNotNull) = (["DROP NOT NULL"], false)
        case "AT_AddIdentity":
            guard column.isNotNull, column.sequence == nil, column.defaultOID == 0 else {
                throw PostgresError("55000", "\(subject) must be NOT NULL and have no default before identity can be added")
            }
            let (definition, before) = (try action.child("def"), declared.annotations)
            let mode = definition.string("generated_when") ?? "d"
            try addIdentity(mode, options: definition.nodes("options"), to: &declared, type: column.type, table: table.name)
            actions = declared.annotations.filter { !before.contains($0) }.map {
                "SET ANNOTATION \(quotedText($0.key)) \(quotedText($0.value))"
            }
            // The column may still have the counter of an identity that was dropped.
            if let start = declared.annotations[.start].flatMap({ Int64($0) }), let name = declared.annotations[.sequence] {
                alter(table.declared, column: column.name, actions)
                plan.steps.append(.restart(sequence: name, at: start))
                return declared
            }
        case "AT_SetIdentity", "AT_DropIdentity":
            guard let sequence = column.sequence, !column.identity.isEmpty else {
                try plan.fail("55000", "\(subject) is not an identity column", unless: action.flag("missing_ok"))
                break
            }
            let options = action.nodes("def")
            if kind == "AT_DropIdentity" { dropSequence() }
            for (key, value) in try sequenceOptions(options, width: sequence.width) { annotate(key, value) }
            if let mode = options.first(where: { $0.string("defname") == "generated" }) {
                annotate(.identity, number(in: mode) == 97 ? "a" : "d")
            }
            try restart(sequence, options)
        default: return try changeType(of: column, in: table, to: action.child("def"))
        }
        if !actions.isEmpty { alter(table.declared, column: column.name, actions) }
        return declared
    }

    private mutating func changeType(of column: CatalogColumn, in table: CatalogTable, to node: ParseNode) throws -> DeclaredColumn {
        let (type, using) = (try columnType(node.child("typeName")), node.node("raw_default"))
        guard views(using: column, of: table).isEmpty else { throw PostgresError("0A000", "cannot alter type of a column used by a view") }
        guard column.identity.isEmpty || type.kind == .integer else {
            throw PostgresError("22023", "identity column type must be smallint, integer, or bigint")
        }
        let target = try ColumnDraft(name: Self.conversionColumn, type: type)
        let collation = try node.node("collClause").flatMap { try self.collation($0.strings("collname"), at: $0.position) }
        var actions = ["TYPE " + target.declared.type, AnnotationKey.type.action(target.declared.annotations[.type])]
        if collation != column.declared.annotations[.collation] { actions.append(AnnotationKey.collation.action(collation)) }
        if column.sequence == nil, column.declared.generated == nil,
            type.oid != column.type.oid || type.kind == .numeric || type.base == .bpchar,
            let text = try defaultToConvert(of: column, in: table)
        {
            actions += DefaultDraft.actions(try draftDefault(ParseTree.expression(text), column: column.name, type: type))
        }

        if try !rewrites(column, to: type, using: using) {
            alter(table.declared, column: column.name, actions)
        } else {
            guard column.declared.generated == nil else { throw node.unsupported("this type change of a generated column") }
            guard using != nil || FunctionLibrary.cast(from: column.type, to: type, .assignment) != nil else {
                throw PostgresError(
                    "42804", "column \"\(column.name)\" cannot be cast automatically to type \(type)",
                    hint: "You might need to specify \"USING \(PostgresIdentifier.quoted(column.name))::\(type.sqlName)\".")
            }
            let printer = printer(of: table)
            let (name, own, other) = (quoted(table.name), quoted(column.name), quoted(Self.conversionColumn))
            alter(table.declared, ["ADD COLUMN " + target.sql()])
            plan.steps.append(.postgres("UPDATE public.\(name) SET \(other) = \(try using.map { try printer.text($0, as: type) } ?? own)"))
            alter(table.declared, column: column.name, actions)
            plan.run("UPDATE \(name) SET \(own) = \(other) WHERE \(own) IS NOT \(other)")
            alter(table.declared, ["DROP COLUMN " + other])
        }
        var declared = column.declared
        declared.type = target.declared.type
        declared.annotations[key: AnnotationKey.type.rawValue] = target.declared.annotations[.type]
        return declared
    }

    /// Whether a type change computes the column's values again.
    func rewrites(_ column: CatalogColumn, to type: PostgresType, using: ParseNode?) throws -> Bool {
        // Django writes USING with a cast of the column to its new type.
        let isPlain = try using.map { using in
            try using.kind == "TypeCast" && using.child("arg").strings("fields") == [column.name]
                && columnType(using.child("typeName")) == type
        }
        let declaration = try ColumnDraft(name: Self.conversionColumn, type: type).declared.type
        return isPlain == false || !Self.keepsValues(from: column, to: type, declaredAs: declaration)
    }

    /// Whether every stored value of the old type is also the stored form of the same value in the new type.
    static func keepsValues(from column: CatalogColumn, to new: PostgresType, declaredAs declaration: String) -> Bool {
        let old = column.type
        guard Affinity(declaredType: column.declared.type, strict: false) == Affinity(declaredType: declaration, strict: false) else {
            return false
        }
        switch (old.kind, new.kind) {
        case _ where old == new: return true
        case (.integer, .integer): return new.length >= old.length
        case (.text, .text):
            return [old, new].allSatisfy { $0.base == .text || $0.base == .varchar }
                && new.characterLimit ?? .max >= old.characterLimit ?? .max
        case (.numeric, .numeric):
            guard let old = old.numericLimits, let new = new.numericLimits else { return false }
            return new.scale == old.scale && new.precision >= old.precision
        default: return false
        }
    }

    private mutating func restart(_ sequence: CatalogSequence, _ options: [ParseNode]) throws {
        guard let option = options.first(where: { $0.string("defname") == "restart" }) else { return }
        guard [sequence.storedTable, sequence.owner?.table].compactMap(\.self).contains(where: scope.session.mayWrite) else {
            throw PostgresError("42501", "permission denied for sequence \(sequence.name)")
        }
        let start = options.first { $0.string("defname") == "start" }.flatMap { number(in: $0) } ?? sequence.start
        plan.steps.append(.restart(sequence: sequence.name, at: number(in: option) ?? start))
    }

    mutating func alterSequence(_ node: ParseNode) throws {
        plan.tag = "ALTER SEQUENCE"
        let (name, options) = (parts(try node.child("sequence")), node.nodes("options"))
        guard let object = try existing(name, ifExists: node.flag("missing_ok")) else { return }
        guard case .sequence(let sequence) = object else { throw wrongKind(name, "a sequence") }
        let (table, column) = try storage(of: sequence)
        // The sequence of a column always has the column's type, and always belongs to it.
        let changes = try standaloneOptions(options, width: sequence.width).filter { column == nil || ($0.0 != .type && $0.0 != .owner) }
        if !changes.isEmpty { alter(table, column: column, changes.map { $0.action($1) }) }
        try restart(sequence, options)
    }

    /// The table, and for a serial or an identity the column, that has the annotations of a sequence.
    func storage(of sequence: CatalogSequence) throws -> (table: DeclaredTable, column: String?) {
        guard let table = catalog.tables.first(where: { $0.declared.name === sequence.storedTable }) else {
            throw PostgresError("42P01", "relation \"\(sequence.name)\" does not exist")
        }
        return (table.declared, table.kind == .sequence ? nil : sequence.owner?.column)
    }
}
