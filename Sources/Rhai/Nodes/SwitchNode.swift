/// A `switch` expression.
final class SwitchNode: ScriptNode {
    struct Case {
        let values: [ScriptValue]
        let condition: (any ScriptNode)?
        let action: any ScriptNode
    }

    let subject: any ScriptNode
    let cases: [Case]
    let otherwise: (any ScriptNode)?
    let position: ScriptPosition

    init(_ subject: any ScriptNode, _ cases: [Case], otherwise: (any ScriptNode)?, _ position: ScriptPosition) {
        self.subject = subject
        self.cases = cases
        self.otherwise = otherwise
        self.position = position
    }

    /// Exact values are matched before ranges. No value is converted, but ranges also match floats.
    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let subject = try subject.value(frame)
        if subject.comparand != nil { return try value(frame, comparing: subject) }
        if subject.isObject, let first = cases.first?.values.first { frame.remark(subject, first, position) }
        for candidate in cases where candidate.values.contains(where: { $0.isSame(as: subject) }) {
            if try candidate.condition?.condition(frame) ?? true { return try candidate.action.value(frame) }
        }
        for candidate in cases where candidate.values.contains(where: { $0.spans(subject) }) {
            if try candidate.condition?.condition(frame) ?? true { return try candidate.action.value(frame) }
        }
        return try otherwise?.value(frame) ?? .unit
    }

    /// For an object that stands for a plain value, which matches the cases that `==` would.
    private func value(_ frame: Frame, comparing subject: ScriptValue) throws(Unwind) -> ScriptValue {
        for candidate in cases {
            var isMatch = false
            for value in candidate.values where !isMatch {
                if case .range = value { continue }
                guard let isEqual = ScriptValue.areEqual(subject, value) else { throw frame.run.incomparable(subject, value, position) }
                isMatch = isEqual
            }
            if isMatch, try candidate.condition?.condition(frame) ?? true { return try candidate.action.value(frame) }
        }
        if case .values(let number, _)? = ObjectComparison(subject, .int(0)) {
            for candidate in cases where candidate.values.contains(where: { $0.spans(number) }) {
                if try candidate.condition?.condition(frame) ?? true { return try candidate.action.value(frame) }
            }
        }
        return try otherwise?.value(frame) ?? .unit
    }
}

extension ScriptValue {
    /// Equal in type and value, all the way down.
    fileprivate func isSame(as other: ScriptValue) -> Bool {
        switch (self, other) {
        case (.array(let left, _), .array(let right, _)): left.count == right.count && zip(left, right).allSatisfy { $0.isSame(as: $1) }
        case (.map(let left, _), .map(let right, _)):
            left.count == right.count && left.values.allSatisfy { right.values[$0.key].map($0.value.isSame) ?? false }
        case (.int(let left), .int(let right)): left == right
        case (.float(let left), .float(let right)): left.bitPattern == right.bitPattern
        default: typeName == other.typeName && ScriptValue.areEqual(self, other) == true
        }
    }

    fileprivate func spans(_ value: ScriptValue) -> Bool {
        guard case .range(let range) = self else { return false }
        switch value {
        case .int(let value): return range.contains(value)
        case .float(let value):
            return value >= Double(range.start) && (range.isClosed ? value <= Double(range.end) : value < Double(range.end))
        default: return false
        }
    }
}
