import Glibc

/// A binary operator and its semantics for each combination of types.
enum ScriptOperator: String {
    case add = "+"
    case subtract = "-"
    case multiply = "*"
    case divide = "/"
    case modulo = "%"
    case power = "**"
    case shiftLeft = "<<"
    case shiftRight = ">>"
    case and = "&"
    case or = "|"
    case xor = "^"
    case range = ".."
    case closedRange = "..="
    case equal = "=="
    case notEqual = "!="
    case less = "<"
    case lessOrEqual = "<="
    case greater = ">"
    case greaterOrEqual = ">="

    init?(_ symbol: ScriptSymbol) {
        switch symbol {
        case .ampersand: self = .and
        case .pipe: self = .or
        case .caret: self = .xor
        case .closedRange: self = .closedRange
        default: self.init(rawValue: symbol.rawValue)
        }
    }

    var isComparison: Bool {
        switch self {
        case .equal, .notEqual, .less, .lessOrEqual, .greater, .greaterOrEqual: true
        default: false
        }
    }

    /// Applies the operator. Integers and floats can be mixed; other types must match.
    func apply(_ left: ScriptValue, _ right: ScriptValue, _ run: ScriptRun, _ position: ScriptPosition) throws(Unwind) -> ScriptValue {
        switch (left, right) {
        case (.int(let left), .int(let right)): return try integers(left, right, run, position)
        case (.float(let left), .float(let right)): if let result = floats(left, right) { return result }
        case (.float(let left), .int(let right)): if let result = floats(left, Double(right)) { return result }
        case (.int(let left), .float(let right)): if let result = floats(Double(left), right) { return result }
        case (.bool(let left), .bool(let right)): if let result = booleans(left, right) { return result }
        case (.shared(let left), _): return try apply(left.value, right, run, position)
        case (_, .shared(let right)): return try apply(left, right.value, run, position)
        default:
            if let result = others(left, right) { return isComparison ? result : try run.admitted(result, position) }
        }
        throw run.functionNotFound("\(rawValue) (\(left.signatureName), \(right.signatureName))", position)
    }

    private func integers(_ left: Int64, _ right: Int64, _ run: ScriptRun, _ position: ScriptPosition) throws(Unwind) -> ScriptValue {
        let result: (partialValue: Int64, overflow: Bool)
        let name: String
        switch self {
        case .add: (result, name) = (left.addingReportingOverflow(right), "Addition")
        case .subtract: (result, name) = (left.subtractingReportingOverflow(right), "Subtraction")
        case .multiply: (result, name) = (left.multipliedReportingOverflow(by: right), "Multiplication")
        case .divide:
            guard right != 0 else { throw run.fail(.arithmetic, "Division by zero: \(left) / 0", position) }
            (result, name) = (left.dividedReportingOverflow(by: right), "Division")
        case .modulo:
            result = right == 0 ? (0, true) : left.remainderReportingOverflow(dividingBy: right)
            guard !result.overflow else {
                throw run.fail(.arithmetic, "Modulo division by zero or overflow: \(left) % \(right)", position)
            }
            return .int(result.partialValue)
        case .power:
            guard right >= 0 else {
                throw run.fail(.arithmetic, "Integer raised to a negative power: \(left) ** \(right)", position)
            }
            (result, name) = (Self.power(left, right), "Exponential")
        case .shiftLeft: return .int(Self.shift(left, by: right))
        case .shiftRight: return .int(Self.shift(left, by: right == .min ? .max : -right))
        case .and: return .int(left & right)
        case .or: return .int(left | right)
        case .xor: return .int(left ^ right)
        case .range: return .range(ScriptRange(start: left, end: right, isClosed: false))
        case .closedRange: return .range(ScriptRange(start: left, end: right, isClosed: true))
        case .equal: return .bool(left == right)
        case .notEqual: return .bool(left != right)
        case .less: return .bool(left < right)
        case .lessOrEqual: return .bool(left <= right)
        case .greater: return .bool(left > right)
        case .greaterOrEqual: return .bool(left >= right)
        }
        guard !result.overflow else { throw run.fail(.arithmetic, "\(name) overflow: \(left) \(rawValue) \(right)", position) }
        return .int(result.partialValue)
    }

    private static func power(_ base: Int64, _ exponent: Int64) -> (partialValue: Int64, overflow: Bool) {
        if exponent > 63, base != 0, base != 1, base != -1 { return (0, true) }
        guard exponent <= 63 else { return (base == -1 && exponent % 2 == 0 ? 1 : base, false) }
        var result: Int64 = 1
        for _ in 0..<exponent {
            let (next, overflow) = result.multipliedReportingOverflow(by: base)
            if overflow { return (0, true) }
            result = next
        }
        return (result, false)
    }

