import PatinaCore
import PatinaSQLite

/// Computes the usual results of a simple hosted call from SQLite's own memory, without lists of arguments or a meter.
package enum ScalarShortcut: Sendable {
    package enum Operator: String, Sendable {
        case add = "+"
        case subtract = "-"
        case multiply = "*"
        case divide = "/"
        case remainder = "%"
    }

    /// An argument of the call.
    case load(Int, CanonicalForm)
    case integer(Int64)
    indirect case arithmetic(Operator, ScalarShortcut, ScalarShortcut, result: ClosedRange<Int64>)

    /// Nil if the function itself has to run, for example to report an overflow.
    func evaluate(_ arguments: UnsafeBufferPointer<Cell>) -> Value? {
        switch self {
        case .load(let index, let form): return index < arguments.count ? form.value(copying: arguments[index]) : nil
        case .integer(let number): return .integer(number)
        case .arithmetic(let operation, let first, let second, let range):
            guard let first = first.evaluate(arguments), let second = second.evaluate(arguments) else { return nil }
            guard case .integer(let left) = first, case .integer(let right) = second else {
                return first.isSQLNull || second.isSQLNull ? Value.null : nil
            }
            let (result, overflows) =
                switch operation {
                case .add: left.addingReportingOverflow(right)
                case .subtract: left.subtractingReportingOverflow(right)
                case .multiply: left.multipliedReportingOverflow(by: right)
                case .divide: left.dividedReportingOverflow(by: right)
                case .remainder: left.remainderReportingOverflow(dividingBy: right)
                }
            return !overflows && range.contains(result) ? Value.integer(result) : nil
        }
    }
}
