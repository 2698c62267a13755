import PatinaCore

/// The replicated tables of a database, as one connection uses them. It is reloaded whenever the schema changes.
final class Catalog {
    /// The schema has triggers other than Patina's own; nil until it is needed.
    var hasUserTriggers: Bool?
    /// The places of `SharedSchemaOptions.versionTables`; nil until they are needed.
    var versionTables: [Int]?
    /// The replicated tables, in ascending order of name.
    let tables: [Table]
    private let indexes: NameIndex
    private let wireIndexes: NameIndex
    private let indexesByID: [Int64: Int]
    /// How key lists identify the rows of each table, including dropped tables.
    let keyings: [Int64: Keying]
    /// By id, the tables that another program has renamed. Their clocks are maintained until a schema file restores their names.
    private(set) var renamed: [Int64: Table] = [:]
    /// The tables that another program has renamed or dropped, until a schema file restores them. Versions that list their rows cannot be
    /// served.
    private(set) var lost: Set<Int64> = []
    /// The dropped tables and columns. Incoming changes to them are discarded.
    var dropped: Set<DroppedName>
    /// Those of them that the shared schema has removed. No node needs their cells again, so versions without those are not thin.
    private(set) var removed: Set<DroppedName> = []
    /// The totals of held values and rows.
    var held = HeldTotals()
    var mayHaveHeldRows = false
    /// The latest write wins in at least one table.
    @exclusivity(unchecked) var hasStampedTables = false
    /// False as long as there never was a tombstone with a `HashedKey`.
    var mayHaveHashedKeys = false
    /// A merge has received such a tombstone, and the background search for its row is not scheduled yet.
    var isSearchDue = false
    var heldLimit = HeldTotals.limit
    /// SQLite's own counter of schema changes, at the time of loading.
    var schemaVersion: Int64
    /// The database has the table of `PauseSwitches`.
    let hasPauses: Bool
    /// The database follows the shared schema.
    @exclusivity(unchecked) private(set) var isShared = false

    /// Builds the catalog from a `StoreTemplate`'s descriptions, without examining the tables.
    convenience init(
        _ descriptions: [TableDescription], keyings: [Int64: Keying], schemaVersion: Int64, _ connection: Connection, isEmpty: Bool
    ) throws(StoreError) {
        var tables: [Table] = []
        for description in descriptions {
            let hasTombstones = try isEmpty ? false : Self.hasTombstones(description.name, connection)
            tables.append(Table(description, mayHaveTombstones: hasTombstones, connection: connection))
        }
        self.init(
            tables: tables, keyings: keyings, dropped: try isEmpty ? [] : SchemaBookkeeping.readDropped(connection),
            schemaVersion: schemaVersion)
        if !isEmpty { try readHeld(connection) }
    }

    private init(tables: [Table], keyings: [Int64: Keying], dropped: Set<DroppedName>, schemaVersion: Int64) {
        self.tables = tables
        self.keyings = keyings
        self.dropped = dropped
        self.schemaVersion = schemaVersion
        var ids: [Int64: Int] = [:]
        for (index, table) in tables.enumerated() { (ids[table.id], table.place) = (index, index) }
        indexes = NameIndex(tables.map(\.name))
        wireIndexes = tables.contains { $0.declaration != nil } ? NameIndex(tables.map(\.wireID)) : indexes
        indexesByID = ids
        hasPauses = tables.contains { $0.name == PauseSwitches.table }
    }

    /// Names compare without regard to ASCII case, as in SQLite.
    func index(of name: String) -> Int? { indexes[name] }
    func table(named name: String) -> Table? { indexes[name].map { tables[$0] } }
    /// Looks a table up by what peers call it.
    func index(onWire id: String) -> Int? { wireIndexes[id] }
    func table(onWire id: String) -> Table? { wireIndexes[id].map { tables[$0] } }
    func index(ofID id: Int64) -> Int? { indexesByID[id] }
    func table(withID id: Int64) -> Table? { indexesByID[id].map { tables[$0] } }

    /// The table in which exactly this declaration is in force.
    func table(matching declared: TableDeclaration) -> Table? {
        table(onWire: declared.table.id).flatMap { $0.matches(declared) ? $0 : nil }
    }

