import PatinaCore

/// How a value of one type becomes a value of another.
package enum PostgresCast: Sendable {
    package enum Context: Comparable, Sendable { case implicit, assignment, explicit }

    /// The working form is the same.
    case unchanged
    case call(BoundFunction)
}

extension FunctionLibrary {
    /// The cast, including the target's type modifier, or nil if PostgreSQL has none in this context. From `unknown` it parses the text.
    package static func cast(from source: PostgresType, to target: PostgresType, _ context: PostgresCast.Context) -> PostgresCast? {
        guard let needed = source.castContext(to: target), needed <= context else { return nil }
        let needsFit = target.typmod >= 0 && source != target
        let keepsForm = source.keepsForm(as: target)
        if keepsForm, !needsFit { return .unchanged }
        var function = BoundFunction(target.name, [source], target) { call in
            let value = keepsForm ? call[0] : try source.convert(call[0], to: target, call.context)
            return try target.fit(value, isExplicit: context == .explicit)
        }
        let settled: [PostgresType.Kind] = [.bool, .integer, .oid, .numeric, .text, .uuid, .json, .jsonb, .enumeration]
        if ![source, target].allSatisfy({ settled.contains(($0.element ?? $0).kind) }) { function.function.volatility = .stable }
        return .call(function)
    }

    /// The context in which `pg_cast` lists the cast. It lists neither casts of arrays nor those that go through the text format.
    package static func listedCast(from source: PostgresType, to target: PostgresType) -> PostgresCast.Context? {
        guard source != target, [source, target].allSatisfy({ !"APX".contains($0.category) }), let context = source.castContext(to: target)
        else { return nil }
        if context == .implicit || source.kind == target.kind || source.category != "S" && target.category != "S" { return context }
        return [.bool, .inet].contains(source.kind) && target != .name ? context : nil
    }

    /// The result type of UNION, CASE, COALESCE, VALUES, GREATEST, IN or ARRAY, whose name `construct` is. Throws 42804.
    package static func commonType(_ types: [PostgresType], construct: String) throws -> PostgresType {
        let known = types.filter { $0 != .unknown }
        guard var common = known.first?.base else { return .text }
        if types.allSatisfy({ $0 == types[0] }) { return types[0] }
        for type in known where type.oid != common.oid {
            guard type.category == common.category else {
                throw PostgresError("42804", "\(construct) types \(common) and \(type) cannot be matched")
            }
            if !common.isPreferred, common.converts(to: type), !type.converts(to: common) { common = type.base }
        }
        if let odd = known.first(where: { !$0.converts(to: common) }) {
            throw PostgresError("42846", "\(construct) could not convert type \(odd) to \(common)")
        }
        return common
    }
}

extension PostgresType {
    func converts(to target: PostgresType) -> Bool { castContext(to: target) == .implicit }

    /// Each number converts implicitly to those of a higher rank.
    private var numberRank: Int? { [21, 23, 20, 1700, 700, 701].firstIndex(of: oid) }
    private var isString: Bool { category == "S" }

    /// The least context that allows the cast, as in `pg_cast`.
    fileprivate func castContext(to target: PostgresType) -> PostgresCast.Context? {
        if oid == target.oid || self == .unknown { return .implicit }
        if let from = numberRank, let to = target.numberRank { return from < to ? .implicit : .assignment }
        switch (kind, target.kind) {
        case (.integer, .oid), (.integer, .objectName): return target == .xid ? nil : .implicit
        case (.oid, .objectName), (.objectName, .oid): return self == .xid || target == .xid ? nil : .implicit
        case (.objectName, .objectName): return [oid, target.oid].allSatisfy { $0 == 24 || $0 == 2202 } ? .implicit : nil
        case (.oid, .integer), (.objectName, .integer): return target == .int2 || self == .xid ? nil : .assignment
        case (.date, .timestamp), (.date, .timestamptz), (.timestamp, .timestamptz), (.time, .interval): return .implicit
        case (.timestamp, .date), (.timestamp, .time), (.timestamptz, .date), (.timestamptz, .time), (.timestamptz, .timestamp),
            (.interval, .time), (.json, .jsonb), (.jsonb, .json):
            return .assignment
        case (.inet, .inet): return target == .inet ? .implicit : .assignment
        case (.jsonb, .bool), (.jsonb, .integer), (.jsonb, .float), (.jsonb, .numeric): return .explicit
        case (.array, .array): return target.isVector ? nil : elementType.castContext(to: target.elementType)
        case (.text, .text):
            if target == .char { return .assignment }
            if self == .char || self == .name { return target == .text ? .implicit : .assignment }
            return .implicit
        case (.text, .objectName) where target == .regclass && (oid == 25 || oid == 1043): return .implicit
        case (.opaque, .text) where self == .nodeTree && target == .text: return .implicit
        default:
            if self == .int4 && (target == .bool || target == .char) || target == .int4 && (self == .bool || self == .char) {
                return .explicit
            }
            return target.isString ? .assignment : isString ? .explicit : nil
        }
    }

