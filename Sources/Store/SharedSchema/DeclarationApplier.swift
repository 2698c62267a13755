import PatinaCore

/// Puts declarations into force inside the open transaction: it creates, renames, hides, redefines, rebuilds and removes tables.
///
/// The caller turns capture off, and reloads the in-memory state after a rollback.
struct DeclarationApplier {
    let replica: ReplicaState
    let goal: SchemaGoal

    private var connection: Connection { replica.connection }
    private var catalog: Catalog { replica.catalog }
    private var editor: SchemaEditor { SchemaEditor(replica) }

    /// Makes every change to these tables that needs no rebuild. SQLite's schema and the catalog are reloaded once for all of them.
    ///
    /// - Parameter discarded: the ids of tables without content, which are removed although the goal does not say so.
    /// - Returns: the ids of the tables that still need a rebuild. They may include tables that had to give up a name.
    func apply(_ ids: [String], discarding discarded: [String] = []) throws(StoreError) -> [String] {
        try prepare()
        let planner = try TablePlanner(replica, goal, tables: ids.count)
        var plans = try planner.plans(for: ids).filter { !discarded.containsBytewise($0.id) }
        plans += discarded.map { TablePlanner.Plan(id: $0, table: catalog.table(onWire: $0)) }
        let changes = plans.filter(\.isChange)
        let removed = plans.flatMap { goal.removedNames(of: $0.id) }.filter { !catalog.removed.contains($0) }
        if !changes.isEmpty || !removed.isEmpty { try carryOut(changes, noting: removed) }
        return plans.filter { $0.next != $0.target }.map(\.id)
    }

    /// Starts to follow the shared schema, and recovers the tables that another program has renamed or dropped.
    func prepare() throws(StoreError) {
        if !catalog.isShared {
            try DeclarationTable.create(connection)
            try ColumnRestorer.createTable(connection)
            try replica.reloadCatalog(changed: [])
        }
        // A migration without DDL needs it, and would end the subscribers' streams if it had to change the schema for it.
        try UnseenWrites(replica: replica).createTable()
        let lost = catalog.lost.sorted()
        guard !lost.isEmpty, let stored = try DeclarationTable.read(connection, of: lost), !stored.isEmpty else { return }
        var declared: [Int64: DeclaredTable] = [:]
        for id in lost { if let bytes = stored[id] { declared[id] = try DeclarationTable.decode(bytes, of: id, connection) } }
        try editor.recoverLostTables(declared)
    }

    private func carryOut(_ changes: [TablePlanner.Plan], noting removed: [DroppedName]) throws(StoreError) {
        let version = try connection.integer("PRAGMA schema_version")
        // Unflushed clocks and temporary triggers refer to the old columns.
        try replica.clocks.flushOverlay()
        try ExactValues.unwatch(connection)
        connection.addBackportedFunctions()
        var edits: [SchemaTextEditor.Edit] = []
        for plan in changes {
            guard let table = plan.table else { continue }
            _ = try RebuildJournal(connection).cancel(table: table.id)
            guard let shape = plan.shape, let from = plan.current, let to = plan.next else {
                try remove(table)
                continue
            }
            // Another table of this batch may take the name before this one has recorded its new name.
            if table.name !== to.physicalName { try connection.execute("UPDATE __patina_tables SET name = NULL WHERE id = \(table.id)") }
            // A schema file may have declared a UNIQUE that repeats the key. No physical text has one.
            if !from.hasSameText(as: to) || shape.indexes.contains(where: { $0.origin == .unique }) {
                edits.append(SchemaTextEditor.Edit(shape: shape, from: from, to: to))
            }
        }
        try connection.guardingLater { () throws(StoreError) in
            try SchemaTextEditor.apply(edits, connection)
            for plan in changes { try complete(plan) }
        }
        for name in removed { try SchemaBookkeeping.noteRemoved(connection, name) }
        // Readers, and the writer after a rollback, reload their catalogs only if this number has changed.
        if try connection.integer("PRAGMA schema_version") == version { try connection.editSchema {} }
        try replica.reloadCatalog(changed: Set(changes.compactMap(\.table?.id)))
        replica.schemaWork.schemaChanged()
    }

    /// Creates what is missing of a table, and records its declaration.
    private func complete(_ plan: TablePlanner.Plan) throws(StoreError) {
        guard let next = plan.next, let shape = plan.shape else { return }
        if plan.table == nil { try connection.prepareUncached(next.physicalText).run() }
        for index in next.physicalIndexes where plan.current?.physicalIndex(like: index) == nil {
            try connection.prepareUncached(next.physicalText(of: index)).run()
        }
        let id = if let table = plan.table { table.id } else { try editor.makeCompanions(shape) }
        if plan.size == .empty { try UnsentRows.areNone(in: id, connection) }
        try record(next, of: id, replacing: plan.table, hasNewRecords: plan.size == .empty)
    }

