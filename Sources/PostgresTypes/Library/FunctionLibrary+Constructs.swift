import PatinaCore

/// One key of an ORDER BY inside an aggregate.
package struct AggregateOrder: Sendable {
    package var type: PostgresType
    package var isDescending: Bool
    package var nullsFirst: Bool

    package init(type: PostgresType, isDescending: Bool, nullsFirst: Bool) {
        (self.type, self.isDescending, self.nullsFirst) = (type, isDescending, nullsFirst)
    }

    fileprivate func key(_ value: Value) throws -> [UInt8] {
        if value.isSQLNull { return [nullsFirst ? 0 : 255] }
        return isDescending ? try type.key(value).map { ~$0 } : try type.key(value)
    }
}

/// The functions behind SQL syntax that has no name in the library.
extension FunctionLibrary {
    /// The function that gives a natively comparable key. It exists for every type with an ordering, whichever that is.
    package static func sortKey(for type: PostgresType) -> BoundFunction {
        BoundFunction("key", [type], .bytea) { .blob(try type.key($0[0])) }
    }

    package static func load(_ column: StoredType) -> BoundFunction {
        BoundFunction("load", [column.type], column.type) { try column.load($0[0]) }
    }
    package static func store(_ column: StoredType) -> BoundFunction {
        BoundFunction("store", [column.type], column.type) { try column.store($0[0]) }
    }

    /// `ARRAY[...]` with any number of arguments of the type `element`. If that is an array, the result has one more dimension.
    package static func arrayConstructor(of element: PostgresType) throws -> BoundFunction {
        guard let type = element.isArray ? element : element.array else {
            throw PostgresError("42704", "could not find array type for data type \(element)")
        }
        return BoundFunction("array", [element], type, isStrict: false) { call in
            guard element.isArray else { return try PostgresArray(call.values).checkedValue }
            return try PostgresArray.stacking(call.values.map { $0.isSQLNull ? PostgresArray([]) : try PostgresArray(decoding: $0) })
                .checkedValue
        }
    }

    /// Turns the result of `ARRAY[...]` into an int2vector or an oidvector. Nil for any other type.
    package static func vectorConstructor(_ type: PostgresType) -> BoundFunction? {
        guard type.isVector else { return nil }
        return BoundFunction("vector", [.anyarray], type) { call in
            let array = try call.array(0)
            guard array.dimensions.count <= 1, !array.elements.contains(.null) else {
                throw PostgresError("42804", "array is not a valid \(type)")
            }
            return PostgresArray(array.elements, lowerBound: 0).value
        }
    }

    /// `a[i][j]`, whose arguments are the array and int4 subscripts. A slice has two arguments for each dimension; pass
    /// -2147483648 and 2147483647 for omitted bounds.
    package static func arraySubscript(of array: PostgresType, isSlice: Bool) -> BoundFunction {
        let result = !isSlice ? array.elementType : array.isVector ? array.elementType.array ?? array : array
        return BoundFunction("subscript", [array, .int4], result) { call in
            let (array, numbers) = (try call.array(0), try (1..<max(1, call.count)).map(call.int))
            let bounds =
                isSlice ? stride(from: 1, to: numbers.count, by: 2).map { (numbers[$0 - 1], numbers[$0]) } : numbers.map { ($0, $0) }
            guard isSlice ? bounds.count <= array.dimensions.count : bounds.count == array.dimensions.count else {
                return isSlice ? PostgresArray([]).value : .null
            }
            var offsets = [0]
            var dimensions: [PostgresArray.Dimension] = []
            for (index, dimension) in array.dimensions.enumerated() {
                let (lower, upper) = index < bounds.count ? bounds[index] : (.min, .max)
                let taken = Array(stride(from: max(lower, dimension.lowerBound), through: min(upper, dimension.upperBound), by: 1))
                offsets = offsets.flatMap { offset in taken.map { offset * dimension.count + $0 - dimension.lowerBound } }
                dimensions.append(.init(count: taken.count))
            }
            let elements = array.elements.isEmpty ? [] : offsets.map { array.elements[$0] }
            return isSlice ? PostgresArray(elements, dimensions: dimensions).value : elements.first ?? .null
        }
    }

    /// `ROW(...)` or a whole-row reference, with one argument for each field.
    package static func rowConstructor(_ fields: [PostgresFunction.Column]) -> BoundFunction {
        BoundFunction("row", fields.map(\.type), .record, isStrict: false) { call in
            try PostgresRecord(zip(fields, call.values).map { ($0.name, $0.type, $1) }).value
        }
    }

    /// `x op ANY (array)` or `x op ALL (array)`, for an operator that was resolved against the element type. The arguments are x and
    /// the array.
    package static func quantified(_ comparison: BoundFunction, isAll: Bool) -> BoundFunction {
        let types = [comparison.argumentTypes.first ?? .text, comparison.argumentTypes.last?.array ?? .anyarray]
        return BoundFunction(isAll ? "all" : "any", types, .bool, isStrict: false) { call in
            if call[1].isSQLNull { return .null }
            var result = Value.boolean(isAll)
            for element in try call.array(1).elements {
                let answer = try comparison.call([call[0], element], call.context)
                if answer == .boolean(!isAll) { return answer }
                if answer.isSQLNull { result = .null }
            }
            return result
        }
    }

    /// An aggregate with DISTINCT or ORDER BY inside. The sort keys are passed after the aggregate's own arguments.
    package static func ordered(_ aggregate: BoundFunction, isDistinct: Bool, by order: [AggregateOrder]) -> BoundFunction {
        guard case .aggregate(let make) = aggregate.function.body else { return aggregate }
        var result = aggregate
        result.argumentTypes += order.map(\.type)
        result.function.native = nil
        result.function.body = .aggregate { SortingAccumulator(aggregate: aggregate, make: make, isDistinct: isDistinct, order: order) }
        return result
    }
}

/// Collects the rows of a group, and passes them to an aggregate in order.
private struct SortingAccumulator: PostgresAccumulator {
    let aggregate: BoundFunction
    let make: @Sendable () -> any PostgresAccumulator
    let isDistinct: Bool
    let order: [AggregateOrder]
    var rows: [(key: [UInt8], values: [Value])] = []
    var seen: Set<[UInt8]> = []
    var size = 0

    mutating func add(_ arguments: FunctionArguments) throws {
        let values = Array(arguments.values.prefix(aggregate.argumentTypes.count))
        var key = try zip(order, arguments.values.dropFirst(values.count)).flatMap { try $0.key($1) }
        if isDistinct {
            let identity = try zip(aggregate.argumentTypes, values).flatMap { try $0.key($1) }
            guard seen.insert(identity).inserted else { return }
            key += identity
        }
        size += values.reduce(key.count + 16) { $0 + $1.packedSize }
        try PostgresValueLimits.check(stateBytes: size)
        try FunctionMeter.keep(values.heldBytes + key.heldBytes * (isDistinct ? 2 : 1))
        rows.append((key, values))
    }

    func result(_ call: FunctionArguments) throws -> Value {
        var accumulator = make()
        let state = HeldMemory.make(for: call.context)
        defer { withExtendedLifetime(state) {} }
        for row in rows.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            try FunctionMeter.scope(state: state) { try accumulator.add(aggregate.metered(row.values, call.context)) }
        }
        return try accumulator.result(aggregate.arguments([], call.context))
    }
}
