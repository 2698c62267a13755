import PatinaCore

/// Works towards the resolved declarations in the background, one short transaction at a time. A step that fails becomes the reported state
/// of its table, and the other tables go on.
struct SchemaReconciler<Owner: TransactionOwner> {
    private let replica: ReplicaState
    private let owner: Owner

    private var state: SharedSchemaState { replica.shared }

    init(_ replica: ReplicaState, _ owner: Owner) { (self.replica, self.owner) = (replica, owner) }

    /// The most steps for one table until the next retry. A table needs two at most, so this only rules out a busy loop.
    private static var attemptLimit: Int { 8 }

    /// Each step reloads the schema. A step takes a fixed share of many tables, so that the total time stays linear in their number.
    private var batchSize: Int { max(64, replica.catalog.tables.count / 4) }

    /// Makes the next changes that need no rebuild.
    func step() throws(StoreError) {
        let declarations = try replica.declarations()
        guard declarations.isShared else {
            state.isDue = false
            return
        }
        let rebuilding = BytewiseSet(state.rebuilding)
        let due = replica.pendingTables(declarations).filter { state.failures[$0] == nil && !rebuilding.contains($0) }
        let isPrepared = try replica.connection.hasTable(UnseenWrites.table) && replica.catalog.isShared
        guard !due.isEmpty || !isPrepared else {
            state.isDue = false
            // A later change may have withdrawn what a rebuild works towards.
            for (table, _) in try RebuildJournal(replica.connection).progress() {
                if !rebuilding.contains(replica.catalog.table(withID: table)?.wireID ?? "") { try cancelRebuild(of: table) }
            }
            return
        }
        // The quarantine knows a batch only by its first table.
        let policy = replica.crashGuard.policy
        let isAlone = state.isolatedSteps > 0 || policy.isIsolating || policy.quarantined.contains { $0.kind == .table }
        let batch = Array(due.prefix(isAlone ? 1 : batchSize))
        state.isolatedSteps = max(0, state.isolatedSteps - 1)
        do throws(StoreError) {
            let unfinished = try write(batch.first, declarations) { applier throws(StoreError) in try applier.apply(batch) }
            state.rebuilding += unfinished.filter { !rebuilding.contains($0) }
            for id in batch {
                state.attempts[id, default: 0] += 1
                if state.attempts[id] == Self.attemptLimit {
                    state.failures[id] = StoreError(StoreErrorDetail(.invalidDefinition), "the change does not take effect")
                }
            }
        } catch {
            guard !error.isFatal, let id = batch.first else { throw error }
            if batch.count > 1 { state.isolatedSteps = batch.count } else { state.failures[id] = error }
        }
    }

    /// Takes the next step of the first rebuild.
    func rebuildStep() throws(StoreError) {
        let (declarations, catalog) = (try replica.declarations(), replica.catalog)
        guard let id = state.rebuilding.first else { return }
        do throws(StoreError) {
            let isDone = try write(id, declarations) { applier throws(StoreError) in try applier.rebuild(id, .oneStep) }
            guard isDone else { return }
            // The table may have become empty, and the values of a restored column may have waited for it.
            (state.isDue, state.mayHaveWrites) = (true, true)
        } catch {
            guard !error.isFatal else { throw error }
            state.failures[id] = error
            if let table = catalog.table(onWire: id) { try? cancelRebuild(of: table.id) }
        }
        state.rebuilding.removeAll { $0 === id }
    }

    /// Frees the copy's space, and stops the log of changed rows from growing.
    private func cancelRebuild(of table: Int64) throws(StoreError) {
        try owner.write(changesMemory: true) { () throws(StoreError) in
            if try RebuildJournal(replica.connection).cancel(table: table) { try replica.reloadCatalog(changed: []) }
        }
        replica.schemaWork.mayHaveCleanup = true
    }

    private func write<Result>(
        _ id: String?, _ declarations: SchemaDeclarations, _ body: (DeclarationApplier) throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        try replica.guarding(id.flatMap(declarations.table(id:)).map(GuardedWork.init(following:))) { () throws(StoreError) in
            try owner.write(changesMemory: true) { () throws(StoreError) in
                replica.context.setCapturing(false)
                defer { replica.context.setCapturing(true) }
                return try body(DeclarationApplier(replica: replica, goal: SchemaGoal(declarations)))
            }
        }
    }
}

extension ReplicaState {
    /// The ids of the tables whose declarations are not in force. Removed ones come first, because they free names.
    func pendingTables(_ declarations: SchemaDeclarations) -> [String] {
        let applier = DeclarationApplier(replica: self, goal: SchemaGoal(declarations))
        let removed = declarations.removedTables.filter {
            catalog.table(onWire: $0) != nil || !catalog.removed.contains(DroppedName(table: $0))
        }
        let changed = declarations.all.filter { declared in
            let id = declared.table.id
            guard let table = catalog.table(onWire: id),
                table.matches(declared) || table.declaration != nil && table.declaration == applier.target(of: table)
            else { return true }
            return !declared.removedColumns.allSatisfy { catalog.removed.contains(DroppedName(table: id, column: $0.column.id)) }
        }
        return removed + changed.map(\.table.id)
    }
}
