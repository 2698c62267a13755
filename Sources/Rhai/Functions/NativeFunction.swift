/// A set of argument types, used to resolve overloaded functions.
struct ScriptKinds: OptionSet {
    let rawValue: UInt32

    static let int = ScriptKinds(rawValue: 1)
    static let float = ScriptKinds(rawValue: 2)
    static let bool = ScriptKinds(rawValue: 4)
    static let character = ScriptKinds(rawValue: 8)
    static let string = ScriptKinds(rawValue: 16)
    static let array = ScriptKinds(rawValue: 32)
    static let map = ScriptKinds(rawValue: 64)
    static let blob = ScriptKinds(rawValue: 128)
    static let range = ScriptKinds(rawValue: 256)
    static let function = ScriptKinds(rawValue: 512)
    static let timestamp = ScriptKinds(rawValue: 1024)
    static let unit = ScriptKinds(rawValue: 2048)
    static let other = ScriptKinds(rawValue: 4096)
    static let any = ScriptKinds(rawValue: .max)
    static let number: ScriptKinds = [.int, .float]
    static let text: ScriptKinds = [.character, .string]
    /// A function, or a text that names one.
    static let callable: ScriptKinds = [.function, .string]

    init(rawValue: UInt32) { self.rawValue = rawValue }

    init(_ value: ScriptValue) {
        switch value {
        case .unit: self = .unit
        case .bool: self = .bool
        case .int: self = .int
        case .float: self = .float
        case .character: self = .character
        case .string: self = .string
        case .array: self = .array
        case .map: self = .map
        case .blob: self = .blob
        case .range: self = .range
        case .function: self = .function
        case .timestamp: self = .timestamp
        case .byte, .sequence, .object: self = .other
        case .shared(let shared): self.init(shared.value)
        }
    }
}

/// The context of a call to a built-in function.
struct NativeCall {
    let name: String
    let frame: Frame
    let position: ScriptPosition

    var run: ScriptRun { frame.run }

    func fail(_ kind: ScriptError.Kind, _ text: String) -> Unwind { run.fail(kind, text, position) }
}

/// One overload of a built-in function. Its first argument is the receiver, as in `text.len()`.
struct NativeFunction: Sendable {
    typealias Body = @Sendable (inout ScriptValue, [ScriptValue], NativeCall) throws -> ScriptValue

    let name: String
    let subject: ScriptKinds
    let others: [ScriptKinds]
    /// True if the function may modify its first argument, and so cannot be called on a constant.
    let changes: Bool
    /// Whether the function can be read like a property: `text.len`.
    let isProperty: Bool
    let body: Body

    init(
        _ name: String, _ subject: ScriptKinds, _ others: [ScriptKinds] = [], changes: Bool = false, isProperty: Bool = false,
        _ body: @escaping Body
    ) {
        self.name = name
        self.subject = subject
        self.others = others
        self.changes = changes
        self.isProperty = isProperty
        self.body = body
    }

    /// Calls the body, and accounts for what it did to its first argument, also when it fails halfway.
    func apply(to subject: inout ScriptValue, _ arguments: [ScriptValue], _ call: NativeCall) throws -> ScriptValue {
        guard changes else { return try body(&subject, arguments, call) }
        defer {
            if others.contains(.callable) {
                call.run.budget.recount(&subject)
            } else {
                call.run.budget.update(&subject, holding: arguments.reduce(0) { max($0, $1.depth) })
            }
        }
        return try body(&subject, arguments, call)
    }

    func takes(_ subject: ScriptKinds, _ arguments: [ScriptValue]) -> Bool {
        guard others.count == arguments.count, self.subject.contains(subject) else { return false }
        for (kinds, argument) in zip(others, arguments) where !kinds.contains(ScriptKinds(argument)) { return false }
        return true
    }
}

