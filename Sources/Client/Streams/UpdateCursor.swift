import PatinaCore

/// Identifies a written or deleted row by its primary key.
public enum UpdateEvent: Hashable, Sendable {
    /// The stream is complete from here on. Read the table now, because changes before this or during a disconnect are not sent. `reason`
    /// says why the stream restarted, and is nil the first time.
    case begin(reason: String?)
    case update(key: [Value])
    case delete(key: [Value])
}

/// The cursor for table updates. They have no history, so each connection starts over.
struct UpdateCursor: StreamCursor {
    let table: String
    private var reason: String?

    init(table: String) { self.table = table }

    func next() -> StreamCall { StreamCall(request: .post("/v1/updates/\(AgentRequest.encoded(table))")) }

    mutating func opened(id: String?) -> UpdateEvent? {
        defer { reason = "the connection broke" }
        return .begin(reason: reason)
    }

    func take(_ line: ResponseLine, _ place: String) throws(AgentClientError) -> UpdateEvent? {
        switch line {
        case .notice(.delete, let key): return .delete(key: key)
        case .notice(_, let key): return .update(key: key)
        case .failure(let reason, let code): throw .lost(request: place, reason: reason).with(code)
        default: throw .malformed(request: place, reason: "the response is not a stream of table updates")
        }
    }

    mutating func restart(because reason: String) { self.reason = reason }
}
