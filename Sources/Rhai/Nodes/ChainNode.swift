/// A chain of property accesses, indexing and method calls, such as `a.b[c].d(e)`. Intermediate values are read or modified in place.
final class ChainNode: ScriptNode {
    struct Step {
        enum Kind {
            case property(String)
            case index(any ScriptNode)
            case method(String, [any ScriptNode])
        }

        let kind: Kind
        /// True for `?.` and `?[`, which propagate `()`.
        let isOptional: Bool
        /// Where the dot or the bracket is.
        let sign: ScriptPosition
        /// Where the name or the index is.
        let position: ScriptPosition
    }

    let root: any ScriptNode
    private let place: (any PlaceNode)?
    let steps: [Step]
    private let hasMethods: Bool
    private let hasArguments: Bool
    var position: ScriptPosition { steps[0].sign }
    var start: ScriptPosition { root.start }

    init(_ root: any ScriptNode, _ steps: [Step]) {
        self.root = root
        place = root as? any PlaceNode
        self.steps = steps
        hasMethods = steps.contains { if case .method = $0.kind { true } else { false } }
        hasArguments = steps.contains { if case .property = $0.kind { false } else { true } }
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let arguments = try arguments(frame)
        if hasMethods, let place {
            return try place.change(frame) { (value: inout ScriptValue, isConstant: Bool) throws(Unwind) -> ScriptValue in
                try self.follow(&value, 0, isConstant, arguments, frame)
            }
        }
        var value = try root.value(frame)
        return try follow(&value, 0, false, arguments, frame)
    }

    /// Evaluates the arguments of all steps from left to right, before anything is accessed.
    private func arguments(_ frame: Frame) throws(Unwind) -> [[ScriptValue]] {
        guard hasArguments else { return [] }
        var arguments: [[ScriptValue]] = []
        arguments.reserveCapacity(steps.count)
        for step in steps {
            switch step.kind {
            case .property: arguments.append([])
            case .index(let index): arguments.append([try index.value(frame)])
            case .method(_, let nodes):
                var values: [ScriptValue] = []
                for node in nodes { values.append(try node.value(frame)) }
                arguments.append(values)
            }
        }
        return arguments
    }

    private func follow(
        _ value: inout ScriptValue, _ index: Int, _ isConstant: Bool, _ arguments: [[ScriptValue]], _ frame: Frame
    ) throws(Unwind) -> ScriptValue {
        guard index < steps.count else { return value }
        let step = steps[index]
        try frame.run.descend(step.position)
        if step.isOptional, value.isUnit { return .unit }
        if case .method(let name, let nodes) = step.kind {
            if name == "call", let first = nodes.first, ScriptKinds(value) != .function, ScriptKinds(arguments[index][0]) != .function {
                throw frame.run.mismatch(arguments[index][0].typeName, "Fn", first.start)
            }
            var result = try frame.callMethod(name, on: &value, isConstant: isConstant, arguments[index], step.position)
            return try follow(&result, index + 1, false, arguments, frame)
        }
        let isLast = index + 1 == steps.count
        return try enter(&value, step, arguments.isEmpty ? nil : arguments[index].first, frame, reads: isLast || !hasMethods) {
            (inner: inout ScriptValue) throws(Unwind) -> ScriptValue in try self.follow(&inner, index + 1, isConstant, arguments, frame)
        }
    }

    /// Accesses a property or element in place. A copy suffices if it is only read.
    private func enter(
        _ value: inout ScriptValue, _ step: Step, _ argument: ScriptValue?, _ frame: Frame, reads: Bool,
        _ body: (inout ScriptValue) throws(Unwind) -> ScriptValue
    ) throws(Unwind) -> ScriptValue {
        if case .property(let name) = step.kind {
            guard case .map(let map, _) = value else {
                var found = try property(name, of: value, step, frame)
                return try body(&found)
            }
            if reads {
                var found = map[name] ?? .unit
                return try body(&found)
            }
            return try change(name, of: &value, frame.run, body)
        }
        let index = argument!
        switch (value, index) {
        case (.array(let items, _), .int(let index)):
            guard let place = offset(index, in: items.count) else {
                throw frame.run.outOfBounds(.arrayBounds, index, items.count, step.position)
            }
            if reads {
                var found = items[place]
                return try body(&found)
            }
            return try change(place, of: &value, frame.run, body)
        case (.map(let map, _), .string(let key, _)):
            if reads {
                var found = map[key] ?? .unit
                return try body(&found)
            }
            return try change(key, of: &value, frame.run, body)
        case (.object(let object, _), .string(let name, _)):
            guard var found = try property(name, of: object, step.sign, frame) else { break }
            return try body(&found)
        default: break
        }
        var found = try Element(of: value, index, frame.run, step)
        let before = found.value
        let result = try body(&found.value)
        if !reads, found.isChanged(from: before) { try found.store(in: &value, frame.run, step.position) }
        return result
    }