/// The table of built-in functions by name. The first matching overload wins.
enum NativeFunctions {
    static let all: [NativeFunction] =
        core + numbers + mathematics + texts + textParts + arrays + arrayCallbacks + sorting + maps + blobs + blobNumbers + bits + ranges
    static let byName = Dictionary(grouping: all, by: \.name)

    static func find(_ name: String, _ subject: ScriptValue, _ arguments: [ScriptValue]) -> NativeFunction? {
        guard let functions = byName[name] else { return nil }
        let kind = ScriptKinds(subject)
        for function in functions where function.takes(kind, arguments) { return function }
        return nil
    }

    static func property(_ name: String, _ subject: ScriptValue) -> NativeFunction? {
        guard let function = find(name, subject, []), function.isProperty else { return nil }
        return function
    }
}

/// Clamps a start and a length to a collection. A negative start counts from the end, and a negative length is empty.
func clipped(_ count: Int, start: Int64, length: Int64) -> Range<Int> {
    let from: Int
    if start < 0 {
        from = start.magnitude >= UInt64(count) ? 0 : count - Int(start.magnitude)
    } else {
        guard start < count else { return count..<count }
        from = Int(start)
    }
    return from..<(from + (length <= 0 ? 0 : Int(min(length, Int64(count - from)))))
}

/// Resolves an index, counting from the end if it is negative. Nil if it is out of bounds.
func offset(_ index: Int64, in count: Int) -> Int? {
    if index >= 0 { return index < count ? Int(index) : nil }
    return index.magnitude <= UInt64(count) ? count - Int(index.magnitude) : nil
}

extension ScriptValue {
    /// Modifies an array in place. The caller updates its memory charge afterwards.
    mutating func changeArray<Result, Fault: Error>(_ body: (inout [ScriptValue]) throws(Fault) -> Result) throws(Fault) -> Result? {
        guard case .array(var items, let memoryCharge) = self else { return nil }
        self = .unit
        defer { self = .array(items, memoryCharge) }
        return try body(&items)
    }

    mutating func changeMap<Result, Fault: Error>(_ body: (inout ScriptMap) throws(Fault) -> Result) throws(Fault) -> Result? {
        guard case .map(var map, let memoryCharge) = self else { return nil }
        self = .unit
        defer { self = .map(map, memoryCharge) }
        return try body(&map)
    }

    mutating func changeBlob<Result, Fault: Error>(_ body: (inout [UInt8]) throws(Fault) -> Result) throws(Fault) -> Result? {
        guard case .blob(var bytes, _) = self else { return nil }
        self = .unit
        defer { self = .blob(bytes) }
        return try body(&bytes)
    }

    mutating func changeText<Result, Fault: Error>(_ body: (inout String) throws(Fault) -> Result) throws(Fault) -> Result? {
        guard case .string(var text, _) = self else { return nil }
        self = .unit
        defer { self = .string(text) }
        return try body(&text)
    }

    // Accessors for arguments whose type the signature has checked. A wrong type gives an empty value.
    var integer: Int64 { if case .int(let value) = self { value } else { 0 } }
    var double: Double { if case .float(let value) = self { value } else { Double(integer) } }
    var truth: Bool { if case .bool(let value) = self { value } else { false } }
    var string: String { if case .string(let value, _) = self { value } else { text } }
    var items: [ScriptValue] { if case .array(let items, _) = self { items } else { [] } }
    var bytes: [UInt8] { if case .blob(let bytes, _) = self { bytes } else { [] } }
    var object: ScriptMap { if case .map(let map, _) = self { map } else { ScriptMap() } }
    /// A range as a start and a length; a number as a start that reaches to the end.
    var slice: (start: Int64, length: Int64) { if case .range(let range) = self { range.slice } else { (integer, .max) } }
}

/// The start and the length that `(range)`, `(start)` or `(start, length)` mean.
func slice(_ arguments: [ScriptValue]) -> (start: Int64, length: Int64) {
    if arguments.count > 1, case .int(let length) = arguments[1], case .int(let start) = arguments[0] { return (start, length) }
    return arguments[0].slice
}
