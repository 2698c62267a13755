import PatinaCore

/// An event of a subscription. A row keeps its `id` while it is in the result.
public enum SubscriptionEvent: Hashable, Sendable {
    /// A new result starts; discard any earlier one. `reason` says why the subscription restarted, and is nil the first time.
    case begin(columns: [String], reason: String?)
    case row(id: UInt64, ResultRow)
    /// All initial rows have been sent, and changes follow.
    case ready
    case insert(id: UInt64, ResultRow)
    case update(id: UInt64, ResultRow)
    /// A row was removed from the result. The event has the row's last values.
    case delete(id: UInt64, ResultRow)
}

/// Tracks the position in a subscription, for resuming.
struct SubscriptionCursor: StreamCursor {
    private let statement: Statement
    /// If true, a skipped or repeated change is an error, which starting over would hide.
    private let isStrict: Bool
    private var id: String?
    /// The last change that was delivered. Nil until the initial rows are complete.
    private var change: UInt64?
    /// The end of the last batch that the agent announced.
    private var batchEnd: UInt64 = 0
    /// Nil until the result has begun.
    private var columns: [String]?
    private var reason: String?
    /// The name of the request that produced the last line.
    private var place = ""

    init(_ statement: Statement, isStrict: Bool = false) { (self.statement, self.isStrict) = (statement, isStrict) }

    /// Whether the events so far add up to the query's result at one moment.
    var isConsistent: Bool { change.map { $0 >= batchEnd } ?? false }

    func next() throws(AgentClientError) -> StreamCall {
        let beginning = AgentRequest.post("/v1/subscriptions", ["batches=true"], body: try statement.json())
        guard columns != nil else { return StreamCall(request: beginning) }
        guard let id, let change else { throw .lost(request: place, reason: "the connection broke before all rows had arrived") }
        // Without `skip_rows`, `from=0` would mean: from the beginning, with all rows.
        let parameters = ["from=\(change)", "skip_rows=true", "renew=true", "batches=true"]
        return StreamCall(request: .get("/v1/subscriptions/\(id)", parameters), lostStatus: 404)
    }

    mutating func opened(id: String?) -> SubscriptionEvent? {
        (self.id, batchEnd) = (id.map(AgentRequest.encoded), 0)
        return nil
    }

    mutating func take(_ line: ResponseLine, _ place: String) throws(AgentClientError) -> SubscriptionEvent? {
        self.place = place
        switch (line, columns) {
        case (.failure(let reason, _), _): throw .lost(request: place, reason: reason)
        case (.resultChange(let kind, let row, let values, let id), let columns?):
            guard let last = change else { break }
            guard id == last + 1 else {
                let reason = "change \(id) came after change \(last)"
                throw isStrict ? .malformed(request: place, reason: reason) : .lost(request: place, reason: reason)
            }
            change = id
            let result = ResultRow(columns: columns, values: values)
            switch kind {
            case .insert: return .insert(id: row, result)
            case .update: return .update(id: row, result)
            case .delete: return .delete(id: row, result)
            }
        case (.batchEnd(let end), .some):
            batchEnd = end
            return nil
        case (.columns(let names), nil):
            columns = names
            return .begin(columns: names, reason: reason)
        case (.row(let id, let values), let columns?) where change == nil: return .row(id: id, ResultRow(columns: columns, values: values))
        case (.end(let last?), .some) where change == nil:
            change = last
            return .ready
        default: break
        }
        throw .malformed(request: place, reason: "the response is not a subscription")
    }

    mutating func restart(because reason: String) {
        self = SubscriptionCursor(statement, isStrict: isStrict)
        self.reason = reason
    }
}

/// Holds a subscription's events back until they add up to the query's result at one moment.
struct BatchCursor: StreamCursor {
    private var cursor: SubscriptionCursor
    private var held: [SubscriptionEvent] = []

    init(_ statement: Statement) { cursor = SubscriptionCursor(statement) }

    func next() throws(AgentClientError) -> StreamCall { try cursor.next() }

    mutating func opened(id: String?) -> [SubscriptionEvent]? { cursor.opened(id: id).map { [$0] } }

    mutating func take(_ line: ResponseLine, _ place: String) throws(AgentClientError) -> [SubscriptionEvent]? {
        guard let event = try cursor.take(line, place) else { return nil }
        held.append(event)
        guard cursor.isConsistent else { return nil }
        defer { held = [] }
        return held
    }

    mutating func restart(because reason: String) {
        cursor.restart(because: reason)
        held = []
    }
}
