/// A dynamically typed script value.
///
/// Copies are independent. The exception is a variable that a closure has captured, which is stored as `shared` and dereferenced on every
/// read.
///
/// A value with heap storage is created without a memory charge, and then gets one from the run's budget.
public enum ScriptValue {
    case unit
    case bool(Bool)
    case int(Int64)
    case float(Double)
    case character(Unicode.Scalar)
    case string(String, MemoryCharge? = nil)
    case array([ScriptValue], MemoryCharge? = nil)
    case map(ScriptMap, MemoryCharge? = nil)
    case blob([UInt8], MemoryCharge? = nil)
    /// An element of a blob during iteration. Scripts can do little more than print it.
    case byte(UInt8)
    case range(ScriptRange)
    case function(FunctionPointer)
    /// A monotonic time in nanoseconds.
    case timestamp(Int64)
    /// Something that can only be iterated.
    case sequence(ScriptSequence, MemoryCharge? = nil)
    /// An object provided by the host.
    case object(any ScriptObject, MemoryCharge? = nil)
    case shared(SharedValue)

    /// The value with any sharing removed.
    var flat: ScriptValue {
        if case .shared(let shared) = self { return shared.value }
        return self
    }

    var isUnit: Bool {
        switch self {
        case .unit: true
        case .shared(let shared): shared.value.isUnit
        default: false
        }
    }

    /// The result of `type_of`.
    public var typeName: String {
        switch self {
        case .unit: "()"
        case .bool: "bool"
        case .int: "i64"
        case .float: "f64"
        case .character: "char"
        case .string: "string"
        case .array: "array"
        case .map: "map"
        case .blob: "blob"
        case .byte: "u8"
        case .range(let range): range.isClosed ? "range=" : "range"
        case .function: "Fn"
        case .timestamp: "timestamp"
        case .sequence: "iterator"
        case .object(let object, _): object.typeName
        case .shared(let shared): shared.value.typeName
        }
    }

    /// The type as messages about missing functions name it.
    var signatureName: String {
        if case .string = self { return "&str | ImmutableString | String" }
        return typeName
    }
}

/// A range, `start..end` or `start..=end`. It is empty if the end is before the start.
public struct ScriptRange: Equatable, Sendable {
    public let start: Int64
    public let end: Int64
    public let isClosed: Bool

    var isEmpty: Bool { isClosed ? start > end : start >= end }

    func contains(_ value: Int64) -> Bool { value >= start && (isClosed ? value <= end : value < end) }

    /// The range as a non-negative start and a length, for slicing functions.
    var slice: (start: Int64, length: Int64) {
        let from = max(start, 0)
        if isClosed { return (from, min(max(end, from), Int64.max - 1) - from + 1) }
        return (from, max(end, from) - from)
    }
}

/// The storage of a captured variable, shared by the closure and its enclosing scope.
public final class SharedValue {
    var value: ScriptValue
    let isConstant: Bool
    /// True while the value is being modified. Any other access then fails.
    var isInUse = false
    /// Set once a function refers to the variable.
    var owner: CapturedVariables?

    init(_ value: ScriptValue, isConstant: Bool = false) {
        self.value = value
        self.isConstant = isConstant
    }

    deinit { owner?.release(&value, of: ObjectIdentifier(self)) }
}

/// A function value: a function's name or a closure, with any curried arguments.
public final class FunctionPointer {
    let name: String
    /// Nil for a name that is looked up when it is called.
    let function: ScriptFunction?
    /// The module that defines the function, and so the functions and constants that it can see.
    let module: ScriptModule?
    /// The variables that a closure captured.
    let captured: [ScriptValue]
    /// The first arguments, given by `curry`.
    let curried: [ScriptValue]
    var memoryCharge: MemoryCharge?

    init(
        name: String, function: ScriptFunction? = nil, module: ScriptModule? = nil, captured: [ScriptValue] = [],
        curried: [ScriptValue] = []
    ) {
        self.name = name
        self.function = function
        self.module = module
        self.captured = captured
        self.curried = curried
    }

    var isClosure: Bool { function?.isClosure == true }

    func curry(_ more: [ScriptValue]) -> FunctionPointer {
        FunctionPointer(name: name, function: function, module: module, captured: captured, curried: curried + more)
    }

    /// Whether calling it would touch a variable that is in use.
    var holdsValueInUse: Bool {
        captured.contains { if case .shared(let shared) = $0 { shared.isInUse } else { false } }
    }
}

/// An object that the host exposes to scripts, such as a query result.
public protocol ScriptObject: AnyObject {
    /// The result of `type_of`.
    var typeName: String { get }
    /// What `to_string`, `print` and `${}` give.
    var text: String { get }
    /// The result of `to_debug`, which is also used inside arrays and maps.
    var debugText: String { get }
    /// The memory that it holds and does not charge for itself.
    var bytes: Int { get }
    /// `object.name` and `object["name"]`; nil when the type has no properties.
    func property(_ name: String) throws(ScriptHostError) -> ScriptValue?
    /// `object.name(arguments)`; nil when there is no such function.
    func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue?
    /// Returns a new iterator, or nil if the type is not iterable.
    func items() throws(ScriptHostError) -> ScriptItems?
    /// True if the object represents a missing value. It is still distinct from `()`.
    var isMissing: Bool { get }
    /// The plain value that comparisons use in place of the object; nil if the object does not stand for one.
    var comparand: ScriptValue? { get }
    /// A suggested fix for a script that mistakes this object for the other value's type, if there is one.
    func advice(for other: ScriptValue) -> String?
}

extension ScriptObject {
    public var debugText: String { text }
    public var bytes: Int { 0 }
    public func property(_ name: String) throws(ScriptHostError) -> ScriptValue? { nil }
    public func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? { nil }
    public func items() throws(ScriptHostError) -> ScriptItems? { nil }
    public var isMissing: Bool { false }
    public var comparand: ScriptValue? { nil }
    public func advice(for other: ScriptValue) -> String? { nil }
}

/// A lazy iterator over the items of a host object.
public protocol ScriptItems: AnyObject {
    /// The next one; nil after the last.
    func next() throws(ScriptHostError) -> ScriptValue?
}

/// An error from a host function or object. Scripts can catch it like their own exceptions.
public struct ScriptHostError: Error, Equatable {
    public let text: String

    public init(_ text: String) { self.text = text }
}
