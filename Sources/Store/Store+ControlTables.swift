import PatinaCore

/// Writes the control tables, and gives access to the cluster records (`docs/internals/merging.md`).
extension Store {
    /// The records of one kind, in the order of their keys.
    package func clusterRecords(of kind: ClusterRecord.Kind) throws(StoreError) -> [ClusterRecord] {
        try checkUsable()
        return try replica.records(of: kind)
    }

    /// A number that grows whenever the cluster records may have changed.
    package var clusterRecordRevision: UInt64 { replica.clusterRecordRevision }

    /// Makes the changes in one transaction, which survives a power loss whatever `StoreOptions.synchronous` is. The outcome has no version
    /// if the records were like that already.
    ///
    /// - Throws: `StoreError.statementRefused` when a limit of `ClusterRecord` would be exceeded.
    package func changeClusterRecords(_ changes: [ClusterRecordChange]) throws(StoreError) -> TransactionOutcome {
        try checkUsable()
        let steps = try changes.map { change throws(StoreError) in try ClusterRecordTable.statement(for: change) }
        let kinds = ClusterRecordTable.limitedKinds(of: changes)
        try SchemaEditor(replica).create(.clusterRecords, self)
        let before = try kinds.map { kind throws(StoreError) in try ClusterRecordTable.usage(of: kind, connection) }
        let level = try connection.integer("PRAGMA synchronous")
        try connection.execute("PRAGMA synchronous = FULL")
        defer { try? connection.execute("PRAGMA synchronous = \(level)") }
        replica.clusterRecordRevision += 1
        defer { if kinds.contains(.schema) { replica.noticeSchemaRecords() } }
        return try writeControlTable(steps) { () throws(StoreError) in
            for (kind, usage) in zip(kinds, before) { try ClusterRecordTable.checkGrowth(of: kind, from: usage, connection) }
        }
    }

    /// Runs statements on a control table, which clients may not write, in an ordinary captured transaction.
    ///
    /// - Parameter check: runs after the statements, and rolls them back by throwing.
    func writeControlTable(
        _ steps: [(sql: String, values: [Value])], check: () throws(StoreError) -> Void = {}
    ) throws(StoreError) -> TransactionOutcome {
        let outcome = try write { () throws(StoreError) in
            context.beginTransaction()
            context.updates = nil
            for step in steps {
                let statement = try connection.prepareUncached(step.sql)
                for (offset, value) in step.values.enumerated() { try statement.bind(Int32(offset + 1), value) }
                context.phase = .user
                defer { context.phase = .own }
                try statement.run()
            }
            try check()
            let outcome = try localVersions.flush([])
            if let version = outcome.version { context.recorder?.endVersion(actor, version) }
            return outcome
        }
        localVersions.committed(outcome)
        return outcome
    }
}

/// Tracks the cluster records of some kinds in one store.
package struct ClusterRecordCursor: Sendable {
    /// The records as last read, in the order of the kinds and of their keys.
    package private(set) var records: [ClusterRecord] = []
    private let kinds: [ClusterRecord.Kind]
    private var revision: UInt64?

    package init(kinds: [ClusterRecord.Kind]) { self.kinds = kinds }

    /// Returns all records of the kinds if they differ from `records`. It runs no SQL unless they may have changed.
    package mutating func next(in store: Store) throws(StoreError) -> [ClusterRecord]? {
        guard revision != store.clusterRecordRevision else { return nil }
        var current: [ClusterRecord] = []
        for kind in kinds { current += try store.clusterRecords(of: kind) }
        revision = store.clusterRecordRevision
        guard current != records else { return nil }
        records = current
        return current
    }
}
