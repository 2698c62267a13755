import PatinaCore

/// Describes the schema that is in force, and how far it is from the declarations.
struct SchemaDescriber {
    let replica: ReplicaState

    private var catalog: Catalog { replica.catalog }

    /// The visible tables, including those that other programs have created, and the hash of the replicated ones.
    func inForce() throws(StoreError) -> (schema: DeclaredSchema, hash: UInt64) {
        let version = try replica.connection.integer("PRAGMA schema_version")
        if let known = replica.shared.inForce, known.revision == replica.schemaRevision, known.version == version {
            return (known.schema, known.hash)
        }
        let rows = try replica.connection.prepareUncached(
            """
            SELECT name, tbl_name, sql FROM sqlite_schema
            WHERE type IN ('table', 'index') AND instr(tbl_name, '\(Table.reservedInfix)') = 0 AND sql IS NOT NULL ORDER BY type DESC, name
            """)
        var texts: [String] = []
        while try rows.step() {
            guard catalog.table(named: rows.text(1))?.declaration == nil else { continue }
            let isInternal = [rows.text(0), rows.text(1)].contains { ReservedNames.reservedPart(of: $0) != nil || $0.hasPrefix("sqlite_") }
            if !isInternal { texts.append(rows.text(2)) }
        }
        var tables = catalog.tables.compactMap(\.declaration).filter { !$0.isHidden }
        let ids = BytewiseSet(texts.isEmpty ? [] : catalog.tables.compactMap(\.declaration?.id))
        for var table in DeclaredSchema(describing: texts).tables {
            // Another program may have reused the first name of a renamed table.
            if ids.contains(table.id) { table.id += "#local" }
            tables.append(table)
        }
        let schema = DeclaredSchema(tables: tables.sorted { $0.id.utf8.lexicographicallyPrecedes($1.id.utf8) })
        var sum = Fingerprint.zero
        for table in schema.tables where isHashed(table) {
            guard let stored = catalog.table(named: table.name) else { continue }
            sum += (stored.wireID === table.id ? stored.outlineHash : nil) ?? table.outlineHash
        }
        let hash = sum.low
        replica.shared.inForce = (replica.schemaRevision, version, schema, hash)
        return (schema, hash)
    }

    func inCreationOrder() throws(StoreError) -> DeclaredSchema {
        let rebuilds = PostponedRebuilds(replica: replica)
        // The gate keeps statements from the old definitions.
        let guarded = replica.shared.gaps.found.isEmpty ? [] : try rebuilds.all(includesEarlier: true).filter(\.affectsStatements)
        let postponed = BytewiseDictionary(try (guarded.filter { !$0.new.isHidden } + rebuilds.all()).map { ($0.new.id, $0.new) })
        let tables = try inForce().schema.tables
        let numbers = tables.map { catalog.table(named: $0.name)?.id ?? .max }
        return DeclaredSchema(
            tables: tables.indices.sorted { (numbers[$0], $0) < (numbers[$1], $1) }.map { place in
                var table = postponed[tables[place].id] ?? tables[place]
                if numbers[place] == .max { table.annotations.append(CanonicalSpelling.exemption) }
                return table
            })
    }

    private func isHashed(_ table: DeclaredTable) -> Bool { !table.isHidden && replica.options.builtIn.entry(named: table.name) == nil }

    /// The replicated tables that are neither internal nor built in.
    var applicationTables: [Table] {
        catalog.tables.filter { !Table.isInternal($0.name) && replica.options.builtIn.entry(named: $0.name) == nil }
    }

    func history() throws(StoreError) -> SchemaHistory { replica.shared.decoded.history(of: try replica.records(of: .schemaHistory)) }

