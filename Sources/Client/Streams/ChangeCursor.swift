import PatinaCore
import PatinaJSON

/// An event of the change feed. To resume in a later process, keep the `id` of the last event.
public enum ChangeEvent: Hashable, Sendable {
    /// The feed is complete from here on. Read the tables now, because earlier changes are not sent. `reason` says why the feed restarted,
    /// and is nil the first time.
    case begin(id: UInt64, reason: String?)
    case change(ReplicatedChange)
    /// Changes to these tables are no longer available. Read the tables again.
    case missing(id: UInt64, tables: [String])

    public var id: UInt64 {
        switch self {
        case .begin(let id, _), .missing(let id, _): id
        case .change(let change): change.id
        }
    }
}

/// Tracks the position in the change feed, for resuming.
struct ChangeCursor: StreamCursor {
    private var last: UInt64?
    private let tables: [String]
    private var reason: String?

    init(after last: UInt64?, tables: [String]) {
        self.last = last
        self.tables = tables
    }

    var staysWithFirstAgent: Bool { true }

    func next() -> StreamCall {
        StreamCall(request: Self.request(after: last, tables: tables), lostStatus: last == nil ? nil : 400)
    }

    static func request(after last: UInt64?, tables: [String]) -> AgentRequest {
        let names = tables.isEmpty ? [] : ["tables=" + tables.map(AgentRequest.encoded).joined(separator: ",")]
        return .get("/v1/changes", (last.map { ["after=\($0)"] } ?? []) + names)
    }

    mutating func opened(id: String?) -> ChangeEvent? { nil }

    mutating func take(_ line: ResponseLine, _ place: String) throws(AgentClientError) -> ChangeEvent? {
        switch line {
        case .position(let id):
            // Later position lines only advance the cursor.
            defer { last = id }
            return last == nil ? .begin(id: id, reason: reason) : nil
        case .rowChange(let change):
            last = change.id
            return .change(change)
        case .missing(let id, let tables):
            last = id
            return .missing(id: id, tables: tables)
        case .failure(let reason, let code): throw .lost(request: place, reason: reason).with(code)
        default: throw .malformed(request: place, reason: "the response is not a change feed")
        }
    }

    mutating func restart(because reason: String) {
        last = nil
        self.reason = reason
    }
}
