import PatinaCore

/// Creates the missing spelling indexes (`Sources/PostgresSQL/indexes.md`), and drops those that no table needs.
///
/// The shared schema maintains them like its other physical indexes. This serves schema files, and databases of other releases.
struct SpellingIndexRepair {
    private let replica: ReplicaState
    private var statements: [String] = []

    init(_ replica: ReplicaState) throws(StoreError) {
        self.replica = replica
        let objects = try StoredObject.byTable(replica.connection)
        var creations: [String] = []
        for table in replica.catalog.tables {
            let own = objects[folded(table.name)] ?? []
            let declared = if let known = table.declaration { known } else { try describe(table.name, own) }
            let wanted = declared.map { declared in
                declared.spellingIndexes.map { PhysicalSchemaText.createIndex($0, of: declared, name: $0.name, tableName: table.name) }
            }
            let present = own.filter { $0.type == "index" && $0.name.hasPrefix(CanonicalSpelling.indexPrefix) }
            for index in present where wanted?.containsBytewise(index.sql ?? "") != true {
                statements.append("DROP INDEX \(quoted(index.name))")
            }
            creations += (wanted ?? []).filter { sql in !present.contains { $0.sql === sql } }
        }
        statements += creations
    }

    /// Nil for a table that cannot need such an index, which saves parsing most definitions.
    private func describe(_ table: String, _ objects: [StoredObject]) throws(StoreError) -> DeclaredTable? {
        let texts = objects.filter { $0.type != "trigger" && !$0.name.containsBytes(of: Table.reservedInfix) }.compactMap(\.sql)
        guard !texts.isEmpty else { return nil }
        var isCandidate = texts.map(folded).contains { $0.containsBytes(of: "lower") || $0.containsBytes(of: "upper") }
        let types = try replica.connection.prepareUncached("SELECT type FROM pragma_table_xinfo(\(quotedText(table)), 'main')")
        while try types.step() { if CanonicalSpelling(declaredType: types.text(0)) != nil { isCandidate = true } }
        return isCandidate ? DeclaredSchema(describing: texts).tables.first : nil
    }

    /// Runs inside the open transaction.
    func run() throws(StoreError) {
        guard !statements.isEmpty else { return }
        for sql in statements { try replica.connection.execute(sql) }
        try replica.reloadCatalog()
    }

    /// Runs in a transaction of its own, and returns messages for the operator. Results do not depend on these indexes, so a full disk
    /// or another program's change to a table does not keep the store from opening.
    func run(_ owner: some TransactionOwner) throws(StoreError) -> [String] {
        guard !statements.isEmpty else { return [] }
        do throws(StoreError) {
            try owner.write(changesMemory: true) { () throws(StoreError) in try run() }
            return []
        } catch {
            guard error.isOutOfSpace || error.isRefusedValue else { throw error }
            return ["queries on the PostgreSQL port may be slow until the next start, because an internal index is missing: \(error)"]
        }
    }
}
