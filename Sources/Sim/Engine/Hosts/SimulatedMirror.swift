import PatinaFeeds
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// A consumer of the change feed that keeps a copy of one table. It resumes from its stored position after every interruption, and reads
/// the table only when the agent tells it to.
///
/// `Sendable` is unchecked because a simulation runs on one thread.
final class SimulatedMirror: ChangeFeedSink, @unchecked Sendable {
    let table: String
    private let keyCount: Int
    /// The key columns come first.
    private let columns: [String]
    private(set) var position: UInt64?
    /// By key. Nil while the table must be read. Never iterated.
    private var rows: [[Value]: [Value]]?
    var number: Subscriptions.ClientNumber?
    /// The earliest times of its next connection and its next check.
    var retryAt = Instant.zero
    var checkAt = Instant.zero

    init(_ table: WorkloadTable) {
        let table = table.keyed
        (self.table, keyCount, columns) = (table.name, table.keys.count, (table.keys + table.values).map(\.name))
    }

    func open() {}

    func refuse(_ refusal: SubscriptionRefusal) {
        number = nil
        if refusal.code == .historyLost { (position, rows) = (nil, nil) }
    }

    func end(_ reason: SubscriptionEnd) { number = nil }

    func send(_ part: ChangeFeedPart, resume: @escaping @Sendable () -> Void) -> RowSinkState {
        switch part {
        case .position(let id): position = id
        case .missing(let tables, let id):
            position = id
            if tables.contains(table) { rows = nil }
        case .changes(let events):
            for event in events where event.table.name == table { apply(event) }
            position = events.last?.id ?? position
        }
        return .ready
    }

    private func apply(_ event: RowChangeEvent) {
        let places = columns.compactMap { event.table.columns.firstIndex(of: $0) }
        guard places.count == columns.count else {
            rows = nil
            return
        }
        if let before = event.before { rows?[places.prefix(keyCount).map { before[$0] }] = nil }
        if let after = event.after { rows?[places.prefix(keyCount).map { after[$0] }] = places.map { after[$0] } }
    }

    /// Call this when the client has received all changes. Reads the table if the client was told to, and otherwise compares the two.
    ///
    /// - Returns: nil if there was nothing to compare.
    func matches(_ reader: StoreReader) -> Bool? {
        guard let current = try? read(reader) else { return nil }
        guard let rows else {
            rows = current
            return nil
        }
        return rows == current
    }

    private func read(_ reader: StoreReader) throws(StoreError) -> [[Value]: [Value]] {
        // Without the table's name, SQLite would take a dropped column for a string.
        let list = columns.map { "t." + WorkloadTable.quote($0) }.joined(separator: ", ")
        let cursor = try reader.prepare(Statement("SELECT \(list) FROM \(WorkloadTable.quote(table)) AS t"))
        var rows: [[Value]: [Value]] = [:]
        while let row = try cursor.next() { rows[Array(row.prefix(keyCount))] = row }
        return rows
    }
}
