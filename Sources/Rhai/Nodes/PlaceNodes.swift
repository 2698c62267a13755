/// An assignable expression: a variable or `this`.
protocol PlaceNode: ScriptNode {
    var name: String { get }
    /// Modifies the value in place, with exclusive access.
    func change(_ frame: Frame, _ body: (inout ScriptValue, _ isConstant: Bool) throws(Unwind) -> ScriptValue) throws(Unwind) -> ScriptValue
    /// Converts the variable into one that is shared with a closure.
    func share(_ frame: Frame) throws(Unwind) -> SharedValue
    /// True if functions may modify it in place, which excludes constants and captured variables.
    func isOpen(_ frame: Frame) -> Bool
}

extension SharedValue {
    func change(_ run: ScriptRun, _ body: (inout ScriptValue, Bool) throws(Unwind) -> ScriptValue) throws(Unwind) -> ScriptValue {
        guard !isInUse else { throw run.dataRace() }
        isInUse = true
        var taken = value
        value = .unit
        defer {
            value = taken
            isInUse = false
        }
        return try body(&taken, isConstant)
    }

    func read(_ run: ScriptRun) throws(Unwind) -> ScriptValue {
        guard !isInUse else { throw run.dataRace() }
        return value
    }
}

/// A local variable of the current function.
final class LocalNode: PlaceNode {
    let name: String
    let slot: Int
    let isConstant: Bool
    let position: ScriptPosition

    init(_ name: String, slot: Int, isConstant: Bool, _ position: ScriptPosition) {
        self.name = name
        self.slot = slot
        self.isConstant = isConstant
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let value = frame.slots[slot]
        if case .shared(let shared) = value { return try shared.read(frame.run) }
        return value
    }

    func change(_ frame: Frame, _ body: (inout ScriptValue, Bool) throws(Unwind) -> ScriptValue) throws(Unwind) -> ScriptValue {
        if case .shared(let shared) = frame.slots[slot] { return try shared.change(frame.run, body) }
        var taken = ScriptValue.unit
        swap(&taken, &frame.slots[slot])
        defer { swap(&taken, &frame.slots[slot]) }
        return try body(&taken, isConstant)
    }

    func isOpen(_ frame: Frame) -> Bool {
        if case .shared = frame.slots[slot] { return false }
        return !isConstant
    }

    func share(_ frame: Frame) throws(Unwind) -> SharedValue {
        if case .shared(let shared) = frame.slots[slot] { return shared }
        let shared = SharedValue(frame.slots[slot], isConstant: isConstant)
        frame.slots[slot] = .shared(shared)
        return shared
    }
}

/// A captured variable, as seen from inside the closure.
final class CapturedNode: PlaceNode {
    let name: String
    let index: Int
    let position: ScriptPosition

    init(_ name: String, index: Int, _ position: ScriptPosition) {
        self.name = name
        self.index = index
        self.position = position
    }

    private func shared(_ frame: Frame) -> SharedValue {
        guard case .shared(let shared) = frame.captured[index] else { return SharedValue(frame.captured[index]) }
        return shared
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue { try shared(frame).read(frame.run) }

    func change(_ frame: Frame, _ body: (inout ScriptValue, Bool) throws(Unwind) -> ScriptValue) throws(Unwind) -> ScriptValue {
        try shared(frame).change(frame.run, body)
    }

    func isOpen(_ frame: Frame) -> Bool { false }

    func share(_ frame: Frame) throws(Unwind) -> SharedValue { shared(frame) }
}

/// A name that is resolved at run time: a function, a variable from the host, or one created by `eval`.
final class NamedNode: PlaceNode {
    let name: String
    let position: ScriptPosition

    init(_ name: String, _ position: ScriptPosition) {
        self.name = name
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        if let function = frame.module.functionNames[name] {
            return try frame.run.admitted(.function(FunctionPointer(name: name, function: function, module: frame.module)), position)
        }
        return try find(frame).read(frame.run)
    }

    private func find(_ frame: Frame) throws(Unwind) -> SharedValue {
        if let found = frame.named?.find(name) { return found }
        throw frame.run.fail(.variableNotFound, "Variable not found: \(name)", position, details: [("variable", .text(name))])
    }

    func change(_ frame: Frame, _ body: (inout ScriptValue, Bool) throws(Unwind) -> ScriptValue) throws(Unwind) -> ScriptValue {
        try find(frame).change(frame.run, body)
    }

    func isOpen(_ frame: Frame) -> Bool { frame.named?.find(name)?.isConstant == false && frame.module.functionNames[name] == nil }

    func share(_ frame: Frame) throws(Unwind) -> SharedValue { try find(frame) }
}

/// The receiver of a method, `this`. Modifications are visible to the caller.
final class ThisNode: PlaceNode {
    let name = "this"
    let position: ScriptPosition

    init(_ position: ScriptPosition) { self.position = position }

    private func unbound(_ frame: Frame) -> Unwind { frame.run.fail(.unboundThis, "'this' not bound", position) }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        guard let this = frame.this else { throw unbound(frame) }
        return this.flat
    }

    func change(_ frame: Frame, _ body: (inout ScriptValue, Bool) throws(Unwind) -> ScriptValue) throws(Unwind) -> ScriptValue {
        guard var taken = frame.this else { throw unbound(frame) }
        if case .shared(let shared) = taken { return try shared.change(frame.run, body) }
        frame.this = .unit
        defer { frame.this = taken }
        return try body(&taken, false)
    }

    func isOpen(_ frame: Frame) -> Bool {
        if case .shared? = frame.this { return false }
        return frame.this != nil
    }

    func share(_ frame: Frame) throws(Unwind) -> SharedValue {
        guard let this = frame.this else { throw unbound(frame) }
        if case .shared(let shared) = this { return shared }
        let shared = SharedValue(this)
        frame.this = .shared(shared)
        return shared
    }
}

/// A read-only qualified name: `module::NAME` or `global::NAME`.
final class QualifiedNode: PlaceNode {
    let path: [String]
    let name: String
    /// Where the path begins.
    let start: ScriptPosition
    let position: ScriptPosition

    init(path: [String], name: String, start: ScriptPosition, _ position: ScriptPosition) {
        self.path = path
        self.name = name
        self.start = start
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let whole = path.joined(separator: "::")
        let found: ScriptValue?
        if let module = frame.find(path) {
            found = module.exports[name]?.value
        } else if path == ["global"] {
            found = frame.module.constants[name]?.value
        } else {
            throw frame.run.fail(.moduleNotFound, "Module not found: \(whole)", start, details: [("module", .text(whole))])
        }
        if let found { return found }
        let variable = "\(whole)::\(name)"
        throw frame.run.fail(.variableNotFound, "Variable not found: \(variable)", start, details: [("variable", .text(variable))])
    }

    func change(_ frame: Frame, _ body: (inout ScriptValue, Bool) throws(Unwind) -> ScriptValue) throws(Unwind) -> ScriptValue {
        var copy = try value(frame)
        return try body(&copy, true)
    }

    func isOpen(_ frame: Frame) -> Bool { false }

    func share(_ frame: Frame) throws(Unwind) -> SharedValue { SharedValue(try value(frame), isConstant: true) }
}

extension Frame {
    /// The module that a path names, from here.
    func find(_ path: [String]) -> ScriptModule? {
        guard let first = path.first else { return nil }
        var module = imports.last { $0.name == first }?.module ?? self.module.imports.last { $0.name == first }?.module
        for name in path.dropFirst() { module = module?.imports.last { $0.name == name }?.module }
        return module
    }
}
