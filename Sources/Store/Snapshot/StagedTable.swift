import PatinaCore

/// A hidden staging table that receives a snapshot's rows and clocks during the transfer, and finally hands its pages to the replicated
/// table (`Sources/Store/storage-format.md`).
///
/// It stores rows exactly as that table does, but has none of its indexes, because random keys would dirty index pages in every commit. It
/// is registered for clean-up from the start, so any release removes what a crash or a backup leaves of it.
struct StagedTable {
    /// The replicated table's description, under the staging table's name.
    let description: TableDescription
    /// The replicated table's name and definition when staging began.
    private let original: (name: String, sql: String)
    /// The number of transactions that have written to it. The database counts them too, to detect a restored backup that has fewer.
    private var steps: Int64 = 0

    /// The error for a table whose definition allows no staging table. Its rows are spooled instead.
    static let impossible = StoreError.snapshotRefused("no staging table can store rows in the same way")

    /// Creates the staging table inside the open transaction.
    init(named name: String, for table: Table, _ connection: Connection) throws(StoreError) {
        original = (table.name, try Self.make(name, like: table.name, connection).sql)
        _ = try Self.make(Table.clockTable(of: name), like: table.clockTable, connection)
        description = TableDescription(
            id: table.id, name: name, keying: table.keying, keyColumns: table.keyColumns, columns: table.columns,
            recordNumbers: table.recordNumbers ?? table.columnOrder, recordColumns: table.columnsByRecordNumber.count,
            rowidName: table.rowidName, isKeyBehindVirtual: table.description.isKeyBehindVirtual)
    }

    /// Returns the shape of the model.
    private static func make(_ name: String, like model: String, _ connection: Connection) throws(StoreError) -> TableShape {
        guard let shape = try connection.shape(of: model) else { throw .snapshotRefused("table \(model) is gone") }
        var editor = TableEditor(Array(shape.sql.utf8))
        editor.replace(editor.syntax.nameRange, by: quoted(name))
        let needless: [TableSyntax.Clause.Kind] = [.unique, .check] + (shape.keying == .rowid ? [.primaryKey] : [])
        for (place, definition) in editor.syntax.definitions.enumerated() {
            for (number, clause) in definition.clauses.enumerated() where needless.contains(clause.kind) {
                editor.remove(clause: number, ofDefinition: place)
            }
        }
        guard let creation = try? connection.prepareUncached(String(decoding: editor.result(), as: UTF8.self)) else { throw impossible }
        try creation.run()
        guard try connection.shape(of: name)?.storesRows(as: shape) == true,
            try keyOrder(of: name, connection) === keyOrder(of: model, connection)
        else { throw impossible }
        // VACUUM would renumber the rows of a table without any index.
        if shape.keying == .rowid {
            try connection.execute(
                "CREATE INDEX \(quoted(name + "_none")) ON \(quoted(name)) (\(quoted(shape.keyColumns[0].name))) WHERE 0")
        }
        try connection.makeGuards(name)
        try SchemaBookkeeping.addCleanup(connection, kind: .emptyTable, name: name)
        return shape
    }

    /// The stored columns of a WITHOUT ROWID table, with their sort order. It is empty for other tables.
    private static func keyOrder(of table: String, _ connection: Connection) throws(StoreError) -> [String] {
        try texts("SELECT cid || ' ' || coll || ' ' || \"desc\" FROM pragma_index_xinfo(?1) ORDER BY seqno", table, connection)
    }

    private static func texts(_ sql: String, _ parameter: String, _ connection: Connection) throws(StoreError) -> [String] {
        let statement = try connection.prepareUncached(sql)
        try statement.bind(1, text: parameter)
        var texts: [String] = []
        while try statement.step() { texts.append(statement.text(0)) }
        return texts
    }

