import PatinaCore

/// Prepares the commit of a migration or a transaction with DDL: it confirms the lease, records what a migration has seen, and
/// orders the captured changes (`Sources/Store/schema-rules.md`).
struct MigrationCommit {
    struct End {
        /// The changes of the first version, and of the second if the rows need one.
        var first: CaptureBuffer
        var second: CaptureBuffer?
        /// The names of the tables whose rows the transaction has written.
        var writtenTables: BytewiseSet
        var notices: [String] = []
    }

    /// A record keeps a column's fill only up to this size.
    private static let fillBytes = 256

    private let replica: ReplicaState
    private let runner: DDLRunner

    private var state: SharedSchemaState { replica.shared }

    init(_ replica: ReplicaState) { (self.replica, runner) = (replica, DDLRunner(replica)) }

    func prepare() throws(StoreError) -> End {
        runner.pin()
        guard let transaction = state.transaction else { preconditionFailure("the transaction has changed the schema") }
        let hasRecordTable = replica.catalog.table(named: ClusterRecord.table) != nil
        if transaction.addsDefinitions, hasRecordTable {
            let remedy = ": drop the tables that you no longer need. They stop counting when db.drop_retention has passed"
            try ClusterRecordTable.checkGrowth(of: .schema, from: transaction.usage, replica.connection, remedy: remedy)
        }
        for id in transaction.tables {
            guard let old = transaction.original.table(id: id), let new = try replica.declarations().table(id: id) else { continue }
            try OutdatedExpression.refuseNew(in: new, since: old)
        }
        let translated = try CaptureTranslator(replica, transaction)
        let written = WriteLog.counts(of: translated.data.events).map { replica.catalog.tables[$0.table] }
        var end = End(first: translated.records, writtenTables: BytewiseSet(written.map(\.name)))
        // A rollback to a savepoint may have undone all DDL.
        guard !translated.records.isEmpty || state.client?.isMigration == true && !written.isEmpty else {
            return End(first: translated.data, writtenTables: end.writtenTables)
        }
        if state.isBehind, !written.isEmpty { throw DDLRunner.behind("change the schema and rows in one transaction") }
        let isMarked = try ClusterRecordTable.value(of: DiscardRecord.marker, replica.connection) != nil
        let isSupported = state.support == .complete || state.support == .unknown && isMarked
        let (lease, writtenIDs) = (MigrationLease(replica: replica), written.map { folded($0.wireID) })
        let used = try usedTables(of: transaction, written: writtenIDs)
        let watched = replica.options.sharedSchema.mutant == .rewritesUnwatched ? [] : used
        let discards = try discards(of: transaction, used: watched, withDroppedValues: translated.withDroppedValues)
        if state.isBehind, discards.contains(where: { $0.subject.conversion == nil || !$0.subject.column.isEmpty }) {
            throw DDLRunner.behind("drop or convert data")
        }
        let isUnit = try lease.isInUse()
        let needsLease = isUnit && (!written.isEmpty || !discards.isEmpty || state.client?.isMigration == true)
        if needsLease, state.client?.mayRestart == true { try lease.require() }
        let touched = writtenIDs + used.sorted() + discards.map(\.subject.table)
        let linked = try linkedTables(of: BytewiseSet(writtenIDs), in: transaction)
        let grant = needsLease ? try lease.confirm(tables: touched + constrainedTables(of: transaction) + linked) : nil
        end.notices = grant?.notices ?? []
        // Statements that wait for the writer may have values of the old type.
        if discards.contains(where: { $0.subject.conversion != nil }) { replica.countMigration() }
        replica.context.buffer.clear()
        if isSupported, !isMarked { try runner.write([.put(DiscardRecord.marker)]) }
        if isUnit, !discards.isEmpty { try record(discards, grant) }
        runner.pin()
        // The entry of the history stays the last record; see `Chunk.controlTable`.
        end.first = try CaptureTranslator(replica, state.transaction ?? transaction).records
        end.first.append(translated.records)
        if isUnit { end.first.append(translated.data) } else if !written.isEmpty { end.second = translated.data }
        return end
    }

    private func record(_ discards: [Discard], _ grant: MigrationClaim.Grant?) throws(StoreError) {
        var seen = replica.ledger.completeVersions
        // The transaction's own version may have rows of the tables.
        let own = try replica.upcomingVersion()
        seen.insert(IntervalSet(own...own), of: replica.actor)
        var absent: [ActorID] = []
        if let grant, discards.contains(where: \.isAmbiguous) {
            try checkRoom(whileAbsent: grant.peers.filter { !grant.holding.contains($0) })
            // The last versions of an actor that is no longer a member may still be on their way.
            var known = Set(grant.holding + [replica.actor])
            absent = (grant.peers + replica.ledger.actors).filter { known.insert($0).inserted }.sorted()
        }
        try runner.record(discards, seen: seen, absent: absent)
        try UnseenWrites(replica: replica).review(discards.map(\.subject), among: try replica.discards())
        for discard in discards { try replica.noteCompleteArchive(of: discard.subject) }
    }

