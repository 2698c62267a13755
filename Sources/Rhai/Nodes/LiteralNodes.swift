/// A literal value.
final class ConstantNode: ScriptNode {
    let constant: ScriptValue
    let position: ScriptPosition

    init(_ constant: ScriptValue, _ position: ScriptPosition) {
        self.constant = constant
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue { constant }
}

/// A backtick string with `${}` interpolations.
final class InterpolationNode: ScriptNode {
    let parts: [any ScriptNode]
    let position: ScriptPosition

    init(_ parts: [any ScriptNode], _ position: ScriptPosition) {
        self.parts = parts
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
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

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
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

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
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

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        var captured: [ScriptValue] = []
        for capture in captures { captured.append(.shared(frame.run.budget.captures.add(try capture.place.share(frame)))) }
        let pointer = FunctionPointer(name: function.name, function: function, module: frame.module, captured: captured)
        return try frame.run.admitted(.function(pointer), position)
    }
}
