import PatinaCore
import PatinaHost
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// Columns, constraints and the expressions in them.
extension DDLTranslator {
    private static let serialTypes: [String: PostgresType] = [
        "smallserial": .int2, "serial2": .int2, "serial": .int4, "serial4": .int4, "bigserial": .int8, "serial8": .int8,
    ]

    func columnType(_ node: ParseNode) throws -> PostgresType {
        let type = try PostgresType(typeName: node, context)
        guard (try? StoredType.declaration(of: type)) != nil else { throw node.unsupported("a column of type \(type)") }
        // The releases without these functions compare labels as texts. An existing column shows that all hosts were once upgraded.
        if type.enumeration != nil, !scope.session.allowsExpressionFunctions,
            !catalog.tables.contains(where: { $0.columns.contains { $0.type.enumeration != nil } })
        {
            throw PostgresError(
                "0A000", "not every host is known to support columns of an enumeration",
                hint: "Upgrade and start all hosts, or remove those that are gone.")
        }
        return type
    }

    /// Only collations that compare bytes exist.
    func collation(_ names: [String], at position: Int?) throws -> String? {
        guard let name = names.last, name != "default" else { return nil }
        guard CatalogOID.collations.contains(where: { $0.name == name }) else {
            throw PostgresError.unsupported(
                "the collation \"\(name)\"", hint: "Text is compared as in the collation \"C\".", position: position)
        }
        return name
    }

    mutating func draftColumn(_ node: ParseNode, table: String) throws -> ColumnDraft {
        try node.allow("colname", "typeName", "is_local", "constraints", "collClause", "compression")
        let (name, typeName) = (node.string("colname") ?? "", try node.child("typeName"))
        let serial = typeName.has("arrayBounds") ? nil : typeName.strings("names").last.flatMap { Self.serialTypes[$0] }
        let type = try serial ?? columnType(typeName)
        var draft = try ColumnDraft(name: name, type: type)
        draft.annotate(.collation, try node.node("collClause").flatMap { try collation($0.strings("collname"), at: $0.position) })
        var (sources, isNullable) = (serial == nil ? 0 : 1, false)
        if serial != nil { try addIdentity("s", options: [], to: &draft.declared, type: type, table: table) }
        for constraint in node.nodes("constraints") {
            let kind = constraint.string("contype") ?? "CONSTR_NULL"
            if ["CONSTR_DEFAULT", "CONSTR_IDENTITY", "CONSTR_GENERATED"].contains(kind) { sources += 1 }
            switch kind {
            case "CONSTR_NULL": isNullable = true
            case "CONSTR_NOTNULL": draft.declared.isNotNull = true
            case "CONSTR_DEFAULT": draft.defaultValue = try draftDefault(constraint.child("raw_expr"), column: name, type: type)
            case "CONSTR_GENERATED":
                draft.generation = try constraint.child("raw_expr")
                draft.declared.generated = DeclaredColumn.Generated(expression: DeclaredExpression(parts: []), isStored: false)
            case "CONSTR_IDENTITY":
                let mode = constraint.string("generated_when") ?? "d"
                try addIdentity(mode, options: constraint.nodes("options"), to: &draft.declared, type: type, table: table)
            case _ where kind.hasPrefix("CONSTR_ATTR_"):
                guard let last = draft.constraints.indices.last else {
                    throw PostgresError("42601", "misplaced DEFERRABLE or INITIALLY clause", position: constraint.position)
                }
                if kind == "CONSTR_ATTR_DEFERRABLE" { draft.constraints[last].isDeferrable = true }
                if kind == "CONSTR_ATTR_DEFERRED" { draft.constraints[last].isDeferred = true }
            default: draft.constraints.append(ConstraintDraft(constraint, column: name))
            }
        }
        let place = "for column \"\(name)\" of table \"\(table)\""
        guard sources <= 1 else { throw PostgresError("42601", "multiple default values specified \(place)", position: node.position) }
        guard !(isNullable && draft.declared.isNotNull) else {
            throw PostgresError("42601", "conflicting NULL/NOT NULL declarations \(place)", position: node.position)
        }
        return draft
    }

    mutating func addIdentity(_ mode: String, options: [ParseNode], to column: inout DeclaredColumn, type: PostgresType, table: String)
        throws
    {
        guard let width = IdentityWidth(type) else {
            throw PostgresError("22023", "identity column type must be smallint, integer, or bigint")
        }
        let chosen = options.first { $0.string("defname") == "sequence_name" }?.strings("arg").last
        let name = chosen ?? PostgresName.choose(table: table, columns: [column.name], label: "seq", isTaken: isTaken)
        _ = try reserve(name)
        column.isNotNull = true
        for (key, value) in try [(.identity, mode), (.sequence, name)] + sequenceOptions(options, width: width) {
            column.annotations[key: key.rawValue] = value
        }
    }

    func number(in option: ParseNode) -> Int64? {
        option.node("arg").flatMap { $0.integerValue.map(Int64.init) ?? $0.decimalValue.flatMap { Int64($0) } }
    }

