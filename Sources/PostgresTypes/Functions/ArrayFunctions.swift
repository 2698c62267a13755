import PatinaCore

/// The operators and functions of arrays, and the functions that generate series.
enum ArrayFunctions {
    static func add(to library: inout FunctionLibrary) {
        addShape(to: &library)
        addConcatenation(to: &library)
        addSearches(to: &library)
        addStrings(to: &library)
        addSeries(to: &library)
    }

    private static func dimension(_ call: FunctionArguments) throws -> PostgresArray.Dimension? {
        let (dimensions, number) = (try call.array(0).dimensions, try call.int(1))
        return number >= 1 && number <= dimensions.count ? dimensions[number - 1] : nil
    }

    private static func addShape(to library: inout FunctionLibrary) {
        library.add("array_length(anyarray, int4) int4") { try dimension($0).map { .int($0.count) } ?? .null }
        library.add("array_lower(anyarray, int4) int4") { try dimension($0).map { .int($0.lowerBound) } ?? .null }
        library.add("array_upper(anyarray, int4) int4") { try dimension($0).map { .int($0.upperBound) } ?? .null }
        library.add("cardinality(anyarray) int4") { .int(try $0.array(0).elements.count) }
        library.add("array_ndims(anyarray) int4") { try $0.array(0).elements.isEmpty ? .null : .int($0.array(0).dimensions.count) }
        library.add("array_dims(anyarray) text") { try $0.array(0).elements.isEmpty ? .null : .text($0.array(0).boundsText) }
        library.add("trim_array(anyarray, int4) anyarray") { call in
            let (array, count) = (try flat(call, 0, code: "0A000"), try call.int(1))
            guard (0...array.elements.count).contains(count) else {
                throw PostgresError("2202E", "number of elements to trim must be between 0 and \(array.elements.count)")
            }
            return PostgresArray(array.elements.dropLast(count)).value
        }
        library.addColumn("unnest(anyarray) anyelement") { try $0.array(0).elements }
        library.addRows("information_schema._pg_expandarray(anyarray) x:anyelement n:int4") {
            let elements = try $0.array(0).elements
            try FunctionMeter.charge(80 * elements.count)
            return elements.enumerated().map { [$1, .int($0 + 1)] }
        }
        library.addColumn("generate_subscripts(anyarray, int4, bool?) int4") { call in
            let rows: [Value] = try dimension(call).map { ($0.lowerBound...$0.upperBound).map(Value.int) } ?? []
            return call[2] == .boolean(true) ? rows.reversed() : rows
        }
    }

    /// An argument that must have at most one dimension. NULL counts as an empty array.
    private static func flat(_ call: FunctionArguments, _ index: Int, code: String) throws -> PostgresArray {
        let array = call[index].isSQLNull ? PostgresArray([]) : try call.array(index)
        guard array.dimensions.count <= 1 else { throw PostgresError(code, "argument must be empty or one-dimensional array") }
        return array
    }

    private static func addConcatenation(to library: inout FunctionLibrary) {
        let (array, element) = ("anycompatiblearray", "anycompatible")
        for (name, index) in [("array_append", 0), ("array_prepend", 1)] {
            let parameters = index == 0 ? "(\(array), \(element)) \(array) lax" : "(\(element), \(array)) \(array) lax"
            library.add("\(name)\(parameters);||\(parameters)") { call in
                let old = try flat(call, index, code: "22000")
                return try PostgresArray(index == 0 ? old.elements + [call[1]] : [call[0]] + old.elements, lowerBound: old.lowerBound)
                    .checkedValue
            }
        }
        library.add("array_cat(\(array), \(array)) \(array) lax;||(\(array), \(array)) \(array) lax") { call in
            if call[0].isSQLNull || call[1].isSQLNull { return call[0].isSQLNull ? call[1] : call[0] }
            let (left, right) = (try call.array(0), try call.array(1))
            if left.elements.isEmpty || right.elements.isEmpty { return left.elements.isEmpty ? call[1] : call[0] }
            let (outer, other) = left.dimensions.count >= right.dimensions.count ? (left, right) : (right, left)
            let isRow = outer.dimensions.count > other.dimensions.count
            guard outer.dimensions.dropFirst() == other.dimensions.dropFirst(isRow ? 0 : 1) else {
                throw PostgresError("2202E", "cannot concatenate incompatible arrays")
            }
            var dimensions = outer.dimensions
            dimensions[0].count += isRow ? 1 : other.dimensions[0].count
            return try PostgresArray(left.elements + right.elements, dimensions: dimensions).checkedValue
        }
    }

    /// Tests whether an element is not distinct from argument 1.
    private static func equality(_ call: FunctionArguments) throws -> (Value) throws -> Bool {
        let key = try call.types[1].key(call[1])
        return { element in try FunctionMeter.scope { try call.types[1].key(element) == key } }
    }

    private static func positions(_ call: FunctionArguments) throws -> [Int] {
        let (array, isEqual) = (try flat(call, 0, code: "0A000"), try equality(call))
        return try array.elements.indices.filter { try isEqual(array.elements[$0]) }.map { $0 + array.lowerBound }
    }