    /// Shifts left, or right for a negative count. All bits may be shifted out.
    private static func shift(_ value: Int64, by count: Int64) -> Int64 {
        if count >= 64 { return 0 }
        if count <= -64 { return value < 0 ? -1 : 0 }
        return count >= 0 ? value << count : value >> -count
    }

    fileprivate func floats(_ left: Double, _ right: Double) -> ScriptValue? {
        switch self {
        case .add: return .float(left + right)
        case .subtract: return .float(left - right)
        case .multiply: return .float(left * right)
        case .divide: return .float(left / right)
        case .modulo: return .float(fmod(left, right))
        case .power: return .float(pow(left, right))
        case .equal, .notEqual, .less, .lessOrEqual, .greater, .greaterOrEqual:
            // Nearly the same counts as the same: 0.1 + 0.2 == 0.3.
            let scale = left * right == 0 ? 1 : max(left.magnitude, right.magnitude)
            let distance = (left - right) / scale
            switch self {
            case .equal: return .bool(distance.magnitude <= Double.ulpOfOne)
            case .notEqual: return .bool(distance.magnitude > Double.ulpOfOne)
            case .less: return .bool(-distance > Double.ulpOfOne)
            case .lessOrEqual: return .bool(-distance > -Double.ulpOfOne)
            case .greater: return .bool(distance > Double.ulpOfOne)
            default: return .bool(distance > -Double.ulpOfOne)
            }
        default: return nil
        }
    }

    fileprivate func booleans(_ left: Bool, _ right: Bool) -> ScriptValue? {
        switch self {
        case .equal: .bool(left == right)
        case .notEqual, .xor: .bool(left != right)
        case .less: .bool(!left && right)
        case .lessOrEqual: .bool(!left || right)
        case .greater: .bool(left && !right)
        case .greaterOrEqual: .bool(left || !right)
        case .and: .bool(left && right)
        case .or: .bool(left || right)
        default: nil
        }
    }

    fileprivate func others(_ left: ScriptValue, _ right: ScriptValue) -> ScriptValue? {
        switch (left, right) {
        case (.int(let start), .unit) where self == .range || self == .closedRange:
            return .range(ScriptRange(start: start, end: .max, isClosed: self == .closedRange))
        case (.string(let left, _), .string(let right, _)): return texts(left, right)
        case (.string(let left, _), .character(let right)): return texts(left, String(Character(right)))
        case (.character(let left), .string(let right, _)): return self == .subtract ? nil : texts(String(Character(left)), right)
        case (.character(let left), .character(let right)):
            return self == .subtract ? nil : texts(String(Character(left)), String(Character(right)))
        case (.array(let left, _), .array(let right, _)):
            if self == .add { return .array(left + right) }
            return equality(ScriptValue.areEqual(.array(left), .array(right)))
        case (.map(var left, _), .map(let right, _)):
            if self == .add {
                left.merge(right)
                return .map(left)
            }
            return equality(ScriptValue.areEqual(.map(left), .map(right)))
        case (.blob(let left, _), .blob(let right, _)): return self == .add ? .blob(left + right) : equality(left == right)
        case (.blob(let left, _), .character(let right)) where self == .add: return .blob(left + Array(String(Character(right)).utf8))
        case (.unit, .unit): return self == .equal ? .bool(true) : comparison(false)
        case (.range(let left), .range(let right)) where left.isClosed == right.isClosed: return equality(left == right)
        case (.timestamp(let left), _): return time(left, right)
        case (.string(let left, _), .blob(let bytes, _)) where self == .add: return .string(left + String(decoding: bytes, as: UTF8.self))
        case (.blob(let bytes, _), .string(let right, _)) where self == .add: return .string(String(decoding: bytes, as: UTF8.self) + right)
        case (.string(let left, _), _) where self == .add: return .string(left + right.text)
        case (_, .string(let right, _)) where self == .add: return .string(left.text + right)
        default:
            // Values of different types are unequal and unordered. Bytes from a blob cannot be compared with other numbers.
            guard left.typeName != right.typeName, !(left.isNumber && right.isNumber) else { return nil }
            return self == .notEqual ? .bool(true) : comparison(false)
        }
    }

    private func equality(_ areEqual: Bool?) -> ScriptValue? {
        guard let areEqual else { return nil }
        return self == .equal ? .bool(areEqual) : self == .notEqual ? .bool(!areEqual) : nil
    }

