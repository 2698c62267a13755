import PatinaCore
import PatinaStore

/// Rebuilds a query's result from a subscription's messages, as a client would. It records inconsistencies for tests and the simulator.
public struct ReplayedResult: Sendable {
    public private(set) var columns: [String] = []
    /// The cells of each row, by its id.
    public private(set) var rows: [UInt64: [UInt8]] = [:]
    /// The last change that the rows include.
    public private(set) var lastChange: UInt64 = 0
    /// The messages that contradicted earlier ones.
    public private(set) var faults: [String] = []

    public init() {}

    public mutating func take(_ part: SubscriptionPart) {
        switch part {
        case .columns(let names):
            // Until the rows have ended, there is no change from which a client could resume.
            (columns, rows, lastChange) = (names, [:], 0)
        case .rows(let new):
            for row in new where rows.updateValue(row.cells, forKey: row.id) != nil { faults.append("row \(row.id) came twice") }
        case .endOfRows(_, let change): lastChange = change
        case .changes(let batch): for change in batch.changes { take(change) }
        }
    }

    private mutating func take(_ change: SubscriptionChange) {
        if change.id != lastChange + 1 { faults.append("change \(change.id) follows change \(lastChange)") }
        lastChange = change.id
        let (id, cells) = (change.row.id, change.row.cells)
        switch change.kind {
        case .insert: if rows.updateValue(cells, forKey: id) != nil { faults.append("row \(id) was inserted twice") }
        case .update:
            guard let old = rows.updateValue(cells, forKey: id) else { return faults.append("row \(id) was updated and is not there") }
            if old == cells { faults.append("row \(id) was updated to what it was") }
        case .delete: if rows.removeValue(forKey: id) != cells { faults.append("row \(id) was deleted, but showed something else") }
        }
    }

    /// The cells of all rows, sorted so that equal results compare equal.
    public var bag: [[UInt8]] {
        // unordered: sorted
        rows.values.sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// The expected value of `bag`: the query's current rows.
    public static func bag(of query: Statement, _ reader: StoreReader) throws(StoreError) -> [[UInt8]] {
        let cursor = try reader.prepare(query)
        var rows: [[UInt8]] = []
        while let row = try cursor.next() {
            var cells: [UInt8] = []
            for value in row { ValueCodec.append(value, to: &cells) }
            rows.append(cells)
        }
        return rows.sorted { $0.lexicographicallyPrecedes($1) }
    }
}