    /// True when there is such a table or column.
    func has(_ name: DroppedName) -> Bool {
        guard let table = table(onWire: name.table) else { return false }
        return name.column.isEmpty || table.wireColumnNumbers[name.column] != nil
    }

    /// The tables to which a setting for this name applies. A renamed table keeps the settings that it had. One that release 0.5.0 renamed
    /// keeps those of its first name, unless another table has taken that name. A hidden table keeps those of its last name.
    func tables(configuredAs name: String) -> [Table] {
        let current = table(named: name)
        guard isShared else { return current.map { [$0] } ?? [] }
        let name = folded(name)
        return tables.filter { table in
            guard table !== current, let declared = table.declaration else { return table === current }
            let firstName = declared.id.utf8.prefix { $0 != UInt8(ascii: "@") && $0 != UInt8(ascii: "#") }
            return folded(declared.name) === name || declared.wasConfigured(as: name)
                || current == nil && firstName.elementsEqual(name.utf8)
        }
    }

    func keying(ofID id: Int64) -> Keying? { keyings[id] }

    /// - Parameters:
    ///   - previous: an earlier catalog. Its descriptions are reused where their sources are the same, which does not change the result.
    ///   - changed: the ids of its only tables that were changed, if the caller knows them. The others are not examined.
    static func load(from connection: Connection, after previous: Catalog? = nil, changed: Set<Int64>? = nil) throws(StoreError) -> Catalog
    {
        let version = try connection.integer("PRAGMA schema_version")
        let statement = try connection.prepareUncached("SELECT id, name, keying FROM __patina_tables ORDER BY name, id")
        var known: [(id: Int64, name: String)] = []
        var keyings: [Int64: Keying] = [:]
        while try statement.step() {
            if !statement.isNull(1) { known.append((statement.integer(0), statement.text(1))) }
            guard let keying = Keying(rawValue: Int(statement.integer(2))) else {
                throw .corrupt(message: "\(connection.name): table \(statement.integer(0)) has an unknown kind of key")
            }
            keyings[statement.integer(0)] = keying
        }
        var (tables, renamed): ([Table], [Int64: Table]) = ([], [:])
        var lost: Set<Int64> = []
        func unchanged(_ id: Int64) -> Table? { changed?.contains(id) == false ? previous?.table(withID: id) : nil }
        // Listing all tables takes longer than the rest of a reload after a change to one.
        let examined = known.filter { unchanged($0.id) == nil }
        let listing = examined.isEmpty ? nil : try SchemaListing(connection, only: examined.count > 1 ? nil : examined[0].name)
        let (declarations, defaults) = (try DeclarationTable.read(connection, of: examined.map(\.id)), DefaultValues())
        for (id, name) in known {
            if let table = unchanged(id) {
                tables.append(Table(like: table, mayHaveTombstones: table.mayHaveTombstones, connection: connection))
                continue
            }
            let definition = listing?.definition(of: name)
            let source = TableSource(
                name: definition?.name, sql: definition?.sql, declaration: declarations?[id],
                columns: try SchemaBookkeeping.readColumns(connection, table: id))
            if let table = previous?.table(withID: id), table.derived.source == source {
                tables.append(Table(like: table, mayHaveTombstones: try hasTombstones(name, connection), connection: connection))
                continue
            }
            // A table that another program dropped keeps its clock records, and counts as not yet created.
            guard let shape = try listing?.shape(of: name) else {
                lost.insert(id)
                if let present = try connection.presentName(of: name), var shape = try connection.shape(of: present) {
                    shape.name = name
                    let description = try describe(id, shape, source, connection, defaults)
                    renamed[id] = Table(description, mayHaveTombstones: true, connection: connection)
                }
                continue
            }
            let description = try describe(id, shape, source, connection, defaults)
            tables.append(Table(description, mayHaveTombstones: try hasTombstones(name, connection), connection: connection))
            // Outside a transaction, the table may have changed since its source was read.
            if connection.isInTransaction { tables.last?.derived.source = source }
        }
        let catalog = Catalog(
            tables: tables, keyings: keyings, dropped: try SchemaBookkeeping.readDropped(connection), schemaVersion: version)
        (catalog.renamed, catalog.lost, catalog.isShared) = (renamed, lost, declarations != nil)
        if catalog.isShared { catalog.removed = try SchemaBookkeeping.readDropped(connection, onlyRemoved: true) }
        try catalog.readHeld(connection)
        return catalog
    }

