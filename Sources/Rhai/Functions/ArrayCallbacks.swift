/// Array functions that take a callback.
extension NativeFunctions {
    static let arrayCallbacks: [NativeFunction] = [
        each("map") { items, pointer, call in
            var results: [ScriptValue] = []
            results.reserveCapacity(items.count)
            let unfinished = MemoryCharge(call.run.budget, bytes: items.count * MemoryLayout<ScriptValue>.stride)
            defer { withExtendedLifetime(unfinished) {} }
            for (index, item) in items.enumerated() { results.append(try call.result(pointer, item, index)) }
            return .array(results)
        },
        each("filter") { items, pointer, call in
            var results: [ScriptValue] = []
            for (index, item) in items.enumerated() where try call.result(pointer, item, index).truth { results.append(item) }
            return .array(results)
        },
        each("some") { items, pointer, call in
            for (index, item) in items.enumerated() where try call.result(pointer, item, index).truth { return .bool(true) }
            return .bool(false)
        },
        each("all") { items, pointer, call in
            for (index, item) in items.enumerated() where try !call.result(pointer, item, index).truth { return .bool(false) }
            return .bool(true)
        },
        NativeFunction("find", .array, [.callable]) { array, others, call in try find(array.items, call.pointer(others[0]), 0, call) },
        NativeFunction("find", .array, [.callable, .int]) { array, others, call in
            try find(array.items, call.pointer(others[0]), others[1].integer, call)
        },
        NativeFunction("find_map", .array, [.callable]) { array, others, call in
            try findResult(array.items, call.pointer(others[0]), 0, call)
        },
        NativeFunction("find_map", .array, [.callable, .int]) { array, others, call in
            try findResult(array.items, call.pointer(others[0]), others[1].integer, call)
        },
        change("for_each", [.callable]) { items, others, call in
            let pointer = call.pointer(others[0])
            for index in items.indices { _ = try call.apply(pointer, to: &items[index], extra: [.int(Int64(index))], place: nil) }
            return .unit
        },
        NativeFunction("reduce", .array, [.callable]) { array, others, call in
            try reduce(array.items, call.pointer(others[0]), .unit, isReversed: false, call)
        },
        NativeFunction("reduce", .array, [.callable, .any]) { array, others, call in
            try reduce(array.items, call.pointer(others[0]), others[1], isReversed: false, call)
        },
        NativeFunction("reduce_rev", .array, [.callable]) { array, others, call in
            try reduce(array.items, call.pointer(others[0]), .unit, isReversed: true, call)
        },
        NativeFunction("reduce_rev", .array, [.callable, .any]) { array, others, call in
            try reduce(array.items, call.pointer(others[0]), others[1], isReversed: true, call)
        },
        NativeFunction("zip", .array, [.array, .callable]) { array, others, call in
            let pointer = call.pointer(others[1])
            var results: [ScriptValue] = []
            for (index, pair) in zip(array.items, others[0].items).enumerated() {
                var item = pair.0
                results.append(try call.apply(pointer, to: &item, [pair.1], extra: [.int(Int64(index))]))
            }
            return .array(results)
        },
        change("drain", [.callable]) { items, others, call in
            let parts = try divide(items, call.pointer(others[0]), call)
            items = parts.others
            return .array(parts.chosen)
        },
        change("retain", [.callable]) { items, others, call in
            let parts = try divide(items, call.pointer(others[0]), call)
            items = parts.chosen
            return .array(parts.others)
        },
    ]

    private static func each(
        _ name: String, _ body: @escaping @Sendable ([ScriptValue], FunctionPointer, NativeCall) throws -> ScriptValue
    ) -> NativeFunction {
        NativeFunction(name, .array, [.callable]) { array, others, call in try body(array.items, call.pointer(others[0]), call) }
    }

    private static func find(_ items: [ScriptValue], _ pointer: FunctionPointer, _ start: Int64, _ call: NativeCall) throws(Unwind)
        -> ScriptValue
    {
        for index in clipped(items.count, start: start, length: 0).lowerBound..<items.count
        where try call.result(pointer, items[index], index).truth { return items[index] }
        return .unit
    }

    private static func findResult(
        _ items: [ScriptValue], _ pointer: FunctionPointer, _ start: Int64, _ call: NativeCall
    ) throws(Unwind) -> ScriptValue {
        for index in clipped(items.count, start: start, length: 0).lowerBound..<items.count {
            let result = try call.result(pointer, items[index], index)
            if !result.isUnit { return result }
        }
        return .unit
    }

