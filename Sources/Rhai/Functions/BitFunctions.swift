/// The built-in script functions for bit fields and ranges.
extension NativeFunctions {
    static let bits: [NativeFunction] = [
        NativeFunction("get_bit", .int, [.int]) { value, others, call in
            .bool(value.integer >> Int64(try bit(others[0].integer, call)) & 1 == 1)
        },
        NativeFunction("set_bit", .int, [.int, .bool], changes: true) { value, others, call in
            let mask = Int64(1) << Int64(try bit(others[0].integer, call))
            value = .int(others[1].truth ? value.integer | mask : value.integer & ~mask)
            return .unit
        },
        NativeFunction("get_bits", .int, [.range]) { value, others, call in .int(try read(value.integer, others[0].slice, call)) },
        NativeFunction("get_bits", .int, [.int, .int]) { value, others, call in
            .int(try read(value.integer, (others[0].integer, others[1].integer), call))
        },
        NativeFunction("set_bits", .int, [.range, .int], changes: true) { value, others, call in
            value = .int(try write(others[1].integer, into: value.integer, others[0].slice, call))
            return .unit
        },
        NativeFunction("set_bits", .int, [.int, .int, .int], changes: true) { value, others, call in
            value = .int(try write(others[2].integer, into: value.integer, (others[0].integer, others[1].integer), call))
            return .unit
        },
        NativeFunction("bits", .int, isProperty: true) { value, _, _ in .sequence(.bits(value.integer, count: 64)) },
        NativeFunction("bits", .int, [[.int, .range]]) { value, others, call in try sequence(value.integer, others[0].slice, call) },
        NativeFunction("bits", .int, [.int, .int]) { value, others, call in
            try sequence(value.integer, (others[0].integer, others[1].integer), call)
        },
    ]

    private static func bit(_ index: Int64, _ call: NativeCall) throws(Unwind) -> Int {
        if let place = offset(index, in: 64) { return place }
        throw call.run.outOfBounds(.bitFieldBounds, index, 64, call.position)
    }

    /// The offset and mask of a bit field, or nil if it is empty.
    private static func field(_ part: (start: Int64, length: Int64), _ call: NativeCall) throws(Unwind) -> (shift: Int64, mask: Int64)? {
        guard part.length > 0 else { return nil }
        let shift = Int64(try bit(part.start, call))
        let count = min(part.length, 64 - shift)
        return (shift, count == 64 ? -1 : (1 << count) &- 1)
    }

    private static func read(_ value: Int64, _ part: (start: Int64, length: Int64), _ call: NativeCall) throws(Unwind) -> Int64 {
        guard let field = try field(part, call) else { return 0 }
        return value >> field.shift & field.mask
    }

    private static func write(
        _ new: Int64, into value: Int64, _ part: (start: Int64, length: Int64), _ call: NativeCall
    ) throws(Unwind) -> Int64 {
        guard let field = try field(part, call) else { return value }
        return value & ~(field.mask << field.shift) | (new & field.mask) << field.shift
    }

    private static func sequence(_ value: Int64, _ part: (start: Int64, length: Int64), _ call: NativeCall) throws(Unwind) -> ScriptValue {
        let shift = try bit(part.start, call)
        return .sequence(.bits(value >> Int64(shift), count: Int(min(max(0, part.length), Int64(64 - shift)))))
    }

    static let ranges: [NativeFunction] = [
        NativeFunction("start", .range, isProperty: true) { value, _, _ in .int(range(value).start) },
        NativeFunction("end", .range, isProperty: true) { value, _, _ in .int(range(value).end) },
        NativeFunction("is_empty", .range, isProperty: true) { value, _, _ in .bool(range(value).isEmpty) },
        NativeFunction("is_inclusive", .range, isProperty: true) { value, _, _ in .bool(range(value).isClosed) },
        NativeFunction("is_exclusive", .range, isProperty: true) { value, _, _ in .bool(!range(value).isClosed) },
        NativeFunction("contains", .range, [.int], changes: true) { value, others, _ in .bool(range(value).contains(others[0].integer)) },
        NativeFunction("range", .int, [.int]) { start, others, _ in
            .range(ScriptRange(start: start.integer, end: others[0].integer, isClosed: false))
        },
        NativeFunction("range", .int, [.int, .int]) { start, others, call in
            try steps(start.integer, others[0].integer, others[1].integer, call)
        },
        NativeFunction("range", .range, [.int]) { value, others, call in
            try steps(range(value).start, range(value).end, others[0].integer, call)
        },
        NativeFunction("range", .float, [.float, .float]) { start, others, call in
            guard others[1].double != 0 else { throw call.run.emptyStep(call) }
            return .sequence(.floats(from: start.double, to: others[0].double, step: others[1].double))
        },
    ]

    private static func range(_ value: ScriptValue) -> ScriptRange {
        if case .range(let range) = value { range } else { ScriptRange(start: 0, end: 0, isClosed: false) }
    }

    private static func steps(_ start: Int64, _ end: Int64, _ step: Int64, _ call: NativeCall) throws(Unwind) -> ScriptValue {
        guard step != 0 else { throw call.run.emptyStep(call) }
        return .sequence(.integers(from: start, to: end, step: step))
    }
}

extension ScriptRun {
    fileprivate func emptyStep(_ call: NativeCall) -> Unwind {
        let stop = fail(.arithmetic, "step value cannot be zero")
        failure.calls.append(ScriptError.Call(function: "range", source: "", position: call.position))
        return stop
    }

    /// Fails with an out-of-bounds error.
    func outOfBounds(_ kind: ScriptError.Kind, _ index: Int64, _ count: Int, _ position: ScriptPosition) -> Unwind {
        let (name, item, whole) =
            switch kind {
            case .stringBounds: ("String", "character", "string")
            case .bitFieldBounds: ("Bit-field", "bit", "bit-field")
            default: ("Array", "element", "array")
            }
        let reason = count == 0 ? "\(whole) is empty" : "only \(count) \(item)\(count == 1 ? "" : "s") in \(whole)"
        return fail(
            kind, "\(name) index \(index) out of bounds: \(reason)", position,
            details: [("length", .number(Int64(count))), ("index", .number(index))])
    }
}
