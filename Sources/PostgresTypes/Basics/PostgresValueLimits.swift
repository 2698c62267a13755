/// The limits on values and on the work of one function call. docs/reference/postgres-types.md lists them.
enum PostgresValueLimits {
    /// The size of a value that a function builds, and of the state of an aggregate.
    static let valueBytes = 16 << 20
    static let arrayElements = 1 << 20
    static let arrayDimensions = 6
    /// The digits of a numeric on either side of the decimal point.
    static let numericDigits = 16_383
    /// The nesting of JSON documents, rows and regular expressions.
    static let depth = 64
    static let patternInstructions = 10_000
    /// The steps of one call that matches a pattern, searches a string or tests JSON containment.
    static let steps = 100_000_000
    static let cachedTimeZones = 1024
    /// The memory for each byte of a name or an option that is split into words.
    static let parsedNameFactor = 40

    /// Checks the size of a value that is being built, and reserves memory for it and for the copy that its growth needs.
    static func check(bytes: Int) throws {
        try check(stateBytes: bytes)
        try FunctionMeter.reserve(2 * bytes)
    }

    static func check(stateBytes bytes: Int) throws {
        guard bytes > valueBytes else { return }
        throw PostgresError("54000", "the value is larger than \(valueBytes >> 20) MiB", hint: "Split the work into smaller values.")
    }

    static func check(elements: Int) throws {
        if elements > arrayElements { throw PostgresError("54000", "array size exceeds the maximum allowed (\(arrayElements))") }
    }

    static func check(depth: Int) throws {
        if depth > Self.depth { throw PostgresError("54001", "the value is nested more than \(Self.depth) levels deep") }
    }
}

/// Limits the steps of one match, and reports them to the `FunctionMeter` in batches.
struct WorkBudget {
    private static let batch = 1 << 10

    private var (steps, reported) = (0, 0)

    mutating func spend(_ count: Int = 1) throws {
        steps += count
        guard steps >= reported + Self.batch else { return }
        try FunctionMeter.spend(steps: steps - reported)
        reported = steps
        guard steps > PostgresValueLimits.steps else { return }
        throw PostgresError("54000", "the match takes too many steps", hint: "Use a simpler pattern or a shorter value.")
    }
}
