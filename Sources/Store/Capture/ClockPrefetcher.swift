import PatinaCore

/// Prefetches the clocks for the next few row changes (events) of a local transaction with one statement, because starting a statement
/// costs SQLite more than reading a small row. Clocks that are in the `ClockOverlay` are left to `ClockTables.read`.
///
/// No clock is written before all events are applied, so an early read returns the same as a late one.
struct ClockPrefetcher {
    /// The number of events in one prefetch.
    private static let events = 32
    /// Fewer clocks are read one by one.
    private static let fewest = 3

    /// The events before this position have been prefetched.
    private var end = 0
    private var table: Table?
    /// The prefetched clocks that have not been taken yet, in reverse order.
    private var rowids: [Int64] = []
    private var clocks: [PendingRow.Found?] = []

    /// Called with the position of each event, in order, before it is applied.
    @inline(__always)
    mutating func reach(
        _ position: Int, _ buffer: CaptureBuffer, _ tables: [Table], _ stored: ClockTables
    ) throws(StoreError) {
        if position >= end { try look(from: position, buffer, tables, stored) }
    }

    private mutating func look(
        from position: Int, _ buffer: CaptureBuffer, _ tables: [Table], _ stored: ClockTables
    ) throws(StoreError) {
        end = min(position + Self.events, buffer.events.count)
        table = nil
        rowids.removeAll(keepingCapacity: true)
        clocks.removeAll(keepingCapacity: true)
        guard end - position >= Self.fewest else { return }
        for event in buffer.events[position..<end].reversed() where event.kind == .update || event.kind == .delete {
            let candidate = tables[event.table]
            guard candidate.keying != .packedKey, table == nil || table === candidate,
                !stored.isOverlaid(candidate, rowid: event.rowid, key: UnsafeRawBufferPointer(start: nil, count: 0))
            else { continue }
            table = candidate
            rowids.append(event.rowid)
        }
        guard let table, rowids.count >= Self.fewest else {
            rowids.removeAll(keepingCapacity: true)
            return
        }
        clocks = try stored.readStored(table, rowids: rowids[...]) { PendingRow.Cell($0) }
    }

    /// Removes and returns a row's prefetched clock, so that the caller can change it without a copy. Returns nil when it was not
    /// prefetched, and `.some(nil)` when the row has no clock.
    mutating func take(_ rowid: Int64, of table: Table) -> PendingRow.Found?? {
        guard self.table === table, let index = rowids.lastIndex(of: rowid) else { return nil }
        rowids.remove(at: index)
        return .some(clocks.remove(at: index))
    }
}
