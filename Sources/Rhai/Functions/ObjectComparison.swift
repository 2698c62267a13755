/// Compares a host object that stands for a plain value, such as a cell of a query result, with another value.
///
/// Rhai makes values of different types silently unequal. For these objects that would turn `row.enabled == 1` into wrong output, so the
/// two sides are converted to one type, and a comparison that has no meaning fails.
enum ObjectComparison {
    /// The two sides as plain values, for Rhai's own operators.
    case values(ScriptValue, ScriptValue)
    /// A number and a text that is not one. They differ, but have no order.
    case unequal
    case impossible

    /// Nil unless one side is such an object.
    init?(_ left: ScriptValue, _ right: ScriptValue) {
        let (first, second) = (left.comparand, right.comparand)
        guard first != nil || second != nil else { return nil }
        let (left, right) = (first ?? left.flat, second ?? right.flat)
        switch (left, right) {
        case (.unit, _), (_, .unit), (.blob, .blob): self = .values(left, right)
        case (.string, .string), (.string, .character), (.character, .string): self = .values(left, right)
        case (.bool, _), (_, .bool):
            guard let left = Self.truth(left), let right = Self.truth(right) else {
                self = .impossible
                return
            }
            self = .values(.bool(left), .bool(right))
        default:
            if let left = Self.number(left), let right = Self.number(right) {
                self = .values(left, right)
            } else {
                self = Self.isScalar(left) && Self.isScalar(right) ? .unequal : .impossible
            }
        }
    }

    private static func isScalar(_ value: ScriptValue) -> Bool {
        switch value {
        case .int, .float, .string, .character: true
        default: false
        }
    }

    private static func number(_ value: ScriptValue) -> ScriptValue? {
        switch value {
        case .int, .float: return value
        case .string, .character:
            let text = value.text
            if let integer = Int64(text) { return .int(integer) }
            guard text.utf8.allSatisfy({ "0123456789+-.eE".utf8.contains($0) }), let real = Double(text), real.isFinite else { return nil }
            return .float(real)
        default: return nil
        }
    }

    private static func truth(_ value: ScriptValue) -> Bool? {
        switch value {
        case .bool(let truth): truth
        case .int(let number): number != 0
        case .float(let number): number != 0
        case .string(let text, _): ["1": true, "true": true, "0": false, "false": false][text]
        default: nil
        }
    }

    /// Nil if the values cannot be compared.
    var isEqual: Bool? {
        switch self {
        case .values(let left, let right): ScriptValue.areEqual(left, right)
        case .unequal: false
        case .impossible: nil
        }
    }
}

extension ScriptValue {
    /// See `ScriptObject.comparand`.
    var comparand: ScriptValue? { if case .object(let object, _) = flat { object.comparand } else { nil } }
}

extension ScriptRun {
    /// Applies a comparison operator. Returns nil unless one side is an object that stands for a plain value.
    func compare(
        _ left: ScriptValue, _ operation: ScriptOperator, _ right: ScriptValue, _ position: ScriptPosition
    ) throws(Unwind) -> ScriptValue? {
        guard let comparison = ObjectComparison(left, right) else { return nil }
        switch comparison {
        case .values(let left, let right): return try operation.apply(left, right, self, position)
        case .unequal where operation == .equal || operation == .notEqual: return .bool(operation == .notEqual)
        case .unequal, .impossible: throw incomparable(left, right, position)
        }
    }

    func incomparable(_ left: ScriptValue, _ right: ScriptValue, _ position: ScriptPosition) -> Unwind {
        let (first, second) = ((left.comparand ?? left).typeName, (right.comparand ?? right).typeName)
        return fail(
            .mismatchedType, "these values of the types \(first) and \(second) cannot be compared: convert one, or compare in SQL", position
        )
    }
}
