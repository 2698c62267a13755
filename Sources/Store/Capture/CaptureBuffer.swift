import CSQLite
import PatinaCore

/// The log of changes that the open transaction has made to replicated rows. It stays exact under every kind of rollback.
///
/// Keys and values are written once, in their wire encoding, into one byte array. The events point into it.
struct CaptureBuffer {
    enum Kind: Equatable {
        /// `payload` has the value of every column, in order. It is empty after a rollback.
        case insert
        /// `payload`: for each changed column its number and its new value.
        case update
        case delete
        /// The primary key changed. `payload` has `number << 1 | changed` and the new value for each column.
        case move
        /// A `RowStamp`. `payload` has the least causal length and, if that is odd, every column's value. It is empty after a rollback.
        case stamp
        /// The next `count` events were rolled back. They still consume their sequence numbers, so they are kept without their values.
        case undone(count: Int32)
    }

    /// One change to a row. The type is kept small, because a large transaction has very many.
    struct Event {
        let kind: Kind
        fileprivate var tableIndex: Int32
        /// The row before the event; for an insert the new row.
        let rowid: Int64
        /// The row after a move.
        let newRowid: Int64
        /// Where the key begins in `bytes`. The key after a move follows it, then the payload.
        private let start: UInt32
        private let newKeyStart: UInt32
        private let payloadStart: UInt32
        private let end: UInt32

        /// - Parameter starts: where the key, the key after a move and the payload begin.
        init(_ kind: Kind, table: Int, rowid: Int64, newRowid: Int64, starts: (key: Int, newKey: Int, payload: Int), end: Int) {
            self.kind = kind
            tableIndex = Int32(table)
            self.rowid = rowid
            self.newRowid = newRowid
            start = UInt32(starts.key)
            newKeyStart = UInt32(starts.newKey)
            payloadStart = UInt32(starts.payload)
            self.end = UInt32(end)
        }

        /// Index into the catalog's tables.
        var table: Int { Int(tableIndex) }
        var key: Range<Int> { Int(start)..<Int(newKeyStart) }
        /// The key after a move.
        var newKey: Range<Int> { Int(newKeyStart)..<Int(payloadStart) }
        var payload: Range<Int> { Int(payloadStart)..<Int(end) }
    }

    private(set) var events: [Event] = []
    /// Packed keys and encoded values.
    private(set) var bytes: [UInt8] = []
    /// Why the transaction must not commit, once something happened that cannot be replicated.
    private(set) var violation: StoreError?
    /// The buffer's length when savepoint number n was opened.
    private var marks: [(events: Int, bytes: Int)] = []
    /// The number of rollbacks to a savepoint that SQLite has reported.
    private(set) var rollbacks = 0
    /// Offsets into the buffer must fit 32 bits, even after SQLite's largest possible row is appended.
    static let sizeLimit = 2 << 30
    private let valueLimit: Int
    /// A key may have 1/16 of a value's size limit, because a chunk carries at least a key and a value and must fit a message.
    static let keyShare = 16

    init(valueLimit: Int) { self.valueLimit = valueLimit }

    var isEmpty: Bool { events.isEmpty }
    /// The buffer's size in bytes, which exceeds `sizeLimit` by at most one row.
    var size: Int { bytes.count + events.count * MemoryLayout<Event>.stride }

    mutating func clear() {
        violation = nil
        if !marks.isEmpty { marks.removeAll(keepingCapacity: true) }
        if events.isEmpty, bytes.isEmpty { return }
        events.removeAll(keepingCapacity: events.count < 4_096)
        bytes.removeAll(keepingCapacity: bytes.count < 1 << 20)
    }

    // MARK: Savepoints

    mutating func savepointOpened(_ number: Int) {
        while marks.count <= number { marks.append((events.count, bytes.count)) }
        marks[number] = (events.count, bytes.count)
    }

    mutating func rolledBack(to number: Int) {
        rollbacks &+= 1
        // A savepoint that was opened before the buffer was enlisted refers to the empty buffer.
        let mark = number < marks.count ? marks[number] : (events: 0, bytes: 0)
        guard mark.events < events.count else { return }
        let undone = Array(events[mark.events...])
        let kept = Array(bytes[mark.bytes...])
        events.removeSubrange(mark.events...)
        bytes.removeSubrange(mark.bytes...)
        append(.undone(count: Int32(undone.count)), table: 0, rowid: 0, from: bytes.count)
        for event in undone { appendUndone(event, kept, from: mark.bytes) }
        // A second rollback to the same savepoint undoes only the events from here on.
        while marks.count <= number { marks.append((0, 0)) }
        marks[number] = (events.count, bytes.count)
    }

