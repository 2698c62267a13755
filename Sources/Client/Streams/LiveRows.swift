import PatinaCore

/// The rows of a query, and all of them again whenever they change. Has no end but an error.
public struct LiveRows<Row: Sendable>: AsyncSequence, Sendable {
    public typealias Element = [Row]
    public typealias Failure = AgentClientError

    let events: EventStream<SubscriptionEvent>
    let decode: @Sendable (ResultRow) throws(AgentClientError) -> Row

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(follower: events.follower, decode: decode) }

    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        private var follower: StreamFollower<SubscriptionEvent>
        private let decode: @Sendable (ResultRow) throws(AgentClientError) -> Row
        private var rows = RowsByID<Row>()
        private var isWhole = false

        fileprivate init(
            follower: StreamFollower<SubscriptionEvent>, decode: @escaping @Sendable (ResultRow) throws(AgentClientError) -> Row
        ) {
            self.follower = follower
            self.decode = decode
        }

        /// Waits until the rows are others.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws(AgentClientError) -> [Row]? {
            while let events = try await follower.next() {
                for event in events { try take(event) }
                if isWhole { return rows.rows }
            }
            return nil
        }

        /// As above; nil when they are not in that time. The stream goes on, which it does not after its task was cancelled.
        public mutating func next(
            within patience: Duration, isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AgentClientError) -> [Row]? {
            let deadline = ContinuousClock.now + patience
            while case let events = try await follower.next(within: deadline - .now), !events.isEmpty {
                for event in events { try take(event) }
                if isWhole { return rows.rows }
            }
            return nil
        }

        private mutating func take(_ event: SubscriptionEvent) throws(AgentClientError) {
            switch event {
            case .begin:
                rows = RowsByID()
                isWhole = false
            case .ready: isWhole = true
            case .row(let id, let row), .insert(let id, let row), .update(let id, let row): rows.set(try decode(row), id)
            case .delete(let id, _): rows.remove(id)
            }
        }
    }
}

/// Rows in the order of their ids, which is the order in which they came.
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

    /// Where an id is, or would be.
    private func place(of id: UInt64) -> Int {
        var range = 0..<ids.count
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range = ids[middle] < id ? (middle + 1)..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }
}
