import PatinaCore

/// Stores held rows: changes to rows that cannot exist here, because the table cannot store the key or rejects the row even with default
/// values, and updates that wait for their row's insert.
///
/// Each change is kept unchanged in `__patina_held_rows`. It is served with its version, and merged as soon as that is possible.
struct HeldRows {
    let clocks: ClockTables

    private var connection: Connection { clocks.connection }

    /// A stored change. Its cells' column numbers index `columns`.
    struct Kept {
        let site: Int
        let version: UInt64
        /// The lowest of its sequence numbers.
        let sequence: UInt64
        let changeset: Changeset
        /// It waits for its row's insert.
        let isWaiting: Bool

        var lastSequence: UInt64 { change.cells.reduce(change.sentinel?.sequence ?? 0) { max($0, $1.sequence) } }
        var change: RowChange { changeset.rows[0] }
        var table: Changeset.Table { changeset.tables[0] }

        /// True when `other`, a change of the same row, completely overwrites this one.
        func isSuperseded(by other: Kept) -> Bool {
            if change.causalLength != other.change.causalLength { return change.causalLength < other.change.causalLength }
            guard change.sentinel == nil, !change.cells.isEmpty else { return false }
            return change.cells.allSatisfy { cell in
                other.change.cells.contains {
                    other.table.columns[$0.column] === table.columns[cell.column] && $0.columnVersion > cell.columnVersion
                }
            }
        }
    }

    // MARK: Writing

    /// Stores a version's change to a row.
    /// - Parameter existence: the sequence number of an omitted cell, which shows that the row exists.
    /// - Throws: `StoreError.tooLarge` when the limit on held rows is reached.
    func hold(
        _ row: RowChange, of table: Table, site: Int, version: UInt64, existence: UInt64?, reason: String
    ) throws(StoreError) {
        var change = row
        change.table = 0
        if change.cells.isEmpty, change.sentinel == nil {
            change.sentinel = RowChange.Sentinel(columnVersion: change.causalLength, sequence: existence ?? 0)
        }
        let columns = change.cells.map { table.columns[$0.column].wireID }
        for offset in change.cells.indices { change.cells[offset].column = offset }
        let sequence = change.cells.reduce(change.sentinel?.sequence ?? .max) { min($0, $1.sequence) }
        let kept = Kept(
            site: site, version: version, sequence: sequence,
            changeset: Changeset(tables: [Changeset.Table(name: table.wireID, columns: columns)], rows: [change]),
            isWaiting: reason == HeldTotals.waitingReason)
        for other in try read(
            "table_name = ?1 AND key = ?2",
            bind: { (statement) throws(StoreError) in
                try statement.bind(1, text: table.wireID)
                try statement.bind(2, blob: row.key)
            })
        {
            // `Store.hidesRows` finds a waiting update by its writer, so another writer's does not replace it.
            if other.site != site, other.isWaiting, kept.isWaiting { continue }
            let isSame = other.site == site && other.version == version && other.sequence == sequence
            if !isSame, kept.isSuperseded(by: other) { return }
            if isSame || other.isSuperseded(by: kept) { try drop(other) }
        }
        if !kept.isWaiting { try HeldCells(clocks: clocks).checkLimit(for: "table \(table.name): \(reason)") }
        let statement = try connection.statement("INSERT INTO __patina_held_rows VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)")
        try statement.bind(1, site)
        try statement.bind(2, version)
        try statement.bind(3, sequence)
        try statement.bind(4, text: table.wireID)
        try statement.bind(5, blob: row.key)
        try statement.bind(6, text: HeldCells.text(ofKey: row.key))
        try statement.bind(7, text: reason)
        let body = ChangesetCodec.encode(kept.changeset)
        try statement.bind(8, body.count)
        try statement.bind(9, blob: body)
        try statement.run()
        clocks.catalog.held.countRow(bytes: body.count, isWaiting: kept.isWaiting, sign: 1)
        clocks.catalog.mayHaveHeldRows = true
    }

