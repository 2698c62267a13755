/// Function resolution and calls. Script functions take precedence over built-in ones, and those over the host's.
extension Frame {
    /// Calls a script function. Its changes to `this` are kept.
    func run(
        _ function: ScriptFunction, _ module: ScriptModule, _ arguments: [ScriptValue], captured: [ScriptValue] = [],
        this: inout ScriptValue?, named: ScriptScope? = nil, _ position: ScriptPosition
    ) throws(Unwind) -> ScriptValue {
        try run.step(position)
        guard run.callLevel < run.limits.callLevels else {
            throw run.fail(.stackOverflow, "Stack overflow", limit: \.callLevels, position)
        }
        run.callLevel += 1
        let inner = Frame(run: run, module: module, slotCount: function.slotCount, captured: captured, this: this, named: named)
        for (index, argument) in arguments.enumerated() { inner.slots[index] = argument }
        this = nil
        defer {
            run.callLevel -= 1
            this = inner.this
        }
        do {
            return try function.body.value(inner)
        } catch .returned {
            return run.carried
        } catch .failure {
            if run.failure.calls.isEmpty, run.failure.cause.isFinal, !run.failure.isAboutData {
                run.failure.position = position
            } else {
                run.failure.note(
                    ScriptError.Call(function: function.isClosure ? nil : function.name, source: module.name, position: position))
            }
            throw .failure
        }
    }

    /// Calls a function pointer, as a method if `this` is given.
    func call(
        _ pointer: FunctionPointer, _ arguments: [ScriptValue], this: inout ScriptValue?, isConstant: Bool = false,
        _ position: ScriptPosition
    ) throws(Unwind) -> ScriptValue {
        try run.descend(position)
        let arguments = pointer.curried + arguments
        if let function = pointer.function, function.parameterCount == arguments.count {
            return try run(function, pointer.module ?? module, arguments, captured: pointer.captured, this: &this, position)
        }
        if this != nil {
            var target = this!
            this = nil
            defer { this = target }
            return try callMethod(pointer.name, on: &target, isConstant: isConstant, arguments, position)
        }
        return try callFunction(pointer.name, arguments, position)
    }

    /// `name(arguments)`, with arguments that are copies.
    func callFunction(_ name: String, _ arguments: [ScriptValue], _ position: ScriptPosition) throws(Unwind) -> ScriptValue {
        if let function = module.functions[FunctionKey(name: name, parameterCount: arguments.count)] {
            var this: ScriptValue?
            return try run(function, module, arguments, this: &this, position)
        }
        guard var first = arguments.first else { return try callWithoutArguments(name, position) }
        let others = Array(arguments.dropFirst())
        if let result = try callNative(name, on: &first, isConstant: false, others, position) { return result }
        throw notFound(name, arguments, position)
    }

    func callWithoutArguments(_ name: String, _ position: ScriptPosition) throws(Unwind) -> ScriptValue {
        if let function = NativeFunctions.withoutArguments[name] {
            do {
                return try function(NativeCall(name: name, frame: self, position: position))
            } catch {
                throw run.place(error as? Unwind ?? .failure, at: position)
            }
        }
        if let result = try callOfEnvironment(name, [], position) { return result }
        throw notFound(name, [], position)
    }

    func notFound(_ name: String, _ arguments: [ScriptValue], _ position: ScriptPosition) -> Unwind {
        let stop = run.functionNotFound("\(name) (\(arguments.map(\.signatureName).joined(separator: ", ")))", position)
        return advise(stop, name, arguments)
    }

    /// Calls a built-in or host function. Returns nil if none matches.
    func callNative(
        _ name: String, on subject: inout ScriptValue, isConstant: Bool, _ others: [ScriptValue], _ position: ScriptPosition
    ) throws(Unwind) -> ScriptValue? {
        try run.step(position)
        if let function = NativeFunctions.find(name, subject, others) {
            if function.changes, isConstant {
                throw run.fail(
                    .changeOfConstant, "Non-pure method '\(name)' cannot be called on constant", position,
                    details: [("function", .text(name))])
            }
            do {
                let call = NativeCall(name: name, frame: self, position: position)
                let result = try run.admitted(try function.apply(to: &subject, others, call), position)
                if function.changes { try run.check(subject, position) }
                return result
            } catch {
                throw run.place(error as? Unwind ?? .failure, at: position)
            }
        }
        if case .object(let object, _) = subject {
            let result: ScriptValue?
            do {
                result = try object.call(name, others)
            } catch {
                throw run.fail(error, position)
            }
            try (object as? ScriptWriter)?.check(run, position)
            if let result { return try run.admitted(result, position) }
        }
        return try callOfEnvironment(name, [subject] + others, position)
    }

    private func callOfEnvironment(_ name: String, _ arguments: [ScriptValue], _ position: ScriptPosition) throws(Unwind) -> ScriptValue? {
        guard let function = run.environment.functions[name] else { return nil }
        let result: ScriptValue?
        do {
            result = try function(arguments)
        } catch {
            throw run.fail(error, position)
        }
        guard let result else { return nil }
        return try run.admitted(result, position)
    }

