/// Parses control flow: `if`, loops and `switch`.
extension ScriptParser {
    mutating func ifElse(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let context = try outer.deeper(next().position)
        let condition = try condition(context)
        let body = try block(context)
        guard take(.else) != nil else { return IfNode(condition, body, else: nil, context.position) }
        let alternative: any ScriptNode = symbol() == .if ? try ifElse(context) : try block(context)
        return IfNode(condition, body, else: alternative, context.position)
    }

    /// Parses a condition, and rejects literals that cannot be boolean.
    private mutating func condition(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        try refuseBlock("a boolean")
        let node = try expression(context)
        try requireBoolean(node)
        if symbol() == .assign { throw ScriptSyntaxError(.badInput, "Possibly a typo of '=='?", peek().position) }
        return node
    }

    private mutating func refuseBlock(_ wanted: String) throws(ScriptSyntaxError) {
        if symbol() == .leftBrace { throw ScriptSyntaxError(.expressionExpected, "Expecting \(wanted) expression", peek().position) }
    }

    func requireBoolean(_ node: any ScriptNode) throws(ScriptSyntaxError) {
        guard let kind = literalKind(node), kind != "a boolean" else { return }
        throw ScriptSyntaxError(.mismatchedType, "Expecting a boolean expression, not \(kind)", node.start)
    }

    /// What a literal is, in words; nil for everything else.
    private func literalKind(_ node: any ScriptNode) -> String? {
        switch node {
        case let constant as ConstantNode:
            switch constant.constant {
            case .unit: "()"
            case .bool: "a boolean"
            case .int: "a number"
            case .float: "a floating-point number"
            case .character: "a character"
            case .string: "a string"
            default: nil
            }
        case is InterpolationNode: "a string"
        case is ArrayNode: "an array"
        case is MapNode: "an object map"
        default: nil
        }
    }

    mutating func whileLoop(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        var context = try outer.deeper()
        let start = next()
        let condition = start.token.symbol == .while ? try condition(context) : nil
        context.position = start.position
        context.isInLoop = true
        return LoopNode(condition, try block(context), start.position)
    }

    mutating func doLoop(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let context = try outer.deeper(next().position)
        var inner = context
        inner.isInLoop = true
        let body = try block(inner)
        let found = next()
        guard found.token.symbol == .while || found.token.symbol == .until else {
            throw ScriptSyntaxError.missing("while", "for the do statement", found.position)
        }
        let condition = try condition(context)
        return LoopNode(condition, body, isTestedLast: true, goesOn: found.token.symbol == .while, context.position)
    }

    mutating func forLoop(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        var context = try outer.deeper(next().position)
        let name: (name: String, position: ScriptPosition)
        var counter: String?
        if take(.leftParenthesis) != nil {
            name = try variableName()
            guard take(.comma) != nil else { throw ScriptSyntaxError.missing(",", "after the iteration variable name", peek().position) }
            let second = try variableName()
            guard second.name != name.name else {
                throw ScriptSyntaxError(.duplicatedVariable, "Duplicated variable name: \(second.name)", second.position)
            }
            guard take(.rightParenthesis) != nil else {
                throw ScriptSyntaxError.missing(")", "to close the iteration variable", peek().position)
            }
            counter = second.name
        } else {
            name = try variableName()
        }
        try expect(.in, "after the iteration variable")
        try refuseBlock("a boolean")
        let items = try expression(context)
        if let kind = literalKind(items), !["a string", "an array"].contains(kind) {
            throw ScriptSyntaxError(.mismatchedType, "Expecting an iterable value, not \(kind)", items.start)
        }
        let count = scope.count
        defer { scope.forget(from: count) }
        let counterSlot = counter.map { scope.declare($0) }
        let slot = scope.declare(name.name)
        context.isInLoop = true
        return ForNode(slot: slot, counter: counterSlot, items, try block(context), ordinal: count, name.position)
    }

