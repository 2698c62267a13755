/// A function call, `name(arguments)`.
final class CallNode: ScriptNode {
    let name: String
    let path: [String]
    let arguments: [any ScriptNode]
    let position: ScriptPosition
    /// Where the path begins.
    let pathStart: ScriptPosition
    /// The first argument, if a built-in function may modify it.
    private let subject: (any PlaceNode)?
    /// The script function, resolved after the whole script has been parsed.
    var function: ScriptFunction?
    /// With `name!(arguments)` the function sees the variables around the call.
    let visible: [any PlaceNode]?

    init(
        _ name: String, path: [String] = [], _ arguments: [any ScriptNode], visible: [any PlaceNode]? = nil, pathStart: ScriptPosition,
        _ position: ScriptPosition
    ) {
        self.name = name
        self.path = path
        self.arguments = arguments
        subject = arguments.first as? any PlaceNode
        self.visible = visible
        self.pathStart = pathStart
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        if let function {
            let values = try values(frame, from: 0)
            var this: ScriptValue?
            let scope = try visible.map { places throws(Unwind) in try ScriptScope(places, frame) }
            return try frame.run(function, frame.module, values, this: &this, named: scope, position)
        }
        if !path.isEmpty { return try qualified(frame) }
        guard !arguments.isEmpty else { return try frame.callWithoutArguments(name, position) }
        // A built-in function may modify a variable that is its first argument.
        if let subject, subject.isOpen(frame) {
            let others = try values(frame, from: 1)
            return try subject.change(frame) { (value: inout ScriptValue, _: Bool) throws(Unwind) -> ScriptValue in
                if let result = try frame.callNative(self.name, on: &value, isConstant: false, others, self.position) { return result }
                throw frame.notFound(self.name, [value] + others, self.position)
            }
        }
        return try frame.callFunction(name, try values(frame, from: 0), position)
    }

    private func values(_ frame: Frame, from first: Int) throws(Unwind) -> [ScriptValue] {
        var values: [ScriptValue] = []
        values.reserveCapacity(arguments.count)
        for argument in arguments[first...] { values.append(try argument.value(frame)) }
        return values
    }

    private func qualified(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let values = try values(frame, from: 0)
        let whole = path.joined(separator: "::")
        guard let module = frame.find(path) else {
            throw frame.run.fail(.moduleNotFound, "Module not found: \(whole)", pathStart, details: [("module", .text(whole))])
        }
        guard let function = module.functions[FunctionKey(name: name, parameterCount: values.count)], !function.isPrivate else {
            throw frame.notFound("\(whole)::\(name)", values, position)
        }
        var this: ScriptValue?
        return try frame.run(function, module, values, this: &this, position)
    }
}

extension ScriptScope {
    /// Creates a scope in which the given variables can be looked up by name.
    convenience init(_ places: [any PlaceNode], _ frame: Frame) throws(Unwind) {
        self.init()
        for variable in frame.named?.variables ?? [] { add(variable.name, variable.value) }
        for place in places { add(place.name, try place.share(frame)) }
    }
}

/// A call of a keyword that looks like a function, such as `eval`, and is implemented by the interpreter.
final class KeywordNode: ScriptNode {
    let name: String
    let arguments: [any ScriptNode]
    /// The variables in scope, for the keywords that need them.
    let visible: [any PlaceNode]
    let position: ScriptPosition

