/// Parses expressions by operator precedence.
extension ScriptParser {
    mutating func expression(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        var context = outer
        context.position = peek().position
        context = try context.deeper()
        return try binary(context, after: try unary(context), binding: 1)
    }

    private mutating func unary(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let found = peek()
        if stopsAtPipe, found.token.symbol == .pipe { throw ScriptSyntaxError.unexpected(found.token, found.position) }
        var context = outer
        context.position = found.position
        switch found.token {
        case .symbol(.minus), .symbol(.plus):
            next()
            let operand = try unary(try context.deeper())
            let sign = found.token.symbol!
            if let constant = operand as? ConstantNode {
                switch constant.constant {
                case .int(let value):
                    if sign == .plus { return constant }
                    return ConstantNode(value == .min ? .float(-Double(value)) : .int(-value), found.position)
                case .float(let value): return sign == .plus ? constant : ConstantNode(.float(-value), found.position)
                default: break
                }
            }
            return UnaryNode(sign, operand, found.position)
        case .symbol(.not):
            next()
            return UnaryNode(.not, try unary(try context.deeper()), found.position)
        case .end: throw ScriptSyntaxError.endOfScript(context.position)
        default: return try primary(context)
        }
    }

    /// The precedence of a token as an operator, or 0 if it ends an expression.
    private func binding(_ found: Found) throws(ScriptSyntaxError) -> Int {
        if case .reserved(let sign) = found.token, !ReservedWords.isIdentifier(sign) {
            throw ScriptSyntaxError(.unknownOperator, "Unknown operator: '\(sign)'", found.position)
        }
        return found.token.symbol?.precedence ?? 0
    }

    private mutating func binary(_ outer: Context, after first: any ScriptNode, binding minimum: Int) throws(ScriptSyntaxError)
        -> any ScriptNode
    {
        var context = outer
        context.position = first.position
        var left = first
        while true {
            let found = peek()
            if stopsAtPipe, found.token.symbol == .pipe { return left }
            let strength = try binding(found)
            // Only `**` is right-associative.
            let groupsRight = found.token.symbol == .power
            guard strength > 0, strength > minimum || (strength == minimum && groupsRight) else { return left }
            next()
            let symbol = found.token.symbol!
            var right = try operand(of: symbol, context)
            let following = try binding(peek())
            if following > strength || (following == strength && groupsRight) {
                right = try binary(try context.deeper(), after: right, binding: strength)
            }
            context = try context.deeper()
            context.position = found.position
            left = try combine(symbol, left, right, found.position)
        }
    }

    private mutating func operand(of symbol: ScriptSymbol, _ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let found = peek()
        switch (symbol, found.token.symbol) {
        case (.coalesce, .break?), (.coalesce, .continue?), (.coalesce, .return?), (.coalesce, .throw?):
            return try statement(context)?.node ?? ConstantNode(.unit, found.position)
        case (.range, .rightBracket?), (.range, .rightParenthesis?), (.range, .rightBrace?), (.range, .comma?), (.range, .semicolon?),
            (.range, .doubleArrow?), (.closedRange, .rightBracket?), (.closedRange, .rightParenthesis?), (.closedRange, .rightBrace?),
            (.closedRange, .comma?), (.closedRange, .semicolon?), (.closedRange, .doubleArrow?):
            return ConstantNode(.unit, found.position)
        default: return try unary(context)
        }
    }

    private func combine(
        _ symbol: ScriptSymbol, _ left: any ScriptNode, _ right: any ScriptNode, _ position: ScriptPosition
    ) throws(ScriptSyntaxError) -> any ScriptNode {
        switch symbol {
        case .and, .or:
            try requireBoolean(left)
            try requireBoolean(right)
            let parts = [left, right].flatMap { node in
                if let logic = node as? LogicNode, logic.isAnd == (symbol == .and) { logic.operands } else { [node] }
            }
            return LogicNode(isAnd: symbol == .and, parts, (left as? LogicNode)?.position ?? position)
        case .coalesce:
            let operands = ((left as? CoalesceNode)?.operands ?? [left]) + ((right as? CoalesceNode)?.operands ?? [right])
            return CoalesceNode(operands, (left as? CoalesceNode)?.position ?? position)
        case .in, .notIn: return ContainsNode(left, in: right, isNegated: symbol == .notIn, position)
        default: return BinaryNode(ScriptOperator(symbol)!, left, right, position)
        }
    }

    private mutating func primary(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let node = try operand(context)
        if stopsAtPipe, symbol() == .pipe { return node }
        return try postfix(context, node)
    }

