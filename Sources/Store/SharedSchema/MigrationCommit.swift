import PatinaCore

/// Prepares the commit of a transaction with DDL: it takes the lease, records what the transaction's drops and conversions have seen, and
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
        let translated = try CaptureTranslator(replica, transaction)
        let written = WriteLog.counts(of: translated.data.events).map { replica.catalog.tables[$0.table] }
        var end = End(first: translated.records, writtenTables: BytewiseSet(written.map(\.name)))
        // A rollback to a savepoint may have undone all DDL.
        guard !translated.records.isEmpty else { return End(first: translated.data, writtenTables: end.writtenTables) }
        if state.isBehind, !written.isEmpty { throw DDLRunner.behind("change the schema and rows in one transaction") }
        let isMarked = try ClusterRecordTable.value(of: DiscardRecord.marker, replica.connection) != nil
        let isSupported = state.support == .complete || state.support == .unknown && isMarked
        let writtenIDs = BytewiseSet(written.map { folded($0.wireID) })
        let discards = try discards(of: transaction, written: writtenIDs, withDroppedValues: translated.withDroppedValues)
        if state.isBehind, !discards.isEmpty { throw DDLRunner.behind("drop or convert data") }
        // A peer cannot apply a migration before the record that shares the schema.
        let isUnit = isSupported && transaction.original.isShared
        let needsLease = isUnit && (!written.isEmpty || !discards.isEmpty)
        let grant = needsLease ? try takeLease(on: writtenIDs.sorted() + discards.map(\.subject.table)) : nil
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

    /// Tables that the transaction only extends are not among `ids`, so writes to them do not make it fail.
    private func takeLease(on ids: [String]) throws(StoreError) -> MigrationClaim.Grant? {
        let tables = BytewiseSet(ids).sorted().filter { replica.options.builtIn.entry(named: $0) == nil }
        return try state.broker?(MigrationClaim(tables: tables, seen: replica.ledger.completeVersions))
    }

    private func record(_ discards: [Discard], _ grant: MigrationClaim.Grant?) throws(StoreError) {
        var seen = replica.ledger.completeVersions
        // The transaction's own version may have rows of the tables.
        let own = try replica.upcomingVersion()
        seen.insert(IntervalSet(own...own), of: replica.actor)
        var absent: [ActorID] = []
        if let grant, discards.contains(where: \.isAmbiguous) {
            // The last versions of an actor that is no longer a member may still be on their way.
            var known = Set(grant.holding + [replica.actor])
            absent = (grant.peers + replica.ledger.actors).filter { known.insert($0).inserted }.sorted()
        }
        try runner.record(discards, seen: seen, absent: absent)
        try UnseenWrites(replica: replica).review(discards.map(\.subject), among: try replica.discards())
        for discard in discards { try replica.noteCompleteArchive(of: discard.subject) }
    }

    /// What the transaction does to data that existed before it.
    private func discards(of transaction: SchemaTransaction, written: BytewiseSet, withDroppedValues: BytewiseSet) throws(StoreError)
        -> [Discard]
    {
        let declarations = try replica.declarations()
        return BytewiseSet(transaction.tables).sorted().flatMap { id -> [Discard] in
            guard let old = transaction.original.table(id: id), !old.isHidden, let new = declarations.table(id: id),
                let change = transaction.changeIDs[id]
            else { return [] }
            // Writes that follow a renamed table are missing from the copy that takes its name, as if it had been dropped.
            let heir = declarations.table(named: old.name)?.id ?? id
            let isReplaced = heir !== id && (written.contains(heir) || transaction.original.table(id: heir) == nil)
            let whole = Discard.Subject(table: id, column: "", conversion: new.isHidden ? nil : change)
            let ofTable = new.isHidden || isReplaced ? [Discard(whole, changeID: change, tableName: old.name)] : []
            return ofTable
                + old.replicatedColumns.compactMap { column in
                    var discard = Discard(Discard.Subject(table: id, column: column.id), changeID: change, tableName: new.name)
                    if let kept = new.column(id: column.id) {
                        // The PostgreSQL port keeps the type in an annotation.
                        let hasOtherType = kept.type !== column.type || kept.annotations != column.annotations
                        let isRewritten = hasOtherType && (written.contains(id) || hadTemporaryColumn(old, transaction, declarations))
                        let successor = new.column(named: column.name)?.id ?? column.id
                        let isCopied = successor !== column.id && written.contains(id)
                        guard !new.isHidden, isRewritten || isCopied || new.affinity(of: kept) != old.affinity(of: column) else {
                            return nil
                        }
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

    /// The PostgreSQL port converts values by way of such a column. It writes no other cell if this host's values stay the same.
    private func hadTemporaryColumn(_ old: DeclaredTable, _ transaction: SchemaTransaction, _ declarations: SchemaDeclarations) -> Bool {
        let earlier = BytewiseSet(old.columns.map(\.id) + transaction.original.removedColumns(ofTable: old.id).map(\.column.id))
        return declarations.removedColumns(ofTable: old.id).contains { !earlier.contains($0.column.id) }
    }
}

extension CaptureBuffer {
    fileprivate mutating func append(_ other: CaptureBuffer) {
        for event in other.events { copy(event, from: other, table: event.table, payload: other.bytes[event.payload]) }
    }
}
