import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSchema

/// The relations and the object names that one session sees.
package final class CatalogScope: RelationScope, Sendable {
    package let catalog: SchemaCatalog
    package let session: CatalogSession

    package init(_ catalog: SchemaCatalog, _ session: CatalogSession) { (self.catalog, self.session) = (catalog, session) }

    /// Makes this the scope of the catalogue's functions and relations in statements that run with the context.
    package func install(in context: FunctionContext) { (context.catalog, context.objectNames) = (self, self) }

    static func of(_ context: FunctionContext) throws -> CatalogScope {
        guard let scope = context.catalog as? CatalogScope else { throw PostgresError("XX000", "the statement has no catalogue") }
        return scope
    }

    package var library: FunctionLibrary { session.library ?? .withCatalog }

    package func relation(schema: String?, name: String) throws -> Relation? {
        guard let oid = relationOID(schema: schema, name: name) else {
            guard SystemRelation.isAbsent(name, schema: schema ?? "pg_catalog") else { return nil }
            throw PostgresError.unsupported("the system relation \(name)")
        }
        if let system = SystemRelation.byOID[oid] { return Self.relation(system) }
        switch catalog.objects[oid] {
        case .table(let table) where table.kind != .composite: return relation(table)
        case .sequence(let sequence): return Self.relation(sequence)
        case .table: throw PostgresError("42809", "\"\(name)\" is a composite type")
        default: throw PostgresError("42809", "\"\(name)\" is an index")
        }
    }

    func relationOID(schema: String?, name: String) -> UInt32? {
        for schema in schema.map({ [$0] }) ?? session.schemas(includingImplicit: true) {
            if schema == "public", let oid = catalog.relationOID(named: name) { return oid }
            if let system = SystemRelation.byName[name], system.schema == schema { return system.oid }
        }
        return nil
    }

    /// The schema and the name of a row of `pg_class`.
    func relationName(_ oid: UInt32) -> (schema: String, name: String)? {
        switch catalog.objects[oid] {
        case .table(let table): ("public", table.name)
        case .index(let index, _): ("public", index.name)
        case .sequence(let sequence): ("public", sequence.name)
        default: SystemRelation.byOID[oid].map { ($0.schema, $0.name) }
        }
    }

    /// pg_dump and the scripts that it writes clear the search path. They need definitions that PostgreSQL accepts.
    package var isDumping: Bool { session.searchPath.allSatisfy(\.isEmpty) }

    /// A scope that prints definitions as they are, even if the session looks like that of a dump.
    var withoutPlaceholders: CatalogScope { isDumping ? searching(["public"]) : self }

    func isOnPath(_ schema: String) -> Bool { schema == "pg_catalog" || session.searchPath.contains(schema) }

    /// The name as SQL text, with its schema if the search path would not find it.
    func qualified(_ name: String, in schema: String = "public") -> String {
        (isOnPath(schema) ? "" : schema + ".") + PostgresIdentifier.quoted(name)
    }

    func relation(_ table: CatalogTable) -> Relation {
        if table.kind == .view {
            let columns = table.columns.map { RelationColumn(name: $0.name, number: $0.number, type: $0.type) }
            return Relation(
                oid: table.oid, schema: "public", name: table.name, source: .view(ViewDefinition(of: table).query(in: catalog)),
                columns: columns)
        }
        var relation = Relation(oid: table.oid, schema: "public", name: table.name, source: .table, columns: table.columns.map(Self.column))
        relation.writeRefusal = { table.writeRefusal }
        for place in relation.columns.indices {
            relation.columns[place].readRefusal = table.readRefusal(of: table.columns[place].declared)
        }
        for index in table.indexes where index.isUnique {
            guard index.predicate == nil, index.terms.allSatisfy({ $0.column > 0 }) else {
                relation.inferIndexes = { try IndexInference(scope: .of($1), context: $1, table: table).indexes(selectedBy: $0) }
                continue
            }
            let (names, isPhysical) = (table.names(of: index.terms.map(\.column)), index.isPrimary && !table.declared.hasHiddenKey)
            relation.keys.append(Relation.Key(name: index.name, columns: names, isPrimary: index.isPrimary, isPhysical: isPhysical))
        }
        table.describeIndexes(in: &relation)
        if let key = table.primaryKey, key.isTableKey, table.declared.keyConflictAction == nil, session.mayRead(table.name) {
            let columns = table.names(of: key.columns)
            relation.duplicateKeyError = { [name = table.name, constraint = key.name] values, context in
                let text = try? Self.of(context).describe(key: columns, values, of: name, constraint: constraint, context)
                return .duplicateKey(text, table: name, constraint: constraint)
            }
        }
        relation.referencingTables = catalog.children(of: table).map(\.name)
        return relation
    }

    static func column(_ column: CatalogColumn) -> RelationColumn {
        var result = RelationColumn(name: column.name, number: column.number, stored: column.stored)
        result.isNotNull = column.isNotNull
        result.isAlwaysIdentity = column.identity == "a"
        result.isGenerated = column.declared.generated != nil
        result.hasCollation = column.declared.collation.map { $0.lowercased() != "binary" } ?? false
        if let sequence = column.sequence {
            result.defaultValue = .postgres("pg_catalog.nextval('\(sequence.oid)'::pg_catalog.regclass)")
        } else if let text = column.recordedDefault {
            result.defaultValue = .postgres(text)
        } else {
            result.defaultValue = column.declared.defaultSQL.map { .sqlite($0) }
        }
        return result
    }

    /// A table that the agent maintains in SQLite. It is in `pg_catalog`, so that dumps and migration tools leave it alone.
    private static func relation(ofAgent system: SystemRelation) -> Relation {
        var columns = system.columns.enumerated().map {
            RelationColumn(name: $1.name, number: $0 + 1, stored: StoredType(declared: "", annotated: $1.type))
        }
        // SQLite compares the name of a service without case.
        for place in columns.indices { columns[place].hasCollation = columns[place].name == "name" }
        return Relation(oid: system.oid, schema: system.schema, name: system.name, source: .table, columns: columns)
    }

    private static func relation(_ system: SystemRelation) -> Relation {
        if system.name.hasPrefix("__patina_") { return relation(ofAgent: system) }
        var columns = system.columns.enumerated().map { RelationColumn(name: $1.name, number: $0 + 1, type: $1.type) }
        if !system.isView {
            columns += [RelationColumn(name: "tableoid", number: -6, type: .oid), RelationColumn(name: "xmin", number: -2, type: .xid)]
        }
        let source = Relation.Source.rows { context in
            let scope = try of(context)
            return try scope.catalog.systemRows.rows(of: system, scope.session, context) {
                let rows = CatalogRowSource(scope: scope, context: context).rows(of: system)
                return system.isView ? rows : rows.map { $0 + [system.oid.cell, .integer(1)] }
            }
        }
        return Relation(oid: system.oid, schema: system.schema, name: system.name, source: source, columns: columns)
    }

    private static func relation(_ sequence: CatalogSequence) -> Relation {
        let source = Relation.Source.rows { context in
            let last = try of(context).session.sequences?.last(sequence)
            return [[.integer(last ?? sequence.start), .integer(0), .boolean(last != nil)]]
        }
        return Relation(oid: sequence.oid, schema: "public", name: sequence.name, source: source, columns: sequenceColumns)
    }

    static let sequenceColumns = [
        RelationColumn(name: "last_value", number: 1, type: .int8), RelationColumn(name: "log_cnt", number: 2, type: .int8),
        RelationColumn(name: "is_called", number: 3, type: .bool),
    ]
}
