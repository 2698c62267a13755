import PatinaCore
import PatinaHost
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema
import Synchronization

/// The tables that one client may see, with their OIDs. It is immutable, so sessions with the same rights can share it.
package final class SchemaCatalog: Sendable {
    /// What an OID stands for.
    enum Object {
        case table(CatalogTable)
        case index(CatalogIndex, CatalogTable)
        case sequence(CatalogSequence)
        case constraint(CatalogConstraint, CatalogTable)
        case columnDefault(CatalogColumn, CatalogTable)
        case type(CatalogTable, isArray: Bool)
    }

    /// Includes views, sequences and types.
    let tables: [CatalogTable]
    let sequences: [CatalogSequence]
    let objects: [UInt32: Object]
    /// The enumerations and their array types, by the names that columns record: `public.mood` and `public.mood[]`.
    let enumerations: BytewiseDictionary<PostgresType>
    let extensions: [CatalogExtension]
    /// The OIDs of the rows of `pg_class`, by folded name.
    private let relations: BytewiseDictionary<[(name: String, oid: UInt32)]>
    private let tablesByID: BytewiseDictionary<CatalogTable>
    private let children: BytewiseDictionary<[CatalogTable]>
    /// The allocator's generation at which no sequence needed a probe.
    private let probedGeneration = Atomic(-1)
    let systemRows = SystemRowCache()

    /// - Parameters:
    ///   - whole: the schema with the tables that the client may not see. It may use the enumerations of its columns regardless.
    ///   - other: any catalogue. Its tables are reused where they would be the same, which saves time and does not change the result.
    package init(_ schema: DeclaredSchema, partOf whole: DeclaredSchema? = nil, reusing other: SchemaCatalog? = nil) {
        let declared =
            schema.visibleTables.filter { !CatalogExtension.isStored(as: $0) }
            + (whole.map { Self.enumerations(of: $0, missingFrom: schema) } ?? [])
        var oids = CatalogOID()
        // OIDs are assigned in the order of the ids, so that every node resolves a collision in the same way.
        let sorted = declared.sorted { Bytewise($0.id) < Bytewise($1.id) }
        var ordered = sorted.filter(Self.isEnumeration).map { CatalogTable($0, enumerations: [:], oids: &oids) }
        let enumerations = BytewiseDictionary(ordered.flatMap(Self.types).map { ("public." + $0.sqlName, $0) })
        ordered += sorted.filter { !Self.isEnumeration($0) }.map { table in
            if let known = other?.tablesByID[table.id], known.declared == table, let own = known.reusableOIDs, oids.take(own) {
                return known
            }
            return CatalogTable(table, enumerations: enumerations, oids: &oids)
        }
        (self.enumerations, extensions) = (enumerations, CatalogExtension.installed(in: schema, &oids))
        let tablesByID = BytewiseDictionary(ordered.map { ($0.declared.id, $0) })
        let tables = declared.compactMap { tablesByID[$0.id] }
        var sequences: [CatalogSequence] = []
        var objects = [UInt32: Object](minimumCapacity: other?.objects.count ?? 0)
        var relations: BytewiseDictionary<[(name: String, oid: UInt32)]> = [:]
        var children: BytewiseDictionary<[CatalogTable]> = [:]
        func add(_ object: Object, _ name: String, _ oid: UInt32) {
            objects[oid] = object
            relations[folded(name), default: []].append((name, oid))
        }
        for table in tables {
            if table.kind == .sequence {
                sequences.append(Self.sequence(storedAs: table, tablesByID))
                continue
            }
            if table.kind != .enumeration { add(.table(table), table.name, table.oid) }
            objects[table.typeOID] = .type(table, isArray: false)
            objects[table.arrayTypeOID] = .type(table, isArray: true)
            sequences += table.columns.compactMap(\.sequence)
            for column in table.columns where column.defaultOID != 0 { objects[column.defaultOID] = .columnDefault(column, table) }
        }
        for table in tables {
            for index in table.indexes { add(.index(index, table), index.name, index.oid) }
            for constraint in table.constraints {
                objects[constraint.oid] = .constraint(constraint, table)
                guard let parent = constraint.foreignKey?.parentTable, children[parent]?.last !== table else { continue }
                children[parent, default: []].append(table)
            }
        }
        for sequence in sequences { add(.sequence(sequence), sequence.name, sequence.oid) }
        (self.tables, self.sequences, self.objects, self.relations) = (tables, sequences, objects, relations)
        (self.tablesByID, self.children) = (tablesByID, children)
    }

    private static func isEnumeration(_ table: DeclaredTable) -> Bool { table.annotations[.kind] == CatalogTable.Kind.enumeration.rawValue }

    private static func types(of table: CatalogTable) -> [PostgresType] {
        let labels = table.declared.annotations.names(.list).map { Array($0.utf8) }
        let type = PostgresEnumeration(name: table.name, oid: table.typeOID, arrayOID: table.arrayTypeOID, labels: labels).type
        return [type, type.array].compactMap { $0 }
    }

    private static func enumerations(of whole: DeclaredSchema, missingFrom schema: DeclaredSchema) -> [DeclaredTable] {
        let recorded = schema.visibleTables.flatMap(\.columns).compactMap { $0.annotations[.type] }.filter { $0.hasPrefix("public.") }
        let names = BytewiseSet(
            recorded.map { CatalogTable.Kind.enumeration.prefix + (SQLToken.all(in: $0).compactMap(\.name).last ?? "") })
        return whole.visibleTables.filter { isEnumeration($0) && names.contains($0.name) && schema.table(named: $0.name) == nil }
    }

    func enumeration(named name: String) -> PostgresType? { enumerations["public." + PostgresIdentifier.quoted(name)] }

    private static func sequence(storedAs table: CatalogTable, _ tables: BytewiseDictionary<CatalogTable>) -> CatalogSequence {
        let annotations = table.declared.annotations
        let width = annotations[.type].flatMap { PostgresType(sqlName: $0) }.flatMap { IdentityWidth($0) } ?? .big
        var sequence = CatalogTable.sequence(
            annotations, oid: table.oid, name: table.name, ids: [table.declared.id], width: width, table: table.declared.name)
        let ids = annotations.names(.owner)
        if ids.count == 2, let owner = tables[ids[0]], let column = owner.column(id: ids[1]) {
            sequence.owner = .init(tableOID: owner.oid, table: owner.name, column: column.name, columnNumber: column.number)
        }
        if let key = annotations[.inheritedCounter], key.utf8.count == sequence.key.utf8.count, key.allSatisfy(\.isHexDigit) {
            sequence.key = key
        }
        sequence.comment = table.comment
        return sequence
    }

    /// The OID of a table, a view, an index or a sequence. A table that was declared in SQLite's dialect is found in any case.
    func relationOID(named name: String) -> UInt32? {
        let candidates = relations[folded(name)] ?? []
        if let exact = candidates.first(where: { $0.name === name }) { return exact.oid }
        return candidates.first { table(oid: $0.oid)?.columns.contains { $0.declared.annotations[.type] == nil } ?? false }?.oid
    }

    /// Whether a relation has this name in any case, in which case SQLite would refuse another one.
    func isTaken(_ name: String) -> Bool { relations[folded(name)] != nil }

    func table(oid: UInt32) -> CatalogTable? { if case .table(let table) = objects[oid] { table } else { nil } }
    func table(id: String) -> CatalogTable? { tablesByID[id] }
    func table(named name: String) -> CatalogTable? { relationOID(named: name).flatMap(table(oid:)) }
    func type(named name: String) -> CatalogTable? { tables.first { $0.kind != .sequence && $0.name === name } }

    /// The tables with a foreign key to this one.
    func children(of table: CatalogTable) -> [CatalogTable] { children[table.declared.id] ?? [] }

    /// The views that read this table or view.
    func views(reading name: String) -> [CatalogTable] {
        tables.filter { $0.kind == .view && $0.declared.annotations.names(.list).containsBytewise(name) }
    }

    /// The OIDs of the relations that a column's default names in `regclass` constants.
    func relations(inDefaultOf column: CatalogColumn) -> [UInt32] {
        guard let text = column.recordedDefault, text.containsBytes(of: "::regclass") else { return [] }
        return ((try? ParseTree.expression(text))?.subtree ?? []).compactMap { node in
            guard node.node("typeName")?.strings("names").last == "regclass", let name = node.node("arg")?.stringValue else { return nil }
            return (try? PostgresName.parts(of: name))?.last.flatMap(relationOID(named:))
        }
    }

    /// The table and the key that a foreign key refers to, or nil if the client may not see that table.
    func parent(of key: DeclaredForeignKey) -> (table: CatalogTable, columns: [Int], index: CatalogIndex?)? {
        guard let table = tablesByID[key.parentTable] else { return nil }
        let columns = key.parentColumns.compactMap { table.column(id: $0)?.number }
        return (
            table, columns,
            table.indexes.first { $0.isUnique && $0.predicate == nil && $0.terms.map(\.column).sorted() == columns.sorted() }
        )
    }

    /// Leaves out foreign keys to tables that the client may not see.
    func constraints(of table: CatalogTable) -> [CatalogConstraint] {
        table.constraints.filter { $0.foreignKey.map { tablesByID[$0.parentTable] != nil } ?? true }
    }

    func probes(from allocator: IdentityAllocator) -> [IdentityProbe] {
        guard !sequences.isEmpty else { return [] }
        let generation = allocator.generation
        guard probedGeneration.load(ordering: .relaxed) != generation else { return [] }
        let probes = allocator.probes(for: sequences)
        if probes.isEmpty { probedGeneration.store(generation, ordering: .relaxed) }
        return probes
    }
}

extension IdentityAllocator {
    /// Whether a statement that may call `nextval` must wait.
    package func delays(statementsOf catalog: SchemaCatalog) -> Bool { !isUsable.load(ordering: .acquiring) && !catalog.sequences.isEmpty }
}