    /// - Parameter hasNewRecords: every stored record has all columns of `declaration`.
    private func record(_ declaration: DeclaredTable, of id: Int64, replacing old: Table?, hasNewRecords: Bool) throws(StoreError) {
        let (name, columns) = (declaration.physicalName, declaration.replicatedColumns.map(\.id))
        try connection.execute("UPDATE __patina_tables SET name = \(quotedText(name)) WHERE id = \(id)")
        try DeclarationTable.write(declaration, of: id, connection)
        try SchemaBookkeeping.registerColumns(connection, table: id, columns)
        for column in [""] + columns {
            let dropped = DroppedName(table: declaration.id, column: column)
            if catalog.dropped.contains(dropped), !catalog.has(dropped) { try SchemaBookkeeping.revive(connection, dropped) }
        }
        if hasNewRecords { try Bookkeeping.writeMeta(connection, Table.storedColumnsKey(id), Int64(declaration.columns.count)) }
        guard let old, old.columns.contains(where: { !columns.containsBytewise(folded($0.wireID)) }),
            try connection.integer("SELECT EXISTS (SELECT 1 FROM \(quoted(Table.clockTable(of: name))))") != 0
        else { return }
        try SchemaBookkeeping.addCleanup(connection, kind: .sweepClocks, name: name)
    }

    /// Removes a table for good. `SchemaCleanup` deletes its rows later. No version becomes thin, because every node removes it.
    private func remove(_ table: Table) throws(StoreError) {
        for part in SchemaTextEditor.parts(of: table.name) {
            if try connection.integer("SELECT EXISTS (SELECT 1 FROM \(quoted(part)))") == 0 {
                try connection.execute("DROP TABLE \(quoted(part))")
            } else {
                try editor.dropGuards(part)
                _ = try editor.discard(part)
            }
        }
        try connection.execute("UPDATE __patina_tables SET name = NULL WHERE id = \(table.id)")
        try connection.execute("DELETE FROM __patina_held_rows WHERE table_name = \(quotedText(table.wireID)) COLLATE NOCASE")
        try connection.execute("DELETE FROM __patina_held WHERE table_id = \(table.id)")
        try DeclarationTable.delete(of: table.id, connection)
    }

    // MARK: Rebuilds

    /// What a table's declaration in force is to become; nil if the table or its declaration is missing.
    func target(of table: Table) -> DeclaredTable? {
        guard let current = table.declaration, let declared = goal.table(current.id) else { return nil }
        return current == declared ? declared : goal.keepingUndeclaredColumns(of: current, in: declared)
    }

    enum Pace {
        /// To the end. A row that the new definition rejects is an error.
        case now
        /// The values of such a row are held.
        case oneStep
    }

    /// Rebuilds a table that `apply` has returned. Returns true when its declaration is in force.
    func rebuild(_ id: String, _ pace: Pace) throws(StoreError) -> Bool {
        guard let table = catalog.table(onWire: id), let from = table.declaration, let to = target(of: table), from != to else {
            return true
        }
        let rebuild = try TableRebuild(replica, table: table, from: from, to: to, indexName: to.physicalName(of:))
        func register() throws(StoreError) {
            try record(to, of: table.id, replacing: table, hasNewRecords: from.columns != to.columns)
            try replica.reloadCatalog(changed: [table.id])
        }
        guard pace == .now else { return try rebuild.step(register: register) }
        try rebuild.run(register: register)
        return true
    }

    /// The rebuild that a table needs; nil if it has no declaration.
    func pendingRebuild(_ id: String) throws(StoreError) -> TableRebuild? {
        guard let table = catalog.table(onWire: id), let from = table.declaration, let to = target(of: table) else { return nil }
        return try TableRebuild(replica, table: table, from: from, to: to, indexName: to.physicalName(of:))
    }

    /// Throws if a table is large, and the disk has no space to rebuild it.
    func checkSpace(_ id: String) throws(StoreError) {
        guard let table = catalog.table(onWire: id), try replica.size(of: table) == .large else { return }
        try pendingRebuild(id)?.space.checkCopy()
    }
}

extension DeclaredTable {
    fileprivate func hasSameText(as other: DeclaredTable) -> Bool {
        physicalText.utf8.elementsEqual(other.physicalText.utf8) && physicalIndexes.map(\.id) === other.physicalIndexes.map(\.id)
            && physicalIndexes.map(physicalText(of:)) === other.physicalIndexes.map(other.physicalText(of:))
    }
}
