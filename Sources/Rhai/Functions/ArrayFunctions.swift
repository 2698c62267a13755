/// The built-in script functions for arrays.
extension NativeFunctions {
    static let arrays: [NativeFunction] = [
        NativeFunction("len", .array, isProperty: true) { array, _, _ in .int(Int64(array.items.count)) },
        NativeFunction("is_empty", .array, isProperty: true) { array, _, _ in .bool(array.items.isEmpty) },
        NativeFunction("contains", .array, [.any]) { array, others, call in
            .bool(try index(of: others[0], in: array.items, from: 0, call) != nil)
        },
        NativeFunction("get", .array, [.int], changes: true) { array, others, _ in
            let items = array.items
            let place = clipped(items.count, start: others[0].integer, length: 0).lowerBound
            return place < items.count ? items[place] : .unit
        },
        change("set", [.int, .any]) { items, others, _ in
            let place = clipped(items.count, start: others[0].integer, length: 0).lowerBound
            if place < items.count { items[place] = others[1] }
            return .unit
        },
        change("push", [.any]) { items, others, _ in
            items.append(others[0])
            return .unit
        },
        change("append", [.array]) { items, others, _ in
            items += others[0].items
            return .unit
        },
        change("insert", [.int, .any]) { items, others, _ in
            items.insert(others[1], at: clipped(items.count, start: others[0].integer, length: 0).lowerBound)
            return .unit
        },
        change("pad", [.int, .any]) { items, others, call in
            let missing = max(0, others[0].integer) - Int64(items.count)
            guard missing > 0 else { return .unit }
            try call.run.reserve(items: Int(others[0].integer), call.position)
            try call.run.step(call.position, Int(clamping: missing / 64))
            items += Array(repeating: others[1], count: Int(missing))
            return .unit
        },
        change("pop") { items, _, _ in items.popLast() ?? .unit },
        change("shift") { items, _, _ in items.isEmpty ? .unit : items.removeFirst() },
        change("remove", [.int]) { items, others, _ in offset(others[0].integer, in: items.count).map { items.remove(at: $0) } ?? .unit },
        change("clear") { items, _, _ in
            items = []
            return .unit
        },
        change("truncate", [.int]) { items, others, _ in
            items.removeLast(items.count - Int(min(max(0, others[0].integer), Int64(items.count))))
            return .unit
        },
        change("chop", [.int]) { items, others, _ in
            items.removeFirst(items.count - Int(min(max(0, others[0].integer), Int64(items.count))))
            return .unit
        },
        change("reverse") { items, _, _ in
            items.reverse()
            return .unit
        },
        change("splice", [.range, .array]) { items, others, _ in splice(&items, others[0].slice, others[1].items) },
        change("splice", [.int, .int, .array]) { items, others, _ in
            splice(&items, (others[0].integer, others[1].integer), others[2].items)
        },
        change("extract", [[.int, .range]]) { items, others, _ in .array(Array(items[part(items.count, others)])) },
        change("extract", [.int, .int]) { items, others, _ in .array(Array(items[part(items.count, others)])) },
        change("split", [.int]) { items, others, _ in
            let start = clipped(items.count, start: others[0].integer, length: 0).lowerBound
            defer { items.removeSubrange(start...) }
            return .array(Array(items[start...]))
        },
        change("drain", [.range]) { items, others, _ in drain(&items, part(items.count, others)) },
        change("drain", [.int, .int]) { items, others, _ in drain(&items, part(items.count, others)) },
        change("retain", [.range]) { items, others, _ in retain(&items, part(items.count, others)) },
        change("retain", [.int, .int]) { items, others, _ in retain(&items, part(items.count, others)) },
        NativeFunction("index_of", .array, [.any]) { array, others, call in
            .int(try position(of: others[0], in: array.items, from: 0, call))
        },
        NativeFunction("index_of", .array, [.any, .int]) { array, others, call in
            .int(try position(of: others[0], in: array.items, from: others[1].integer, call))
        },
    ]

    /// A function that changes an array.
    static func change(
        _ name: String, _ others: [ScriptKinds] = [],
        _ body: @escaping @Sendable (inout [ScriptValue], [ScriptValue], NativeCall) throws -> ScriptValue
    ) -> NativeFunction {
        NativeFunction(name, .array, others, changes: true) { array, others, call in
            try array.changeArray { (items: inout [ScriptValue]) throws -> ScriptValue in try body(&items, others, call) } ?? .unit
        }
    }

    private static func part(_ count: Int, _ arguments: [ScriptValue]) -> Range<Int> {
        let part = slice(arguments)
        return clipped(count, start: part.start, length: part.length)
    }

    private static func splice(_ items: inout [ScriptValue], _ part: (start: Int64, length: Int64), _ new: [ScriptValue]) -> ScriptValue {
        items.replaceSubrange(clipped(items.count, start: part.start, length: part.length), with: new)
        return .unit
    }

    private static func drain(_ items: inout [ScriptValue], _ part: Range<Int>) -> ScriptValue {
        defer { items.removeSubrange(part) }
        return .array(Array(items[part]))
    }

    private static func retain(_ items: inout [ScriptValue], _ part: Range<Int>) -> ScriptValue {
        guard !part.isEmpty else { return .array([]) }
        let rest = Array(items[..<part.lowerBound] + items[part.upperBound...])
        items = Array(items[part])
        return .array(rest)
    }

    /// The index of a value. Values of a type without equality cannot be searched for.
    private static func index(of value: ScriptValue, in items: [ScriptValue], from start: Int, _ call: NativeCall) throws(Unwind) -> Int? {
        try call.run.step(call.position, items.count / 64)
        if let first = items.first, ObjectComparison(first, value) == nil { call.frame.remark(first, value, call.position) }
        for index in start..<items.count {
            guard let equal = ScriptValue.areEqual(items[index], value) else {
                if ObjectComparison(items[index], value) != nil { throw call.run.incomparable(items[index], value, call.position) }
                if items[index].typeName != value.typeName { continue }
                throw call.run.functionNotFound("== (\(items[index].signatureName), \(value.signatureName))", call.position)
            }
            if equal { return index }
        }
        return nil
    }

    private static func position(of value: ScriptValue, in items: [ScriptValue], from start: Int64, _ call: NativeCall) throws(Unwind)
        -> Int64
    {
        let start = clipped(items.count, start: start, length: 0).lowerBound
        guard case .function(let pointer) = value else { return Int64(try index(of: value, in: items, from: start, call) ?? -1) }
        for index in start..<items.count {
            var item = items[index]
            if try call.apply(pointer, to: &item, extra: [.int(Int64(index))]).truth { return Int64(index) }
        }
        return -1
    }
}
