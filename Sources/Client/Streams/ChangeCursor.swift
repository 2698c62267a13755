import PatinaCore
import PatinaJSON

/// What happened to any row of any table. To go on in a later run, keep the `id` of the last event.
public enum ChangeEvent: Hashable, Sendable {
    /// From here on all is told. Read the tables now: what was changed before is not told. `reason` says why the stream begins anew; nil at
    /// first.
    case begin(id: UInt64, reason: String?)
    case change(ReplicatedChange)
    /// Changes of these tables are not there any more: read them again.
    case missing(id: UInt64, tables: [String])

    public var id: UInt64 {
        switch self {
        case .begin(let id, _), .missing(let id, _): id
        case .change(let change): change.id
        }
    }
}

/// A change of a replicated row, whoever made it.
public struct ReplicatedChange: Hashable, Sendable {
    public var id: UInt64
    /// The `id` of the last change that was committed together with this one.
    public var commit: UInt64
    public var table: String
    public var key: [Value]
    /// Nil for a row that was inserted.
    public var old: ResultRow?
    /// Nil for a row that was deleted.
    public var new: ResultRow?
    /// The node that made the change, and the version that it gave it; nil for what a node did by itself.
    public var actor: ActorID?
    public var version: UInt64?

    init(_ reader: inout JSONReader) throws(JSONError) {
        self.init(id: 0, commit: 0, table: "", key: [])
        try reader.readObject { (reader, name) throws(JSONError) in
            switch name {
            case "id": id = try AnswerLine.number(&reader)
            case "commit": commit = try AnswerLine.number(&reader)
            case "table": table = try reader.readString()
            case "key": key = try AnswerLine.values(&reader)
            case "old": old = try Self.row(&reader)
            case "new": new = try Self.row(&reader)
            case "actor": actor = ActorID(try reader.readString())
            case "version": version = try AnswerLine.number(&reader)
            default: try reader.skipValue()
            }
        }
        guard id > 0, !table.isEmpty else { throw reader.shape("a change has an id and a table") }
    }

    private init(id: UInt64, commit: UInt64, table: String, key: [Value]) {
        self.id = id
        self.commit = commit
        self.table = table
        self.key = key
    }

    /// `{"id":1,"text":"a"}` or null.
    private static func row(_ reader: inout JSONReader) throws(JSONError) -> ResultRow? {
        guard try reader.peek() != .null else {
            try reader.readNull()
            return nil
        }
        var columns: [String] = []
        var values: [Value] = []
        try reader.readObject { (reader, name) throws(JSONError) in
            columns.append(name)
            values.append(try StatementDecoder.parameter(&reader))
        }
        return ResultRow(columns: columns, values: values)
    }
}

/// All changes, and how to go on behind the last one.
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

    mutating func take(_ line: AnswerLine, _ place: String) throws(AgentClientError) -> ChangeEvent? {
        switch line {
        case .position(let id):
            // Later ones only say how far the agent is.
            defer { last = id }
            return last == nil ? .begin(id: id, reason: reason) : nil
        case .rowChange(let change):
            last = change.id
            return .change(change)
        case .missing(let id, let tables):
            last = id
            return .missing(id: id, tables: tables)
        case .failure(let reason, let code): throw .lost(request: place, reason: reason).with(code)
        default: throw .malformed(request: place, reason: "its lines are not those of the feed of changes")
        }
    }

    mutating func restart(because reason: String) {
        last = nil
        self.reason = reason
    }
}
