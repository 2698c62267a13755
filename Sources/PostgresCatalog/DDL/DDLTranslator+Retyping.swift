import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// Translates checks and index expressions again when their columns change type. Their SQLite text is valid only for the old types.
/// Foreign keys are dropped and added again too, so that a conversion runs none of their actions and all rows are validated.
extension DDLTranslator {
    /// Carries out the type changes of an ALTER TABLE, after its drops as in PostgreSQL. Returns the remaining actions.
    mutating func changeTypes(among actions: [ParseNode], in draft: inout DeclaredTable) throws -> [ParseNode] {
        func isChange(_ action: ParseNode) -> Bool { action.string("subtype") == "AT_AlterColumnType" }
        guard actions.contains(where: isChange) else { return actions }
        var (changes, remaining): ([ParseNode], [ParseNode]) = ([], [])
        for action in actions {
            switch action.string("subtype") {
            case "AT_DropConstraint", "AT_DropNotNull", "AT_DropIdentity": try alter(&draft, action)
            case "AT_ColumnDefault" where !action.has("def"): try alter(&draft, action)
            // USING may read a column that a later action drops.
            case "AT_AlterColumnType", "AT_DropColumn": changes.append(action)
            default: remaining.append(action)
            }
        }
        let old = CatalogTable(draft: draft, in: catalog)
        let dropped = changes.filter { !isChange($0) }.compactMap { $0.string("name") }
        let retyped = try retypedColumns(changes.filter(isChange), of: old, dropping: dropped)
        func isAffected(_ expression: DeclaredExpression) -> Bool {
            expression.columns.contains {
                retyped.converted.contains($0) || retyped.widened.contains($0) && expression.usesExpressionFunctions
            }
        }
        let checks = draft.constraints.filter { if case .check(let check) = $0.kind { isAffected(check) } else { false } }
        let indexes = draft.indexes.filter { index in
            index.terms.contains { $0.column == nil && isAffected($0.expression) } || index.predicate.map(isAffected) == true
        }
        if !checks.isEmpty { alter(draft, checks.map { "DROP CONSTRAINT " + quoted($0.name) }) }
        for index in indexes { plan.run("DROP INDEX " + quoted(index.name)) }
        let references = foreignKeys(on: retyped.rewritten, of: old, dropping: dropped)
        for reference in references { alter(reference.child, ["DROP CONSTRAINT " + quoted(reference.name)]) }
        for action in changes { try alter(&draft, action) }

        let new = CatalogTable(draft: draft, in: catalog)
        try checkKeys(on: retyped.converted, of: new)
        for check in checks where draft.constraints.contains(check) { try restore(check, of: old, in: new) }
        for index in indexes where draft.indexes.contains(index) { try restore(index, of: old, in: new) }
        for reference in references { alter(reference.child, ["ADD CONSTRAINT \(quoted(reference.name)) \(reference.definition)"]) }
        return remaining
    }

    /// The foreign keys from and to these columns that outlast the statement, and that the client may change.
    private func foreignKeys(on ids: BytewiseSet, of table: CatalogTable, dropping dropped: [String])
        -> [(child: DeclaredTable, name: String, definition: String)]
    {
        ([table] + catalog.children(of: table).filter { $0.name !== table.name }).flatMap { child in
            child.declared.constraints.compactMap { constraint in
                guard case .foreignKey(let key) = constraint.kind,
                    let parent = key.parentTable === table.declared.id ? table : catalog.table(id: key.parentTable),
                    scope.session.mayWrite(child.name), scope.session.mayWrite(parent.name)
                else { return nil }
                let (own, other) = (key.columns.compactMap(child.column(id:)), key.parentColumns.compactMap(parent.column(id:)))
                let local = (child === table ? own : []) + (parent === table ? other : [])
                guard local.contains(where: { ids.contains($0.declared.id) }), !local.map(\.name).contains(where: dropped.containsBytewise),
                    !droppedForeignKeys.contains(where: { $0.table === child.name && $0.name === constraint.name })
                else { return nil }
                let lists = [own, other].map { $0.map { quoted($0.name) }.joined(separator: ", ") }
                let definition =
                    "FOREIGN KEY (\(lists[0])) REFERENCES \(quoted(parent.name)) (\(lists[1])) ON DELETE \(key.onDelete.rawValue) "
                    + "ON UPDATE \(key.onUpdate.rawValue) \(key.deferral.rawValue)"
                return (child.declared, constraint.name, definition + constraint.annotations.clauses)
            }
        }
    }

