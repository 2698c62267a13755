import PatinaCore

/// Repairs the effect of a bug in older releases, which captured the key as NULL when an INTEGER PRIMARY KEY followed a virtual column.
/// Writes to such a table never reached other nodes, and most of its rows have no valid clock record. When such a database is first opened,
/// this node's writes are sent again as new versions.
///
/// Two cases cannot be reconstructed from the rows: the deletion of a row that other nodes have, and all but one of the rows that a single
/// statement updated.
struct UnsentRows {
    /// The key in `__patina_meta` that marks a table as unaffected or repaired.
    private static func mark(_ table: Int64) -> String { "keyed-\(table)" }

    /// Marks a table that is created or altered. Its rows are either written by this release or were already sent again.
    static func areNone(in table: Int64, _ connection: Connection) throws(StoreError) {
        try Bookkeeping.writeMeta(connection, mark(table), 1)
    }

    /// True for a table of that kind until its rows are sent again.
    static func mayExist(in table: Table, _ connection: Connection) throws(StoreError) -> Bool {
        guard table.description.isKeyBehindVirtual else { return false }
        return try Bookkeeping.readMeta(connection, mark(table.id)) == nil
    }

    private let writer: LocalVersionWriter
    private var replica: ReplicaState { writer.replica }
    private let table: Table
    private let index: Int
    private(set) var count = 0

    /// Sends the rows of all affected tables again. Returns a message for the operator for each table that had any.
    static func send(with writer: LocalVersionWriter, _ owner: some TransactionOwner) throws(StoreError) -> [String] {
        let replica = writer.replica
        var found: [Int] = []
        for (index, table) in replica.catalog.tables.enumerated() where try mayExist(in: table, replica.connection) { found.append(index) }
        if found.isEmpty { return [] }
        return try owner.write(changesMemory: true) { () throws(StoreError) in
            try replica.clocks.flushOverlay()
            var notes: [String] = []
            for index in found {
                var rows = UnsentRows(writer: writer, table: replica.catalog.tables[index], index: index)
                try rows.send()
                try areNone(in: rows.table.id, replica.connection)
                guard rows.count > 0 else { continue }
                notes.append(
                    "rows of table \(rows.table.name) are sent again (\(rows.count)): an older release did not replicate them")
            }
            return notes
        }
    }

    private init(writer: LocalVersionWriter, table: Table, index: Int) { (self.writer, self.table, self.index) = (writer, table, index) }

    private mutating func send() throws(StoreError) {
        replica.context.beginTransaction()
        let key = quoted(table.keyColumns[0].name)
        let orphans = try replica.connection.prepareUncached(
            "SELECT key FROM \(quoted(table.clockTable)) WHERE key NOT IN (SELECT \(key) FROM \(quoted(table.name))) ORDER BY key")
        while try orphans.step() { try record(.delete, orphans.integer(0), []) }
        let columns = ([key] + table.columns.map { quoted($0.name) }).joined(separator: ", ")
        let rows = try replica.connection.prepareUncached("SELECT \(columns) FROM \(quoted(table.name)) ORDER BY \(key)")
        while try rows.step() {
            let rowid = rows.integer(0)
            let clock = try replica.clocks.readUnchecked(table, rowid: rowid, [], 0..<0)?.clock
            var payload: [UInt8] = []
            guard let clock, !clock.cells.isEmpty else {
                // No other node has the row, or it has only key columns.
                if let sentinel = clock?.sentinel, sentinel.site != replica.ownSite { continue }
                for number in table.columns.indices { rows.appendValue(Int32(1 + number), to: &payload) }
                try record(.insert, rowid, payload)
                continue
            }
            for cell in clock.cells where cell.site == replica.ownSite {
                appendVarint(UInt64(cell.column), to: &payload)
                rows.appendValue(Int32(1 + cell.column), to: &payload)
            }
            if !payload.isEmpty { try record(.update, rowid, payload) }
        }
        try finishVersion()
    }

    private mutating func record(_ kind: CaptureBuffer.Kind, _ rowid: Int64, _ payload: [UInt8]) throws(StoreError) {
        replica.context.buffer.record(kind, key: PackedKey.encode([.integer(rowid)]), payload, table: index, rowid: rowid)
        count += 1
        if replica.context.buffer.bytes.count >= Adoption.versionBytes { try finishVersion() }
    }

    private func finishVersion() throws(StoreError) {
        // Memory is updated before the commit, so that the next version gets the next number. `Store.write` undoes that on failure.
        writer.committed(try writer.flush([], areNew: false))
        replica.context.beginTransaction()
    }
}
