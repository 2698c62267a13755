/// Collects the statements of a large transaction.
///
/// The parameters of a row are small, and apart each of them costs several times its bytes. So those of many statements share memory, and
/// are taken out of it when their statement runs.
public struct StatementCollector: Sendable {
    /// Bytes that statements share. Longer parameters have memory of their own.
    private static let pageBytes = 64 << 10
    private static let longestPacked = 1 << 10

    private var statements: [Statement] = []
    private var page: [UInt8] = []
    /// Statements whose parameters are in `page`, and where.
    private var waiting: [(index: Int, start: UInt32)] = []

    public init() {}

    public var count: Int { statements.count }

    public mutating func append(_ statement: Statement) {
        var statement = statement
        // Most are like the one before, but for their parameters: they share its text.
        if let last = statements.last, last.sql == statement.sql { statement.sql = last.sql }
        if PackedParameters.bytes(of: statement.parameters) <= Self.longestPacked {
            waiting.append((statements.count, UInt32(page.count)))
            PackedParameters.append(statement.parameters, to: &page)
            statement.parameters = .none
        }
        statements.append(statement)
        if page.count >= Self.pageBytes { closePage() }
    }

    /// The statements in their order; the collector is empty again.
    public mutating func take() -> [Statement] {
        closePage()
        defer { statements = [] }
        return statements
    }

    private mutating func closePage() {
        // Without the room that it has grown by.
        let full = Array(page[...])
        for (index, start) in waiting { statements[index].given = .packed(PackedParameters(page: full, start: start)) }
        page.removeAll(keepingCapacity: true)
        waiting.removeAll(keepingCapacity: true)
    }
}

/// Parameters of a statement, in memory that they share with others.
struct PackedParameters: Sendable {
    let page: [UInt8]
    let start: UInt32

    /// Bytes that they take here; more than any page has when they are better kept as they are.
    static func bytes(of parameters: Statement.Parameters) -> Int {
        switch parameters {
        case .none: 1 << 32
        case .positional(let values): values.reduce(0) { $0 &+ bytes(of: $1) }
        case .named(let values): values.reduce(0) { $0 &+ $1.name.utf8.count &+ bytes(of: $1.value) }
        }
    }

    private static func bytes(of value: Value) -> Int {
        switch value {
        case .null: 1
        case .integer: 11
        // The encoding has no NaN.
        case .real(let number): number.isNaN ? 1 << 32 : 9
        case .text(let bytes), .blob(let bytes): 11 + bytes.count
        }
    }

    static func append(_ parameters: Statement.Parameters, to page: inout [UInt8]) {
        switch parameters {
        case .none: preconditionFailure("no parameters need no memory")
        case .positional(let values):
            page.append(0)
            appendVarint(UInt64(values.count), to: &page)
            for value in values { ValueCodec.append(value, to: &page) }
        case .named(let values):
            page.append(1)
            appendVarint(UInt64(values.count), to: &page)
            for each in values {
                ValueCodec.append(.text(Array(each.name.utf8)), to: &page)
                ValueCodec.append(each.value, to: &page)
            }
        }
    }

    var parameters: Statement.Parameters {
        var reader = ByteReader(page[Int(start)...])
        do throws(MalformedInput) {
            let isNamed = try reader.readByte() == 1
            let count = Int(try reader.readVarint())
            guard isNamed else {
                var values: [Value] = []
                values.reserveCapacity(count)
                for _ in 0..<count { values.append(try ValueCodec.read(from: &reader)) }
                return .positional(values)
            }
            var values: [Statement.NamedValue] = []
            values.reserveCapacity(count)
            for _ in 0..<count {
                guard case .text(let name) = try ValueCodec.read(from: &reader) else { throw MalformedInput("a name is no text") }
                values.append(.init(name: String(decoding: name, as: UTF8.self), value: try ValueCodec.read(from: &reader)))
            }
            return .named(values)
        } catch {
            preconditionFailure("what was packed here can be read: \(error)")
        }
    }
}