    /// The annotations for the options of a sequence. Ranges need values that only increase, up to the limit of the type.
    func sequenceOptions(_ options: [ParseNode], width: IdentityWidth) throws -> [(AnnotationKey, String)] {
        try options.compactMap { option in
            let (name, value) = (option.string("defname") ?? "", number(in: option))
            switch name {
            case "start" where (1...width.maximum).contains(value ?? 0): return (.start, String(value ?? 1))
            case "increment" where (1...width.blockSize).contains(value ?? 0): return (.increment, String(value ?? 1))
            case "minvalue" where value ?? 1 == 1, "maxvalue" where value ?? .max >= width.maximum: return nil
            case "cycle" where option.node("arg")?.booleanValue != true && value != 1: return nil
            case "cache", "sequence_name", "as", "owned_by", "restart", "generated": return nil
            default:
                throw PostgresError.unsupported(
                    "this value of the sequence option \(name.uppercased())",
                    hint: "Sequences count upwards from a positive start, in ranges that belong to each node.", position: option.position)
            }
        }
    }

    /// Returns nil for DEFAULT NULL.
    func draftDefault(_ expression: ParseNode, column: String, type: PostgresType) throws -> DefaultDraft? {
        let constant = try translator.constantDefault(expression, column: column, type: type)
        if constant == .null { return nil }
        let text = try printer().text(expression, as: type)
        guard let constant else {
            return DefaultDraft(postgres: text, sqlite: DefaultDraft.equivalent(of: text, for: type), isConstant: false)
        }
        let stored = try StoredType(declared: StoredType.declaration(of: type), annotated: type).store(constant)
        return DefaultDraft(postgres: text, sqlite: DefaultDraft.literal(stored), isConstant: true)
    }

    /// An expression over a table's columns in both dialects.
    mutating func stored(_ expression: ParseNode, of table: CatalogTable, as type: PostgresType? = nil, isCheck: Bool = false) throws
        -> (sqlite: String, postgres: String)
    {
        let (sql, obstacle) = try StoredExpressionWriter(scope: scope, context: context, table: table).sql(
            expression, as: type, isCheck: isCheck)
        if let obstacle {
            var warning = PostgresError(
                "01000", "the expression keeps SQLite's rules for letter case, overflow, decimals and dates", detail: obstacle.message,
                hint: obstacle.hint)
            warning.severity = "WARNING"
            plan.notices.append(warning)
        }
        return (sql, try printer(of: table).text(expression, as: type))
    }

    /// Its constants mean the same in every session.
    func printer(of table: CatalogTable? = nil) -> ExpressionPrinter {
        ExpressionPrinter(library: scope.library, context: context, output: scope.searching([]).plainContext()) { table?.column(named: $0) }
    }

    /// The columns that SQLite texts use, in the order of their first use.
    func columns(usedBy texts: [String], of table: CatalogTable) -> [String] {
        var names: [String] = []
        for token in texts.flatMap(SQLToken.all) {
            guard case .quotedName(let name) = token.kind, table.column(named: name) != nil, !names.containsBytewise(name) else { continue }
            names.append(name)
        }
        return names
    }

    mutating func definition(of column: ColumnDraft, in table: CatalogTable) throws -> String {
        guard let generation = column.generation else { return column.sql() }
        for name in generation.subtree.compactMap({ $0.strings("fields").last }) where table.column(named: name)?.declared.generated != nil
        {
            throw PostgresError("42P17", "cannot use generated column \"\(name)\" in column generation expression")
        }
        let expression = try stored(generation, of: table, as: self.column(column.declared.name, of: table).type)
        var column = column
        column.annotate(.expression, expression.postgres)
        let inputs = columns(usedBy: [expression.sqlite], of: table)
        for each in table.annotations(ofInputs: inputs) { column.declared.annotations[key: each.key] = each.value }
        return column.sql(generated: expression.sqlite)
    }

