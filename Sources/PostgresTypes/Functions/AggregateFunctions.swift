import PatinaCore
import PatinaSQLite

/// An aggregate as a state and two closures.
private struct FoldingAccumulator<State>: PostgresAccumulator {
    var state: State
    var count: Int64 = 0
    let step: @Sendable (inout State, FunctionArguments) throws -> Void
    let finish: @Sendable (State, _ count: Int64, FunctionArguments) throws -> Value

    mutating func add(_ arguments: FunctionArguments) throws {
        count += 1
        try step(&state, arguments)
    }

    func result(_ call: FunctionArguments) throws -> Value { count == 0 ? .null : try finish(state, count, call) }
}

extension FunctionLibrary {
    /// Adds an aggregate whose result is NULL if it has no rows.
    fileprivate mutating func fold<State: Sendable>(
        _ signatures: String, from start: State, native: String? = nil,
        _ step: @escaping @Sendable (inout State, FunctionArguments) throws -> Void,
        finish: @escaping @Sendable (State, _ count: Int64, FunctionArguments) throws -> Value
    ) {
        for signature in signatures.split(separator: ";") {
            var function = PostgresFunction(String(signature), .aggregate { FoldingAccumulator(state: start, step: step, finish: finish) })
            function.native = native
            add(function)
        }
    }

    /// Adds an aggregate that combines its result so far with each value.
    fileprivate mutating func reduce(
        _ signatures: String, native: String? = nil, _ combine: @escaping @Sendable (Value, FunctionArguments) throws -> Value
    ) {
        fold(signatures, from: Value.null, native: native) {
            $0 = $0.isSQLNull ? $1[0] : try combine($0, $1)
        } finish: { value, _, _ in
            value
        }
    }
}

enum AggregateFunctions {
    private struct Counter: PostgresAccumulator {
        var count = 0
        mutating func add(_ arguments: FunctionArguments) { count += 1 }
        func result(_ call: FunctionArguments) -> Value { .int(count) }
    }

    /// Items with their total size, which is bounded.
    private struct Collected<Item: Sendable>: Sendable {
        var items: [Item] = []
        var size = 0

        mutating func append(_ item: Item, size: Int, heldBytes: Int) throws {
            try FunctionMeter.keep(heldBytes)
            items.append(item)
            self.size += size
            try PostgresValueLimits.check(stateBytes: self.size)
            try PostgresValueLimits.check(elements: items.count)
        }
    }

    static func add(to library: inout FunctionLibrary) {
        var count = PostgresFunction("count(any?) int8", .aggregate { Counter() })
        count.native = "count"
        library.add(count)
        let types = "int2 int4 int8 oid float4 float8 text date time timestamp timestamptz numeric bpchar interval inet anyarray anyenum"
            .split(
                separator: " ")
        for (name, direction) in [("min", -1), ("max", 1)] {
            for type in types {
                let isNative = PostgresType(name: String(type))?.ordering == .native && !type.hasPrefix("any")
                // Of two equal values, such as 1.0 and 1.00, PostgreSQL keeps the later, except for bpchar.
                library.reduce("\(name)(\(type)) \(type)", native: isNative ? name : nil) { best, call in
                    let order = try call.types[0].compare(call[0], best)
                    return order == direction || order == 0 && type != "bpchar" ? call[0] : best
                }
            }
        }
        library.reduce("bool_and(bool) bool;every(bool) bool", native: "min") { .integer(try $0.asInteger() & $1.integer(0)) }
        library.reduce("bool_or(bool) bool", native: "max") { .integer(try $0.asInteger() | $1.integer(0)) }
        for type in ["int2", "int4", "int8"] {
            library.reduce("bit_and(\(type)) \(type)") { .integer(try $0.asInteger() & $1.integer(0)) }
            library.reduce("bit_or(\(type)) \(type)") { .integer(try $0.asInteger() | $1.integer(0)) }
            library.reduce("bit_xor(\(type)) \(type)") { .integer(try $0.asInteger() ^ $1.integer(0)) }
        }
        addSums(to: &library)
        addStatistics(to: &library)
        addCollections(to: &library)
    }

    private static func addSums(to library: inout FunctionLibrary) {
        let integers = "sum(int2) int8;sum(int4) int8;sum(int8) numeric"
        library.fold(integers, from: Int128(0)) {
            $0 += Int128(try $1.integer(0))
        } finish: { sum, _, call in
            try call.resultType.parse(text: Array(String(sum).utf8), call.context)
        }
        library.fold("avg(int2) numeric;avg(int4) numeric;avg(int8) numeric", from: Int128(0)) {
            $0 += Int128(try $1.integer(0))
        } finish: { sum, count, _ in
            try PostgresNumeric(text: Array(String(sum).utf8)).divided(by: PostgresNumeric(count)).value
        }
        library.fold("sum(numeric) numeric", from: PostgresNumeric(0)) {
            $0 = try $0 + $1.numeric(0)
        } finish: { sum, _, _ in
            try sum.value
        }
        library.fold("avg(numeric) numeric", from: PostgresNumeric(0)) {
            $0 = try $0 + $1.numeric(0)
        } finish: { sum, count, _ in
            try sum.divided(by: PostgresNumeric(count)).value
        }
        library.reduce("sum(float4) float4;sum(float8) float8") { try floatSum($0.asDouble(), $1) }
        library.fold("avg(float4) float8;avg(float8) float8", from: 0.0) {
            $0 = try floatSum($0, $1).asDouble()
        } finish: { sum, count, _ in
            .float(sum / Double(count))
        }
        library.reduce("sum(interval) interval") { try PostgresInterval($0).adding($1.interval(0)).value }
        library.fold("avg(interval) interval", from: PostgresInterval()) {
            $0 = try $0.adding($1.interval(0))
        } finish: { sum, count, _ in
            try sum.divided(by: Double(count)).value
        }
    }