    init(_ name: String, _ arguments: [any ScriptNode], visible: [any PlaceNode], _ position: ScriptPosition) {
        self.name = name
        self.arguments = arguments
        self.visible = visible
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        var values: [ScriptValue] = []
        for argument in arguments { values.append(try argument.value(frame)) }
        switch (name, values.count) {
        case ("type_of", 1): return .string(values[0].typeName)
        case ("is_shared", 1):
            guard let local = arguments[0] as? LocalNode, case .shared = frame.slots[local.slot] else { return .bool(false) }
            return .bool(true)
        case ("Fn", 1): return try frame.run.admitted(try pointer(values[0], frame), position)
        case ("call", 1...):
            guard case .function(let pointer) = values[0] else { throw frame.run.mismatch(values[0].typeName, "Fn", arguments[0].start) }
            var this: ScriptValue?
            return try frame.call(pointer, Array(values.dropFirst()), this: &this, position)
        case ("curry", 2...):
            guard case .function(let pointer) = values[0] else { throw frame.run.mismatch(values[0].typeName, "Fn", arguments[0].start) }
            return try frame.run.admitted(.function(pointer.curry(Array(values.dropFirst()))), position)
        case ("is_def_var", 1):
            let wanted = try text(values[0], 0, frame)
            return .bool(visible.contains { $0.name == wanted } || frame.named?.find(wanted) != nil)
        case ("is_def_fn", 2), ("is_def_fn", 3): return try isDefined(values, frame)
        case ("print", 0...1):
            let text = values.first?.text ?? ""
            try frame.run.checkBudget(position)
            frame.run.environment.print(text)
            return .unit
        case ("debug", 0...1):
            let text = values.first?.debugText ?? ""
            try frame.run.checkBudget(position)
            frame.run.environment.debug(text, position)
            return .unit
        case ("exit", 0...1):
            frame.run.carried = values.first ?? .unit
            throw .exited
        case ("eval", 1): return try evaluate(try text(values[0], 0, frame), frame)
        default: throw frame.notFound(name, values, position)
        }
    }

    private func text(_ value: ScriptValue, _ index: Int, _ frame: Frame) throws(Unwind) -> String {
        guard case .string(let text, _) = value else { throw frame.run.mismatch(value.typeName, "string", arguments[index].start) }
        return text
    }

    private func pointer(_ value: ScriptValue, _ frame: Frame) throws(Unwind) -> ScriptValue {
        let name = try text(value, 0, frame)
        if ReservedWords.isFunctionName(name) {
            return .function(FunctionPointer(name: name, function: frame.module.functionNames[name], module: frame.module))
        }
        if ReservedWords.all.contains(name) || ScriptSymbol(rawValue: name) != nil {
            frame.run.failure = ScriptError(ScriptSyntaxError.reserved(name, arguments[0].start))
            throw .failure
        }
        throw frame.run.functionNotFound(name, arguments[0].start)
    }

    private func isDefined(_ values: [ScriptValue], _ frame: Frame) throws(Unwind) -> ScriptValue {
        let type = values.count == 3 ? try text(values[0], 0, frame) : nil
        let name = try text(values[values.count - 2], values.count - 2, frame)
        guard case .int(let count) = values.last! else { throw frame.run.mismatch(values.last!.typeName, "i64", position) }
        return .bool(frame.module.functions[FunctionKey(name: name, parameterCount: Int(clamping: count), thisType: type)] != nil)
    }

    /// Runs a text as a part of the script: it sees the variables around it, and what it declares stays.
    private func evaluate(_ text: String, _ frame: Frame) throws(Unwind) -> ScriptValue {
        let scope = try ScriptScope(visible, frame)
        let count = scope.count
        let memoryCharge = try frame.run.memoryCharge(forSource: text, position)
        defer { withExtendedLifetime(memoryCharge) {} }
        do throws(Unwind) {
            let value = try frame.run.loader.evaluate(text, in: frame, named: scope)
            let outer = frame.named ?? ScriptScope()
            for variable in scope.variables[count...] {
                if let known = visible.last(where: { $0.name == variable.name }) as? LocalNode {
                    frame.slots[known.slot] = .shared(variable.value)
                } else {
                    outer.add(variable.name, variable.value)
                }
            }
            frame.named = outer
            return value
        } catch .failure {
            frame.run.failure.note(ScriptError.Call(function: "eval", source: "", position: arguments[0].start))
            throw .failure
        }
    }
}
