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

extension PostgresType {
    /// Whether a literal of this type has a word such as `now`, whose value depends on the transaction.
    func readsCurrentTime(parsing text: [UInt8]) -> Bool {
        guard [.date, .time, .timestamp, .timestamptz].contains((element ?? self).kind) else { return false }
        // An array may quote and escape its elements.
        let letters = text.map { $0 | 0x20 }.filter { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0) }
        return letters.indices.contains { start in
            ["now", "today", "tomorrow", "yesterday"].contains { letters[start...].starts(with: $0.utf8) }
        }
    }
}
