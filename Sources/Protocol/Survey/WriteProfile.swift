/// Counts the writes of a cluster by table, region and operation. It keeps sizes, and no keys or values.
package struct WriteProfile: Hashable, Sendable {
    package enum Operation: UInt8, Hashable, Sendable, CaseIterable { case insert, update, delete }

    package struct Stream: Hashable, Sendable, Comparable {
        package var table: String
        /// `ClusterObservation.Host.region` of the writers.
        package var region: UInt64
        package var operation: Operation

        package init(table: String, region: UInt64, operation: Operation) {
            (self.table, self.region, self.operation) = (table, region, operation)
        }

        package static func < (left: Stream, right: Stream) -> Bool {
            (left.table, left.region, left.operation.rawValue) < (right.table, right.region, right.operation.rawValue)
        }
    }

    package struct Totals: Hashable, Sendable {
        /// In thousandths. A transaction is divided evenly among its streams, so the streams add up to the number of transactions.
        package var transactions: UInt64 = 0
        package var rows: UInt64 = 0
        package var cells: UInt64 = 0
        /// The bytes of texts and blobs, excluding keys.
        package var bytes: UInt64 = 0

        package init(transactions: UInt64 = 0, rows: UInt64 = 0, cells: UInt64 = 0, bytes: UInt64 = 0) {
            (self.transactions, self.rows, self.cells, self.bytes) = (transactions, rows, cells, bytes)
        }

        package mutating func add(_ other: Totals) {
            (transactions, rows) = (transactions &+ other.transactions, rows &+ other.rows)
            (cells, bytes) = (cells &+ other.cells, bytes &+ other.bytes)
        }
    }

    package var streams = SortedDictionary<Stream, Totals>()
    /// The transactions that are in no stream, because a limit was reached.
    package var skipped: UInt64 = 0

    package init() {}

    mutating func skip(_ chunk: Chunk) { if chunk.id.sequences.lowerBound == 0 { skipped += 1 } }

    mutating func add(_ chunk: Chunk, region: UInt64) {
        guard let changeset = try? ChangesetCodec.decode(chunk.body) else { return }
        var found = SortedDictionary<Stream, Totals>()
        for row in changeset.rows {
            var totals = Totals(rows: 1, cells: UInt64(row.cells.count))
            for cell in row.cells {
                switch cell.value {
                case .text(let bytes), .blob(let bytes): totals.bytes += UInt64(bytes.count)
                case .null, .integer, .real: break
                }
            }
            let stream = Stream(table: changeset.tables[row.table].name, region: region, operation: Self.operation(of: row))
            found.update(stream, initial: Totals()) { $0.add(totals) }
        }
        guard streams.count + found.count <= SurveyLimits.streams else { return skip(chunk) }
        for (stream, totals) in found {
            var totals = totals
            if chunk.id.sequences.lowerBound == 0 { totals.transactions = UInt64((1_000 + found.count / 2) / found.count) }
            streams.update(stream, initial: Totals()) { $0.add(totals) }
        }
    }

    /// An insert gives every cell its first version. Where versions are timestamps, it has a sentinel.
    private static func operation(of row: RowChange) -> Operation {
        if row.causalLength & 1 == 0 { return .delete }
        return row.sentinel != nil || row.cells.allSatisfy { $0.columnVersion == 1 } ? .insert : .update
    }
}
