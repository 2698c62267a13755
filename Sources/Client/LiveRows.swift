import PatinaCore

/// Yields the complete result of a query, and again whenever it changes. The sequence ends only with an error.
public struct LiveRows<Row: Sendable>: AsyncSequence, Sendable {
    public typealias Element = [Row]
    public typealias Failure = AgentClientError

    let events: EventStream<[SubscriptionEvent]>
    let decode: @Sendable (ResultRow) throws(AgentClientError) -> Row

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(stream: events.stream, decode: decode) }

    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        private var stream: ReconnectingStream<[SubscriptionEvent]>
        private let decode: @Sendable (ResultRow) throws(AgentClientError) -> Row
        private var rows = RowsByID<Row>()

        fileprivate init(
            stream: ReconnectingStream<[SubscriptionEvent]>, decode: @escaping @Sendable (ResultRow) throws(AgentClientError) -> Row
        ) {
            self.stream = stream
            self.decode = decode
        }

        /// Waits until the result changes.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws(AgentClientError) -> [Row]? {
            guard let batches = try await stream.next() else { return nil }
            for event in batches.joined() { try take(event) }
            return rows.rows
        }

        /// Like `next`, but returns nil if the result does not change in time. The stream continues afterwards, unlike after a task
        /// cancellation.
        public mutating func next(
            within timeLimit: Duration, isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AgentClientError) -> [Row]? {
            let batches = try await stream.next(within: timeLimit)
            for event in batches.joined() { try take(event) }
            return batches.isEmpty ? nil : rows.rows
        }

        private mutating func take(_ event: SubscriptionEvent) throws(AgentClientError) {
            switch event {
            case .begin: rows = RowsByID()
            case .ready: break
            case .row(let id, let row), .insert(let id, let row), .update(let id, let row): rows.set(try decode(row), id)
            case .delete(let id, _): rows.remove(id)
            }
        }
    }
}

/// Rows sorted by id, which is their order of arrival.
struct RowsByID<Row: Sendable>: Sendable {
    private(set) var rows: [Row] = []
    private var ids: [UInt64] = []

    mutating func set(_ row: Row, _ id: UInt64) {
        let place = place(of: id)
        if place < ids.count, ids[place] == id {
            rows[place] = row
        } else {
            ids.insert(id, at: place)
            rows.insert(row, at: place)
        }
    }

    mutating func remove(_ id: UInt64) {
        let place = place(of: id)
        guard place < ids.count, ids[place] == id else { return }
        ids.remove(at: place)
        rows.remove(at: place)
    }

    /// The index at which the id is or would be.
    private func place(of id: UInt64) -> Int {
        var range = 0..<ids.count
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range = ids[middle] < id ? (middle + 1)..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }
}
