/// Enforces the size, memory, time and stack limits while a script executes, and builds the errors that name the exceeded limit.
extension ScriptRun {
    /// An item of an array, and what a function holds for it while it builds the array.
    private static let bytesPerNewItem = 64
    /// An upper bound on the size of a syntax tree per byte of source.
    private static let bytesPerSourceByte = 64

    /// Fails when the budget has been exceeded.
    func checkBudget(_ position: ScriptPosition) throws(Unwind) {
        if let limit = budget.exceeded { throw fail(limit, position) }
    }

    /// Fails if the stack is exhausted or the budget has been exceeded.
    func descend(_ position: ScriptPosition) throws(Unwind) {
        if !budget.allowsRecursion() { try checkBudget(position) }
    }

    /// Accounts for a value that an operation has made, and refuses one that is larger than the limits allow.
    func admitted(_ value: consuming ScriptValue, _ position: ScriptPosition) throws(Unwind) -> ScriptValue {
        budget.admit(&value)
        try check(value, position)
        return value
    }

    /// Refuses a value that is larger than the limits allow.
    func check(_ value: ScriptValue, _ position: ScriptPosition) throws(Unwind) {
        switch value {
        case .string(let text, _): try check(text: text.utf8.count, position)
        case .array(let items, _): try check(items: items.count, position)
        case .blob(let bytes, _): try check(items: bytes.count, position)
        case .map(let map, _): try check(keys: map.count, position)
        default: break
        }
        try checkBudget(position)
    }

    func check(text bytes: Int, of what: String = "Length of string", _ position: ScriptPosition) throws(Unwind) {
        if limits.stringSize > 0, bytes > limits.stringSize { throw tooLarge(what, \.stringSize, position) }
    }

    func check(items count: Int, _ position: ScriptPosition) throws(Unwind) {
        if limits.arraySize > 0, count > limits.arraySize { throw tooLarge("Size of array/BLOB", \.arraySize, position) }
    }

    func check(keys count: Int, _ position: ScriptPosition) throws(Unwind) {
        if limits.mapSize > 0, count > limits.mapSize { throw tooLarge("Size of object map", \.mapSize, position) }
    }

    // MARK: Before large allocations

    /// Fails unless `count` times `size` more bytes fit.
    func reserve(_ count: Int, times size: Int = 1, _ position: ScriptPosition) throws(Unwind) {
        let (bytes, overflow) = count.multipliedReportingOverflow(by: size)
        if overflow { budget.exceed(.memory) }
        if !budget.allows(bytes: bytes) { try checkBudget(position) }
    }

    /// The most items that `reserve(items:)` accepts.
    var itemCapacity: Int { min(limits.arraySize > 0 ? limits.arraySize : .max, budget.freeBytes / Self.bytesPerNewItem) }

    /// Fails unless a new array may have this many items.
    func reserve(items count: Int, _ position: ScriptPosition) throws(Unwind) {
        try check(items: count, position)
        try reserve(count, times: Self.bytesPerNewItem, position)
    }

    /// Accounts for the syntax tree of a script that is about to be parsed.
    func memoryCharge(forSource source: String, _ position: ScriptPosition) throws(Unwind) -> MemoryCharge {
        let memoryCharge = MemoryCharge(budget, bytes: source.utf8.count * Self.bytesPerSourceByte)
        try checkBudget(position)
        return memoryCharge
    }

    // MARK: Errors

    func fail(_ kind: ScriptError.Kind, _ text: String, limit: ScriptLimits.Number, _ position: ScriptPosition) -> Unwind {
        failure = ScriptError(kind, text, position)
        failure.limit = limits.setting(limit)
        return .failure
    }

    func tooLarge(_ what: String, _ limit: ScriptLimits.Number, _ position: ScriptPosition) -> Unwind {
        fail(.dataTooLarge, "\(what) too large", limit: limit, position)
    }

    func fail(_ limit: ScriptBudget.Limit, _ position: ScriptPosition) -> Unwind {
        func fixed(_ kind: ScriptError.Kind, _ text: String, _ setting: String) -> Unwind {
            failure = ScriptError(kind, text, position)
            failure.limit = setting
            return .failure
        }
        return switch limit {
        case .memory: fail(.dataTooLarge, "Values, rows and output need too much memory", limit: \.memory, position)
        case .seconds: fail(.timeout, "The script takes too much time", limit: \.seconds, position)
        case .stringSize: tooLarge("Length of string", \.stringSize, position)
        case .nesting: fixed(.dataTooLarge, "Values are nested too deeply", ScriptLimits.nestingSetting)
        case .stack: fixed(.stackOverflow, "Stack overflow", budget.stack.setting)
        case .sharedMemory:
            fixed(.dataTooLarge, "The scripts that run at this moment need too much memory", "memory = \(budget.pool?.capacity ?? 0)")
        }
    }
}
