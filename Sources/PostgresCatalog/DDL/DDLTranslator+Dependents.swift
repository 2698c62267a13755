import PatinaCore
import PatinaHost
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// The views and defaults that depend on a column, a key or a sequence.
extension DDLTranslator {
    var viewBinder: ViewBinder { ViewBinder(scope: scope, context: context) }

    /// A view that cannot be bound counts as using every column.
    func views(using column: CatalogColumn, of table: CatalogTable) -> [CatalogTable] {
        catalog.views(reading: table.name).filter { view in
            guard !droppedNames.contains(folded(view.name)) else { return false }
            guard let definition = viewBinder.definition(of: view), definition.isBound else { return true }
            return definition.sources.contains { $0.name === table.name && $0.usedColumns.containsBytewise(column.name) }
        }
    }

    func views(naming oid: UInt32) -> [CatalogTable] {
        catalog.tables.filter { view in
            view.kind == .view && viewBinder.definition(of: view)?.namedRelations.contains { catalog.relationOID(named: $0) == oid } == true
        }
    }

    func defaults(naming oid: UInt32) -> [(table: CatalogTable, column: CatalogColumn)] {
        catalog.tables.flatMap { table in table.columns.filter { catalog.relations(inDefaultOf: $0).contains(oid) }.map { (table, $0) } }
    }

    /// Stores the bindings of the views that lack them. It must precede a change of the relation's columns.
    mutating func bindViews(reading table: CatalogTable, gaining columns: [String] = []) throws {
        for view in catalog.views(reading: table.name) where !columns.isEmpty && !droppedNames.contains(folded(view.name)) {
            let definition = viewBinder.definition(of: view)
            guard let name = columns.first(where: { definition?.exposesAlias(of: $0, in: table.name) == true }) else { continue }
            throw PostgresError.unsupported(
                "a new column \(name) in the whole rows that view \(view.name) selects",
                hint: "Drop the view, and create it again afterwards.")
        }
        for view in catalog.views(reading: table.name) where !ViewDefinition(of: view).isBound && !droppedNames.contains(folded(view.name))
        {
            guard let definition = viewBinder.definition(of: view) else { continue }
            guard definition.isBound else {
                throw PostgresError.unsupported(
                    "changing the columns that view \(view.name) selects by position",
                    hint: "Drop the view, and create it again afterwards.")
            }
            alter(view.declared, definition.annotations.map { "SET ANNOTATION \(quotedText($0.key)) \(quotedText($0.value))" })
        }
    }

    mutating func dropViews(groupingBy key: CatalogConstraint, of table: CatalogTable, cascades: Bool) throws {
        let views = catalog.views(reading: table.name).filter {
            viewBinder.definition(of: $0)?.groupedTables.containsBytewise(table.name) == true
        }
        try dropDependents(views + dependentViews(of: views), of: "constraint \(key.name) on table \(table.name)", cascades: cascades)
    }

    /// Drops the views and defaults that name a relation in a constant.
    /// - Parameter isDropped: whether the statement drops that view or column anyway.
    mutating func dropDependents(
        naming oid: UInt32, of object: String, cascades: Bool, isDropped: (CatalogTable, CatalogColumn?) -> Bool = { _, _ in false }
    ) throws {
        let views = views(naming: oid)
        try dropDependents((views + dependentViews(of: views)).filter { !isDropped($0, nil) }, of: object, cascades: cascades)
        for (table, column) in defaults(naming: oid) where !isDropped(table, column) {
            guard cascades else { throw dependency(of: object, "the default of column \(column.name) of table \(table.name)") }
            alter(table.declared, column: column.name, DefaultDraft.actions(nil))
        }
    }

    /// The sequence of a serial column outlives the column's default, as an object of its own with the same counter.
    mutating func detach(_ sequence: CatalogSequence, from column: CatalogColumn, of table: CatalogTable) {
        let annotations: [(AnnotationKey, String)] = [
            (.type, sequence.width.type.sqlName), (.start, String(sequence.start)), (.increment, String(sequence.increment)),
            (.owner, AnnotationKey.encode([table.declared.id, column.declared.id])), (.inheritedCounter, sequence.key),
        ]
        createObject(.sequence, sequence.name, annotations: annotations.map { $0.clause($1) }.joined())
    }

    mutating func dropSequences(ownedBy column: CatalogColumn, of table: CatalogTable, cascades: Bool) throws {
        for sequence in catalog.sequences where sequence.owner?.table === table.name && sequence.owner?.column === column.name {
            try dropDependents(naming: sequence.oid, of: "column \(column.name) of table \(table.name)", cascades: cascades) {
                $0.name === table.name && $1?.name === column.name
            }
            if sequence.storedTable !== table.name {
                plan.run("DROP TABLE " + quoted(sequence.storedTable))
            } else if column.sequence == nil, sequence.identity.isEmpty {
                // An earlier action of the statement has detached it.
                plan.run("DROP TABLE " + quoted(CatalogTable.Kind.sequence.prefix + sequence.name))
            }
        }
    }
}