    /// Appends an event that was rolled back, with its keys and the numbers of the columns that it changed.
    private mutating func appendUndone(_ event: Event, _ content: [UInt8], from offset: Int) {
        let start = bytes.count
        bytes.append(contentsOf: content[(event.key.lowerBound - offset)..<(event.newKey.upperBound - offset)])
        let payload = bytes.count
        if event.kind == .update || event.kind == .move {
            var position = event.payload.lowerBound - offset
            while position < event.payload.upperBound - offset {
                appendVarint(Self.readVarint(content, &position), to: &bytes)
                _ = Self.skipValue(content, &position)
                ValueCodec.appendNull(to: &bytes)
            }
        }
        append(
            event.kind, table: event.table, rowid: event.rowid, newRowid: event.newRowid, from: start, newKey: start + event.key.count,
            payload: payload)
    }

    // MARK: Schema changes

    /// A pinned event's `table` is this number plus a position in the list that `pinTables` fills.
    static let firstPinned = 1 << 24

    /// Makes the events independent of the catalog, which a schema change in the transaction is about to replace. `CaptureTranslator` must
    /// then translate them before they become a version.
    mutating func pinTables(_ tables: [Table], in layouts: inout [TableDescription]) {
        var places: [Int: Int] = [:]
        for position in events.indices where events[position].table < Self.firstPinned {
            if case .undone = events[position].kind { continue }
            let table = events[position].table
            let place = places[table] ?? layouts.count
            if places.updateValue(place, forKey: table) == nil { layouts.append(tables[table].description) }
            events[position].tableIndex = Int32(Self.firstPinned + place)
        }
    }

    /// Appends an event of another buffer, with another table and payload.
    mutating func copy(_ event: Event, from other: CaptureBuffer, table: Int, payload: ArraySlice<UInt8>) {
        let start = bytes.count
        bytes += other.bytes[event.key.lowerBound..<event.newKey.upperBound]
        let end = bytes.count
        bytes += payload
        append(
            event.kind, table: table, rowid: event.rowid, newRowid: event.newRowid, from: start, newKey: start + event.key.count,
            payload: end)
    }

    // MARK: Events

    mutating func recordInsert(_ values: HookValues, _ table: Table, index: Int, rowid: Int64) {
        let key = appendKey(table, isNew: true) { values.inserted($0) }
        let start = bytes.count
        appendAll(values, table)
        append(.insert, table: index, rowid: rowid, from: key.lowerBound, payload: start)
    }

    /// Appends the value of every column. Small values are gathered on the stack first, so that the array grows only once.
    private mutating func appendAll(_ values: HookValues, _ table: Table) {
        let (columns, limit) = (table.capture, valueLimit)
        withUnsafeTemporaryAllocation(byteCount: Self.gatheredBytes, alignment: 1) { memory in
            var writer = EncodedValues(memory)
            for number in columns.indices {
                let value = values.inserted(columns[number].hook).normalized(columns[number].affinity)
                if columns[number].hasDefault, case .null = value, values.isMissingFromInserted(columns[number].hook) {
                    bytes.append(contentsOf: writer.written)
                    writer = EncodedValues(memory)
                    appendShortRecordValue(number, of: table)
                    continue
                }
                if value.contentBytes > limit { noteTooLarge(number, of: table) }
                guard writer.written.count + value.encodedLimit > memory.count else {
                    writer.append(value)
                    continue
                }
                bytes.append(contentsOf: writer.written)
                writer = EncodedValues(memory)
                value.append(to: &bytes)
            }
            bytes.append(contentsOf: writer.written)
        }
    }

    @inline(never)
    private mutating func appendShortRecordValue(_ column: Int, of table: Table) {
        let value = table.columns[column].shortRecordValue
        if value.contentBytes > valueLimit { noteTooLarge(column, of: table) }
        ValueCodec.append(value, to: &bytes)
    }

    /// The largest temporary allocation that Swift puts on the stack.
    private static var gatheredBytes: Int { 1_024 }

    private mutating func noteTooLarge(_ column: Int, of table: Table) {
        violation =
            violation ?? .tooLarge(message: "a value of column \(table.columns[column].name) is over the limit of \(valueLimit) bytes")
    }

    mutating func recordDelete(_ values: HookValues, _ table: Table, index: Int, rowid: Int64) {
        let key = appendKey(table) { values.oldKey($0) }
        append(.delete, table: index, rowid: rowid, from: key.lowerBound)
    }

    /// - Parameter scope: the only columns that may have changed; nil means any.
    mutating func recordUpdate(
        _ values: HookValues, _ table: Table, index: Int, rowid: Int64, newRowid: Int64, scope: UpdatedColumns.Scope?
    ) {
        var moved = table.keying == .rowidAlias && rowid != newRowid
        if table.keying != .rowidAlias {
            if scope?.mayChangeKey ?? true {
                for column in table.keyCapture where !values.isKeyUnchanged(column.hook, column.affinity) { moved = true }
            }
            if rowid != newRowid {
                violation = violation ?? .statementRefused(message: "the rowid of a row of \(table.name) was changed", sql: "")
            }
        }
        if moved {
            recordMove(values, table, index: index, rowid: rowid, newRowid: newRowid, scope: scope)
            return
        }
        let length = bytes.count
        let key = appendKey(table) { values.oldKey($0) }
        let start = bytes.count
        if let scope {
            for number in scope.columns { recordChange(values, table, number, isAssigned: true) }
        } else {
            for number in table.capture.indices { recordChange(values, table, number, isAssigned: false) }
        }
        guard bytes.count > start else {
            bytes.removeSubrange(length...)
            return
        }
        append(.update, table: index, rowid: rowid, from: key.lowerBound, payload: start)
    }

