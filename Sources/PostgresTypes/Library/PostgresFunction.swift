import PatinaCore
import PatinaSQLite

/// The arguments of one call, in their working forms, with the types that resolution gave them.
package struct FunctionArguments {
    package let values: [Value]
    package let types: [PostgresType]
    package let resultType: PostgresType
    package let context: FunctionContext

    package var count: Int { values.count }
    /// NULL for an argument that was not passed.
    package subscript(index: Int) -> Value { index < values.count ? values[index] : .null }
    package func integer(_ index: Int) throws -> Int64 { try self[index].asInteger() }
    package func int(_ index: Int) throws -> Int { Int(try integer(index)) }
    package func bool(_ index: Int) throws -> Bool { try integer(index) != 0 }
    package func double(_ index: Int) throws -> Double { try self[index].asDouble() }
    package func bytes(_ index: Int) throws -> [UInt8] { try self[index].asBytes() }
    package func array(_ index: Int) throws -> PostgresArray { try PostgresArray(decoding: self[index]) }

    /// A name, a unit or a list of options. The charge covers splitting it into words.
    package func string(_ index: Int) throws -> String {
        let text = try bytes(index)
        try FunctionMeter.charge(PostgresValueLimits.parsedNameFactor * text.count)
        return text.string
    }

    /// Returns the values as rows of `width` columns, and charges them for as long as the source exists.
    package func rows(_ values: [Value], width: Int = 1) throws -> PostgresFunction.RowSource {
        var rest = values[...]
        return try rows(holding: values.heldBytes) {
            defer { rest = rest.dropFirst(width) }
            return rest.isEmpty ? nil : Array(rest.prefix(width))
        }
    }

    /// Returns the rows one at a time, and charges them for as long as the source exists.
    package func rows(_ all: [[Value]]) throws -> PostgresFunction.RowSource {
        var rest = all.makeIterator()
        return try rows(holding: all.reduce(0) { $0 + $1.heldBytes }) { rest.next() }
    }

    /// Ends the function's work: the charge for what the source holds replaces those for computing it.
    func rows(holding bytes: Int, _ source: @escaping PostgresFunction.RowSource) throws -> PostgresFunction.RowSource {
        FunctionMeter.releaseScope()
        let memory = HeldMemory.make(for: context)
        try memory.add(bytes)
        return { try withExtendedLifetime(memory, source) }
    }
}

/// The state of an aggregate for one group. One that keeps more than a row charges it with `FunctionMeter.keep`.
package protocol PostgresAccumulator {
    mutating func add(_ arguments: FunctionArguments) throws
    /// Window functions call this between rows. `call` has the types and the context, but no values.
    func result(_ call: FunctionArguments) throws -> Value
}

/// One overload of a function, an operator or an aggregate.
package struct PostgresFunction: Sendable {
    package enum Volatility: Sendable { case immutable, stable, volatile }
    /// Returns the next row, or nil after the last.
    package typealias RowSource = () throws -> [Value]?

    package enum Body: Sendable {
        case scalar(@Sendable (FunctionArguments) throws -> Value)
        case aggregate(@Sendable () -> any PostgresAccumulator)
        case rows(@Sendable (FunctionArguments) throws -> RowSource)
    }

    package struct Column: Sendable {
        package var name: String
        package var type: PostgresType

        package init(name: String, type: PostgresType) { (self.name, self.type) = (name, type) }
    }

    package var name: String
    package var parameters: [PostgresType]
    package var result: PostgresType
    package var body: Body
    /// The output columns of a set-returning function that names them. Otherwise it has one column of type `result`.
    package var columns: [Column] = []
    /// How many of the last parameters may be left out.
    package var optionalCount = 0
    /// Whether the last parameter may be repeated.
    package var isVariadic = false
    /// Whether a NULL argument gives NULL, or no rows, without a call. A strict aggregate skips rows whose first argument is NULL.
    package var isStrict = true
    package var volatility = Volatility.immutable
    /// False for a function that only passes its arguments on to others, which are charged for them.
    package var copiesArguments = true
    /// The SQLite operator or function (`=`, `||`, `count`, `min`) that gives the same answer for the working forms, so that the body
    /// need not be called. The operands of comparisons, `min` and `max` need the `ordering` of their type.
    package var native: String?

    package init(name: String, parameters: [PostgresType], result: PostgresType, body: Body) {
        (self.name, self.parameters, self.result, self.body) = (name, parameters, result, body)
    }

    /// Parses a signature such as `substr(text, int4, int4?) text`, `concat(any...) text stable lax` or
    /// `json_each(json) key:text value:json`. Types have their `pg_type` names, `?` marks an optional parameter, `...` a repeated one,
    /// and `lax` a function that is not strict. The signature is program text, so a mistake in it traps.
    package init(_ signature: String, _ body: Body) {
        func type(_ name: Substring) -> PostgresType {
            guard let type = PostgresType(name: String(name)) else { preconditionFailure("unknown type \(name) in \(signature)") }
            return type
        }
        let parts = signature.split(omittingEmptySubsequences: false) { $0 == "(" || $0 == ")" }
        self.init(name: String(parts[0]), parameters: [], result: .record, body: body)
        for word in parts[1].split(whereSeparator: { $0 == "," || $0 == " " }) {
            if word.contains("?") { optionalCount += 1 }
            if word.contains(".") { isVariadic = true }
            parameters.append(type(word.prefix { $0 != "?" && $0 != "." }))
        }
        for word in parts[2].split(separator: " ") {
            let pair = word.split(separator: ":")
            switch word {
            case "stable": volatility = .stable
            case "volatile": volatility = .volatile
            case "lax": isStrict = false
            case _ where pair.count == 2: columns.append(Column(name: String(pair[0]), type: type(pair[1])))
            default: result = type(word)
            }
        }
        if columns.count == 1 { result = columns[0].type }
    }
}

