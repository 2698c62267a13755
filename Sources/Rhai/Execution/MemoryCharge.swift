/// Counts memory against a script's `ScriptBudget` for as long as this object exists. Copies of a value share both their storage and their
/// charge.
public final class MemoryCharge {
    public let budget: ScriptBudget
    public var bytes: Int { didSet { budget.charge(bytes - oldValue) } }
    /// An upper bound of the levels of arrays, maps and functions in the value, its own included.
    var depth: Int

    public init(_ budget: ScriptBudget, bytes: Int = 0, depth: Int = 0) {
        self.budget = budget
        self.bytes = bytes
        self.depth = depth
        budget.charge(bytes)
    }

    deinit { budget.charge(-bytes) }
}

extension ScriptValue {
    /// Nil for values without storage of their own, for literals, and for values that were just made.
    var memoryCharge: MemoryCharge? {
        switch self {
        case .string(_, let memoryCharge), .array(_, let memoryCharge), .map(_, let memoryCharge), .blob(_, let memoryCharge),
            .sequence(_, let memoryCharge),
            .object(_, let memoryCharge):
            memoryCharge
        case .function(let pointer): pointer.memoryCharge
        case .shared(let shared): shared.value.memoryCharge
        case .unit, .bool, .int, .float, .character, .byte, .range, .timestamp: nil
        }
    }

    var depth: Int { memoryCharge?.depth ?? 0 }
}
