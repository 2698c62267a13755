import PatinaPostgresTypes

extension Translation {
    /// Folds a call whose arguments are constants, or parameters that stand for literals. The result is one more such parameter.
    func foldedForEachExecution(_ call: BoundFunction, _ term: Term) -> Term? {
        guard literalCalls != nil, let count = parameterTypes?.count, count < Self.maximumParameters else { return nil }
        var operands: [HostedProgram] = []
        for argument in term.arguments {
            switch argument.kind {
            case .constant(let value): operands.append(.constant(value))
            case .parameter(let number): operands.append(.argument(number - 1))
            default: return nil
            }
        }
        literalCalls?.append(.call(call, operands))
        parameterTypes?.append(term.type)
        return Term(.parameter(count + 1), type: term.type, at: term.position)
    }
}
