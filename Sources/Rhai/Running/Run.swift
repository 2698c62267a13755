/// Why evaluation goes back up. What belongs to it lies in the run, so that going up costs nothing.
enum Stop: Error {
    /// `Run.failure` says what happened.
    case failure
    /// `Run.carried` is the value of these.
    case exitLoop
    case returned
    case exited
    case nextTurn
}

/// One run of a script: what it has used so far, and what it says to the outside.
public final class Run {
    let limits: ScriptLimits
    let environment: ScriptEnvironment
    let budget: ScriptBudget
    private(set) var operations = 0
    var callLevel = 0
    var modulesLoaded = 0
    var failure = ScriptError(.runtime, "")
    /// The value of a `return`, `break` or `exit` that is on its way, or what a script threw.
    var carried = ScriptValue.unit
    /// Where something was remarked on already: a loop says the same a million times.
    private var remarked: Set<RemarkedPlace> = []
    private static let remarksMaximum = 100
    /// Modules that are being loaded, so that none loads itself for ever.
    var loading: [String] = []

    init(limits: ScriptLimits, environment: ScriptEnvironment) {
        self.limits = limits
        self.environment = environment
        budget = environment.budget ?? ScriptBudget(limits)
    }

    /// Counts a step.
    func step(_ position: ScriptPosition, _ count: Int = 1) throws(Stop) {
        operations &+= count
        if limits.operations > 0, operations > limits.operations {
            throw fail(.tooManyOperations, "Too many operations", limit: \.operations, position)
        }
        try descend(position)
    }

    func fail(
        _ kind: ScriptError.Kind, _ text: String, _ position: ScriptPosition = .none, details: [(String, ScriptError.Detail)] = []
    ) -> Stop {
        // Whatever gave up because of the budget may have caused this error.
        if let limit = budget.exceeded { return fail(limit, position) }
        failure = ScriptError(kind, text, position, details: details)
        return .failure
    }

    /// What the surrounding program refused.
    func fail(_ fault: ScriptFault, _ position: ScriptPosition) -> Stop {
        carried = .string(fault.text)
        budget.admit(&carried)
        return fail(.runtime, "Runtime error: \(fault.text)", position)
    }

    func mismatch(_ actual: String, _ requested: String, _ position: ScriptPosition) -> Stop {
        fail(
            .mismatchedType, "Data type incorrect: \(actual) (expecting \(requested))", position,
            details: [("requested", .text(requested)), ("actual", .text(actual))])
    }

    func functionNotFound(_ signature: String, _ position: ScriptPosition) -> Stop {
        fail(.functionNotFound, "Function not found: \(signature)", position, details: [("function", .text(signature))])
    }

    func dataRace(_ place: String = "") -> Stop {
        fail(.dataRace, "Data race detected\(place.isEmpty ? "" : " on \(place)")", details: [("variable", .text(place))])
    }

    /// Tells the surrounding program of a place, once.
    func remark(_ place: RemarkedPlace, _ advice: () -> String?) {
        guard remarked.count < Self.remarksMaximum, !remarked.contains(place), let advice = advice() else { return }
        remarked.insert(place)
        environment.remark(advice, place.position, place.module)
    }

    /// Keeps a value of a module. Functions refer to their module, so the value can be part of a cycle.
    func capture(_ value: ScriptValue) -> SharedValue { budget.captures.add(SharedValue(value)) }

    /// Sets where a failure is, when it does not know by itself.
    func place(_ stop: Stop, at position: ScriptPosition) -> Stop {
        if stop == .failure, !failure.position.isKnown { failure.position = position }
        return stop
    }
}

/// What a running function sees: its variables, `this`, and the functions of its script.
final class Frame {
    let run: Run
    let module: ScriptModule
    var slots: [ScriptValue]
    /// What a closure took from where it was made.
    let captured: [ScriptValue]
    var this: ScriptValue?
    /// Variables that are found by name: those that the program put there, and those that `eval` made. Nil in functions until `eval` runs.
    var named: ScriptScope?
    /// What `import` made known here, by name.
    var imports: [(name: String, module: ScriptModule)] = []
    /// Variables that importers of the script see, and the names they see them by.
    var exported: [(name: String, slot: Int)] = []
    /// Whether this is the script itself and none of its functions.
    var isOutermost = false

    init(run: Run, module: ScriptModule, slotCount: Int, captured: [ScriptValue] = [], this: ScriptValue? = nil, named: ScriptScope? = nil)
    {
        self.run = run
        self.module = module
        self.captured = captured
        self.this = this
        self.named = named
        slots = Array(repeating: .unit, count: slotCount)
    }
}

/// Variables that a program gives to a script, and gets back from it.
public final class ScriptScope {
    private(set) var variables: [(name: String, value: SharedValue)] = []

    public init() {}

    var count: Int { variables.count }

    /// Adds a variable; one of the same name is hidden.
    public func set(_ name: String, _ value: ScriptValue, isConstant: Bool = false) {
        variables.append((name, SharedValue(value, isConstant: isConstant)))
    }

    public func value(_ name: String) -> ScriptValue? { find(name)?.value }

    func find(_ name: String) -> SharedValue? { variables.last { $0.name == name }?.value }

    func forget(from count: Int) { variables.removeSubrange(count...) }

    func add(_ name: String, _ value: SharedValue) { variables.append((name, value)) }
}

/// What a script reaches outside of itself. By default: nothing.
public struct ScriptEnvironment {
    /// Functions that belong to no value; nil as an answer means that the arguments do not fit.
    public var functions: [String: ([ScriptValue]) throws(ScriptFault) -> ScriptValue?] = [:]
    /// The source of what `import "name"` asks for; nil when there is none.
    public var source: (String) -> String? = { _ in nil }
    /// What `print` says.
    public var print: (String) -> Void = { _ in }
    /// What `debug` says, and where it stands in the script.
    public var debug: (String, ScriptPosition) -> Void = { _, _ in }
    /// Told what is legal and hardly ever meant, where it stands, and in which imported script (empty: in the script itself). Each
    /// place comes once in a run.
    public var remark: (String, ScriptPosition, String) -> Void = { _, _, _ in }
    /// Nanoseconds of a clock that only moves forward.
    public var now: () -> Int64 = { 0 }
    /// For a program that counts its own memory and waiting against the limits of the run; nil: the run makes one.
    public var budget: ScriptBudget?
    /// Waits; for `sleep`.
    public var sleep: (Duration) -> Void = { _ in }

    public init() {}
}
