/// Why the evaluation of a script unwinds. Any payload is stored in the `ScriptRun`, so that throwing does not allocate.
enum Unwind: Error {
    /// The error is in `ScriptRun.failure`.
    case failure
    /// The value of these cases is in `ScriptRun.carried`.
    case exitLoop
    case returned
    case exited
    case nextTurn
}

/// The state of one execution of a script: its resource usage, its environment and any pending error.
public final class ScriptRun {
    let limits: ScriptLimits
    let environment: ScriptEnvironment
    let budget: ScriptBudget
    let loader: any ScriptLoader.Type
    private(set) var operations = 0
    var callLevel = 0
    var modulesLoaded = 0
    var failure = ScriptError(.runtime, "")
    /// The value of a pending `return`, `break`, `exit` or `throw`.
    var carried = ScriptValue.unit
    /// The positions that already have a warning, so that a loop does not repeat it.
    private var remarked: Set<WarningSite> = []
    private static let remarksMaximum = 100
    /// The modules that are being loaded, to detect import cycles.
    var loading: [String] = []

    init(limits: ScriptLimits, environment: ScriptEnvironment, loader: any ScriptLoader.Type) {
        self.limits = limits
        self.loader = loader
        self.environment = environment
        budget = environment.budget ?? ScriptBudget(limits)
    }

    /// Counts a step.
    func step(_ position: ScriptPosition, _ count: Int = 1) throws(Unwind) {
        operations &+= count
        if limits.operations > 0, operations > limits.operations {
            throw fail(.tooManyOperations, "Too many operations", limit: \.operations, position)
        }
        try descend(position)
    }

    func fail(
        _ kind: ScriptError.Kind, _ text: String, _ position: ScriptPosition = .none, details: [(String, ScriptError.Detail)] = []
    ) -> Unwind {
        // This error may be a consequence of an exceeded budget.
        if let limit = budget.exceeded { return fail(limit, position) }
        failure = ScriptError(kind, text, position, details: details)
        return .failure
    }

    /// Fails with an error from the host.
    func fail(_ fault: ScriptHostError, _ position: ScriptPosition) -> Unwind {
        carried = .string(fault.text)
        budget.admit(&carried)
        return fail(.runtime, "Runtime error: \(fault.text)", position)
    }

    func mismatch(_ actual: String, _ requested: String, _ position: ScriptPosition) -> Unwind {
        fail(
            .mismatchedType, "Data type incorrect: \(actual) (expecting \(requested))", position,
            details: [("requested", .text(requested)), ("actual", .text(actual))])
    }

    func functionNotFound(_ signature: String, _ position: ScriptPosition) -> Unwind {
        fail(.functionNotFound, "Function not found: \(signature)", position, details: [("function", .text(signature))])
    }

    func dataRace(_ place: String = "") -> Unwind {
        fail(.dataRace, "Data race detected\(place.isEmpty ? "" : " on \(place)")", details: [("variable", .text(place))])
    }

    /// Sends a warning to the host, once per position.
    func remark(_ place: WarningSite, _ advice: () -> String?) {
        guard remarked.count < Self.remarksMaximum, !remarked.contains(place), let advice = advice() else { return }
        remarked.insert(place)
        environment.remark(advice, place.position, place.module)
    }

    /// Keeps a value of a module. Functions refer to their module, so the value can be part of a cycle.
    func capture(_ value: ScriptValue) -> SharedValue { budget.captures.add(SharedValue(value)) }

    /// Sets the position of a failure that has none.
    func place(_ stop: Unwind, at position: ScriptPosition) -> Unwind {
        if stop == .failure, !failure.position.isKnown { failure.position = position }
        return stop
    }
}

/// The activation record of a function: its variables, `this`, and its module.
final class Frame {
    let run: ScriptRun
    let module: ScriptModule
    var slots: [ScriptValue]
    /// The variables that a closure captured.
    let captured: [ScriptValue]
    var this: ScriptValue?
    /// Variables that are looked up by name, because the host or `eval` defined them. In functions it is nil until `eval` runs.
    var named: ScriptScope?
    /// The modules imported in this frame.
    var imports: [(name: String, module: ScriptModule)] = []
    /// Variables that importers of the script see, and the names they see them by.
    var exported: [(name: String, slot: Int)] = []
    /// True for the top level of the script.
    var isOutermost = false

    init(
        run: ScriptRun, module: ScriptModule, slotCount: Int, captured: [ScriptValue] = [], this: ScriptValue? = nil,
        named: ScriptScope? = nil
    ) {
        self.run = run
        self.module = module
        self.captured = captured
        self.this = this
        self.named = named
        slots = Array(repeating: .unit, count: slotCount)
    }
}

/// Named variables that the host passes to a script and reads back afterwards.
public final class ScriptScope {
    private(set) var variables: [(name: String, value: SharedValue)] = []

    public init() {}

    var count: Int { variables.count }

    /// Adds a variable, shadowing any with the same name.
    public func set(_ name: String, _ value: ScriptValue, isConstant: Bool = false) {
        variables.append((name, SharedValue(value, isConstant: isConstant)))
    }

    public func value(_ name: String) -> ScriptValue? { find(name)?.value }

    func find(_ name: String) -> SharedValue? { variables.last { $0.name == name }?.value }

    func forget(from count: Int) { variables.removeSubrange(count...) }

    func add(_ name: String, _ value: SharedValue) { variables.append((name, value)) }
}

/// The host's functions and services that a script may use. By default there are none.
public struct ScriptEnvironment {
    /// Global functions. A nil result means that the arguments do not match.
    public var functions: [String: ([ScriptValue]) throws(ScriptHostError) -> ScriptValue?] = [:]
    /// The source of what `import "name"` asks for; nil when there is none.
    public var source: (String) -> String? = { _ in nil }
    /// Receives the output of `print`.
    public var print: (String) -> Void = { _ in }
    /// Receives the output of `debug`, with its position.
    public var debug: (String, ScriptPosition) -> Void = { _, _ in }
    /// Receives warnings about valid but probably unintended code, with the position and the module name, which is empty for the main
    /// script. Each position is reported once per run.
    public var remark: (String, ScriptPosition, String) -> Void = { _, _, _ in }
    /// The monotonic time in nanoseconds.
    public var now: () -> Int64 = { 0 }
    /// Lets the host count its own memory and waiting against the run's limits. If nil, the run creates a budget.
    public var budget: ScriptBudget?
    /// Waits; for `sleep`.
    public var sleep: (Duration) -> Void = { _ in }

    public init() {}
}

/// A source position that has caused a warning, so that the warning is not repeated.
struct WarningSite: Hashable {
    let position: ScriptPosition
    let module: String
}