    private mutating func operand(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let found = peek()
        let position = found.position
        switch found.token {
        case .integer(let value): return constant(.int(value), position)
        case .float(let value): return constant(.float(value), position)
        case .character(let value): return constant(.character(value), position)
        case .string(let value): return constant(.string(value), position)
        case .interpolated: return try interpolation(try context.deeper())
        case .identifier(let name):
            next()
            return try named(name, position, context)
        case .reserved(let word): return try reserved(word, position, context)
        case .fault(let fault):
            next()
            throw fault
        case .end: throw ScriptSyntaxError.endOfScript(position)
        case .symbol(let symbol):
            switch symbol {
            case .unit: return constant(.unit, position)
            case .true: return constant(.bool(true), position)
            case .false: return constant(.bool(false), position)
            // `..5` begins at 0.
            case .range, .closedRange: return ConstantNode(.int(0), position)
            case .leftParenthesis:
                next()
                let node = try expression(try context.deeper())
                try expect(.rightParenthesis, "for a matching ( in this expression")
                return node
            case .leftBracket: return try array(try context.deeper())
            case .mapStart: return try map(try context.deeper())
            case .if: return try ifElse(try context.deeper())
            case .switch: return try switchCases(try context.deeper())
            case .pipe, .or: return try closure(context)
            case .leftBrace where !context.isExpressionOnly: return try block(try context.deeper())
            case .while where !context.isExpressionOnly, .loop where !context.isExpressionOnly: return try whileLoop(try context.deeper())
            case .do where !context.isExpressionOnly: return try doLoop(try context.deeper())
            case .for where !context.isExpressionOnly: return try forLoop(try context.deeper())
            default: break
            }
        default: break
        }
        throw ScriptSyntaxError.unexpected(found.token, position)
    }

    private mutating func constant(_ value: ScriptValue, _ position: ScriptPosition) -> any ScriptNode {
        next()
        return ConstantNode(value, position)
    }

    /// A variable, a call, or something in a module.
    private mutating func named(_ name: String, _ position: ScriptPosition, _ context: Context) throws(ScriptSyntaxError) -> any ScriptNode
    {
        var (name, position) = (name, position)
        let start = position
        var path: [String] = []
        while take(.doubleColon) != nil {
            path.append(name)
            (name, position) = try variableName()
        }
        switch symbol() {
        case .leftParenthesis, .unit: return try call(name, path: path, pathStart: start, position, context)
        case .not:
            let sign = next().position
            guard path.isEmpty else {
                throw ScriptSyntaxError(.badInput, "'!' cannot be used to call module functions", sign)
            }
            guard symbol() == .leftParenthesis || symbol() == .unit else {
                throw ScriptSyntaxError.missing("(", "to start arguments list of function call", peek().position)
            }
            return try call(name, path: [], pathStart: start, position, context, seesScope: true)
        default: break
        }
        guard path.isEmpty else { return QualifiedNode(path: path, name: name, start: start, position) }
        let isFunction = functionNames.contains(name)
        let place = scope.place(name, position, isFunction: isFunction)
        if limits.strictVariables, !isFunction, place is NamedNode {
            throw ScriptSyntaxError(.variableUndefined, "Undefined variable: \(name)", position)
        }
        return place
    }

    private mutating func reserved(_ word: String, _ position: ScriptPosition, _ context: Context) throws(ScriptSyntaxError)
        -> any ScriptNode
    {
        next()
        if ReservedWords.functions.contains(word), symbol() == .leftParenthesis || symbol() == .unit {
            let arguments = try arguments(of: word, context)
            if word == "eval" { scope.makesNames = true }
            return KeywordNode(word, arguments, visible: ["eval", "is_def_var"].contains(word) ? scope.visible(position) : [], position)
        }
        guard word == "this" else { throw ScriptSyntaxError.reserved(word, position) }
        guard context.isInFunction else { throw ScriptSyntaxError(.badInput, "'this' can only be used in functions", position) }
        return ThisNode(position)
    }

    private mutating func call(
        _ name: String, path: [String], pathStart: ScriptPosition, _ position: ScriptPosition, _ context: Context, seesScope: Bool = false
    ) throws(ScriptSyntaxError) -> any ScriptNode {
        var context = context
        context.position = position
        let arguments = try arguments(of: name, context)
        if name == "exit", path.isEmpty, arguments.count < 2, functions[FunctionKey(name: name, parameterCount: arguments.count)] == nil {
            return KeywordNode(name, arguments, visible: [], position)
        }
        let node = CallNode(
            name, path: path, arguments, visible: seesScope ? scope.visible(position) : nil, pathStart: pathStart, position)
        calls.append(node)
        return node
    }

    /// Parses the parenthesised arguments of a call.
    mutating func arguments(of name: String, _ outer: Context) throws(ScriptSyntaxError) -> [any ScriptNode] {
        if take(.unit) != nil { return [] }
        next()
        if take(.rightParenthesis) != nil { return [] }
        let purpose = "to close the arguments list of this function call '\(name)'"
        if case .end = peek().token { throw ScriptSyntaxError.missing(")", purpose, peek().position) }
        let context = try outer.deeper()
        var arguments: [any ScriptNode] = []
        while true {
            if symbol() != .rightParenthesis { arguments.append(try expression(context)) }
            let found = next()
            switch found.token {
            case .symbol(.rightParenthesis): return arguments
            case .symbol(.comma): continue
            case .end: throw ScriptSyntaxError.missing(")", purpose, found.position)
            case .fault(let fault): throw fault
            default: throw ScriptSyntaxError.missing(",", "to separate the arguments to function call '\(name)'", found.position)
            }
        }
    }
}
