import PatinaCore
import PatinaJSON

/// A change to a replicated row, made on any node.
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
    /// The node that made the change, and its version number there. Nil for the node's own internal changes.
    public var actor: ActorID?
    public var version: UInt64?

    init(_ reader: inout JSONReader) throws(JSONError) {
        self.init(id: 0, commit: 0, table: "", key: [])
        try reader.readObject { (reader, name) throws(JSONError) in
            switch name {
            case "id": id = try ResponseLine.number(&reader)
            case "commit": commit = try ResponseLine.number(&reader)
            case "table": table = try reader.readString()
            case "key": key = try ResponseLine.values(&reader)
            case "old": old = try Self.row(&reader)
            case "new": new = try Self.row(&reader)
            case "actor": actor = ActorID(try reader.readString())
            case "version": version = try ResponseLine.number(&reader)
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
