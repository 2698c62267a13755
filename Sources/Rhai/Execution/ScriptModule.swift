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
    /// The memory charge for the syntax tree of an imported script.
    var memoryCharge: MemoryCharge?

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