    private static func hasTombstones(_ table: String, _ connection: Connection) throws(StoreError) -> Bool {
        try connection.integer("SELECT EXISTS (SELECT 1 FROM \(quoted(Table.tombstoneTable(of: table))))") != 0
    }

    private static func describe(
        _ id: Int64, _ shape: TableShape, _ source: TableSource, _ connection: Connection, _ defaults: DefaultValues
    ) throws(StoreError) -> TableDescription {
        let declaration = try source.declaration.map { bytes throws(StoreError) in try DeclarationTable.decode(bytes, of: id, connection) }
        let storage = try HookNumbering(shape)
        let places = NameIndex(declaration?.columns.map(\.name) ?? [])
        func declared(_ column: ColumnShape) -> DeclaredColumn? { places[column.name].flatMap { declaration?.columns[$0] } }
        var keyColumns: [KeyColumn] = []
        for column in shape.keyColumns {
            keyColumns.append(
                KeyColumn(
                    name: column.name, wireID: declared(column)?.id ?? column.name, hook: storage.indexes(of: column),
                    affinity: shape.affinity(of: column)))
        }
        if keyColumns.isEmpty { keyColumns = [KeyColumn(name: shape.rowidName ?? "", wireID: "rowid", hook: .rowid, affinity: .integer)] }
        var columns: [Column] = []
        var recordNumbers: [Int] = []
        let registered = source.columns.map { $0.map(folded) }
        for column in shape.replicatedColumns {
            // A column that another program added is not replicated until a schema file declares it.
            let declared = declared(column)
            let wireID = declared?.id ?? column.name
            guard declared != nil || declaration == nil, let number = registered.bytewiseIndex(of: folded(wireID)) else { continue }
            recordNumbers.append(number)
            var standard = try defaults.value(of: column, in: shape)
            if let fill = declared.flatMap({ declaration?.shownFill(of: $0) }) {
                // The fill keeps the value that it had when the column was created, but the table stores it with the current affinity.
                standard.varies = standard.varies || !standard.value.isIdentical(to: fill)
                standard.value = try defaults.stored(fill, in: shape.affinity(of: column))
            }
            columns.append(
                Column(
                    name: column.name, wireID: wireID, hook: storage.indexes(of: column), affinity: shape.affinity(of: column),
                    defaultValue: standard.value == .null ? nil : standard.value, writesDefault: standard.varies,
                    shortRecordValue: try defaults.shortRecordValue(of: column, in: shape)))
        }
        return TableDescription(
            id: id, name: shape.name, keying: shape.keying, keyColumns: keyColumns, columns: columns, recordNumbers: recordNumbers,
            recordColumns: registered.count, rowidName: shape.rowidName ?? "", isKeyBehindVirtual: shape.isKeyBehindVirtual,
            declaration: declaration, generated: generatedColumns(of: shape))
    }

    private static func generatedColumns(of shape: TableShape) -> [[UInt8]] {
        let columns = shape.columns.filter { $0.kind != .ordinary }
        guard !columns.isEmpty else { return [] }
        let sql = Array(shape.sql.utf8)
        let syntax = TableSyntax(sql)
        return columns.map { column in
            let clause = syntax.definition(of: column.name)?.clauses.first { $0.kind == .generated }
            return Array("\(column.name) \(column.type) ".utf8) + sql[clause?.range ?? 0..<0]
        }
    }
}

extension Catalog {
    /// Finalizes the compiled statements, so that the connection can close.
    func dropStatements() {
        for table in tables { table.statements.drop() }
        // unordered: each lets go of its own
        for table in renamed.values { table.statements.drop() }
    }
}

extension Catalog: ReplicatedTables {
    func replicatedName(of name: String) -> String? { table(named: name)?.name }
    func isKnownAsDropped(table: String) -> Bool { dropped.contains(DroppedName(table: table)) }
}
