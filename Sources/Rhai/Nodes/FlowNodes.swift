extension ScriptNode {
    func condition(_ frame: Frame) throws(Unwind) -> Bool {
        let value = try value(frame)
        if case .bool(let condition) = value { return condition }
        throw frame.advise(frame.run.mismatch(value.typeName, "bool", position), value, .bool(true))
    }
}

/// A `{ ... }` block. Its value is that of its last statement.
final class BlockNode: ScriptNode {
    let statements: [any ScriptNode]
    /// True if the block contains `eval` or `import`, which define names at run time.
    let makesNames: Bool
    let position: ScriptPosition

    init(_ statements: [any ScriptNode], makesNames: Bool = false, _ position: ScriptPosition) {
        self.statements = statements
        self.makesNames = makesNames
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        guard makesNames else { return try run(frame) }
        let (names, imports, modules) = (frame.named?.count ?? 0, frame.imports.count, frame.module.imports.count)
        defer {
            frame.named?.forget(from: names)
            frame.imports.removeSubrange(imports...)
            if frame.isOutermost { frame.module.imports.removeSubrange(modules...) }
        }
        return try run(frame)
    }

    /// Runs the statements without closing the scope, so that a script's variables remain afterwards.
    func run(_ frame: Frame) throws(Unwind) -> ScriptValue {
        var value = ScriptValue.unit
        for statement in statements {
            try frame.run.step(statement.start)
            value = try statement.value(frame)
        }
        return value
    }
}

/// An `if` expression with an optional `else` branch.
final class IfNode: ScriptNode {
    let condition: any ScriptNode
    let body: BlockNode
    let alternative: (any ScriptNode)?
    let position: ScriptPosition

    init(_ condition: any ScriptNode, _ body: BlockNode, else alternative: (any ScriptNode)?, _ position: ScriptPosition) {
        self.condition = condition
        self.body = body
        self.alternative = alternative
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        if try condition.condition(frame) { return try body.value(frame) }
        return try alternative?.value(frame) ?? .unit
    }
}

/// A `while`, `loop` or `do` loop.
final class LoopNode: ScriptNode {
    let condition: (any ScriptNode)?
    let body: BlockNode
    let isTestedLast: Bool
    /// The value of the condition that continues the loop. It is false for `until`.
    let goesOn: Bool
    let position: ScriptPosition

    init(_ condition: (any ScriptNode)?, _ body: BlockNode, isTestedLast: Bool = false, goesOn: Bool = true, _ position: ScriptPosition) {
        self.condition = condition
        self.body = body
        self.isTestedLast = isTestedLast
        self.goesOn = goesOn
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        var isFirst = isTestedLast
        while true {
            if !isFirst, let condition, try condition.condition(frame) != goesOn { return .unit }
            isFirst = false
            if body.statements.isEmpty { try frame.run.step(body.position) }
            do {
                _ = try body.value(frame)
            } catch .exitLoop {
                return frame.run.carried
            } catch .nextTurn {
                // In a `do` loop, `continue` skips the condition.
                isFirst = isTestedLast
            }
        }
    }
}

/// A `for x in items` or `for (x, i) in items` loop. All iterations share the same variables.
final class ForNode: ScriptNode {
    let slot: Int
    let counter: Int?
    let items: any ScriptNode
    let body: BlockNode
    let ordinal: Int
    let position: ScriptPosition

    init(slot: Int, counter: Int?, _ items: any ScriptNode, _ body: BlockNode, ordinal: Int, _ position: ScriptPosition) {
        self.slot = slot
        self.counter = counter
        self.items = items
        self.body = body
        self.ordinal = ordinal
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let run = frame.run
        if run.limits.variables > 0, ordinal >= run.limits.variables {
            throw run.fail(.tooManyVariables, "Too many variables defined", limit: \.variables, position)
        }
        let value = try items.value(frame)
        guard var iterator = try begin(value, run) else { throw run.fail(.notIterable, "For loop expects iterable type", items.start) }
        frame.slots[slot] = .unit
        if let counter { frame.slots[counter] = .int(0) }
        var turn: Int64 = 0
        while let item = try next(&iterator, run) {
            set(frame, slot, item.isObject ? try run.admitted(item, position) : item)
            if let counter { set(frame, counter, .int(turn)) }
            turn += 1
            try run.step(body.position)
            do {
                _ = try body.value(frame)
            } catch .exitLoop {
                return run.carried
            } catch .nextTurn {
                continue
            }
        }
        return .unit
    }

