/// An assignment operator: `=`, or a compound one such as `+=`.
struct Assignment {
    /// Nil for the plain one.
    let operation: ScriptOperator?
    let position: ScriptPosition

    func apply(_ new: ScriptValue, to place: inout ScriptValue, _ run: ScriptRun) throws(Unwind) {
        guard let operation else {
            place = new
            return
        }
        if operation == .add {
            switch place {
            case .array:
                _ = try place.changeArray { (items: inout [ScriptValue]) throws(Unwind) in
                    if case .array(let more, _) = new { items += more } else { items.append(new) }
                }
                run.budget.update(&place, holding: new.depth)
                return try run.check(place, position)
            case .string:
                let addition = if case .blob(let bytes, _) = new { String(decoding: bytes, as: UTF8.self) } else { new.text }
                _ = try place.changeText { (text: inout String) throws(Unwind) in text += addition }
                run.budget.admit(&place)
                return try run.check(place, position)
            case .blob(var bytes, _):
                switch new {
                case .int(let value): bytes.append(UInt8(truncatingIfNeeded: value))
                case .character, .string: bytes += Array(new.text.utf8)
                case .blob(let more, _): bytes += more
                default: throw run.functionNotFound("+ (blob, \(new.signatureName))", position)
                }
                place = .blob(bytes)
                run.budget.admit(&place)
                return try run.check(place, position)
            default: break
            }
        }
        place = try operation.apply(place, new, run, position)
    }
}

extension ScriptRun {
    func assignmentToConstant(_ name: String, _ position: ScriptPosition) -> Unwind {
        fail(.assignmentToConstant, "Cannot modify constant \(name)", position, details: [("variable", .text(name))])
    }
}

/// An assignment to a variable, a property or an element.
final class AssignmentNode: ScriptNode {
    let target: any ScriptNode
    // The kind of target, determined once.
    private let chain: ChainNode?
    private let local: LocalNode?
    private let place: (any PlaceNode)?
    let new: any ScriptNode
    let assignment: Assignment
    var position: ScriptPosition { assignment.position }
    var start: ScriptPosition { target.start }

    init(_ target: any ScriptNode, _ assignment: Assignment, _ new: any ScriptNode) {
        self.target = target
        self.assignment = assignment
        self.new = new
        chain = target as? ChainNode
        local = target as? LocalNode
        place = target as? any PlaceNode
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let new = try new.value(frame)
        if let chain {
            try chain.assign(new, assignment, frame)
            return .unit
        }
        if let local {
            // A fast path for loop counters.
            if assignment.operation == .add, case .int(let old) = frame.slots[local.slot], case .int(let new) = new {
                let (sum, overflow) = old.addingReportingOverflow(new)
                if !overflow {
                    frame.slots[local.slot] = .int(sum)
                    return .unit
                }
            }
        }
        guard let place else { return .unit }
        return try place.change(frame) { (value: inout ScriptValue, isConstant: Bool) throws(Unwind) -> ScriptValue in
            guard !isConstant else { throw frame.run.assignmentToConstant(place.name, place.position) }
            try self.assignment.apply(new, to: &value, frame.run)
            return .unit
        }
    }
}

/// A `let` or `const` declaration.
final class DeclarationNode: ScriptNode {
    let name: String
    /// Nil in code run by `eval`, whose variables outlive it.
    let slot: Int?
    let initial: (any ScriptNode)?
    let isConstant: Bool
    /// Whether functions see the constant as `global::NAME`.
    let isGlobal: Bool
    let isExported: Bool
    /// How many variables there are before it.
    let ordinal: Int
    let position: ScriptPosition

    init(
        _ name: String, slot: Int?, _ initial: (any ScriptNode)?, isConstant: Bool, isGlobal: Bool, isExported: Bool, ordinal: Int,
        _ position: ScriptPosition
    ) {
        self.name = name
        self.slot = slot
        self.initial = initial
        self.isConstant = isConstant
        self.isGlobal = isGlobal
        self.isExported = isExported
        self.ordinal = ordinal
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let limit = frame.run.limits.variables
        if limit > 0, ordinal >= limit {
            throw frame.run.fail(.tooManyVariables, "Too many variables defined", limit: \.variables, position)
        }
        let value = try initial?.value(frame) ?? .unit
        if let slot { frame.slots[slot] = value } else { frame.named?.set(name, value, isConstant: isConstant) }
        if isConstant, isGlobal, !frame.module.functions.isEmpty { frame.module.constants[name] = frame.run.capture(value) }
        if isExported, let slot { frame.exported.append((name, slot)) }
        return .unit
    }
}

/// An `export x as y` statement, which makes a variable visible to importers.
final class ExportNode: ScriptNode {
    let variable: any PlaceNode
    let alias: String
    let position: ScriptPosition

    init(_ variable: any PlaceNode, as alias: String, _ position: ScriptPosition) {
        self.variable = variable
        self.alias = alias
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        if let local = variable as? LocalNode {
            frame.exported.append((alias, local.slot))
        } else {
            frame.module.exports[alias] = frame.run.capture(try variable.value(frame))
        }
        return .unit
    }
}

/// An `import "path" as name` statement.
final class ImportNode: ScriptNode {
    let path: any ScriptNode
    let name: String?
    let position: ScriptPosition

    init(_ path: any ScriptNode, as name: String?, _ position: ScriptPosition) {
        self.path = path
        self.name = name
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let run = frame.run
        if run.limits.modules > 0, run.modulesLoaded >= run.limits.modules {
            throw run.fail(.tooManyModules, "Too many modules imported", limit: \.modules, position)
        }
        let value = try path.value(frame)
        guard case .string(let path, _) = value else { throw run.mismatch(value.typeName, "string", self.path.position) }
        guard !run.loading.contains(path), let source = run.environment.source(path) else {
            throw run.fail(.moduleNotFound, "Module not found: \(path)", self.path.start, details: [("module", .text(path))])
        }
        run.loading.append(path)
        defer { run.loading.removeLast() }
        run.modulesLoaded += 1
        let memoryCharge = try run.memoryCharge(forSource: source, position)
        let module = try run.loader.load(source, named: path, run)
        module.memoryCharge = memoryCharge
        // Top-level imports are also visible in the script's functions.
        if frame.isOutermost { frame.module.imports.append((name ?? "", module)) } else { frame.imports.append((name ?? "", module)) }
        return .unit
    }
}