    mutating func switchCases(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let context = try outer.deeper(next().position)
        let subject = try expression(context)
        try expect(.leftBrace, "to start a switch block")
        var cases: [SwitchNode.Case] = []
        var otherwise: (node: any ScriptNode, position: ScriptPosition)?
        var sawRange = false
        while take(.rightBrace) == nil {
            let found = peek()
            if case .end = found.token { throw ScriptSyntaxError.missing("}", "to end this switch block", found.position) }
            if let otherwise { throw ScriptSyntaxError(.switchDefaultNotLast, "Default switch case must be the last", otherwise.position) }
            if take(.underscore) != nil {
                if let position = take(.if) {
                    throw ScriptSyntaxError(.switchDefaultWithCondition, "This switch case cannot have a condition", position)
                }
                otherwise = (try action(context), found.position)
            } else {
                let values = try literals(context, &sawRange)
                let condition = take(.if) == nil ? nil : try condition(context)
                cases.append(SwitchNode.Case(values: values, condition: condition, action: try action(context)))
            }
        }
        return SwitchNode(subject, cases, otherwise: otherwise?.node, context.position)
    }

    /// Parses the literals of a switch case, such as `1 | 2 | "x"`. Single numbers must precede ranges.
    private mutating func literals(_ context: Context, _ sawRange: inout Bool) throws(ScriptSyntaxError) -> [ScriptValue] {
        var values: [ScriptValue] = []
        repeat {
            let outer = stopsAtPipe
            stopsAtPipe = true
            defer { stopsAtPipe = outer }
            let node: any ScriptNode
            do {
                node = try expression(context)
            } catch {
                throw ScriptSyntaxError(.expressionExpected, "Expecting literal expression", error.position)
            }
            guard let value = literal(node) else {
                throw ScriptSyntaxError(.expressionExpected, "Expecting a literal expression", node.start)
            }
            switch value {
            case .range: sawRange = true
            case .int, .float:
                if sawRange {
                    throw ScriptSyntaxError(.switchIntegerAfterRange, "Numeric switch case cannot follow a range case", node.start)
                }
            default: break
            }
            values.append(value)
        } while take(.pipe) != nil
        return values
    }

    /// The value of a constant expression.
    func literal(_ node: any ScriptNode) -> ScriptValue? {
        switch node {
        case let constant as ConstantNode: return constant.constant
        case let array as ArrayNode:
            let items = array.items.compactMap(literal)
            return items.count == array.items.count ? .array(items) : nil
        case let map as MapNode:
            let items = map.items.compactMap { item in literal(item.value).map { (item.key, $0) } }
            return items.count == map.items.count ? .map(ScriptMap(items)) : nil
        case let range as BinaryNode where range.operation == .range || range.operation == .closedRange:
            guard case .int(let start)? = literal(range.left) else { return nil }
            let isClosed = range.operation == .closedRange
            switch literal(range.right) {
            case .int(let end)?: return .range(ScriptRange(start: start, end: end, isClosed: isClosed))
            case .unit?: return .range(ScriptRange(start: start, end: .max, isClosed: isClosed))
            default: return nil
            }
        default: return nil
        }
    }

    /// `=> statement`, and the comma after one that does not end by itself.
    private mutating func action(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        try expect(.doubleArrow, "in this switch case")
        let action: ParsedStatement
        if context.isExpressionOnly {
            action = ParsedStatement(node: try expression(context))
        } else {
            let start = peek()
            let nothing = ParsedStatement(node: ConstantNode(.unit, start.position), endsItself: start.token.symbol == .leftBrace)
            action = try statement(context) ?? nothing
        }
        let found = peek()
        switch found.token {
        case .symbol(.comma): next()
        case .symbol(.rightBrace): break
        case .end: throw ScriptSyntaxError.missing(")", "to end this switch block", found.position)
        case .fault(let fault): throw fault
        default:
            if !action.endsItself { throw ScriptSyntaxError.missing(",", "to separate the items in this switch block", found.position) }
        }
        return action.node
    }
}