    fileprivate func keepsForm(as target: PostgresType) -> Bool {
        if oid == target.oid { return true }
        switch (kind, target.kind) {
        case (.integer, .integer), (.float, .float): return length < target.length
        case (.oid, .objectName), (.objectName, .oid), (.objectName, .objectName), (.bool, .integer), (.jsonb, .json): return true
        case (.oid, .integer), (.objectName, .integer): return target == .int8
        // A uuid is missing on purpose: its column has numeric affinity, so SQLite would compare a text such as '5' as a number.
        case (.text, .text), (.json, .text), (.jsonb, .text), (.enumeration, .text), (.opaque, .text):
            return oid != Self.bpchar.oid && target != .name && target != .char
        case (.array, .array): return elementType.keepsForm(as: target.elementType)
        default: return false
        }
    }

    /// Converts a value that is not NULL, without the target's modifier.
    func convert(_ value: Value, to target: PostgresType, _ context: FunctionContext) throws -> Value {
        if oid == target.oid { return value }
        let zone = context.settings.timeZone
        switch (kind, target.kind) {
        case (.integer, .integer), (.integer, .oid), (.integer, .objectName):
            let number = try value.asInteger()
            return try target.checked(target.kind != .integer && self != .int8 ? number & 0xFFFF_FFFF : number)
        case (.oid, .integer), (.objectName, .integer):
            return target == .int8 ? value : .integer(Int64(Int32(truncatingIfNeeded: try value.asInteger())))
        case (.oid, .objectName), (.objectName, .oid), (.objectName, .objectName), (.bool, .integer): return value
        case (.integer, .bool): return .boolean(try value.asInteger() != 0)
        case (.integer, .float): return .real(target.isSingle ? Double(Float(try value.asInteger())) : try value.asDouble())
        case (.float, .float):
            let number = try value.asDouble()
            return try target.checked(number, mayBeInfinite: number.isInfinite, mayBeZero: number == 0)
        case (.float, .integer):
            guard let number = Int64(exactly: try value.asDouble().rounded(.toNearestOrEven)) else {
                throw PostgresError.outOfRange("\(target)")
            }
            return try target.checked(number)
        case (.float, .numeric):
            return try PostgresNumeric(text: PostgresFloat.print(value.asDouble(), isSingle: isSingle, extraDigits: 0)).value
        case (.numeric, .integer):
            let number = try PostgresNumeric(value)
            guard number.special == nil else {
                throw PostgresError("0A000", "cannot convert \(number.isNaN ? "NaN" : "infinity") to \(target)")
            }
            guard let integer = number.int64 else { throw PostgresError.outOfRange("\(target)") }
            return try target.checked(integer)
        case (.date, .timestamp), (.date, .timestamptz), (.timestamp, .timestamptz):
            let local = kind == .date ? try PostgresTime.timestamp(date: value.asInteger()) : try value.asInteger()
            return .integer(target.kind == .timestamp ? local : try PostgresTime.convert(local, in: zone, toLocal: false))
        case (.timestamp, .date), (.timestamp, .time), (.timestamptz, .date), (.timestamptz, .time), (.timestamptz, .timestamp):
            let local = try PostgresTime.convert(value.asInteger(), in: kind == .timestamp ? .utc : zone, toLocal: true)
            if target.kind == .time { return PostgresTime.isFinite(local) ? .integer(PostgresTime.split(local).time) : .null }
            return .integer(target.kind == .date ? PostgresTime.date(of: local) : local)
        case (.time, .interval): return try PostgresInterval(microseconds: Int128(value.asInteger())).value
        case (.interval, .time): return .integer(try PostgresInterval(value).microseconds.floored(by: PostgresTime.day).remainder)
        case (.inet, .inet), (.inet, .text):
            var address = try PostgresInet(value)
            if target == .cidr { address.address = address.network(address.prefixLength) }
            return address.value(as: target == .name ? self : target)
        case (.jsonb, .bool), (.jsonb, .integer), (.jsonb, .float), (.jsonb, .numeric):
            let document = try PostgresJSON(value)
            guard document.kind == (target == .bool ? .boolean : .number) else {
                throw PostgresError.invalidArgument("cannot cast jsonb \(document.kind) to type \(target)")
            }
            return target == .bool ? .boolean(document.text.count == 4) : try Self.numeric.convert(value, to: target, context)
        case (.array, .array):
            return try PostgresArray(decoding: value).map { try elementType.convert($0, to: target.elementType, context) }.value
        case (.bool, .text) where target != .name: return .text(try value.asInteger() == 0 ? "false" : "true")
        case (.text, .text): return .text(target.clipped(oid == Self.bpchar.oid ? try value.asBytes().withoutPadding : try value.asBytes()))
        case (.text, .integer) where self == .char: return .int(Int(try value.asBytes().first ?? 0))
        case (.integer, .text) where target == .char:
            guard let code = Int8(exactly: try value.asInteger()), code >= 0 else { throw PostgresError.outOfRange("\"char\"") }
            return .text(code == 0 ? [] : [UInt8(code)])
        default: return try target.parse(text: text(value, context), context)
        }
    }

    /// Rounds a result to this floating-point type, and fails if it overflowed or underflowed.
    func checked(_ number: Double, mayBeInfinite: Bool, mayBeZero: Bool = true) throws -> Value {
        let rounded = isSingle ? Double(Float(number)) : number
        if rounded.isInfinite, !mayBeInfinite { throw PostgresError("22003", "value out of range: overflow") }
        if rounded == 0, !mayBeZero { throw PostgresError("22003", "value out of range: underflow") }
        return .float(rounded)
    }
}