    /// Throws when the staged rows and clocks no longer fit the replicated table. Changed indexes do not matter.
    func checkFit(_ catalog: Catalog, _ connection: Connection) throws(StoreError) {
        let definition = "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?1"
        guard catalog.table(withID: description.id)?.columnsByRecordNumber == description.columnsByRecordNumber,
            try Self.texts(definition, original.name, connection) === [original.sql]
        else { throw .snapshotRefused("table \(original.name) was altered during the snapshot transfer") }
        guard try Self.texts("SELECT cursor FROM __patina_cleanup WHERE name = ?1", description.name, connection) == ["\(steps)"] else {
            throw .snapshotRefused("the database was rolled back during the snapshot transfer")
        }
    }

    /// Counts a write to the staging table. Each transaction that writes to it must call this.
    mutating func countStep(_ connection: Connection) throws(StoreError) {
        steps += 1
        try connection.execute("UPDATE __patina_cleanup SET cursor = \(steps) WHERE name = \(quotedText(description.name))")
    }

    // MARK: Swapping the tables

    /// The row tables and the clock tables.
    private var pairs: [(staged: String, replicated: String)] {
        [(description.name, original.name), (Table.clockTable(of: description.name), Table.clockTable(of: original.name))]
    }

    /// Swaps the root pages with those of the replicated tables, which must be empty, and rebuilds their indexes. It runs inside the open
    /// transaction, and the catalog must be reloaded afterwards.
    ///
    /// Renaming would lose the original definitions, with their indexes and triggers.
    static func handOver(_ tables: [StagedTable], _ connection: Connection) throws(StoreError) {
        let pairs = tables.flatMap(\.pairs)
        try connection.editSchema { () throws(StoreError) in
            for pair in pairs { try exchangeRoots(pair.staged, pair.replicated, connection) }
        }
        for pair in pairs {
            let (staged, replicated) = (quotedText(pair.staged), quotedText(pair.replicated))
            // AUTOINCREMENT continues from the greater of the two counters.
            let counter = "SELECT seq FROM sqlite_sequence WHERE name ="
            try connection.execute("DELETE FROM sqlite_sequence WHERE name = \(replicated) AND seq < (\(counter) \(staged))")
            try connection.execute(
                "UPDATE sqlite_sequence SET name = \(replicated) WHERE name = \(staged) AND NOT EXISTS (\(counter) \(replicated))")
            try connection.execute("DROP TABLE \(quoted(pair.staged))")
            try connection.execute("DELETE FROM __patina_cleanup WHERE name = \(staged)")
            // Indexes are rebuilt one by one, because REINDEX of a WITHOUT ROWID table would also sort its rows. A duplicate key fails
            // here.
            let indexes = "SELECT name FROM sqlite_schema WHERE type = 'index' AND tbl_name = ?1 COLLATE NOCASE ORDER BY name"
            for index in try texts(indexes, pair.replicated, connection) { try connection.execute("REINDEX main.\(quoted(index))") }
        }
    }

    private static func exchangeRoots(_ one: String, _ other: String, _ connection: Connection) throws(StoreError) {
        let both = "WHERE type = 'table' AND name COLLATE NOCASE IN (\(quotedText(one)), \(quotedText(other)))"
        guard try connection.integer("SELECT count(*) FROM sqlite_schema \(both)") == 2 else {
            throw .snapshotRefused("another program has dropped the snapshot's staging tables")
        }
        let sum = try connection.integer("SELECT sum(rootpage) FROM sqlite_schema \(both)")
        try connection.execute("UPDATE sqlite_schema SET rootpage = \(sum) - rootpage \(both)")
    }
}

extension TableShape {
    /// True for the same columns and the same key. A key that is only an index on a rowid table is ignored.
    fileprivate func storesRows(as other: TableShape) -> Bool {
        isWithoutRowid == other.isWithoutRowid && isStrict == other.isStrict
            && columns.elementsEqual(other.columns) {
                $0.name === $1.name && $0.type === $1.type && $0.kind == $1.kind
                    && $0.keyPosition == (other.keying == .rowid ? 0 : $1.keyPosition)
            }
    }
}