    private static func floatSum(_ sum: Double, _ call: FunctionArguments) throws -> Value {
        let number = try call.double(0)
        return try call.resultType.checked(sum + number, mayBeInfinite: sum.isInfinite || number.isInfinite)
    }

    private static func addStatistics(to library: inout FunctionLibrary) {
        for name in ["variance", "var_samp", "var_pop", "stddev", "stddev_samp", "stddev_pop"] {
            let (lost, takesRoot): (Int64, Bool) = (name.hasSuffix("pop") ? 0 : 1, name.hasPrefix("stddev"))
            let exact = ["int2", "int4", "int8", "numeric"].map { "\(name)(\($0)) numeric" }.joined(separator: ";")
            library.fold(exact, from: (sum: PostgresNumeric(0), squares: PostgresNumeric(0))) { state, call in
                let number = try call.numeric(0)
                state = (state.sum + number, state.squares + number * number)
            } finish: { state, count, _ in
                guard count > lost else { return .null }
                let spread = PostgresNumeric(count) * state.squares - state.sum * state.sum
                if spread.isZero || spread.special != nil { return .text(spread.isZero ? "0" : "NaN") }
                let variance = try spread.divided(by: PostgresNumeric(count) * PostgresNumeric(count - lost))
                return try (takesRoot ? variance.squareRoot(places: variance.scale) : variance).value
            }
            // The algorithm of Youngs and Cramer, which PostgreSQL uses, so that rounding errors agree.
            library.fold("\(name)(float4) float8;\(name)(float8) float8", from: (count: 0.0, sum: 0.0, spread: 0.0)) { state, call in
                let number = try call.double(0)
                (state.count, state.sum) = (state.count + 1, try floatSum(state.sum, call).asDouble())
                let deviation = number * state.count - state.sum
                let change = !number.isFinite ? .nan : state.count > 1 ? deviation * deviation / (state.count * (state.count - 1)) : 0
                state.spread = try call.resultType.checked(state.spread + change, mayBeInfinite: false).asDouble()
            } finish: { state, count, _ in
                let variance = state.spread / Double(count - lost)
                return count > lost ? .float(takesRoot ? variance.squareRoot() : variance) : .null
            }
        }
    }

    private static func addCollections(to library: inout FunctionLibrary) {
        library.fold("string_agg(text, text) text;string_agg(bytea, bytea) bytea", from: (bytes: [UInt8](), isFirst: true)) { state, call in
            try FunctionMeter.keep(call[0].contentBytes + call[1].contentBytes)
            if !state.isFirst, !call[1].isSQLNull { state.bytes += try call.bytes(1) }
            state.bytes += try call.bytes(0)
            state.isFirst = false
            try PostgresValueLimits.check(stateBytes: state.bytes.count)
        } finish: { state, _, call in
            try StringFunctions.result(state.bytes, call)
        }
        library.fold("array_agg(anynonarray) anyarray lax;array_agg(anyarray) anyarray lax", from: Collected<Value>()) {
            try $0.append($1[0], size: $1[0].packedSize, heldBytes: $1[0].heldBytes)
        } finish: { state, _, call in
            guard call.types[0].isArray else { return try PostgresArray(state.items).checkedValue }
            guard !state.items.contains(.null) else { throw PostgresError("22004", "cannot accumulate null arrays") }
            let array = try PostgresArray.stacking(state.items.map(PostgresArray.init(decoding:)))
            guard !array.elements.isEmpty else { throw PostgresError("2202E", "cannot accumulate empty arrays") }
            return try array.checkedValue
        }
        for type in ["json", "jsonb"] {
            library.fold("\(type)_agg(anyelement) \(type) stable lax", from: Collected<PostgresJSON>()) { state, call in
                var item = try call.json(0)
                // PostgreSQL starts a new line before each row and array but the first.
                if !state.items.isEmpty, !call[0].isSQLNull, [.array, .record].contains(call.types[0].kind) {
                    item = PostgresJSON(valid: [10, 32] + item.text)
                }
                try state.append(item, size: item.text.count, heldBytes: item.text.heldBytes)
            } finish: { state, _, call in
                try DocumentFunctions.result(PostgresJSON(elements: state.items), call)
            }
            library.fold("\(type)_object_agg(any, any) \(type) stable lax", from: Collected<PostgresJSON.Member>()) { state, call in
                let member = try call.member(0)
                try state.append(
                    member, size: member.key.count + member.value.text.count, heldBytes: member.key.heldBytes + member.value.text.heldBytes)
            } finish: { state, _, call in
                try DocumentFunctions.result(PostgresJSON(members: state.items, colon: " : ", padding: " "), call)
            }
        }
    }
}
