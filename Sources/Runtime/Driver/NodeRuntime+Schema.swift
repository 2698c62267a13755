import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

extension NodeRuntime: SchemaAccess {
    package var isSchemaShared: Bool { writer.schemaWatch.summary?.isShared == true }

    package func schemaState() async throws(StoreError) -> SchemaState {
        let options = driver.configuration.store
        let builtIn = Set(options.builtInTables.flatMap(\.tableNames).map(folded))
        var state = try await writer.request(lane: .control, timeout: nil) { [writer] (store: Store) throws(StoreError) -> SchemaState in
            writer.schemaWatch.refresh(store)
            var state = SchemaState()
            (state.status, state.refusal, state.schema) = (try store.sharedSchemaStatus(), store.ddlRefusal, try store.schemaInForce())
            if !store.isSchemaShared, !options.sharedSchema.isEnabled { state.refusal = nil }
            guard store.isSchemaShared else { return state }
            state.violationQueries = ViolationQuery.all(in: state.schema)
            (state.schema, state.history) = (try store.declaredSchema(withForeignKeysTo: builtIn), try store.schemaHistory().entries)
            return state
        }
        (state.isEnabled, state.allowsLocalConstraints) = (options.sharedSchema.isEnabled, options.sharedSchema.allowsLocalConstraints)
        state.builtInTables = builtIn
        state.schema.omitTables(named: builtIn)
        return state
    }

    package func revertSchemaChange(_ id: String, acceptsGaps: Bool) async throws(StoreError) -> TransactionOutcome {
        let deadline = Instant.now + WriterQueue.retryLimit
        // Not every revert needs the lease. One that has met other hosts' writes takes it first from then on.
        var terms = MigrationTerms.none
        while true {
            do throws(StoreError) {
                return try await change(as: terms) { store throws(StoreError) in
                    try store.revertSchemaChange(id, acceptsGaps: acceptsGaps)
                }
            } catch {
                guard error.isMigrationConflict, Instant.now < deadline,
                    (try? await Task.sleep(for: WriterQueue.retryDelays.upperBound)) != nil
                else { throw error }
                if error == .migrationMissedWrites { terms = .declared }
            }
        }
    }

    package func unseenWrites(after number: Int64) async throws(StoreError) -> [UnseenWrite] {
        try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
            try store.migrations.unseenWrites(after: number)
        }
    }

    package func dismissUnseenWrites(of changeID: String) async throws(StoreError) -> TransactionOutcome {
        try await change { store throws(StoreError) in try store.migrations.dismissUnseenWrites(of: changeID) }
    }

    private func change(as terms: MigrationTerms = .none, _ body: @escaping @Sendable (Store) throws(StoreError) -> TransactionOutcome)
        async throws(StoreError) -> TransactionOutcome
    {
        let result = OneShot<Result<TransactionOutcome, StoreError>>()
        // Only a local job can be parked while it waits for the lease.
        let (lane, kind): (WriterQueue.Lane, WriteKind) = terms == .none ? (.control, .application) : (.local, .migration(terms))
        try await writer.request(lane: lane, kind: kind, timeout: nil) { [driver, writer] (store: Store) throws(StoreError) in
            let outcome = try body(store)
            if !outcome.chunks.isEmpty { driver.loop.execute { driver.transactionCommitted(outcome.chunks) } }
            writer.schemaWatch.refresh(store)
            writer.schemaWatch.hold(.success(outcome), of: .next(), timeout: nil) { result.complete($0) }
        }
        return try (await result.wait() ?? .failure(.closed)).get()
    }
}

extension NodeDriver {
    /// Passes the writer's requests for the migration lease to the controllers.
    func serveMigrations(of writer: WriterThread) {
        writer.migrations.connect { [weak self, loop] claim in
            loop.execute { [weak self] in self?.notify(.migrationClaimed(claim)) }
        } ended: { [weak self, loop] version in
            loop.execute { [weak self] in self?.notify(.migrationEnded(version: version)) }
        }
    }
}
