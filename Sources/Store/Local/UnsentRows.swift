import PatinaCore

/// Earlier builds read the key of a row as NULL where an INTEGER PRIMARY KEY stands behind a virtual column: nothing that was written to
/// such a table reached another node, and most of its rows have no clock record, or the last one's. So what this node wrote is sent once
/// more, as new versions, when such a database is opened for the first time.
///
/// What cannot be told from the rows any more stays as it is: the deletion of a row that others have, and all but one of the rows that one
/// statement updated.
struct UnsentRows {
    /// Whether the versions of a table have the right keys, by its id.
    private static func mark(_ table: Int64) -> String { "keyed-\(table)" }

    /// To be called for each table that is made or changed: its rows are written by this build, or were sent again before.
    static func areNone(in table: Int64, _ connection: Connection) throws(StoreError) {
        try Bookkeeping.writeMeta(connection, mark(table), 1)
    }

    private let writer: LocalVersionWriter
    private var replica: ReplicaState { writer.replica }
    private let table: Table
    private let index: Int
    private(set) var count = 0

    /// Sends what is left to send. Returns a note for the owner for each table that has any.
    static func send(with writer: LocalVersionWriter, _ owner: some TransactionOwner) throws(StoreError) -> [String] {
        let replica = writer.replica
        var found: [Int] = []
        for (index, table) in replica.catalog.tables.enumerated() where table.description.isKeyBehindVirtual {
            if try Bookkeeping.readMeta(replica.connection, mark(table.id)) == nil { found.append(index) }
        }
        if found.isEmpty { return [] }
        return try owner.write(changesMemory: true) { () throws(StoreError) in
            try replica.clocks.fold()
            var notes: [String] = []
            for index in found {
                var rows = UnsentRows(writer: writer, table: replica.catalog.tables[index], index: index)
                try rows.send()
                try areNone(in: rows.table.id, replica.connection)
                guard rows.count > 0 else { continue }
                notes.append(
                    "rows of table \(rows.table.name) are sent again (\(rows.count)): an earlier version told other nodes nothing of them")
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
                // Nobody has it, or it is all key.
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
        // In memory before the commit, so that the next version gets the next number; `Store.write` knows how to take it back.
        writer.committed(try writer.flush([]))
        replica.context.beginTransaction()
    }
}
