import PatinaCore

/// Decides whether this node is unable to verify a row that differs in an audit. That is the case when it has dropped a part of the table,
/// has garbage-collected tombstones, or caught up after its peers had collected theirs.
struct AuditEvidence {
    let connection: Connection
    let sites: SiteTable
    let table: Table
    /// False when nothing was ever dropped here.
    private let hasThinVersions: Bool
    private let collected: CollectedTombstones
    /// A row written before this time may have been deleted, and its tombstone collected, before this node caught up. Nil without a
    /// retention.
    private let unknownBefore: Int64?

    init(_ table: Table, _ clocks: ClockTables) throws(StoreError) {
        (connection, sites, self.table) = (clocks.connection, clocks.sites, table)
        hasThinVersions = try ThinVersions.areThere(connection)
        collected = try CollectedTombstones(of: table, connection)
        if let retention = table.retention, let catchUpAt = try Bookkeeping.readMeta(connection, Bookkeeping.catchUpKey) {
            unknownBefore = catchUpAt &- TombstoneWindow(retention: retention.duration, at: TombstoneWindow.Times(wall: 0)).reach
        } else {
            unknownBefore = nil
        }
    }

    /// Returns why this node cannot verify a row that differs on other nodes, or nil when the difference must have another cause.
    ///
    /// - Parameters:
    ///   - own: the row on this node.
    ///   - marks: the writes that the row consists of on the other nodes.
    ///   - causalLength: the row's causal length on the other nodes; nil when it is unknown.
    ///   - times: the timestamps of the relevant versions, where the other nodes know them better.
    ///   - reach: the longest delay of a change, in nanoseconds. A node that lacked some of the row's changes may have deleted it.
    func uncertainty(
        about own: AuditedRow, madeOf marks: [AuditedRow.Mark], causalLength: UInt64? = nil, times: [AuditedRow.Origin] = [],
        reach: Int64 = 0
    ) throws(StoreError) -> AuditUncertainty? {
        if try isDropped(own, marks) { return .dropped }
        if own.isThere { return try isOfEarlierIncarnation(marks, beside: own, times, reach) ? .forgotten : nil }
        let hasForgotten = causalLength ?? 0 < collected.length
        guard own.causalLength == 0, hasForgotten || unknownBefore != nil else { return nil }
        for mark in marks {
            guard let written = try time(of: mark, times), written >= unknownBefore ?? .min else { return .forgotten }
            if hasForgotten, written - reach <= collected.newest { return .forgotten }
        }
        return nil
    }

    /// Whether a write is much older than the local row's insertion. The tombstone between the two was then collected, possibly before this
    /// node joined.
    private func isOfEarlierIncarnation(
        _ marks: [AuditedRow.Mark], beside own: AuditedRow, _ times: [AuditedRow.Origin], _ reach: Int64
    ) throws(StoreError) -> Bool {
        guard !times.isEmpty, let sentinel = own.sentinel, let inserted = try time(of: sentinel, []) else { return false }
        let known = own.marks
        for mark in marks where !known.contains(mark) {
            if let written = try time(of: mark, times), written < inserted - reach { return true }
        }
        return false
    }

    /// Whether the row is missing because its table was dropped, or lacks cells because a column was dropped.
    private func isDropped(_ own: AuditedRow, _ marks: [AuditedRow.Mark]) throws(StoreError) -> Bool {
        guard hasThinVersions else { return false }
        // A sentinel without a cell of its version may stand in for an omitted cell. It then has the mark that the cell has on other nodes.
        let hasItsCells = own.cells.contains { $0.mark.actor == own.sentinel?.actor && $0.mark.version == own.sentinel?.version }
        let known = own.causalLength == 1 && !hasItsCells ? own.cells.map(\.mark) : own.marks
        for mark in marks where !known.contains(mark) {
            guard let site = sites.ordinal(of: mark.actor) else { continue }
            let statement = try connection.statement(
                """
                SELECT d.column_name FROM __patina_dropped AS d CROSS JOIN __patina_thin AS t
                ON t.dropped = d.id AND t.site = ?2 AND t.first <= ?3 AND t.last >= ?3 AND t.table_id >= 0
                WHERE d.table_name = ?1 COLLATE NOCASE
                """)
            defer { statement.reset() }
            try statement.bind(1, text: table.wireID)
            try statement.bind(2, site)
            try statement.bind(3, mark.version)
            while try statement.step() {
                let column = folded(statement.text(0))
                if column.isEmpty || own.isThere && table.columns.contains(where: { folded($0.wireID) === column }) { return true }
            }
        }
        return false
    }

    private func time(of mark: AuditedRow.Mark, _ times: [AuditedRow.Origin]) throws(StoreError) -> Int64? {
        if let known = times.first(where: { $0.actor == mark.actor && $0.version == mark.version }) {
            return known.timestamp.unixNanoseconds
        }
        guard let site = sites.ordinal(of: mark.actor) else { return nil }
        return try Bookkeeping.readVersion(connection, site: site, mark.version, actor: mark.actor)?.timestamp.unixNanoseconds
    }
}
