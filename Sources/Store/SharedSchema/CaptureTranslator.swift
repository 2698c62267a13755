import PatinaCore

/// Translates the rows that a transaction captured before and between its schema changes to the tables that it ends with.
///
/// The values of a changed table are read from its final rows, because a rebuild may have converted them or added columns. Only a cell's
/// last write keeps its value in a version, so peers get the same rows. They do not get the values from before a drop or a conversion,
/// which only a revert needs.
struct CaptureTranslator {
    /// The changes to the cluster records.
    private(set) var records: CaptureBuffer
    /// The changes to all other tables.
    private(set) var data: CaptureBuffer

    /// The ids of the tables in which it wrote a column that it then dropped.
    private(set) var withDroppedValues = BytewiseSet()

    private let buffer: CaptureBuffer
    private let finalIDs: FinalIDs

    /// - Parameter transaction: must have pinned all events of the buffer.
    init(_ replica: ReplicaState, _ transaction: SchemaTransaction) throws(StoreError) {
        (buffer, finalIDs) = (replica.context.buffer, transaction.finalIDs)
        records = CaptureBuffer(valueLimit: replica.options.limits.valueBytes)
        data = records
        let changed = BytewiseSet(transaction.tables)
        var position = 0
        while position < buffer.events.count {
            let event = buffer.events[position]
            position += 1
            if case .undone(let count) = event.kind {
                position += Int(count)
                continue
            }
            let layout = transaction.layouts[event.table - CaptureBuffer.firstPinned]
            guard let index = replica.catalog.index(ofID: layout.id) else { continue }
            let table = replica.catalog.tables[index]
            if layout.name == ClusterRecord.table {
                if position <= transaction.withdrawn.end, let key = try? PackedKey.decode(Array(buffer.bytes[event.key])),
                    transaction.withdrawn.keys.contains(key)
                {
                    continue
                }
                records.copy(event, from: buffer, table: index, payload: buffer.bytes[event.payload])
            } else if event.kind == .delete || !changed.contains(table.wireID) && layout.wireColumns == table.wireColumns {
                data.copy(event, from: buffer, table: index, payload: buffer.bytes[event.payload])
            } else if event.kind != .stamp {
                let payload = try payload(of: event, layout, table)
                if event.kind != .update || !payload.isEmpty { data.copy(event, from: buffer, table: index, payload: payload[...]) }
            }
        }
    }

    private mutating func payload(of event: CaptureBuffer.Event, _ layout: TableDescription, _ table: Table) throws(StoreError) -> [UInt8] {
        let values = try finalValues(of: event, table)
        let finalIDs = finalIDs
        func finalNumber(of column: Column) -> Int? { table.wireColumnNumbers[finalIDs.column(column.wireID, of: layout.wireID)] }
        if event.kind != .update, layout.columns.contains(where: { finalNumber(of: $0) == nil }) {
            withDroppedValues.insert(table.wireID)
        }
        var written: [Int] = []
        var position = event.payload.lowerBound
        while event.kind != .insert, position < event.payload.upperBound {
            let head = Int(buffer.readVarint(&position))
            _ = buffer.skipValue(&position)
            guard event.kind == .update || head & 1 == 1 else { continue }
            if let number = finalNumber(of: layout.columns[event.kind == .update ? head : head >> 1]) {
                written.append(number)
            } else {
                withDroppedValues.insert(table.wireID)
            }
        }
        var payload: [UInt8] = []
        for number in event.kind == .update ? written.sorted() : table.columnOrder {
            if event.kind == .update { appendVarint(UInt64(number), to: &payload) }
            if event.kind == .move { appendVarint(UInt64(number) << 1 | (written.contains(number) ? 1 : 0), to: &payload) }
            ValueCodec.append(values?[number] ?? .null, to: &payload)
        }
        return payload
    }

    /// Nil if the row no longer exists under that key.
    private func finalValues(of event: CaptureBuffer.Event, _ table: Table) throws(StoreError) -> [Value]? {
        let read = try table.statements(.readValues)
        defer { read.reset() }
        if table.keying == .packedKey {
            let key = (try? PackedKey.decode(Array(buffer.bytes[event.kind == .move ? event.newKey : event.key]))) ?? []
            for (offset, value) in key.enumerated() { try read.bind(Int32(offset + 1), value) }
        } else {
            try read.bind(1, event.kind == .move ? event.newRowid : event.rowid)
        }
        return try read.step() ? table.columns.indices.map { read.value(Int32($0)) } : nil
    }
}
