import PatinaCore
import PatinaPostgresTypes

extension HostedProgram {
    /// Set for a program that only reads columns and does integer arithmetic.
    var shortcut: ScalarShortcut? {
        switch self {
        case .argument(let index): return .load(index, CanonicalForm(.int8))
        case .column(let index, let form, _): return .load(index, form)
        case .constant(.integer(let number)): return .integer(number)
        case .constant: return nil
        case .call(let call, let operands):
            guard operands.count == 2, let operation = ScalarShortcut.Operator(rawValue: call.function.name),
                (call.argumentTypes + [call.resultType]).allSatisfy({ $0.kind == .integer }),
                let left = operands[0].shortcut, let right = operands[1].shortcut
            else { return nil }
            return .arithmetic(operation, left, right, result: call.resultType.integerRange)
        }
    }
}