    /// The text of a table constraint. It also enters the constraint into the draft, where later ones can see it.
    mutating func definition(of constraint: ConstraintDraft, in draft: inout DeclaredTable) throws -> String {
        let (node, table) = (constraint.node, CatalogTable(draft: draft, in: catalog))
        let kind = node.string("contype") ?? ""
        let written = constraint.column.map { [$0] } ?? node.strings(kind == "CONSTR_FOREIGN" ? "fk_attrs" : "keys")
        let columns = kind == "CONSTR_CHECK" ? [] : try written.map { try keyColumn($0, of: table, at: node.position) }
        var (names, ids) = (columns.map(\.name), columns.map(\.declared.id))
        let list = names.map(quoted).joined(separator: ", ")
        let (text, label): (String, String)
        var entry = DeclaredConstraint.Kind.check(DeclaredExpression(parts: []))
        switch kind {
        case "CONSTR_CHECK":
            let check = try stored(node.child("raw_expr"), of: table, as: .bool, isCheck: true)
            names = self.columns(usedBy: [check.sqlite], of: table)
            let annotations = AnnotationKey.expression.clause(check.postgres) + table.annotations(ofInputs: names).clauses
            (text, label, names, ids) = ("CHECK (\(check.sqlite))" + annotations, "check", names.count == 1 ? names : [], [])
        case "CONSTR_PRIMARY", "CONSTR_UNIQUE":
            try node.allow("contype", "conname", "keys", "options", "indexspace", "deferrable", "initdeferred")
            guard !constraint.isDeferrable, !constraint.isDeferred else { throw node.unsupported("a deferrable key") }
            guard BytewiseSet(ids).count == ids.count else {
                throw PostgresError("42701", "a column appears twice in a key", position: node.position)
            }
            if kind == "CONSTR_UNIQUE" {
                (text, label, entry) = ("UNIQUE (\(list))", "key", .unique(ids))
            } else if table.primaryKey == nil {
                (text, label, entry, names) = ("PRIMARY KEY (\(list))", "pkey", .primaryKey(ids), [])
            } else if let old = table.primaryKey, droppedNames.contains(folded(old.name)) {
                throw node.unsupported("replacing the primary key with which a table was created")
            } else {
                throw PostgresError("42P16", "multiple primary keys for table \"\(table.name)\" are not allowed", position: node.position)
            }
        case "CONSTR_FOREIGN": (text, label) = ("FOREIGN KEY (\(list)) " + (try reference(constraint, from: columns, of: table)), "fkey")
        default: throw node.unsupported(kind == "CONSTR_EXCLUSION" ? "an exclusion constraint" : "this constraint")
        }
        let hasIndex = label == "key" || label == "pkey"
        func exists(_ name: String) -> Bool { table.constraints.contains { folded($0.name) === folded(name) } }
        let name =
            node.string("conname") ?? PostgresName.choose(table: table.name, columns: names, label: label) { exists($0) || isTaken($0) }
        if hasIndex { _ = try reserve(name) }
        guard !exists(name) else { throw PostgresError("42710", "constraint \"\(name)\" for relation \"\(table.name)\" already exists") }
        draft.constraints.append(DeclaredConstraint(id: name, name: name, kind: entry))
        return "CONSTRAINT \(quoted(name)) \(text)"
    }

    func keyColumn(_ name: String, of table: CatalogTable, at position: Int?) throws -> CatalogColumn {
        guard let column = table.column(named: name) else {
            throw PostgresError("42703", "column \"\(name)\" does not exist", position: position)
        }
        guard column.type.ordering != .none else {
            throw PostgresError("42704", "data type \(column.type) has no default operator class for access method \"btree\"")
        }
        return column
    }

    private func reference(_ constraint: ConstraintDraft, from columns: [CatalogColumn], of table: CatalogTable) throws -> String {
        let (node, target) = (constraint.node, parts(try constraint.node.child("pktable")))
        guard !node.has("fk_del_set_cols"), node.string("fk_matchtype") != "f" || columns.count == 1 else {
            throw node.unsupported("MATCH FULL or a column list after SET NULL")
        }
        let parent = target === [table.name] || target == ["public", table.name] ? table : try self.table(target)
        var names = node.strings("pk_attrs")
        if names.isEmpty { names = parent.names(of: parent.primaryKey?.columns ?? []) }
        let referenced = try names.map { try keyColumn($0, of: parent, at: node.position) }
        let numbers = referenced.map(\.number).sorted()
        guard parent.indexes.contains(where: { $0.isUnique && $0.predicate == nil && $0.terms.map(\.column).sorted() == numbers }) else {
            throw PostgresError("42830", "there is no unique constraint matching given keys for referenced table \"\(parent.name)\"")
        }
        guard referenced.count == columns.count else {
            throw PostgresError("42830", "number of referencing and referenced columns for foreign key disagree")
        }
        for (own, other) in zip(columns, referenced)
        where own.type.kind != other.type.kind || own.type.enumeration !== other.type.enumeration {
            if FunctionLibrary.cast(from: own.type, to: other.type, .implicit) != nil {
                throw node.unsupported("a foreign key from \(own.type) to \(other.type)")
            }
            throw PostgresError(
                "42804", "foreign key constraint cannot be implemented",
                detail: "Key columns \"\(own.name)\" and \"\(other.name)\" are of incompatible types: \(own.type) and \(other.type).")
        }
        let actions = ["r": "RESTRICT", "c": "CASCADE", "n": "SET NULL", "d": "SET DEFAULT"]
        var text = "REFERENCES \(quoted(parent.name)) (\(referenced.map { quoted($0.name) }.joined(separator: ", ")))"
        if let action = actions[node.string("fk_del_action") ?? ""] { text += " ON DELETE " + action }
        if let action = actions[node.string("fk_upd_action") ?? ""] { text += " ON UPDATE " + action }
        return text + (constraint.isDeferred ? " DEFERRABLE INITIALLY DEFERRED" : constraint.isDeferrable ? " DEFERRABLE" : "")
    }
}
