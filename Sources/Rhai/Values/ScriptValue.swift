/// A value of a script.
///
/// Copies are independent of each other, as scripts expect. Only a variable that a closure captured is one for both; it is kept as
/// `shared` in its place, and whoever reads it gets what is inside.
///
/// A value with storage of its own is made without a receipt, and gets one from the budget of the run.
public enum ScriptValue {
    case unit
    case bool(Bool)
    case int(Int64)
    case float(Double)
    case character(Unicode.Scalar)
    case string(String, MemoryReceipt? = nil)
    case array([ScriptValue], MemoryReceipt? = nil)
    case map(ScriptMap, MemoryReceipt? = nil)
    case blob([UInt8], MemoryReceipt? = nil)
    /// What iterating a blob gives. Scripts can print it and hardly more.
    case byte(UInt8)
    case range(ScriptRange)
    case function(FunctionPointer)
    /// Nanoseconds of a clock that only moves forward.
    case timestamp(Int64)
    /// Something that can only be iterated.
    case sequence(ScriptSequence, MemoryReceipt? = nil)
    /// A thing of the program that runs the script.
    case object(any ScriptObject, MemoryReceipt? = nil)
    case shared(SharedValue)

    /// The value itself: what a shared place holds, else the same.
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

    /// What `type_of` says.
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

/// `start..end`, or `start..=end`. The end may lie before the start: then nothing is in it.
public struct ScriptRange: Equatable, Sendable {
    public let start: Int64
    public let end: Int64
    public let isClosed: Bool

    var isEmpty: Bool { isClosed ? start > end : start >= end }

    func contains(_ value: Int64) -> Bool { value >= start && (isClosed ? value <= end : value < end) }

    /// As a start, not before 0, and a length: what functions take that cut something out.
    var slice: (start: Int64, length: Int64) {
        let from = max(start, 0)
        if isClosed { return (from, min(max(end, from), Int64.max - 1) - from + 1) }
        return (from, max(end, from) - from)
    }
}

/// A variable that a closure captured: one place for the closure and for the code around it.
public final class SharedValue {
    var value: ScriptValue
    let isConstant: Bool
    /// Whether somebody is changing the value just now; whoever else touches it then, fails.
    var isInUse = false
    /// Set once a function refers to the variable.
    var owner: CapturedVariables?

    init(_ value: ScriptValue, isConstant: Bool = false) {
        self.value = value
        self.isConstant = isConstant
    }

    deinit { owner?.release(&value, of: ObjectIdentifier(self)) }
}

/// A function as a value: its name, or a closure, with the arguments that are already there.
public final class FunctionPointer {
    let name: String
    /// Nil for a name that is looked up when it is called.
    let function: ScriptFunction?
    /// Where the function is from, and with it the functions and constants that it knows.
    let module: ScriptModule?
    /// The variables that a closure took from where it was made.
    let captured: [ScriptValue]
    /// The first arguments, given by `curry`.
    let curried: [ScriptValue]
    var receipt: MemoryReceipt?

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

/// A thing that the program around a script lends to it: rows, files, services.
public protocol ScriptObject: AnyObject {
    /// What `type_of` says.
    var typeName: String { get }
    /// What `to_string`, `print` and `${}` give.
    var text: String { get }
    /// What `to_debug` gives, and what stands inside arrays and maps.
    var debugText: String { get }
    /// The memory that it keeps allocated and has no receipt of its own for.
    var bytes: Int { get }
    /// `object.name` and `object["name"]`; nil when the type has no properties.
    func property(_ name: String) throws(ScriptFault) -> ScriptValue?
    /// `object.name(arguments)`; nil when there is no such function.
    func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptFault) -> ScriptValue?
    /// What `for` goes over; nil when the type cannot be iterated. Each call begins anew.
    func items() throws(ScriptFault) -> ScriptItems?
    /// Whether it stands for a value that is missing. It is not `()` all the same.
    var isMissing: Bool { get }
    /// What to write where somebody took the thing for a value of the other's type; nil when nothing is known.
    func advice(for other: ScriptValue) -> String?
}

extension ScriptObject {
    public var debugText: String { text }
    public var bytes: Int { 0 }
    public func property(_ name: String) throws(ScriptFault) -> ScriptValue? { nil }
    public func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptFault) -> ScriptValue? { nil }
    public func items() throws(ScriptFault) -> ScriptItems? { nil }
    public var isMissing: Bool { false }
    public func advice(for other: ScriptValue) -> String? { nil }
}

/// Items one after the other, made when they are asked for.
public protocol ScriptItems: AnyObject {
    /// The next one; nil after the last.
    func next() throws(ScriptFault) -> ScriptValue?
}

/// Why something that the program lent to a script could not be done. Scripts can catch it like what they throw themselves.
public struct ScriptFault: Error, Equatable {
    public let text: String

    public init(_ text: String) { self.text = text }
}