    /// The ids of the columns whose stored values change their form, of the numbers that only get a wider range, and of the columns whose
    /// values are computed again.
    private func retypedColumns(_ changes: [ParseNode], of table: CatalogTable, dropping dropped: [String]) throws
        -> (converted: BytewiseSet, widened: BytewiseSet, rewritten: BytewiseSet)
    {
        var (converted, widened, rewritten, earlier) = (BytewiseSet(), BytewiseSet(), BytewiseSet(), BytewiseSet())
        for change in changes {
            let (column, definition) = (try column(change.string("name") ?? "", of: table), try change.child("def"))
            let (id, type) = (column.declared.id, try columnType(definition.child("typeName")))
            guard column.declared.generated == nil || !definition.has("raw_default") else {
                throw PostgresError(
                    "42611", "cannot specify USING when altering type of generated column",
                    detail: "Column \"\(column.name)\" is a generated column.")
            }
            let inputs = definition.subtree.compactMap { $0.strings("fields").last }
            guard earlier.isDisjoint(with: inputs + [column.name]) else {
                throw definition.unsupported("converting a column whose type the same statement has already changed")
            }
            earlier.insert(column.name)
            for other in table.columns where other.declared.generated?.expression.columns.containsBytewise(id) == true {
                guard !dropped.containsBytewise(other.name) else { continue }
                throw PostgresError(
                    "0A000", "cannot alter type of a column used by a generated column",
                    detail: "Column \"\(column.name)\" is used by generated column \"\(other.name)\".")
            }
            if try !Self.keepsValues(from: column, to: type, declaredAs: StoredType.declaration(of: type)) {
                // The length limit of a text plays no part in an expression.
                if ![type, column.type].allSatisfy({ $0.base == .text || $0.base == .varchar }) { converted.insert(id) }
            } else if type != column.type, type.kind != .text {
                widened.insert(id)
            }
            if try rewrites(column, to: type, using: definition.node("raw_default")) { rewritten.insert(id) }
            if type != column.type { try checkWidening(ofGenerated: column, in: table) }
        }
        return (converted, widened, rewritten)
    }

    /// The column's default in PostgreSQL's dialect.
    func defaultToConvert(of column: CatalogColumn, in table: CatalogTable) throws -> String? {
        let definitions = DefinitionText(scope: scope.withoutPlaceholders, context: context)
        guard let text = definitions.columnDefault(column, of: table) else { return nil }
        let printer = printer()
        guard column.recordedDefault != nil || (try? printer.text(ParseTree.expression(text))) != nil else {
            throw PostgresError.unsupported(
                "changing the type of a column with the SQLite default \(text)", hint: "Drop the default first.")
        }
        return text
    }

    /// A generation expression never changes, so it would go on enforcing the limits of the column's old type.
    private func checkWidening(ofGenerated column: CatalogColumn, in table: CatalogTable) throws {
        guard column.declared.generated?.expression.usesExpressionFunctions == true,
            let text = DefinitionText(scope: scope, context: context).columnDefault(column, of: table),
            try translator.storedExpression(ParseTree.expression(text), of: scope.relation(table)).type != column.type
        else { return }
        throw PostgresError.unsupported("this type change of a generated column", hint: "Drop the column, and add it again.")
    }