    private func change(
        _ place: Int, of value: inout ScriptValue, _ run: ScriptRun, _ body: (inout ScriptValue) throws(Unwind) -> ScriptValue
    ) throws(Unwind) -> ScriptValue {
        var depth = 0
        defer { run.budget.update(&value, holding: depth) }
        return try value.changeArray { (items: inout [ScriptValue]) throws(Unwind) -> ScriptValue in
            defer { depth = items[place].depth }
            return try body(&items[place])
        } ?? .unit
    }

    private func change(
        _ key: String, of value: inout ScriptValue, _ run: ScriptRun, _ body: (inout ScriptValue) throws(Unwind) -> ScriptValue
    ) throws(Unwind) -> ScriptValue {
        var result = ScriptValue.unit
        var depth = 0
        defer { run.budget.update(&value, holding: depth) }
        let isThere = try value.changeMap { (map: inout ScriptMap) throws(Unwind) -> Bool in
            try map.change(key) { (inner: inout ScriptValue) throws(Unwind) in
                defer { depth = inner.depth }
                result = try body(&inner)
            }
        }
        if isThere == true { return result }
        var missing = ScriptValue.unit
        return try body(&missing)
    }

    private func property(_ name: String, of object: any ScriptObject, _ position: ScriptPosition, _ frame: Frame) throws(Unwind)
        -> ScriptValue?
    {
        let found: ScriptValue?
        do {
            found = try object.property(name)
        } catch {
            throw frame.run.fail(error, position)
        }
        guard let found else { return nil }
        return try frame.run.admitted(found, position)
    }

    private func property(_ name: String, of value: ScriptValue, _ step: Step, _ frame: Frame) throws(Unwind) -> ScriptValue {
        if case .object(let object, _) = value, let found = try property(name, of: object, step.sign, frame) { return found }
        if let function = NativeFunctions.property(name, value) {
            var value = value
            do {
                return try function.body(&value, [], NativeCall(name: name, frame: frame, position: step.position))
            } catch {
                throw frame.run.place(error as? Unwind ?? .failure, at: step.position)
            }
        }
        let text = "Unknown property '\(name)' - a getter is not registered for type '\(value.typeName)'"
        throw frame.run.fail(.property, text, step.position, details: [("property", .text(text))])
    }

    /// `a.b[c] = value`, or another assignment. Everything on the left has been looked up by now, from left to right.
    func assign(_ new: ScriptValue, _ operation: Assignment, _ frame: Frame) throws(Unwind) {
        let arguments = try arguments(frame)
        guard let place else { return }
        _ = try place.change(frame) { (value: inout ScriptValue, isConstant: Bool) throws(Unwind) -> ScriptValue in
            try self.assign(new, operation, &value, 0, isConstant ? place.name : nil, arguments, frame)
            return .unit
        }
    }

    private func assign(
        _ new: ScriptValue, _ operation: Assignment, _ value: inout ScriptValue, _ index: Int, _ constant: String?,
        _ arguments: [[ScriptValue]], _ frame: Frame
    ) throws(Unwind) {
        let step = steps[index]
        try frame.run.descend(step.position)
        if step.isOptional, value.isUnit { return }
        let argument = arguments.isEmpty ? nil : arguments[index].first
        guard index + 1 == steps.count else {
            _ = try enter(&value, step, argument, frame, reads: false) { (inner: inout ScriptValue) throws(Unwind) -> ScriptValue in
                try self.assign(new, operation, &inner, index + 1, constant, arguments, frame)
                return .unit
            }
            return
        }
        func replace(_ place: inout ScriptValue) throws(Unwind) {
            if let constant { throw frame.run.assignmentToConstant(constant, root.start) }
            try operation.apply(new, to: &place, frame.run)
        }
        let key: String? =
            if case .property(let name) = step.kind { name } else if case .string(let name, _)? = argument { name } else { nil }
        if case .map = value, let key {
            var depth = 0
            _ = try value.changeMap { (map: inout ScriptMap) throws(Unwind) in
                var place = map[key] ?? .unit
                if operation.operation != nil { map[key] = .unit }
                try replace(&place)
                map[key] = place
                depth = place.depth
            }
            frame.run.budget.update(&value, holding: depth)
            return try frame.run.check(value, operation.position)
        }
        if case .property(let name) = step.kind {
            let text =
                "No writable property '\(name)' - a setter is not registered for type '\(value.typeName)' to handle '\(new.typeName)'"
            throw frame.run.fail(.property, text, step.position, details: [("property", .text(text))])
        }
        if case .array(let items, _) = value, case .int(let index)? = argument {
            guard let place = offset(index, in: items.count) else {
                throw frame.run.outOfBounds(.arrayBounds, index, items.count, step.position)
            }
            _ = try change(place, of: &value, frame.run) { (item: inout ScriptValue) throws(Unwind) -> ScriptValue in
                try replace(&item)
                return .unit
            }
            return
        }
        var element = try Element(of: value, argument!, frame.run, step)
        try replace(&element.value)
        try element.store(in: &value, frame.run, operation.position)
    }
}
