import PatinaCore

/// Which row of a table was written or deleted, by its primary key.
public enum UpdateEvent: Hashable, Sendable {
    /// From here on all is told. Read the table now: what was changed before is not told, and neither what was during a break. `reason`
    /// says which; nil at first.
    case begin(reason: String?)
    case update(key: [Value])
    case delete(key: [Value])
}

/// Keys have no history, so that each connection begins anew.
struct UpdateCursor: StreamCursor {
    let table: String
    private var reason: String?

    init(table: String) { self.table = table }

    func next() -> StreamCall { StreamCall(request: .post("/v1/updates/\(AgentRequest.encoded(table))")) }

    mutating func opened(id: String?) -> UpdateEvent? {
        defer { reason = "the connection broke" }
        return .begin(reason: reason)
    }

    func take(_ line: AnswerLine, _ place: String) throws(AgentClientError) -> UpdateEvent? {
        switch line {
        case .notice(.delete, let key): return .delete(key: key)
        case .notice(_, let key): return .update(key: key)
        case .failure(let reason, let code): throw .lost(request: place, reason: reason).with(code)
        default: throw .malformed(request: place, reason: "its lines are not those of a table's updates")
        }
    }

    mutating func restart(because reason: String) { self.reason = reason }
}
