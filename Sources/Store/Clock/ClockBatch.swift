import CSQLite
import PatinaCore

/// Writes the clock records of one table in batches, because starting a statement costs SQLite several times as much as writing a row.
///
/// The caller must call `finish`, and must not read these clocks before that.
struct ClockBatch {
    private struct Item {
        let rowid: Int64
        /// The packed key and the record, within `bytes`.
        let key: Range<Int>
        let record: Range<Int>
        let isNew: Bool
    }

    private let clocks: ClockTables
    private var table: Table?
    private var items: [Item] = []
    private var bytes: [UInt8] = []
    private let isOfOne: Bool

    /// - Parameter isOfOne: there will be at most one record, so it is written immediately.
    init(_ clocks: ClockTables, isOfOne: Bool = false) { (self.clocks, self.isOfOne) = (clocks, isOfOne) }

    /// Like `ClockTables.write`, it first flushes the overlay if that has an entry for the row.
    mutating func write(
        _ table: Table, rowid: Int64, key: UnsafeRawBufferPointer, record: UnsafeRawBufferPointer, isNew: Bool
    ) throws(StoreError) {
        if clocks.isOverlaid(table, rowid: rowid, key: key) {
            try finish()
            try clocks.flushOverlay()
        }
        try put(table, rowid: rowid, key: key, record: record, isNew: isNew)
    }

    /// Like `ClockTables.put`, but the write may be batched.
    mutating func put(
        _ table: Table, rowid: Int64, key: UnsafeRawBufferPointer, record: UnsafeRawBufferPointer, isNew: Bool
    ) throws(StoreError) {
        if isOfOne { return try clocks.put(table, rowid: rowid, key, record, isNew: isNew) }
        if self.table !== table {
            try finish()
            self.table = table
        }
        let start = bytes.count
        if table.keying == .packedKey { bytes.append(contentsOf: key) }
        let middle = bytes.count
        bytes.append(contentsOf: record)
        items.append(Item(rowid: rowid, key: start..<middle, record: middle..<bytes.count, isNew: isNew))
        if items.count == TableSQL.clocksTogether { try flush() }
    }

    /// Writes the remaining records.
    mutating func finish() throws(StoreError) {
        if !items.isEmpty { try flush() }
    }

    private mutating func flush() throws(StoreError) {
        guard let table else { return }
        try bytes.withBytes { (all) throws(StoreError) in
            var rest = items[...]
            while rest.count >= TableSQL.fewClocksTogether {
                let isWhole = rest.count >= TableSQL.clocksTogether
                let part = rest.prefix(isWhole ? TableSQL.clocksTogether : TableSQL.fewClocksTogether)
                rest = rest.dropFirst(part.count)
                // An upsert is slower than an insert, even without a conflict.
                if part.allSatisfy(\.isNew) {
                    try run(try table.statements(isWhole ? .insertManyClocks : .insertSomeClocks), part, table, all)
                    if Int(sqlite3_changes(clocks.connection.handle)) == part.count { continue }
                }
                try run(try table.statements(isWhole ? .putManyClocks : .putSomeClocks), part, table, all)
            }
            for item in rest {
                try clocks.put(
                    table, rowid: item.rowid, UnsafeRawBufferPointer(rebasing: all[item.key]),
                    UnsafeRawBufferPointer(rebasing: all[item.record]), isNew: item.isNew)
            }
        }
        items.removeAll(keepingCapacity: true)
        bytes.removeAll(keepingCapacity: true)
    }

    private func run(
        _ statement: PreparedStatement, _ items: ArraySlice<Item>, _ table: Table, _ all: UnsafeRawBufferPointer
    ) throws(StoreError) {
        var index: Int32 = 1
        for item in items {
            if table.keying == .packedKey {
                try statement.bindBorrowed(index, blob: UnsafeRawBufferPointer(rebasing: all[item.key]))
            } else {
                try statement.bind(index, item.rowid)
            }
            try statement.bindBorrowed(index + 1, blob: UnsafeRawBufferPointer(rebasing: all[item.record]))
            index += 2
        }
        try statement.run()
    }
}