    private func comparison(_ value: Bool) -> ScriptValue? {
        switch self {
        case .equal, .notEqual, .less, .lessOrEqual, .greater, .greaterOrEqual: .bool(value)
        default: nil
        }
    }

    private func texts(_ left: String, _ right: String) -> ScriptValue? {
        switch self {
        case .add: .string(left + right)
        case .subtract: .string(left.replacing(right, with: ""))
        case .equal: .bool(left.hasSameBytes(as: right))
        case .notEqual: .bool(!left.hasSameBytes(as: right))
        case .less: .bool(left.precedes(right))
        case .lessOrEqual: .bool(!right.precedes(left))
        case .greater: .bool(right.precedes(left))
        case .greaterOrEqual: .bool(!left.precedes(right))
        default: nil
        }
    }

    /// Timestamp arithmetic: seconds can be added and subtracted, and a difference is in seconds.
    private func time(_ left: Int64, _ right: ScriptValue) -> ScriptValue? {
        let nanoseconds: Int64
        switch right {
        case .timestamp(let right):
            if self == .subtract { return .float(Double(left &- right) / 1e9) }
            return ScriptOperator.ordering(self, left, right)
        case .int(let seconds): nanoseconds = seconds.multipliedReportingOverflow(by: 1_000_000_000).partialValue
        case .float(let seconds): nanoseconds = seconds.magnitude < 9e9 ? Int64(seconds * 1e9) : 0
        case .string(let right, _) where self == .add: return .string("<timestamp>" + right)
        default: return self == .notEqual ? .bool(true) : comparison(false)
        }
        return self == .add ? .timestamp(left &+ nanoseconds) : self == .subtract ? .timestamp(left &- nanoseconds) : nil
    }

    private static func ordering(_ operation: ScriptOperator, _ left: Int64, _ right: Int64) -> ScriptValue? {
        switch operation {
        case .equal: .bool(left == right)
        case .notEqual: .bool(left != right)
        case .less: .bool(left < right)
        case .lessOrEqual: .bool(left <= right)
        case .greater: .bool(left > right)
        case .greaterOrEqual: .bool(left >= right)
        default: nil
        }
    }
}

extension ScriptValue {
    /// Compares deeply by value, so that 1 equals 1.0. Nil if the type has no equality.
    static func areEqual(_ left: ScriptValue, _ right: ScriptValue) -> Bool? {
        // Copies share their storage, so comparing small values can take any time.
        guard left.memoryCharge?.budget.allowsWork() ?? true else { return false }
        if let comparison = ObjectComparison(left, right) { return comparison.isEqual }
        switch (left, right) {
        case (.array(let left, _), .array(let right, _)):
            guard left.count == right.count else { return false }
            for (left, right) in zip(left, right) {
                guard let equal = areEqual(left, right) else { return nil }
                if !equal { return false }
            }
            return true
        case (.map(let left, _), .map(let right, _)):
            guard left.count == right.count else { return false }
            for (key, value) in left.values {
                guard let other = right.values[key] else { return false }
                guard let equal = areEqual(value, other) else { return nil }
                if !equal { return false }
            }
            return true
        case (.function, .function), (.sequence, .sequence), (.object, .object): return nil
        case (.shared(let left), _): return areEqual(left.value, right)
        case (_, .shared(let right)): return areEqual(left, right.value)
        case (.int(let left), .int(let right)): return left == right
        case (.float(let left), .float(let right)): return isTrue(ScriptOperator.equal.floats(left, right))
        case (.float(let left), .int(let right)), (.int(let right), .float(let left)):
            return isTrue(ScriptOperator.equal.floats(left, Double(right)))
        case (.bool(let left), .bool(let right)): return left == right
        default: return isTrue(ScriptOperator.equal.others(left, right))
        }
    }

    private static func isTrue(_ value: ScriptValue?) -> Bool? {
        guard case .bool(let value)? = value else { return nil }
        return value
    }

    fileprivate var isNumber: Bool {
        switch self {
        case .int, .float, .byte: true
        default: false
        }
    }
}

extension ScriptSymbol {
    /// The operator inside an assignment like `+=`.
    var assigned: ScriptOperator? {
        switch self {
        case .plusAssign: .add
        case .minusAssign: .subtract
        case .multiplyAssign: .multiply
        case .divideAssign: .divide
        case .moduloAssign: .modulo
        case .powerAssign: .power
        case .shiftLeftAssign: .shiftLeft
        case .shiftRightAssign: .shiftRight
        case .andAssign: .and
        case .orAssign: .or
        case .xorAssign: .xor
        default: nil
        }
    }
}
