import PatinaCore
import PatinaJSON

/// One decoded line of a streamed response.
enum ResponseLine: Hashable, Sendable {
    enum Kind: String, Sendable { case insert, update, delete }

    case columns([String])
    case row(id: UInt64, values: [Value])
    /// The end of the rows. `change` is the last change that they include, or nil for a plain query.
    case end(change: UInt64?)
    /// A change to a subscription's result.
    case resultChange(Kind, row: UInt64, values: [Value], id: UInt64)
    /// The following changes belong together, up to this one.
    case batchEnd(UInt64)
    case notice(Kind, key: [Value])
    /// The feed's position: the id of the last change so far.
    case position(UInt64)
    indirect case rowChange(ReplicatedChange)
    case missing(id: UInt64, tables: [String])
    case failure(String, code: ErrorCode? = nil)

    /// - Parameter place: names the request in errors.
    init(_ bytes: [UInt8], _ place: String) throws(AgentClientError) {
        do throws(JSONError) {
            var reader = JSONReader(bytes)
            var result: ResponseLine?
            try reader.readObject { (reader, key) throws(JSONError) in
                if key == "code", case .failure(let reason, _)? = result {
                    result = .failure(reason, code: ErrorCode(rawValue: try reader.readString()))
                } else if let line = try Self.member(key, &reader) {
                    result = line
                }
            }
            try reader.finish()
            guard let result else { throw reader.shape("a line of no known kind") }
            self = result
        } catch {
            throw .malformed(request: place, reason: error.description)
        }
    }

    /// Nil for a key that is not known.
    private static func member(_ key: String, _ reader: inout JSONReader) throws(JSONError) -> ResponseLine? {
        switch key {
        case "columns": return .columns(try strings(&reader))
        case "row":
            var id: UInt64?
            var row: [Value]?
            try reader.readArray { (reader) throws(JSONError) in
                if id == nil { id = try number(&reader) } else { row = try values(&reader) }
            }
            guard let id, let row else { throw reader.shape("a row has a number and values") }
            return .row(id: id, values: row)
        case "eoq": return .end(change: try JSONValue(&reader)["change_id"]?.integer.flatMap { UInt64(exactly: $0) })
        case "change" where try reader.peek() == .array:
            let (numbers, rows, kind) = try parts(&reader)
            guard let kind, numbers.count == 2, rows.count == 1 else { throw reader.shape("a change has a kind, a row and a number") }
            return .resultChange(kind, row: numbers[0], values: rows[0], id: numbers[1])
        case "change": return .rowChange(try ReplicatedChange(&reader))
        case "batch_end": return .batchEnd(try number(&reader))
        case "notify":
            let (_, rows, kind) = try parts(&reader)
            guard let kind, rows.count == 1 else { throw reader.shape("a notice has a kind and a key") }
            return .notice(kind, key: rows[0])
        case "position": return .position(try number(&reader))
        case "missing":
            let value = try JSONValue(&reader)
            guard let id = value["id"]?.integer.flatMap({ UInt64(exactly: $0) }), let tables = value["tables"]?.array else {
                throw reader.shape("what is missing has an id and tables")
            }
            return .missing(id: id, tables: tables.compactMap(\.string))
        case "error": return .failure(try reader.readString())
        default:
            try reader.skipValue()
            return nil
        }
    }

    /// Sorts the elements of an array such as `["insert",1,["x",2],3]` into numbers, rows and a kind.
    private static func parts(_ reader: inout JSONReader) throws(JSONError) -> (numbers: [UInt64], rows: [[Value]], kind: Kind?) {
        var numbers: [UInt64] = []
        var rows: [[Value]] = []
        var kind: Kind?
        try reader.readArray { (reader) throws(JSONError) in
            switch try reader.peek() {
            case .number: numbers.append(try number(&reader))
            case .array: rows.append(try values(&reader))
            default: kind = Kind(rawValue: try reader.readString())
            }
        }
        return (numbers, rows, kind)
    }

    static func values(_ reader: inout JSONReader) throws(JSONError) -> [Value] {
        var row: [Value] = []
        try reader.readArray { (reader) throws(JSONError) in row.append(try StatementDecoder.cell(&reader)) }
        return row
    }

    static func number(_ reader: inout JSONReader) throws(JSONError) -> UInt64 {
        guard case .integer(let value) = try reader.readNumber(), let number = UInt64(exactly: value) else {
            throw reader.shape("expected a non-negative integer")
        }
        return number
    }

    private static func strings(_ reader: inout JSONReader) throws(JSONError) -> [String] {
        var strings: [String] = []
        try reader.readArray { (reader) throws(JSONError) in strings.append(try reader.readString()) }
        return strings
    }
}

/// Validates and decodes the response to a query, line by line.
struct RowReader: Sendable {
    /// Nil before the first line.
    private(set) var columns: [String]?
    /// The last row was read.
    private(set) var isComplete = false
    /// The code of the error line that ended the response.
    private(set) var errorCode: ErrorCode?

    /// The row in the next line, or nil if the line is not a row.
    ///
    /// - Parameter line: nil at the end of the response.
    mutating func read(_ line: [UInt8]?, _ place: String) throws(AgentClientError) -> [Value]? {
        guard let line else { throw .broken(request: place, reason: "the response ended before the last row") }
        switch (try ResponseLine(line, place), columns) {
        case (.columns(let names), nil): columns = names
        case (.row(_, let values), let columns?) where values.count == columns.count: return values
        case (.end, .some): isComplete = true
        case (.failure(let reason, let code), _):
            errorCode = code
            throw .refused(request: place, status: 200, reason: reason)
        default: throw .malformed(request: place, reason: "the response is not a query result")
        }
        return nil
    }
}