/// A function with the concrete types of one call. A translated statement keeps a list of these, and its SQL calls them by index.
package struct BoundFunction: Sendable {
    package var function: PostgresFunction
    /// The types to which the caller must cast the arguments.
    package var argumentTypes: [PostgresType]
    package var resultType: PostgresType
    /// The output columns of a set-returning function; there is at least one.
    package var columns: [PostgresFunction.Column]

    package init(_ function: PostgresFunction, argumentTypes: [PostgresType]? = nil, resultType: PostgresType? = nil) {
        self.function = function
        self.argumentTypes = argumentTypes ?? function.parameters
        self.resultType = resultType ?? function.result
        columns = function.columns.isEmpty ? [.init(name: function.name, type: self.resultType)] : function.columns
    }

    /// A scalar function that is made for one statement.
    package init(
        _ name: String, _ argumentTypes: [PostgresType], _ result: PostgresType, isStrict: Bool = true,
        _ body: @escaping @Sendable (FunctionArguments) throws -> Value
    ) {
        self.init(PostgresFunction(name: name, parameters: argumentTypes, result: result, body: .scalar(body)))
        function.isStrict = isStrict
    }

    package var isAggregate: Bool { if case .aggregate = function.body { true } else { false } }
    package var returnsRows: Bool { if case .rows = function.body { true } else { false } }

    package func arguments(_ values: [Value], _ context: FunctionContext) -> FunctionArguments {
        FunctionArguments(values: values, types: argumentTypes, resultType: resultType, context: context)
    }

    package func call(_ values: [Value], _ context: FunctionContext) throws -> Value { try call(context) { values } }

    /// Calls the function in a scope of the meter. The results of the calls in `operands` are charged until this call returns.
    package func call(_ context: FunctionContext, operands: () throws -> [Value]) throws -> Value {
        guard case .scalar(let body) = function.body else { throw PostgresError("XX000", "\(function.name) is not a scalar function") }
        let result: Value = try FunctionMeter.scope(context) {
            let values = try operands()
            if function.isStrict, values.contains(where: \.isSQLNull) { return .null }
            return try body(metered(values, context))
        }
        try FunctionMeter.charge(result.contentBytes)
        return result
    }

    /// The arguments of a call that is about to start in a new scope.
    func metered(_ values: [Value], _ context: FunctionContext) throws -> FunctionArguments {
        try context.checkInterrupt()
        if function.copiesArguments { try FunctionMeter.reserve(values.reduce(0) { $0 + 16 + $1.contentBytes }) }
        return arguments(values, context)
    }

    package func rows(_ values: [Value], _ context: FunctionContext) throws -> PostgresFunction.RowSource {
        guard case .rows(let body) = function.body else { throw PostgresError("XX000", "\(function.name) does not return a set") }
        if function.isStrict, values.contains(where: \.isSQLNull) { return { nil } }
        return try FunctionMeter.scope(context) { try body(metered(values, context)) }
    }
}
