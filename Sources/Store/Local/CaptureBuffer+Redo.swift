import CSQLite
import PatinaCore

/// Uses the captured changes as a redo log.
extension CaptureBuffer {
    /// Writes the changes to the tables again, after a rollback to the state in which they were first made. No SQL of the client runs, so
    /// times, random values and generated keys stay as the client has seen them.
    func redo(in catalog: Catalog, _ connection: Connection) throws(StoreError) {
        var position = 0
        while position < events.count {
            let event = events[position]
            position += 1
            switch event.kind {
            case .undone(let count): position += Int(count)
            case .stamp: break
            case .insert, .update, .move, .delete: try redo(event, in: catalog.tables[event.table], connection)
            }
        }
    }

    private func redo(_ event: Event, in table: Table, _ connection: Connection) throws(StoreError) {
        let (key, newKey, cells): ([Value], [Value], [(column: Int, value: Value)])
        do throws(MalformedInput) {
            key = try PackedKey.decode(Array(bytes[event.key]))
            newKey = event.kind == .move ? try PackedKey.decode(Array(bytes[event.newKey])) : key
            cells = try self.cells(of: event)
        } catch {
            throw .corrupt(message: "a captured change cannot be read: \(error.reason)")
        }
        let (identity, values) = (table.keying == .rowid ? [Value.integer(event.rowid)] : key, cells.map(\.value))
        let statement: PreparedStatement
        if event.kind == .update || event.kind == .delete {
            statement = try event.kind == .update ? table.statements.update(cells.map(\.column)) : table.statements(.deleteRow)
            try statement.bind(identity + values)
        } else {
            // The row's clocks are stored by its rowid, so it must get the same one again.
            let namesRow = event.kind == .move || table.keying == .rowid
            statement = try connection.prepareUncached(event.kind == .move ? table.moveSQL : table.reinsertionSQL)
            try statement.bind(newKey + values + (namesRow ? identity : []))
        }
        try statement.run()
        guard sqlite3_changes64(connection.handle) == 1 else { throw .changedByOtherProgram }
    }

    private func cells(of event: Event) throws(MalformedInput) -> [(column: Int, value: Value)] {
        var cells: [(column: Int, value: Value)] = []
        var position = event.payload.lowerBound
        while position < event.payload.upperBound {
            let column = event.kind == .insert ? cells.count : Int(Self.readVarint(bytes, &position) >> (event.kind == .move ? 1 : 0))
            var reader = ByteReader(Array(bytes[Self.skipValue(bytes, &position)]))
            cells.append((column, try ValueCodec.read(from: &reader)))
        }
        return cells
    }

    /// Whether these changes may have affected the row of an event in another buffer.
    func affects(_ event: Event, of other: CaptureBuffer) -> Bool {
        let key = other.bytes[event.key]
        return events.contains { own in
            guard own.table == event.table else { return false }
            // Under a collation, the key that a row has given up may have other bytes than the one that is inserted.
            if event.kind == .insert, own.kind == .delete || own.kind == .move { return true }
            return bytes[own.key] == key || bytes[own.newKey] == key
        }
    }
}

extension Table {
    private var storedColumns: [String] { keyColumns.map { quoted($0.name) } + columns.map { quoted($0.name) } }

    fileprivate var reinsertionSQL: String {
        let names = storedColumns + (keying == .rowid ? [rowidName] : [])
        let marks = names.map { _ in "?" }
        return "INSERT OR ABORT INTO \(quoted(name)) (\(names.joined(separator: ", "))) VALUES (\(marks.joined(separator: ", ")))"
    }

    fileprivate var moveSQL: String {
        let (assignments, terms) = (storedColumns.map { "\($0) = ?" }, identityColumns.map { "\($0) = ?" })
        return "UPDATE OR ABORT \(quoted(name)) SET \(assignments.joined(separator: ", ")) WHERE \(terms.joined(separator: " AND "))"
    }
}

extension StoreError {
    static let changedByOtherProgram = busy(message: "another program changed the database during the transaction: try again")
}