    func status() throws(StoreError) -> SharedSchemaStatus {
        var status = SharedSchemaStatus()
        guard replica.shared.isActive, case let declarations = try replica.declarations(), declarations.isShared else { return status }
        let tables = declarations.all
        var sum = Fingerprint.zero
        for declared in tables where isHashed(declared.table) {
            sum += catalog.table(matching: declared)?.outlineHash ?? declared.table.outlineHash
        }
        (status.isShared, status.declaredHash) = (true, sum.low)
        status.pending = try pending(declarations)
        let retention = replica.options.sharedSchema.dropRetention.nanoseconds / 1_000_000
        func drop(_ table: String, _ column: String?, at time: Int64) {
            status.dropped.append(.init(table: table, column: column, droppedAt: time, expiresAt: min(time, .max - retention) + retention))
        }
        let expiry = replica.options.wallClock() / 1_000_000 - retention
        for declared in tables {
            let name = declared.table.name
            if declared.table.isHidden, let time = declarations.droppedAt(table: declared.table.id) { drop(name, nil, at: time) }
            for removed in declared.removedColumns where removed.removedAt > expiry {
                drop(name, removed.column.name, at: removed.removedAt)
            }
        }
        if replica.shared.lost == nil { replica.shared.lost = SharedSchemaStatus.LostChanges(declarations, try history()) }
        status.lostChanges = replica.shared.lost
        status.unseen = try unseenSummaries()
        status.undeclared = undeclared(declarations)
        let (usage, kind) = (try ClusterRecordTable.usage(of: .schema, replica.connection), ClusterRecord.Kind.schema)
        status.usedPercent = max(100 * usage.count / kind.countLimit, 100 * usage.bytes / kind.byteLimit)
        return status
    }

    private func unseenSummaries() throws(StoreError) -> [UnseenWriteSummary] {
        var (summaries, previous) = ([UnseenWriteSummary](), Discard?.none)
        // The groups are ordered by their discards.
        for group in try UnseenWrites(replica: replica).groups().open {
            if group.discard != previous { summaries.append(UnseenWriteSummary(group.discard)) }
            summaries[summaries.count - 1].count += group.rows - (group.discard == previous ? 0 : 1)
            previous = group.discard
        }
        return summaries
    }

    /// The next unseen writes, up to a number and a size.
    func unseenWrites(after number: Int64) throws(StoreError) -> [UnseenWrite] {
        let (declarations, limits) = (try replica.declarations(), (count: 1_000, bytes: 1 << 20))
        var (writes, bytes) = ([UnseenWrite](), 0)
        try UnseenWrites(replica: replica).scan(after: number) { discard, write, changeset in
            var write = write
            if let row = changeset?.rows.first, let ids = changeset?.tables.first?.columns {
                let table = discard.subject.table
                let columns = (declarations.table(id: table)?.columns ?? []) + declarations.removedColumns(ofTable: table).map(\.column)
                // A purge deletes the declarations. An id begins with the first name.
                let names = row.cells.map { cell in
                    columns.first { $0.id === ids[cell.column] }?.name ?? String(ids[cell.column].prefix { $0 != "@" })
                }
                write.row = UnseenWrite.Row(
                    key: (try? PackedKey.decode(row.key)) ?? [], isDeleted: row.causalLength & 1 == 0, columns: names,
                    values: row.cells.map(\.value))
                bytes += row.key.count + row.cells.reduce(0) { $0 + $1.value.contentBytes }
            }
            writes.append(write)
            return writes.count < limits.count && bytes < limits.bytes
        }
        return writes
    }

    private func pending(_ declarations: SchemaDeclarations) throws(StoreError) -> [SharedSchemaStatus.PendingTable] {
        let waiting = replica.pendingTables(declarations)
        let progress = waiting.isEmpty ? [] : try RebuildJournal(replica.connection).progress()
        return waiting.map { id in
            let table = catalog.table(onWire: id)
            var state = SharedSchemaStatus.PendingTable.State.waiting
            if let copied = progress.first(where: { $0.table == table?.id }) { state = .rebuilding(copiedRows: Int(copied.copiedRows)) }
            let failure = replica.shared.failures[id]
            if let failure { state = .failed(reason: failure.description) }
            let name = declarations.table(id: id)?.name ?? table?.declaration?.name ?? id
            return .init(id: id, name: name, state: state, mayQuoteRows: failure.map { !$0.isPassing && $0.detail == nil } ?? false)
        }
    }

    private func undeclared(_ declarations: SchemaDeclarations) -> [String] {
        applicationTables.flatMap { table -> [String] in
            let id = folded(table.wireID)
            guard let declared = declarations.declaration(id: id) else { return declarations.isRemoved(table: id) ? [] : [table.name] }
            guard !table.matches(declared) else { return [] }
            let known = BytewiseSet(declared.table.columns.map(\.id) + declared.removedColumns.map(\.column.id))
            return table.columns.filter { !known.contains(folded($0.wireID)) }.map { "\(table.name).\($0.name)" }
        }
    }
}
