/// A binary operation such as `a + b`, which evaluates both operands.
final class BinaryNode: ScriptNode {
    let operation: ScriptOperator
    let left: any ScriptNode
    let right: any ScriptNode
    let position: ScriptPosition

    init(_ operation: ScriptOperator, _ left: any ScriptNode, _ right: any ScriptNode, _ position: ScriptPosition) {
        self.operation = operation
        self.left = left
        self.right = right
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let left = try left.value(frame)
        let right = try right.value(frame)
        // A fast path for integers.
        if case .int(let left) = left, case .int(let right) = right {
            switch operation {
            case .add:
                let (sum, overflow) = left.addingReportingOverflow(right)
                if !overflow { return .int(sum) }
            case .subtract:
                let (difference, overflow) = left.subtractingReportingOverflow(right)
                if !overflow { return .int(difference) }
            case .less: return .bool(left < right)
            case .equal: return .bool(left == right)
            default: break
            }
        }
        guard left.isObject || right.isObject else { return try operation.apply(left, right, frame.run, position) }
        if operation.isComparison, let result = try frame.run.compare(left, operation, right, position) { return result }
        do {
            let result = try operation.apply(left, right, frame.run, position)
            if operation.isComparison { frame.remark(left, right, position) }
            return result
        } catch {
            throw frame.advise(error, left, right)
        }
    }
}

/// A unary operation: `!a`, `-a` or `+a`.
final class UnaryNode: ScriptNode {
    let sign: ScriptSymbol
    let operand: any ScriptNode
    let position: ScriptPosition

    init(_ sign: ScriptSymbol, _ operand: any ScriptNode, _ position: ScriptPosition) {
        self.sign = sign
        self.operand = operand
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let value = try operand.value(frame)
        switch (sign, value) {
        case (.not, .bool(let value)): return .bool(!value)
        case (.minus, .int(let value)):
            guard value != .min else { throw frame.run.fail(.arithmetic, "integer overflow", position) }
            return .int(-value)
        case (.minus, .float(let value)): return .float(-value)
        case (.plus, .int), (.plus, .float): return value
        default:
            let stop = frame.run.functionNotFound("\(sign.rawValue) (\(value.signatureName))", position)
            throw frame.advise(stop, value, sign == .not ? .bool(true) : .int(0))
        }
    }
}

/// A short-circuiting `&&` or `||` operation.
final class LogicNode: ScriptNode {
    let isAnd: Bool
    let operands: [any ScriptNode]
    let position: ScriptPosition
    var start: ScriptPosition { operands[0].start }

    init(isAnd: Bool, _ operands: [any ScriptNode], _ position: ScriptPosition) {
        self.isAnd = isAnd
        self.operands = operands
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        for operand in operands where try operand.condition(frame) != isAnd { return .bool(!isAnd) }
        return .bool(isAnd)
    }
}

/// The operation `a ?? b`, which yields the first operand that is not `()`.
final class CoalesceNode: ScriptNode {
    let operands: [any ScriptNode]
    let position: ScriptPosition
    var start: ScriptPosition { operands[0].start }

    init(_ operands: [any ScriptNode], _ position: ScriptPosition) {
        self.operands = operands
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        var value = ScriptValue.unit
        for operand in operands {
            value = try operand.value(frame)
            if value.isUnit { continue }
            if operand !== operands.last, case .object(let object, _) = value.flat, object.isMissing {
                frame.remark(value, .unit, position)
            }
            break
        }
        return value
    }
}

/// The operation `a in b`, which calls `contains` on `b`.
final class ContainsNode: ScriptNode {
    let item: any ScriptNode
    let container: any ScriptNode
    let isNegated: Bool
    let position: ScriptPosition

    init(_ item: any ScriptNode, in container: any ScriptNode, isNegated: Bool, _ position: ScriptPosition) {
        self.item = item
        self.container = container
        self.isNegated = isNegated
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let container = try container.value(frame)
        var item = try self.item.value(frame)
        // An array compares its elements with the object itself, but ranges, maps and strings need a plain value.
        if let plain = item.comparand {
            switch container.flat {
            case .range: if case .values(let number, _)? = ObjectComparison(item, .int(0)) { item = number }
            case .map, .string: item = plain
            default: break
            }
        }
        let found = try frame.callFunction("contains", [container, item], position)
        guard isNegated else { return found }
        guard case .bool(let isFound) = found else { throw frame.run.functionNotFound("! (\(found.signatureName))", position) }
        return .bool(!isFound)
    }
}