    /// Refuses a migration whose record could displace one by which an absent host will find its unseen writes.
    private func checkRoom(whileAbsent hosts: [ActorID]) throws(StoreError) {
        let awaited = Set(hosts.flatMap(try replica.discards().awaitingConfirmation))
        guard !awaited.isEmpty, !DiscardRecord.hasRoom(try replica.records(of: .schemaSeen), after: awaited, hosts: hosts.count) else {
            return
        }
        throw StoreError(
            StoreErrorDetail(.notPossibleNow),
            "too many migrations have run without a host, whose writes could no longer be checked against them: bring the host back or "
                + "remove it. Declare only a migration tool's transactions to be migrations, not the application's")
    }

    /// The ids of the tables whose held writes must wait for the new definitions: the altered ones and the parents of their foreign keys.
    ///
    /// A transaction that has taken its lease late fails if it has missed a write to one of them, so it names only those whose existing
    /// columns get a constraint.
    private func constrainedTables(of transaction: SchemaTransaction) throws(StoreError) -> [String] {
        let (declarations, isLate) = (try replica.declarations(), (state.client?.terms ?? MigrationTerms.none) == MigrationTerms.none)
        return transaction.tables.flatMap { id -> [String] in
            guard let new = declarations.table(id: id) else { return [] }
            let parents = new.constraints.compactMap { if case .foreignKey(let key) = $0.kind { key.parentTable } else { nil } }
            guard isLate else { return [id] + parents }
            guard let old = transaction.original.table(id: id) else { return [] }
            return TableRedefinition(from: old, to: new).uncheckedColumns.contains { old.column(id: $0) != nil } ? [id] : []
        }.filter { transaction.original.table(id: $0) != nil }
    }

    /// The ids of the parents and children of the written tables. Their held writes must be checked against the migration's rows.
    private func linkedTables(of written: BytewiseSet, in transaction: SchemaTransaction) throws(StoreError) -> [String] {
        guard !written.isEmpty, (state.client?.terms ?? MigrationTerms.none) != MigrationTerms.none else { return [] }
        return try replica.declarations().schema.visibleTables.flatMap { table -> [String] in
            let parents = table.constraints.compactMap { if case .foreignKey(let key) = $0.kind { key.parentTable } else { nil } }
            if written.contains(table.id) { return parents }
            return parents.contains { written.contains($0) } ? [table.id] : []
        }.filter { transaction.original.table(id: $0) != nil }
    }

    /// The ids of the application's tables that a migration has read, written or renamed. A name in a statement's text counts as a read.
    private func usedTables(of transaction: SchemaTransaction, written: [String]) throws(StoreError) -> BytewiseSet {
        guard let client = state.client, client.isMigration || !written.isEmpty else { return [] }
        if replica.options.sharedSchema.mutant == .readsUnwatched { return BytewiseSet(written) }
        var names = client.earlierReads?.tables ?? []
        for text in client.texts ?? [] { names.formUnion(PostponedRebuilds.names(in: text).sorted()) }
        let declarations = try replica.declarations()
        var ids = written
        for schema in [transaction.original, declarations] {
            ids += client.texts == nil ? schema.schema.visibleTables.map(\.id) : names.sorted().compactMap { schema.table(named: $0)?.id }
        }
        ids += transaction.tables.filter { id in
            transaction.original.table(id: id).map { $0.name !== declarations.table(id: id)?.name } ?? false
        }
        return BytewiseSet(ids.filter { replica.options.builtIn.entry(named: $0) == nil })
    }

    /// The tables and columns whose concurrent writes the transaction makes wrong or useless.
    private func discards(of transaction: SchemaTransaction, used: BytewiseSet, withDroppedValues: BytewiseSet) throws(StoreError)
        -> [Discard]
    {
        let declarations = try replica.declarations()
        let ownID =
            transaction.history.last
            ?? "\(String(replica.options.wallClock() / 1_000_000, radix: 16))-\(replica.actor.hexadecimal.prefix(8))"
        return BytewiseSet(transaction.tables + used.sorted()).sorted().flatMap { id -> [Discard] in
            let (old, change) = (transaction.original.table(id: id), transaction.changeIDs[id] ?? ownID)
            guard let new = declarations.table(id: id), !(old ?? new).isHidden else { return [] }
            let whole = Discard.Subject(table: id, column: "", conversion: new.isHidden ? nil : change)
            let ofTable = new.isHidden || used.contains(id) ? [Discard(whole, changeID: change, tableName: (old ?? new).name)] : []
            guard let old else { return ofTable }
            return ofTable
                + old.replicatedColumns.compactMap { column in
                    var discard = Discard(Discard.Subject(table: id, column: column.id), changeID: change, tableName: new.name)
                    if let kept = new.column(id: column.id) {
                        guard ofTable.isEmpty, new.affinity(of: kept) != old.affinity(of: column) else { return nil }
                        discard.subject.conversion = change
                    }
                    let fill = old.shownFill(of: column)
                    (discard.columnName, discard.fill) = (column.name, fill.contentBytes <= Self.fillBytes ? fill : .null)
                    let stored = transaction.originalTables.first { $0.wireID === id }?.columns.first { $0.wireID === column.id }
                    discard.hasOtherDefault =
                        column.defaultSQL == nil
                        ? !column.isNotNull && fill != .null : stored?.writesDefault != false || discard.fill != fill
                    discard.hasLocalValues = withDroppedValues.contains(id)
                    return discard
                }
        }
    }
}

extension CaptureBuffer {
    fileprivate mutating func append(_ other: CaptureBuffer) {
        for event in other.events { copy(event, from: other, table: event.table, payload: other.bytes[event.payload]) }
    }
}
