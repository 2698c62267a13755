/// Collects the statements of a large transaction with little memory overhead.
///
/// A row's parameters are small, and separate allocations cost several times their size. The collector therefore packs the parameters of
/// many statements into shared pages. They are decoded when their statement runs.
public struct StatementCollector: Sendable {
    /// The size of a shared page. Parameters larger than `longestPacked` are not packed.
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
        // Most statements differ from the previous one only in their parameters, and can share its text.
        if let last = statements.last, last.sql === statement.sql { statement.sql = last.sql }
        if PackedParameters.bytes(of: statement.parameters) <= Self.longestPacked {
            waiting.append((statements.count, UInt32(page.count)))
            PackedParameters.append(statement.parameters, to: &page)
            statement.parameters = .none
        }
        statements.append(statement)
        if page.count >= Self.pageBytes { closePage() }
    }

    /// Returns the statements in order and empties the collector.
    public mutating func take() -> [Statement] {
        closePage()
        defer { statements = [] }
        return statements
    }

    private mutating func closePage() {
        // The copy has no spare capacity.
        let full = Array(page[...])
        for (index, start) in waiting { statements[index].given = .packed(PackedParameters(page: full, start: start)) }
        page.removeAll(keepingCapacity: true)
        waiting.removeAll(keepingCapacity: true)
    }
}

/// The encoded parameters of one statement, in a page that it shares with other statements.
struct PackedParameters: Sendable {
    let page: [UInt8]
    let start: UInt32

    /// An upper bound on the encoded size; larger than any page if the parameters should not be packed.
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
        case .none: preconditionFailure("an empty parameter list is never packed")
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
                guard case .text(let name) = try ValueCodec.read(from: &reader) else {
                    throw MalformedInput("a parameter name is not text")
                }
                values.append(.init(name: String(decoding: name, as: UTF8.self), value: try ValueCodec.read(from: &reader)))
            }
            return .named(values)
        } catch {
            preconditionFailure("packed parameters must be decodable: \(error)")
        }
    }
}
