import PatinaProtocol
import PatinaStore

/// The state of a node's schema, as of the writer's last look at it.
package struct SchemaSummary: Equatable, Sendable {
    /// The database follows the cluster's shared schema.
    package var isShared = false
    package var pending: [SharedSchemaStatus.PendingTable] = []
    /// `SharedSchemaStatus.undeclared`
    var undeclared: [String] = []
    var unseen: [UnseenWriteSummary] = []
    /// The tables for which some statements wait or are refused.
    var gaps: [DefinitionGap] = []
    var health = SchemaHealth()
    /// The IDs of `SchemaHistory.purgedReverts`.
    var purgedReverts: [String] = []
    /// The IDs of `SchemaHistory.divergentRenames`.
    var divergentRenames: [String] = []
    /// When the retention of the oldest dropped table ends, in milliseconds since 1970.
    var firstExpiry: Int64?
    /// The declarations take `warnedPercent` of their limit or more.
    var isNearLimit = false

    static let warnedPercent = 80

    /// A table is being changed. One whose change has failed does not count, because it may stay so until an operator acts.
    package var isChanging: Bool { pending.contains { $0.failure == nil } }
}

extension SharedSchemaStatus.PendingTable {
    package var failure: String? { if case .failed(let reason) = state { reason } else { nil } }

    /// The state in words, for health reports. Those reach all members, and tokens that may not read the table.
    var progress: String {
        switch state {
        case .waiting: "queued"
        case .rebuilding(let rows): "rebuilding, \(rows) rows copied"
        case .failed(let reason): mayQuoteRows ? "see the log of its agent for the reason" : reason
        }
    }
}

/// Reads the `SchemaSummary` of a store, on its writer.
package struct SchemaSummaryReader: Sendable {
    private let isEnabled: Bool
    /// The history, oldest first, and the revision of the cluster records that it was read at.
    private var history: [SchemaHistoryEntry] = []
    private var revision: UInt64?
    private var purgedReverts: [String] = []
    private var divergentRenames: [String] = []
    /// For each pending table, the time of its oldest change that is not in force.
    private var since: BytewiseDictionary<Int64> = [:]

    /// - Parameter isEnabled: the configuration selects the shared schema.
    package init(isEnabled: Bool) { self.isEnabled = isEnabled }

    package mutating func read(_ store: Store) throws(StoreError) -> SchemaSummary {
        var summary = SchemaSummary(isShared: store.isSchemaShared)
        (summary.health.isShared, summary.health.digest) = (isEnabled, try store.schemaHash())
        guard summary.isShared else { return summary }
        let status = try store.sharedSchemaStatus()
        (summary.pending, summary.undeclared, summary.unseen) = (status.pending, status.undeclared, status.unseen)
        summary.gaps = store.migrations.gate.current
        summary.isNearLimit = status.usedPercent >= SchemaSummary.warnedPercent
        summary.firstExpiry = status.dropped.filter { $0.column == nil }.map(\.expiresAt).min()
        let known = Set(history.map(\.id))
        if revision != store.clusterRecordRevision {
            let read = try store.schemaHistory()
            (history, purgedReverts) = (read.entries, read.purgedReverts.map(\.id))
            divergentRenames = read.divergentRenames.map(\.id)
        }
        // A table that has just become pending waits for the changes that have just arrived. After a restart, only its newest is certain.
        var (arrived, newest) = (BytewiseDictionary<Int64>(), BytewiseDictionary<Int64>())
        for entry in history where !status.pending.isEmpty {
            for table in entry.tables {
                newest[table] = entry.milliseconds
                if revision != nil, !known.contains(entry.id), arrived[table] == nil { arrived[table] = entry.milliseconds }
            }
        }
        let times = status.pending.map { ($0.id, since[$0.id] ?? arrived[$0.id] ?? newest[$0.id] ?? 0) }
        since = BytewiseDictionary(times)
        revision = store.clusterRecordRevision
        (summary.purgedReverts, summary.divergentRenames) = (purgedReverts, divergentRenames)
        summary.health.setHistory(history.map(\.id))
        summary.health.waitCount = UInt64(status.pending.count)
        let failedFirst = status.pending.filter { $0.failure != nil } + status.pending.filter { $0.failure == nil }
        summary.health.waits = failedFirst.prefix(SchemaHealth.waitLimit).map { table in
            SchemaHealth.Wait(
                table: SchemaHealth.tag(table.id), since: UInt64(clamping: since[table.id] ?? 0), hasFailed: table.failure != nil,
                reason: table.progress)
        }
        return summary
    }
}