    private func begin(_ value: ScriptValue, _ run: ScriptRun) throws(Unwind) -> ScriptIterator? {
        do {
            return try ScriptIterator(value)
        } catch {
            throw run.fail(error, items.start)
        }
    }

    private func next(_ iterator: inout ScriptIterator, _ run: ScriptRun) throws(Unwind) -> ScriptValue? {
        do {
            return try iterator.next()
        } catch {
            throw run.fail(error, items.position)
        }
    }

    private func set(_ frame: Frame, _ slot: Int, _ value: ScriptValue) {
        if case .shared(let shared) = frame.slots[slot] { shared.value = value } else { frame.slots[slot] = value }
    }
}

/// A `break`, `continue`, `return` or `throw` statement.
final class JumpNode: ScriptNode {
    enum Kind { case exitLoop, nextTurn, returned, thrown }

    let kind: Kind
    let carried: (any ScriptNode)?
    let position: ScriptPosition

    init(_ kind: Kind, _ carried: (any ScriptNode)?, _ position: ScriptPosition) {
        self.kind = kind
        self.carried = carried
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let value = try carried?.value(frame) ?? .unit
        frame.run.carried = value
        switch kind {
        case .exitLoop: throw .exitLoop
        case .nextTurn: throw .nextTurn
        case .returned: throw .returned
        case .thrown:
            let text = value.text
            throw frame.run.fail(.runtime, text.isEmpty ? "Runtime error" : "Runtime error: \(text)", position)
        }
    }
}

/// A `try` statement with its `catch` block.
final class TryNode: ScriptNode {
    let body: BlockNode
    /// The slot of the catch variable.
    let slot: Int?
    let handler: BlockNode
    let position: ScriptPosition

    init(_ body: BlockNode, catch slot: Int?, _ handler: BlockNode, _ position: ScriptPosition) {
        self.body = body
        self.slot = slot
        self.handler = handler
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let run = frame.run
        do {
            _ = try body.value(frame)
            return .unit
        } catch .failure where run.failure.isCatchable {
            let (failure, thrown) = (run.failure, run.carried)
            if let slot { frame.slots[slot] = failure.cause == .runtime ? thrown : try run.admitted(.map(failure.fields), position) }
            do {
                _ = try handler.value(frame)
                return .unit
            } catch .failure where run.failure.cause == .runtime && run.failure.calls.isEmpty && run.carried.isUnit {
                // `throw;` throws the caught error again, from here.
                let position = run.failure.position
                run.failure = failure
                run.failure.position = position
                run.carried = thrown
                throw .failure
            }
        }
    }
}

extension ScriptError {
    /// Exceeded limits, and syntax errors in the script itself, cannot be caught.
    var isCatchable: Bool { !cause.isFinal || isAboutData || (cause == .parsing && !calls.isEmpty) }

    /// The error as `catch` sees it.
    var fields: ScriptMap {
        var fields = ScriptMap([("error", .string(kind.rawValue))])
        var outer = self
        outer.position = .none
        fields["message"] = .string(outer.message)
        if position.isKnown {
            fields["line"] = .int(Int64(position.line))
            fields["position"] = .int(Int64(position.column))
        }
        if let call = calls.last {
            fields["function"] = .string(call.function ?? "closure")
            fields["source"] = .string(call.source)
        } else {
            for (name, detail) in details {
                switch detail {
                case .text(let text): fields[name] = .string(text)
                case .number(let number): fields[name] = .int(number)
                }
            }
        }
        return fields
    }
}
