import PatinaCore
import PatinaPostgresTypes
import PatinaSQLite

/// The table-valued functions and aggregates that stand in for what SQLite lacks.
extension TermEmitter {
    /// A `patina_rows` call that runs the functions in lockstep, and pads those that end early with NULL.
    /// Its columns are those of the functions in order, and then the row number.
    func rows(of calls: [(function: BoundFunction, arguments: [Term])], at position: Int?) throws -> String {
        let (functions, counts) = (calls.map(\.function), calls.map(\.arguments.count))
        try Self.checkWidth(functions.reduce(1) { $0 + $1.columns.count }, at: position)
        let (arguments, layers) = packed(calls.flatMap(\.arguments).map(sql), limit: FunctionBinding.rowArgumentLimit)
        return rows(arguments) { call in
            var values = try HostedProgram.unpack(call.values, layers: layers)[...]
            var sources: [PostgresFunction.RowSource?] = try zip(functions, counts).map { function, count in
                let arguments = Array(values.prefix(count))
                values = values.dropFirst(count)
                if function.returnsRows { return try function.rows(arguments, call.context) }
                let value = try FunctionMeter.scope { try function.call(arguments, call.context) }
                return try FunctionMeter.scope { try call.rows([value]) }
            }
            var number: Int64 = 0
            return {
                var row: [Value] = []
                for index in sources.indices {
                    let part = try sources[index]?()
                    if part == nil { sources[index] = nil }
                    row += part ?? Array(repeating: .null, count: functions[index].columns.count)
                }
                number += 1
                return sources.contains { $0 != nil } ? row + [.integer(number)] : nil
            }
        }
    }

    func rows(_ arguments: [String], _ body: @escaping @Sendable (FunctionArguments) throws -> PostgresFunction.RowSource) -> String {
        var function = PostgresFunction(name: "rows", parameters: [], result: .record, body: .rows(body))
        (function.isStrict, function.copiesArguments) = (false, false)
        return "patina_rows(\(([selector(BoundFunction(function))] + arguments).joined(separator: ", ")))"
    }

    /// A LATERAL subquery. In SQLite's FROM clause only a function's arguments can use other items, so the rows travel as one argument.
    func lateralRows(of query: String, width: Int, at position: Int?) throws -> String {
        try Self.checkWidth(width, at: position)
        let width = max(width, 1)
        let columns = (0..<width).map { "c\($0)" }.joined(separator: ", ")
        let collect = aggregate("collect") { CollectedValues() }
        return rows(["(SELECT patina_aggregate(\(collect), \(columns)) FROM (\(query)))"]) { call in
            try call.rows(call[0] == .null ? [] : call.array(0).elements, width: width)
        }
    }

    /// A scalar subquery that fails if it has more than one row. SQLite would take the first.
    func onlyValue(of query: String) -> String {
        "(SELECT patina_aggregate(\(aggregate("only") { OnlyValue() }), c0) FROM (\(query)))"
    }

    /// An expression that throws the error when it is evaluated.
    func raising(_ error: any Error) -> String {
        "patina_call(\(selector(BoundFunction("raise", [], .bool, isStrict: false) { _ in throw error })))"
    }

    private func aggregate(_ name: String, _ start: @escaping @Sendable () -> any PostgresAccumulator) -> String {
        var function = PostgresFunction(name: name, parameters: [], result: .any, body: .aggregate(start))
        function.isStrict = false
        return selector(BoundFunction(function), key: name)
    }

    static func checkWidth(_ width: Int, at position: Int?) throws {
        guard width > FunctionBinding.rowColumnLimit else { return }
        throw PostgresError.unsupported(
            "using more than \(FunctionBinding.rowColumnLimit) columns of a function, a LATERAL subquery or a system relation",
            position: position)
    }
}

private struct OnlyValue: PostgresAccumulator {
    private var value: Value?

    mutating func add(_ arguments: FunctionArguments) throws {
        guard value == nil else { throw failure("21000", "more than one row returned by a subquery used as an expression") }
        value = arguments[0]
    }

    func result(_ call: FunctionArguments) -> Value { value ?? .null }
}

private struct CollectedValues: PostgresAccumulator {
    private static let maximumBytes = 64 << 20
    private var values: [Value] = []
    private var bytes = 0

    mutating func add(_ arguments: FunctionArguments) throws {
        for value in arguments.values {
            switch value {
            case .text(let content), .blob(let content): bytes += 16 + content.count
            default: bytes += 16
            }
        }
        guard bytes <= Self.maximumBytes else {
            throw failure("54000", "a LATERAL subquery returned more than \(Self.maximumBytes) bytes for one row", hint: "Use a join.")
        }
        // The second share is for the packed result.
        try FunctionMeter.keep(arguments.values.reduce(0) { $0 + $1.heldBytes + $1.contentLength })
        values += arguments.values
    }

    func result(_ call: FunctionArguments) -> Value { PostgresArray(values).value }
}
