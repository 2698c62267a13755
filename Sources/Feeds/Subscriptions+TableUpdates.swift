import PatinaCore
import PatinaStore

/// A subscriber to the keys of one table's changed rows.
final class TableClient {
    let number: UInt64
    let table: String
    let sink: any TableSink
    /// `sink`, if it wants rows.
    let rowSink: (any RowTableSink)?
    let batchSink: (any BatchTableSink)?
    /// A turn has started with no older transaction still running. That turn takes the last commit that may not have recorded this table's
    /// rows.
    var isSettled = false
    /// The stream opens after that turn.
    var isOpen = false
    /// The keys that are queued while the sink is full. Nil otherwise.
    var waiting: [ChangedKey]?

    init(number: UInt64, table: String, sink: any TableSink) {
        self.number = number
        self.table = table
        self.sink = sink
        rowSink = sink as? any RowTableSink
        batchSink = sink as? any BatchTableSink
    }

    func end(_ reason: SubscriptionEnd) { if isOpen { sink.end(reason) } else { sink.refuse(reason.refusal) } }
}

extension Subscriptions {
    /// Sends `sink` the keys of all rows of a table that change from now on.
    ///
    /// - Parameter table: the exact, case-sensitive name.
    /// - Returns: nil if the client was refused.
    public func subscribeToTable(_ table: String, _ sink: any TableSink) -> ClientNumber? {
        guard admits(table, sink) else { return nil }
        let client = TableClient(number: nextClient, table: table, sink: sink)
        nextClient += 1
        tables.append(client)
        return client.number
    }

    /// Refuses a table that does not exist.
    private func admits(_ table: String, _ sink: any TableSink) -> Bool {
        guard table != ServiceInstanceSchema.name else {
            sink.refuse(.query("\(table) has no row updates: subscribe to a query of it", code: .invalidStatement))
            return false
        }
        if evaluator.schema.table(named: table) != nil { return true }
        sink.refuse(.query("table not found in schema: \(table)", code: .noSuchTable))
        if let sink = sink as? any AwaitingTableSink { awaitedTables.append((table, sink)) }
        return false
    }

    var hasWaitingTables: Bool { tables.contains { !$0.isOpen } }

    /// The maximum number of keys queued for a slow client. Its stream then ends with an error, and it must read the table again.
    static let waitingKeys = 10_240

    /// Call this before a turn takes its commits. Afterwards, `isSettled` could also be true for a commit that belongs to the next turn.
    func settleTables() {
        guard hasWaitingTables, feed.isSettled else { return }
        for client in tables { client.isSettled = true }
    }

    func notifyTableSubscribers(_ changed: ChangedRows) {
        awaitedTables.removeAll { table, sink in
            guard evaluator.schema.table(named: table) != nil else { return false }
            sink.tableWasCreated()
            return true
        }
        for client in tables where client.isOpen { notify(client, changed) }
        for client in tables where client.isOpen { client.batchSink?.endBatch(changesSchema: changed.changesSchema) }
        for client in tables where client.isSettled && !client.isOpen {
            guard admits(client.table, client.sink) else {
                tables.removeAll { $0 === client }
                continue
            }
            client.isOpen = true
            // Clients of one table share a stream id.
            let id = tableIDs[client.table] ?? SubscriptionID(.random(using: &random))
            tableIDs[client.table] = id
            client.sink.open(id)
        }
    }

    private func notify(_ client: TableClient, _ changed: ChangedRows) {
        if changed.changesSchema, evaluator.schema.table(named: client.table) == nil {
            return end(client, "the table was dropped", code: .noSuchTable)
        }
        if changed.missesRows(of: client.table) {
            let cause = changed.changesSchema ? "the schema has changed" : "too many rows changed to list them"
            return end(client, "\(cause): read the table again")
        }
        if let sink = client.rowSink {
            // A commit that changes the schema does not record its rows.
            if changed.changesSchema, client.batchSink == nil { return end(client, "the schema has changed: read the table again") }
            for table in changed.tables where table.table.name === client.table { sink.take(table.rows, columns: table.table.columns) }
            return
        }
        let keys = changed.keys(of: client.table)
        guard !keys.isEmpty else { return }
        guard var waiting = client.waiting else { return send(keys, to: client) }
        waiting += keys
        client.waiting = waiting
        if waiting.count > Self.waitingKeys {
            end(client, "more than \(Self.waitingKeys) changes are queued for this client: read the table again")
        }
    }

    private func end(_ client: TableClient, _ reason: String, code: ErrorCode = .historyLost) {
        client.end(.failed(reason, code: code))
        tables.removeAll { $0 === client }
    }

    private func send(_ keys: [ChangedKey], to client: TableClient) {
        switch client.sink.send(keys, resume: { [resumed, number = client.number] in resumed(number) }) {
        case .ready: client.waiting = nil
        case .full: client.waiting = []
        case .gone: tables.removeAll { $0 === client }
        }
    }

    func resumeTable(_ number: ClientNumber) {
        guard let client = tables.first(where: { $0.number == number }), let waiting = client.waiting else { return }
        if waiting.isEmpty { client.waiting = nil } else { send(waiting, to: client) }
    }
}

extension ChangedRows {
    /// The changed rows with their final state. Rows that ended up unchanged are omitted.
    fileprivate func keys(of name: String) -> [ChangedKey] {
        var keys: [ChangedKey] = []
        /// The first and last values of each row. Nil means that the row did not exist.
        var rows: [(before: [Value]?, after: [Value]?)] = []
        var places: [[Value]: Int] = [:]
        for table in tables where table.table.name === name {
            func note(_ row: [Value], isDeleted: Bool, before: [Value]?) {
                let key = table.table.key.map { row[$0] }
                let after = isDeleted ? nil : row
                if let place = places[key] {
                    keys[place].isDeleted = isDeleted
                    rows[place].after = after
                } else {
                    places[key] = keys.count
                    keys.append(ChangedKey(isDeleted: isDeleted, key: key))
                    rows.append((before, after))
                }
            }
            for row in table.rows {
                if let before = row.before, row.after.map({ after in table.table.key.contains { before[$0] != after[$0] } }) ?? true {
                    note(before, isDeleted: true, before: row.before)
                }
                if let after = row.after { note(after, isDeleted: false, before: row.before) }
            }
        }
        return zip(keys, rows).filter { $1.after == nil || $1.before != $1.after }.map(\.0)
    }
}
