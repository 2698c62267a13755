import PatinaClient
import PatinaProtocol

/// The result of a query, as a client assembles it from a subscription's events.
struct SubscribedRows {
    private var rows: [UInt64: [Value]] = [:]
    private var isComplete = false
    private(set) var changes = 0
    private(set) var beginnings = 0

    /// - Throws: if the event contradicts the earlier ones.
    mutating func take(_ event: SubscriptionEvent) throws(LiveError) {
        switch event {
        case .begin: (rows, isComplete, beginnings) = ([:], false, beginnings + 1)
        case .ready: isComplete = true
        case .row(let id, let row), .insert(let id, let row): try set(id, to: row.values, isNew: true)
        case .update(let id, let row): try set(id, to: row.values, isNew: false)
        case .delete(let id, let row):
            if let last = rows[id], last != row.values { throw LiveError("row \(id) was deleted with values that it did not have") }
            try set(id, to: nil, isNew: false)
        }
    }

    private mutating func set(_ id: UInt64, to values: [Value]?, isNew: Bool) throws(LiveError) {
        guard (rows[id] == nil) == isNew else { throw LiveError("row \(id) \(isNew ? "was added twice" : "changed, but does not exist")") }
        rows[id] = values
        if isComplete { changes += 1 }
    }

    /// Nil if the client has exactly these rows, in any order.
    func difference(from expected: [[Value]]) -> String? {
        func bag(_ rows: some Sequence<[Value]>) -> [[Value]: Int] { rows.reduce(into: [:]) { $0[$1, default: 0] += 1 } }
        guard isComplete else { return "a client has not received its initial rows" }
        guard bag(rows.values) != bag(expected) else { return nil }
        return "a client's \(rows.count) rows differ from the \(expected.count) rows of the query result"
    }
}
