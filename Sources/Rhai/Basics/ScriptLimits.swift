/// The resource limits of a script. Exceeding one raises an error that scripts cannot catch. Unless noted otherwise, 0 means unlimited.
public struct ScriptLimits: Hashable, Sendable {
    /// Statements, loop iterations, calls, and items that built-in functions process.
    public var operations = 0
    /// Wall clock time, including waits.
    public var seconds = 0
    /// The bytes of all live values, including memory that the host holds for the script.
    public var memory = 0
    /// The maximum call depth. 0 forbids calls.
    public var callLevels = 64
    /// Bytes of one text.
    public var stringSize = 0
    /// Items of one array, bytes of one blob.
    public var arraySize = 0
    /// Keys of one map.
    public var mapSize = 0
    /// Variables at one time.
    public var variables = 0
    public var functions = 0
    /// Modules that one run imports.
    public var modules = 0
    /// How deep an expression may be, in the script and in its functions.
    public var expressionDepth = 64
    public var functionExpressionDepth = 32
    /// If true, undefined names are errors at parse time.
    public var strictVariables = false

    /// The maximum nesting of arrays, maps and functions. It is fixed, because printing, comparing and releasing are recursive.
    public static let nesting = 1_024
    static let nestingSetting = "nesting = \(nesting)"

    public init() {}
}

extension ScriptLimits {
    typealias Number = WritableKeyPath<ScriptLimits, Int> & Sendable

    private static let numbers: [(name: String, path: Number)] = [
        ("operations", \.operations), ("call_levels", \.callLevels), ("string_size", \.stringSize), ("array_size", \.arraySize),
        ("map_size", \.mapSize), ("variables", \.variables), ("functions", \.functions), ("modules", \.modules),
        ("expr_depth", \.expressionDepth), ("function_expr_depth", \.functionExpressionDepth), ("memory", \.memory),
        ("seconds", \.seconds),
    ]

    /// A limit as users write it: `seconds = 60`.
    func setting(_ number: Number) -> String { "\(Self.numbers.first { $0.path == number }?.name ?? "") = \(self[keyPath: number])" }

    /// Names for `set`.
    public static let names = numbers.map(\.name)

    /// Sets a limit by name; false when there is none of that name.
    public mutating func set(_ name: String, to value: Int) -> Bool {
        if name == "strict_variables" {
            strictVariables = value != 0
            return true
        }
        guard let path = Self.numbers.first(where: { $0.name == name })?.path else { return false }
        self[keyPath: path] = value
        return true
    }
}