    @inline(__always)
    private mutating func recordChange(_ values: HookValues, _ table: Table, _ number: Int, isAssigned: Bool) {
        let (isChanged, value) = values.change(number, of: table)
        guard isChanged || isAssigned && table.isStamped else { return }
        appendVarint(UInt64(number), to: &bytes)
        append(value, number, of: table)
    }

    private mutating func recordMove(
        _ values: HookValues, _ table: Table, index: Int, rowid: Int64, newRowid: Int64, scope: UpdatedColumns.Scope?
    ) {
        let key = appendKey(table) { values.oldKey($0) }
        let newKey = appendKey(table, isNew: true) { values.updated($0) }
        let start = bytes.count
        for number in table.capture.indices {
            let (isChanged, value) = values.change(number, of: table)
            let isWritten = isChanged || table.isStamped && scope?.columns.contains(number) == true
            appendVarint(UInt64(number) << 1 | (isWritten ? 1 : 0), to: &bytes)
            append(value, number, of: table)
        }
        append(
            .move, table: index, rowid: rowid, newRowid: newRowid, from: key.lowerBound, newKey: newKey.lowerBound, payload: start)
    }

    /// A row was written through an incremental blob handle, of which SQLite reports no new value.
    mutating func recordBlobWrite(_ table: Table) {
        violation = violation ?? .statementRefused(message: "a row of \(table.name) was written through a blob handle", sql: "")
    }

    /// Records an existing row of a newly replicated table. The statement selects the key columns, then the other columns.
    mutating func recordAdopted(_ row: PreparedStatement, from first: Int32, _ table: Table, index: Int, rowid: Int64) {
        let keyStart = bytes.count
        bytes.append(UInt8(table.keyColumns.count))
        for offset in table.keyColumns.indices { row.appendKeyColumn(first + Int32(offset), to: &bytes) }
        let start = bytes.count
        for offset in table.columns.indices { row.appendValue(first + Int32(table.keyColumns.count + offset), to: &bytes) }
        append(.insert, table: index, rowid: rowid, from: keyStart, payload: start)
    }

    /// Records an event that was reconstructed from stored rows rather than seen by the hook.
    mutating func record(_ kind: Kind, key: [UInt8], _ payload: [UInt8], table: Int, rowid: Int64) {
        let start = bytes.count
        bytes += key
        bytes += payload
        append(kind, table: table, rowid: rowid, from: start, payload: start + key.count)
    }

    /// - Parameters:
    ///   - start: the offset of the key. The payload extends to the end of the buffer.
    ///   - payload: its offset; nil when there is none.
    private mutating func append(
        _ kind: Kind, table: Int, rowid: Int64, newRowid: Int64 = 0, from start: Int, newKey: Int? = nil, payload: Int? = nil
    ) {
        let payload = payload ?? bytes.count
        let starts = (key: start, newKey: newKey ?? payload, payload: payload)
        events.append(Event(kind, table: table, rowid: rowid, newRowid: newRowid, starts: starts, end: bytes.count))
    }

    private mutating func appendKey(_ table: Table, isNew: Bool = false, _ value: (HookIndexes) -> HookValue) -> Range<Int> {
        let start = bytes.count
        bytes.append(UInt8(table.keyColumns.count))
        for (position, column) in table.keyCapture.enumerated() {
            let present = value(column.hook).normalized(column.affinity)
            if case .real(let number) = present, isNew, column.affinity.confuses(key: number) {
                // SQLite treats it as equal to the integer, but replication compares keys by their bytes.
                violation =
                    violation
                    ?? .statementRefused(
                        message:
                            "key column \(table.keyColumns[position].name) of table \(table.name) keeps \(number) as a REAL, which would "
                            + "be the same key as the integer for SQLite: write the integer, or declare a type that converts it", sql: "")
            }
            present.appendKeyColumn(to: &bytes)
        }
        if bytes.count - start > valueLimit / Self.keyShare {
            violation =
                violation ?? .tooLarge(message: "a key of table \(table.name) is over the limit of \(valueLimit / Self.keyShare) bytes")
        }
        return start..<bytes.count
    }

    private mutating func append(_ value: HookValue, _ column: Int, of table: Table) {
        value.normalized(table.capture[column].affinity).append(to: &bytes)
        if value.contentBytes > valueLimit { noteTooLarge(column, of: table) }
    }
}