    /// `target.name(arguments)`.
    func callMethod(
        _ name: String, on target: inout ScriptValue, isConstant: Bool, _ arguments: [ScriptValue], _ position: ScriptPosition
    ) throws(Unwind) -> ScriptValue {
        if case .shared(let shared) = target {
            return try shared.change(run) { (value: inout ScriptValue, isConstant: Bool) throws(Unwind) -> ScriptValue in
                try self.callMethod(name, on: &value, isConstant: isConstant, arguments, position)
            }
        }
        switch name {
        case "call": return try callPointer(of: &target, isConstant: isConstant, arguments, position)
        case "curry":
            guard case .function(let pointer) = target else { throw run.mismatch(target.typeName, "Fn", position) }
            return try run.admitted(.function(pointer.curry(arguments)), position)
        case "type_of" where arguments.isEmpty: return .string(target.typeName)
        case "is_shared" where arguments.isEmpty: return .bool(false)
        default: break
        }
        if case .map(let map, _) = target, case .function(let pointer)? = map[name] {
            var this: ScriptValue? = target
            target = .unit
            defer { target = this ?? .unit }
            return try call(pointer, arguments, this: &this, isConstant: isConstant, position)
        }
        for (index, argument) in arguments.enumerated() {
            if case .function(let pointer) = argument, pointer.holdsValueInUse {
                throw run.dataRace("argument #\(index + 1) of function '\(name)'")
            }
        }
        if let found = method(name, arguments.count, target.typeName) {
            var this: ScriptValue? = target
            target = .unit
            defer { target = this ?? .unit }
            return try run(found.function, found.module, arguments, this: &this, position)
        }
        if let result = try callNative(name, on: &target, isConstant: isConstant, arguments, position) { return result }
        throw notFound(name, [target] + arguments, position)
    }

    /// Finds a script function to call as a method, preferring one that is declared for the receiver's type.
    private func method(_ name: String, _ parameterCount: Int, _ type: String) -> (function: ScriptFunction, module: ScriptModule)? {
        if module.functions.isEmpty, module.imports.isEmpty, imports.isEmpty { return nil }
        let typed = FunctionKey(name: name, parameterCount: parameterCount, thisType: type)
        if let found = module.method(typed) { return found }
        for imported in imports.reversed() { if let function = imported.module.functions[typed] { return (function, imported.module) } }
        return module.functions[FunctionKey(name: name, parameterCount: parameterCount)].map { ($0, module) }
    }

    /// `function.call(arguments)`, and `value.call(function, arguments)`, which makes the value its `this`.
    private func callPointer(
        of target: inout ScriptValue, isConstant: Bool, _ arguments: [ScriptValue], _ position: ScriptPosition
    ) throws(Unwind) -> ScriptValue {
        if case .function(let pointer) = target {
            var this: ScriptValue?
            return try call(pointer, arguments, this: &this, position)
        }
        guard let first = arguments.first else { throw run.mismatch(target.typeName, "Fn", position) }
        guard case .function(let pointer) = first else { throw run.mismatch(first.typeName, "Fn", position) }
        var this: ScriptValue? = target
        target = .unit
        defer { target = this ?? .unit }
        return try call(pointer, Array(arguments.dropFirst()), this: &this, isConstant: isConstant, position)
    }
}

extension NativeCall {
    /// Converts an argument, which is a function or a function's name, to a function pointer.
    func pointer(_ value: ScriptValue) -> FunctionPointer {
        if case .function(let pointer) = value { return pointer }
        return FunctionPointer(name: value.string, function: frame.module.functionNames[value.string], module: frame.module)
    }

    /// Calls a callback for an item. The callback receives the item and its index if it has parameters for them, and otherwise the item as
    /// `this`. `place` is the item's position among the arguments, or nil if it is always `this`.
    func apply(
        _ pointer: FunctionPointer, to item: inout ScriptValue, _ arguments: [ScriptValue] = [], extra: [ScriptValue] = [], place: Int? = 0
    ) throws(Unwind) -> ScriptValue {
        try run.step(position)
        run.callLevel += 1
        defer { run.callLevel -= 1 }
        var withItem = arguments
        if let place { withItem.insert(item.flat, at: place) }
        do {
            guard let function = pointer.function else { return try applyByName(pointer, to: &item, arguments, withItem: withItem) }
            var this: ScriptValue?
            switch function.parameterCount - pointer.curried.count {
            case withItem.count where place != nil: return try frame.call(pointer, withItem, this: &this, position)
            case withItem.count + extra.count where place != nil: return try frame.call(pointer, withItem + extra, this: &this, position)
            case arguments.count + extra.count where !extra.isEmpty && place == nil:
                return try method(pointer, on: &item, arguments + extra)
            default: return try method(pointer, on: &item, arguments)
            }
        } catch .failure {
            run.failure.note(ScriptError.Call(function: name, source: "", position: position))
            throw .failure
        }
    }

    private func method(_ pointer: FunctionPointer, on item: inout ScriptValue, _ arguments: [ScriptValue]) throws(Unwind) -> ScriptValue {
        var this: ScriptValue? = item
        item = .unit
        defer { item = this ?? .unit }
        return try frame.call(pointer, arguments, this: &this, position)
    }

    /// A built-in function that is given by name receives the item as its first argument.
    private func applyByName(
        _ pointer: FunctionPointer, to item: inout ScriptValue, _ arguments: [ScriptValue], withItem: [ScriptValue]
    ) throws(Unwind) -> ScriptValue {
        do {
            return try method(pointer, on: &item, arguments)
        } catch .failure where run.failure.cause == .functionNotFound && run.failure.calls.isEmpty {
            return try frame.callFunction(pointer.name, pointer.curried + withItem, position)
        }
    }
}
