/// A node of the syntax tree, which evaluates itself. Nodes are immutable once the script has been parsed.
protocol ScriptNode: AnyObject {
    /// The position used in error messages. For an operation, it is that of the operator.
    var position: ScriptPosition { get }
    /// Where it begins.
    var start: ScriptPosition { get }
    func value(_ frame: Frame) throws(Stop) -> ScriptValue
}

extension ScriptNode {
    var start: ScriptPosition { position }

    func condition(_ frame: Frame) throws(Stop) -> Bool {
        let value = try value(frame)
        if case .bool(let condition) = value { return condition }
        throw frame.advise(frame.run.mismatch(value.typeName, "bool", position), value, .bool(true))
    }
}

/// A function or closure that is defined in a script.
final class ScriptFunction {
    let name: String
    let parameterCount: Int
    /// The required type of `this`, or nil for any type.
    let thisType: String?
    let isPrivate: Bool
    let isClosure: Bool
    /// Set once, after the body has been parsed.
    fileprivate(set) var body: any ScriptNode
    fileprivate(set) var slotCount = 0

    init(name: String, parameterCount: Int, thisType: String? = nil, isPrivate: Bool = false, isClosure: Bool = false, body: any ScriptNode)
    {
        self.name = name
        self.parameterCount = parameterCount
        self.thisType = thisType
        self.isPrivate = isPrivate
        self.isClosure = isClosure
        self.body = body
    }

    func complete(_ body: any ScriptNode, slotCount: Int) {
        self.body = body
        self.slotCount = slotCount
    }
}

/// The signature that identifies a script function.
struct FunctionKey: Hashable {
    let name: String
    let parameterCount: Int
    var thisType: String?
}

/// A loaded script with its functions, global constants and exports.
final class ScriptModule {
    /// The name under which it was imported. Empty for the main script.
    let name: String
    let functions: [FunctionKey: ScriptFunction]
    /// Names of functions, whatever their parameters.
    let functionNames: [String: ScriptFunction]
    /// Constants that were declared at the top of the script so far: `global::NAME`.
    var constants: [String: SharedValue] = [:]
    var exports: [String: SharedValue] = [:]
    var imports: [(name: String, module: ScriptModule)] = []
    /// For the syntax tree of an imported script.
    var receipt: MemoryReceipt?

    init(name: String, functions: [FunctionKey: ScriptFunction]) {
        self.name = name
        self.functions = functions
        var names: [String: ScriptFunction] = [:]
        for function in functions.values where function.thisType == nil { names[function.name] = function }
        functionNames = names
    }

    /// Finds a typed method in this module or its imports. Such methods need no qualification.
    func method(_ key: FunctionKey) -> (function: ScriptFunction, module: ScriptModule)? {
        if let function = functions[key] { return (function, self) }
        for imported in imports.reversed() { if let function = imported.module.functions[key] { return (function, imported.module) } }
        return nil
    }
}

/// A literal value.
final class ConstantNode: ScriptNode {
    let constant: ScriptValue
    let position: ScriptPosition

    init(_ constant: ScriptValue, _ position: ScriptPosition) {
        self.constant = constant
        self.position = position
    }

    func value(_ frame: Frame) throws(Stop) -> ScriptValue { constant }
}

/// A backtick string with `${}` interpolations.
final class InterpolationNode: ScriptNode {
    let parts: [any ScriptNode]
    let position: ScriptPosition

    init(_ parts: [any ScriptNode], _ position: ScriptPosition) {
        self.parts = parts
        self.position = position
    }

    func value(_ frame: Frame) throws(Stop) -> ScriptValue {
        var text = ""
        for part in parts {
            let value = try part.value(frame)
            if case .string(let part, _) = value { text += part } else { text += value.text }
            try frame.run.check(text: text.utf8.count, part.position)
            try frame.run.reserve(text.utf8.count, part.position)
        }
        return try frame.run.admitted(.string(text), position)
    }
}

/// An array literal.
final class ArrayNode: ScriptNode {
    let items: [any ScriptNode]
    let position: ScriptPosition

    init(_ items: [any ScriptNode], _ position: ScriptPosition) {
        self.items = items
        self.position = position
    }

    func value(_ frame: Frame) throws(Stop) -> ScriptValue {
        var values: [ScriptValue] = []
        values.reserveCapacity(items.count)
        for item in items { values.append(try item.value(frame)) }
        return try frame.run.admitted(.array(values), position)
    }
}

/// An object map literal.
final class MapNode: ScriptNode {
    let items: [(key: String, value: any ScriptNode)]
    let position: ScriptPosition

    init(_ items: [(key: String, value: any ScriptNode)], _ position: ScriptPosition) {
        self.items = items
        self.position = position
    }

    func value(_ frame: Frame) throws(Stop) -> ScriptValue {
        var map = ScriptMap()
        for item in items { map[item.key] = try item.value.value(frame) }
        return try frame.run.admitted(.map(map), position)
    }
}

/// A closure expression such as `|a, b| a + b`. Evaluating it shares the captured variables with the enclosing scope.
final class ClosureNode: ScriptNode {
    let function: ScriptFunction
    let captures: [(name: String, place: any PlaceNode)]
    let position: ScriptPosition

    init(_ function: ScriptFunction, captures: [(name: String, place: any PlaceNode)], _ position: ScriptPosition) {
        self.function = function
        self.captures = captures
        self.position = position
    }

    func value(_ frame: Frame) throws(Stop) -> ScriptValue {
        var captured: [ScriptValue] = []
        for capture in captures { captured.append(.shared(frame.run.budget.captures.add(try capture.place.share(frame)))) }
        let pointer = FunctionPointer(name: function.name, function: function, module: frame.module, captured: captured)
        return try frame.run.admitted(.function(pointer), position)
    }
}