    private static func addSearches(to library: inout FunctionLibrary) {
        for (name, whole) in [("@>", 0), ("<@", 1), ("&&", 0)] {
            library.add("\(name)(anyarray, anyarray) bool") { call in
                func key(_ element: Value) throws -> [UInt8] {
                    let key = try FunctionMeter.scope { try call.types[0].elementType.key(element) }
                    try FunctionMeter.charge(key.heldBytes)
                    return key
                }
                let present = Set(try call.array(whole).elements.filter { !$0.isSQLNull }.map(key))
                let wanted = try call.array(1 - whole).elements.map(key)
                return .boolean(name == "&&" ? !present.isDisjoint(with: wanted) : present.isSuperset(of: wanted))
            }
        }
        let search = "anycompatiblearray, anycompatible"
        library.add("array_position(\(search), int4?) int4 lax") { call in
            if call[0].isSQLNull { return .null }
            if call.count > 2, call[2].isSQLNull { throw PostgresError("22004", "initial position must not be null") }
            let start = call.count > 2 ? try call.int(2) : .min
            return try positions(call).first { $0 >= start }.map(Value.int) ?? .null
        }
        library.add("array_positions(\(search)) _int4 lax") {
            $0[0].isSQLNull ? .null : PostgresArray(try positions($0).map(Value.int)).value
        }
        library.add("array_remove(\(search)) anycompatiblearray lax") { call in
            let (array, isEqual) = (try flat(call, 0, code: "0A000"), try equality(call))
            return call[0].isSQLNull
                ? .null : PostgresArray(try array.elements.filter { try !isEqual($0) }, lowerBound: array.lowerBound).value
        }
        library.add("array_replace(\(search), anycompatible) anycompatiblearray lax") { call in
            if call[0].isSQLNull { return .null }
            let (array, isEqual) = (try call.array(0), try equality(call))
            return try PostgresArray(array.elements.map { try isEqual($0) ? call[2] : $0 }, dimensions: array.dimensions).checkedValue
        }
    }

    private static func pieces(_ call: FunctionArguments) throws -> [Value] {
        guard !call[0].isSQLNull, case let text = try call.bytes(0), !text.isEmpty else { return [] }
        if call[1].isSQLNull {
            try PostgresValueLimits.check(elements: text.characterCount)
            try FunctionMeter.charge(48 * text.characterCount)
        }
        let parts = call[1].isSQLNull ? text.scalars.map { Array($0.utf8) } : try StringFunctions.split(text, at: call.bytes(1))
        try FunctionMeter.charge(16 * parts.count)
        return parts.map { .text($0) == call[2] ? .null : .text($0) }
    }

    private static func addStrings(to library: inout FunctionLibrary) {
        library.add("string_to_array(text, text, text?) _text lax") { $0[0].isSQLNull ? .null : try PostgresArray(pieces($0)).checkedValue }
        library.addColumn("string_to_table(text, text, text?) text lax") { try pieces($0) }
        library.add("array_to_string(anyarray, text, text?) text stable lax") { call in
            if call[0].isSQLNull || call[1].isSQLNull { return .null }
            let texts = try call.array(0).map { .text(try call.types[0].elementType.text($0, call.context)) }.elements
            return try StringFunctions.joined(
                texts.map { $0.isSQLNull ? call[2] : $0 }.filter { !$0.isSQLNull }.map { try $0.asBytes() }, separator: call.bytes(1))
        }
    }

    /// Rows are produced one at a time, so a long series needs no memory. `advance` returns nil if the next value would overflow.
    private static func series(_ call: FunctionArguments, direction: Int, _ advance: @escaping (Value) throws -> Value?) throws
        -> PostgresFunction.RowSource
    {
        guard direction != 0 else { throw PostgresError.invalidArgument("step size cannot equal zero") }
        var next: Value? = call[0]
        return {
            guard let value = next, try call.resultType.compare(value, call[1]) != direction else { return nil }
            next = try advance(value)
            return [value]
        }
    }

    private static func addSeries(to library: inout FunctionLibrary) {
        func add(_ signature: String, _ rows: @escaping @Sendable (FunctionArguments) throws -> PostgresFunction.RowSource) {
            library.add(PostgresFunction("generate_series" + signature, .rows(rows)))
        }
        for type in ["int4", "int8"] {
            add("(\(type), \(type), \(type)?) \(type)") { call in
                let step = call.count > 2 ? try call.integer(2) : 1
                return try series(call, direction: Int(step.signum())) {
                    Int64(exactly: Int128(try $0.asInteger()) + Int128(step)).map(Value.integer)
                }
            }
        }
        add("(numeric, numeric, numeric?) numeric") { call in
            guard try call.values.allSatisfy({ try PostgresNumeric($0).special == nil }) else {
                throw PostgresError.invalidArgument("a series must be finite")
            }
            let step = call.count > 2 ? try call.numeric(2) : .one
            return try series(call, direction: step.isZero ? 0 : step.isNegative ? -1 : 1) { try (PostgresNumeric($0) + step).value }
        }
        for type in ["timestamp", "timestamptz"] {
            add("(\(type), \(type), interval) \(type) stable") { call in
                let (step, zone) = (try call.interval(2), call.zone(of: 0))
                return try series(call, direction: Int(step.span.signum())) {
                    .integer(try PostgresTime.adding(step, to: $0.asInteger(), in: zone))
                }
            }
        }
    }
}

extension PostgresArray {
    fileprivate var lowerBound: Int { dimensions.first?.lowerBound ?? 1 }
}
