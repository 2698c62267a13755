/// A syntax or run-time error of a script, with its position and call stack.
public struct ScriptError: Error, Equatable, Sendable {
    public enum Kind: String, Sendable {
        case parsing = "ErrorParsing"
        case variableNotFound = "ErrorVariableNotFound"
        case moduleNotFound = "ErrorModuleNotFound"
        case functionNotFound = "ErrorFunctionNotFound"
        case inFunctionCall = "ErrorInFunctionCall"
        case unboundThis = "ErrorUnboundThis"
        case mismatchedType = "ErrorMismatchDataType"
        case mismatchedResult = "ErrorMismatchOutputType"
        case indexingType = "ErrorIndexingType"
        case arrayBounds = "ErrorArrayBounds"
        case stringBounds = "ErrorStringBounds"
        case bitFieldBounds = "ErrorBitFieldBounds"
        case notIterable = "ErrorFor"
        case dataRace = "ErrorDataRace"
        case assignmentToConstant = "ErrorAssignmentToConstant"
        case changeOfConstant = "ErrorNonPureMethodCallOnConstant"
        case property = "ErrorDotExpr"
        case arithmetic = "ErrorArithmetic"
        case runtime = "ErrorRuntime"
        case tooManyOperations = "ErrorTooManyOperations"
        case tooManyVariables = "ErrorTooManyVariables"
        case tooManyModules = "ErrorTooManyModules"
        case stackOverflow = "ErrorStackOverflow"
        case dataTooLarge = "ErrorDataTooLarge"
        case timeout = "ErrorTerminated"

        /// Exceeded limits and syntax errors always terminate the script.
        var isFinal: Bool {
            switch self {
            case .parsing, .tooManyOperations, .tooManyVariables, .tooManyModules, .stackOverflow, .dataTooLarge, .timeout: true
            default: false
            }
        }
    }

    /// One frame of the call stack.
    public struct Call: Equatable, Sendable {
        /// Nil for a closure.
        public let function: String?
        /// The module that the function is from; empty for the script itself.
        public let source: String
        public var position: ScriptPosition
    }

    /// Additional data about the error, which `catch` exposes.
    public enum Detail: Equatable, Sendable {
        case text(String)
        case number(Int64)
    }

    /// The kind of the original error.
    public let cause: Kind
    /// What the parser missed, for errors of syntax.
    public internal(set) var syntaxCause: String?
    /// The text of the cause, without a position.
    public internal(set) var text: String
    /// Where the cause is.
    public internal(set) var origin: ScriptPosition
    /// The limit that was reached, with its value: `seconds = 60`.
    public internal(set) var limit: String?
    /// True if the syntax error is in data that the script parses, not in a script.
    var isAboutData = false
    /// The call stack, innermost call first.
    public internal(set) var calls: [Call] = []
    var details: [(String, Detail)] { detailNames.indices.map { (detailNames[$0], detailValues[$0]) } }
    private var detailNames: [String] = []
    private var detailValues: [Detail] = []

    init(_ cause: Kind, _ text: String, _ origin: ScriptPosition = .none, details: [(String, Detail)] = []) {
        self.cause = cause
        self.text = text
        self.origin = origin
        detailNames = details.map(\.0)
        detailValues = details.map(\.1)
    }

    init(_ fault: ScriptSyntaxError) {
        self.init(.parsing, "Syntax error: \(fault.text)", fault.position)
        syntaxCause = fault.cause.rawValue
        limit = fault.limit
    }

    /// The most calls that an error lists.
    private static let callsMaximum = 256

    /// Adds the next outer call. Of a deep recursion the innermost calls and the outermost one are kept.
    mutating func note(_ call: Call) {
        if calls.count == Self.callsMaximum { calls.removeLast() }
        calls.append(call)
    }

    /// The class of the error as a whole: an error in a function is one of its call.
    public var kind: Kind { calls.isEmpty ? cause : .inFunctionCall }

    /// Where the error is, seen from the script: the outermost call, or the cause itself.
    public internal(set) var position: ScriptPosition {
        get { calls.last?.position ?? origin }
        set { if calls.isEmpty { origin = newValue } else { calls[calls.count - 1].position = newValue } }
    }

    /// The complete message, with one line for each call and its position.
    public var message: String {
        var message = text
        if let source = calls.first?.source, !source.isEmpty { message += " @ '\(source)'" }
        message += Self.place(origin)
        for (index, call) in calls.enumerated() {
            message += call.function.map { "\nin call to function '\($0)'" } ?? "\nin closure call"
            if !call.source.isEmpty { message += " (from '\(call.source)')" }
            if index + 1 < calls.count, !calls[index + 1].source.isEmpty { message += " @ '\(calls[index + 1].source)'" }
            message += Self.place(call.position)
        }
        return message
    }

    private static func place(_ position: ScriptPosition) -> String {
        position.isKnown ? " (line \(position.line), position \(position.column))" : ""
    }

    /// The line of the source where the cause is, with a caret below; nil when the place is unknown, or in another source.
    public func excerpt(of source: String) -> String? {
        guard origin.isKnown, calls.allSatisfy({ $0.source.isEmpty }) else { return nil }
        let lines = source.unicodeScalars.split(separator: "\n", maxSplits: origin.line, omittingEmptySubsequences: false)
        guard origin.line <= lines.count else { return nil }
        let line = lines[origin.line - 1].prefix { $0 != "\r" }
        // Cut a long line around the position, and preserve tabs so that the caret lines up on every terminal.
        let first = max(0, origin.column - 80)
        let shown = line.dropFirst(first).prefix(160)
        let before = shown.prefix(max(0, origin.column - 1 - first)).map { $0 == "\t" ? "\t" : " " }.joined()
        return "\(String(String.UnicodeScalarView(shown)))\n\(before)^"
    }
}
