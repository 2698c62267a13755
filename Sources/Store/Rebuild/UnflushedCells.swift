import PatinaCore

/// The cells of a table that the open transaction has written. Their clocks and held values still describe the previous writes.
struct UnflushedCells {
    /// The packed keys of the rows that were inserted, or that got another key.
    private var rows: Set<[UInt8]> = []
    /// By packed key, the ids of the updated columns.
    private var cells: [[UInt8]: BytewiseSet] = [:]

    init() {}

    init(of table: Table, _ replica: ReplicaState) {
        let (buffer, layouts) = (replica.context.buffer, replica.shared.transaction?.layouts ?? [])
        var position = 0
        while position < buffer.events.count {
            let event = buffer.events[position]
            position += 1
            if case .undone(let count) = event.kind {
                position += Int(count)
                continue
            }
            let pinned = event.table - CaptureBuffer.firstPinned
            let layout = pinned >= 0 ? layouts[pinned] : replica.catalog.tables[event.table].description
            guard layout.id == table.id else { continue }
            switch event.kind {
            case .insert: rows.insert(Array(buffer.bytes[event.key]))
            case .move: rows.insert(Array(buffer.bytes[event.newKey]))
            case .update:
                var offset = event.payload.lowerBound
                while offset < event.payload.upperBound {
                    cells[Array(buffer.bytes[event.key]), default: []].insert(layout.columns[Int(buffer.readVarint(&offset))].wireID)
                    _ = buffer.skipValue(&offset)
                }
            case .delete, .stamp, .undone: break
            }
        }
    }

    func isInserted(key: [UInt8]) -> Bool { rows.contains(key) }

    func contains(key: [UInt8], column: String) -> Bool { rows.contains(key) || cells[key]?.contains(column) == true }
}