    /// Indexes and foreign keys compare stored values, so the new types must allow that.
    private func checkKeys(on ids: BytewiseSet, of table: CatalogTable) throws {
        for column in table.indexes.flatMap(\.terms).compactMap({ table.column(number: $0.column) }) where ids.contains(column.declared.id)
        {
            _ = try keyColumn(column.name, of: table, at: nil)
        }
        for child in [table] + catalog.children(of: table).filter({ $0.name !== table.name }) {
            for constraint in child.constraints {
                guard let key = constraint.foreignKey else { continue }
                let parent = key.parentTable === table.declared.id ? table : catalog.table(id: key.parentTable)
                for (own, other) in zip(key.columns, key.parentColumns)
                where child === table && ids.contains(own) || parent === table && ids.contains(other) {
                    guard let left = child.column(id: own)?.type, let right = parent?.column(id: other)?.type,
                        left.kind != right.kind || left.enumeration !== right.enumeration
                    else { continue }
                    throw PostgresError(
                        left.category == right.category && left.enumeration == nil ? "0A000" : "42804",
                        "foreign key constraint \"\(constraint.name)\" cannot be implemented",
                        detail: "Its columns would have the incompatible types \(left) and \(right).")
                }
            }
        }
    }

    private mutating func translateAgain(
        _ expression: CatalogExpression, of old: CatalogTable, in new: CatalogTable, as type: PostgresType?
    ) throws
        -> (sqlite: String, postgres: String)
    {
        guard let text = DefinitionText(scope: scope, context: scope.plainContext()).portable(expression, of: old, as: type) else {
            throw PostgresError.unsupported(
                "changing the type of a column in the SQLite expression \(expression.text)", hint: "Drop its check or index first.")
        }
        do {
            return try stored(ParseTree.expression(text), of: new, as: type, isCheck: expression.isCheck)
        } catch var error as PostgresError {
            // The position was one in the stored text.
            error.position = nil
            throw error
        }
    }

    private mutating func restore(_ check: DeclaredConstraint, of old: CatalogTable, in new: CatalogTable) throws {
        guard case .check(let source)? = old.constraints.first(where: { $0.name === check.name })?.kind else { return }
        let expression = try translateAgain(source, of: old, in: new, as: .bool)
        var annotations = check.annotations
        annotations[key: AnnotationKey.expression.text()] = expression.postgres
        for each in new.annotations(ofInputs: columns(usedBy: [expression.sqlite], of: new)) { annotations[key: each.key] = each.value }
        alter(new.declared, ["ADD CONSTRAINT \(quoted(check.name)) CHECK (\(expression.sqlite))" + annotations.clauses])
    }

    private mutating func restore(_ index: DeclaredIndex, of old: CatalogTable, in new: CatalogTable) throws {
        guard let source = old.indexes.first(where: { $0.name === index.name }) else { return }
        var annotations = index.annotations
        let terms = try index.terms.enumerated().map { position, term -> String in
            let expression = try source.terms[position].expression.map { try translateAgain($0, of: old, in: new, as: nil) }
            annotations[key: AnnotationKey.term.text(position)] = expression?.postgres
            let text = expression.map { "(\($0.sqlite))" } ?? quoted(term.column.flatMap(new.column(id:))?.name ?? "")
            return text + (term.collation.map { " COLLATE " + quotedText($0) } ?? "") + (term.isDescending ? " DESC" : "")
        }
        let predicate = try source.predicate.map { try translateAgain($0, of: old, in: new, as: .bool) }
        annotations[key: AnnotationKey.expression.text()] = predicate?.postgres
        let inputs = columns(usedBy: terms + [predicate?.sqlite ?? ""], of: new)
        for each in new.annotations(ofInputs: inputs) { annotations[key: each.key] = each.value }
        let head = "CREATE \(index.isUnique ? "UNIQUE " : "")INDEX \(quoted(index.name)) ON \(quoted(new.name))"
        plan.run("\(head) (\(terms.joined(separator: ", ")))" + (predicate.map { " WHERE " + $0.sqlite } ?? "") + annotations.clauses)
    }
}