    func drop(_ row: Kept) throws(StoreError) {
        let statement = try connection.statement(
            "DELETE FROM __patina_held_rows WHERE site = ?1 AND version = ?2 AND sequence = ?3 RETURNING bytes")
        try statement.bind(1, row.site)
        try statement.bind(2, row.version)
        try statement.bind(3, row.sequence)
        while try statement.step() { clocks.catalog.held.countRow(bytes: Int(statement.integer(0)), isWaiting: row.isWaiting, sign: -1) }
    }

    /// Turns a waiting change into an ordinary held row.
    func replaceReason(of row: Kept, by reason: String) throws(StoreError) {
        let statement = try connection.prepareUncached(
            "UPDATE __patina_held_rows SET reason = ?4 WHERE site = ?1 AND version = ?2 AND sequence = ?3")
        try statement.bind(1, row.site)
        try statement.bind(2, row.version)
        try statement.bind(3, row.sequence)
        try statement.bind(4, text: reason)
        try statement.run()
        try clocks.catalog.readHeld(connection)
    }

    // MARK: Reading

    /// The held rows of a version, in the order of their sequence numbers.
    func read(site: Int, version: UInt64) throws(StoreError) -> [Kept] {
        guard clocks.catalog.mayHaveHeldRows else { return [] }
        return try read("site = ?1 AND version = ?2") { (statement) throws(StoreError) in
            try statement.bind(1, site)
            try statement.bind(2, version)
        }
    }

    /// Up to `count` held rows after the given position.
    func read(behind place: (site: Int, version: UInt64, sequence: Int64), atMost count: Int) throws(StoreError) -> [Kept] {
        try read("(site, version, sequence) > (?1, ?2, ?3)", limit: count) { (statement) throws(StoreError) in
            try statement.bind(1, place.site)
            try statement.bind(2, place.version)
            try statement.bind(3, place.sequence)
        }
    }

    /// The waiting changes of one row.
    func readWaiting(_ table: String, key: [UInt8]) throws(StoreError) -> [Kept] {
        try read("table_name = ?1 AND key = ?2") { (statement) throws(StoreError) in
            try statement.bind(1, text: table)
            try statement.bind(2, blob: key)
        }.filter(\.isWaiting)
    }

    func readWaiting() throws(StoreError) -> [Kept] {
        try read("reason = ?1") { (statement) throws(StoreError) in try statement.bind(1, text: HeldTotals.waitingReason) }
    }

    func forEachWaitingKey(_ body: (_ table: String, _ key: [UInt8]) -> Void) throws(StoreError) {
        let statement = try connection.prepareUncached("SELECT table_name, key FROM __patina_held_rows WHERE reason = ?1")
        try statement.bind(1, text: HeldTotals.waitingReason)
        while try statement.step() { body(statement.text(0), statement.blob(1)) }
    }

    private func read(
        _ condition: String, limit: Int = -1, bind: (PreparedStatement) throws(StoreError) -> Void
    ) throws(StoreError) -> [Kept] {
        let statement = try connection.statement(
            """
            SELECT site, version, sequence, body, reason FROM __patina_held_rows WHERE \(condition)
            ORDER BY site, version, sequence LIMIT \(limit)
            """)
        try bind(statement)
        var rows: [Kept] = []
        while try statement.step() {
            let changeset: Changeset
            do { changeset = try ChangesetCodec.decode(statement.blob(3)) } catch {
                statement.reset()
                throw .corrupt(message: "\(connection.name): a held row is damaged: \(error.reason)")
            }
            guard changeset.rows.count == 1, changeset.tables.count == 1 else {
                statement.reset()
                throw .corrupt(message: "\(connection.name): the changeset of a held row contains \(changeset.rows.count) rows")
            }
            rows.append(
                Kept(
                    site: Int(statement.integer(0)), version: statement.unsigned(1), sequence: statement.unsigned(2), changeset: changeset,
                    isWaiting: statement.text(4) == HeldTotals.waitingReason))
        }
        return rows
    }
}