    private static func reduce(
        _ items: [ScriptValue], _ pointer: FunctionPointer, _ start: ScriptValue, isReversed: Bool, _ call: NativeCall
    ) throws(Unwind) -> ScriptValue {
        var result = start
        for index in isReversed ? Array(items.indices.reversed()) : Array(items.indices) {
            var item = items[index]
            result = try call.apply(pointer, to: &item, [result], extra: [.int(Int64(index))], place: 1)
        }
        return result
    }

    private static func divide(
        _ items: [ScriptValue], _ pointer: FunctionPointer, _ call: NativeCall
    ) throws(Unwind) -> (chosen: [ScriptValue], others: [ScriptValue]) {
        var parts: (chosen: [ScriptValue], others: [ScriptValue]) = ([], [])
        for (index, item) in items.enumerated() {
            if try call.result(pointer, item, index).truth { parts.chosen.append(item) } else { parts.others.append(item) }
        }
        return parts
    }

    static let sorting: [NativeFunction] =
        [
            change("sort") { items, _, call in
                items = try sorted(items, call)
                return .unit
            },
            change("sort_desc") { items, _, call in
                items = try sorted(items, call).reversed()
                return .unit
            },
            change("order") { items, _, call in .array(try sorted(items, call)) },
            change("order_desc") { items, _, call in .array(try sorted(items, call).reversed()) },
            change("dedup") { items, _, _ in
                items = withoutRepeats(items) { ScriptValue.areEqual($0, $1) ?? false }
                return .unit
            },
            change("dedup", [.callable]) { items, others, call in
                let pointer = call.pointer(others[0])
                var stop: Unwind?
                items = withoutRepeats(items) { call.compare(pointer, $0, $1, &stop)?.truth ?? false }
                if let stop { throw stop }
                return .unit
            },
        ]
        + ["sort", "sort_by"].map { name in
            change(name, [.callable]) { items, others, call in
                items = try sorted(items, by: call.pointer(others[0]), call)
                return .unit
            }
        }
        + ["order", "order_by"].map { name in
            change(name, [.callable]) { items, others, call in .array(try sorted(items, by: call.pointer(others[0]), call)) }
        }

    private static func sorted(_ items: [ScriptValue], _ call: NativeCall) throws(Unwind) -> [ScriptValue] {
        guard items.count > 1 else { return items }
        try call.run.step(call.position, items.count)
        let kind = ScriptKinds(items[0])
        guard items.allSatisfy({ ScriptKinds($0) == kind }) else {
            throw call.run.functionNotFound("elements of different types cannot be sorted", call.position)
        }
        switch kind {
        case .int: return items.sorted { $0.integer < $1.integer }
        case .float: return items.sorted { $0.double < $1.double }
        case .bool: return items.sorted { !$0.truth && $1.truth }
        case .string, .character: return items.sorted { call.run.budget.allowsWork() && $0.text.precedes($1.text) }
        case .unit: return items
        default: throw call.run.functionNotFound("elements of \(items[0].typeName) cannot be sorted", call.position)
        }
    }

    private static func sorted(_ items: [ScriptValue], by pointer: FunctionPointer, _ call: NativeCall) throws(Unwind) -> [ScriptValue] {
        var stop: Unwind?
        let sorted = items.sorted { left, right in
            switch call.compare(pointer, left, right, &stop) {
            case .int(let order)?: order < 0
            case .bool(let isFirst)?: isFirst
            default: false
            }
        }
        if let stop { throw stop }
        return sorted
    }

    private static func withoutRepeats(_ items: [ScriptValue], _ areSame: (ScriptValue, ScriptValue) -> Bool) -> [ScriptValue] {
        var results: [ScriptValue] = []
        for item in items {
            if let last = results.last, areSame(last, item) { continue }
            results.append(item)
        }
        return results
    }
}

extension NativeCall {
    fileprivate func result(_ pointer: FunctionPointer, _ item: ScriptValue, _ index: Int) throws(Unwind) -> ScriptValue {
        var item = item
        return try apply(pointer, to: &item, extra: [.int(Int64(index))])
    }

    /// Calls a comparison function. An error counts as no result, unless it terminates the script.
    fileprivate func compare(_ pointer: FunctionPointer, _ left: ScriptValue, _ right: ScriptValue, _ stop: inout Unwind?) -> ScriptValue? {
        guard stop == nil else { return nil }
        do {
            try run.step(position)
            var this: ScriptValue?
            return try frame.call(pointer, [left, right], this: &this, position)
        } catch {
            if error != .failure || run.failure.cause.isFinal { stop = error }
            return nil
        }
    }
}
