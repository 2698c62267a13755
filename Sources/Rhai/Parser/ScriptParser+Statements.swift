/// A parsed statement, and whether it may omit the semicolon.
struct ParsedStatement {
    let node: any ScriptNode
    var endsItself = false
}

extension ScriptParser {
    /// The next statement; nil for one that does nothing.
    mutating func statement(_ outer: Context) throws(ScriptSyntaxError) -> ParsedStatement? {
        let found = peek()
        var context = outer
        context.position = found.position
        switch found.token {
        case .end: return nil
        case .text, .interpolatedText, .output: return ParsedStatement(node: try templateText(try context.deeper()), endsItself: true)
        case .symbol(let symbol):
            switch symbol {
            case .semicolon:
                next()
                return nil
            case .leftBrace:
                let block = try block(try context.deeper())
                return block.statements.isEmpty ? nil : ParsedStatement(node: block, endsItself: true)
            case .fn, .private:
                try functionDefinition(context)
                return nil
            case .if: return ParsedStatement(node: try ifElse(try context.deeper()), endsItself: true)
            case .switch: return ParsedStatement(node: try switchCases(try context.deeper()), endsItself: true)
            case .while, .loop: return ParsedStatement(node: try whileLoop(try context.deeper()), endsItself: true)
            case .do: return ParsedStatement(node: try doLoop(try context.deeper()))
            case .for: return ParsedStatement(node: try forLoop(try context.deeper()), endsItself: true)
            case .continue, .break: return ParsedStatement(node: try loopJump(symbol, context))
            case .return, .throw:
                next()
                return ParsedStatement(node: JumpNode(symbol == .return ? .returned : .thrown, try carried(context), found.position))
            case .try: return ParsedStatement(node: try tryCatch(try context.deeper()), endsItself: true)
            case .let, .const: return ParsedStatement(node: try declaration(try context.deeper(), isExported: false))
            case .import: return ParsedStatement(node: try importModule(try context.deeper()))
            case .export:
                guard context.isOutermost else {
                    throw ScriptSyntaxError(.exportPlace, "Export statement can only appear at global level", found.position)
                }
                return ParsedStatement(node: try export(try context.deeper()))
            default: break
            }
        default: break
        }
        return ParsedStatement(node: try expressionStatement(try context.deeper()))
    }

    mutating func block(_ outer: Context) throws(ScriptSyntaxError) -> BlockNode {
        let start = try expect(.leftBrace, "to start a statement block")
        var context = try outer.deeper(start)
        if context.isExpressionOnly {
            if take(.rightBrace) != nil { return BlockNode([], start) }
            let node = try expressionStatement(context)
            try expect(.rightBrace, "to terminate this block")
            return BlockNode([node], start)
        }
        context.isOutermost = false
        let count = scope.count
        let madeNames = scope.makesNames
        scope.makesNames = false
        let outerBlock = blockStart
        blockStart = count
        var statements: [any ScriptNode] = []
        while take(.rightBrace) == nil {
            if case .end = peek().token { throw ScriptSyntaxError.missing("}", "to terminate this block", peek().position) }
            guard let found = try statement(context) else { continue }
            statements.append(found.node)
            _ = try separator(after: found, inBlock: true)
        }
        let node = BlockNode(statements, makesNames: scope.makesNames, start)
        scope.makesNames = madeNames
        scope.forget(from: count)
        blockStart = outerBlock
        return node
    }

    /// An expression, or an assignment to one.
    private mutating func expressionStatement(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        var context = outer
        context.position = peek().position
        let target = try expression(context)
        guard let symbol = symbol(), symbol == .assign || symbol.assigned != nil else { return target }
        let position = next().position
        context.position = position
        let new = try expression(context)
        try checkTarget(target, symbol, position)
        return AssignmentNode(target, Assignment(operation: symbol.assigned, position: position), new)
    }

    private func checkTarget(_ target: any ScriptNode, _ symbol: ScriptSymbol, _ position: ScriptPosition) throws(ScriptSyntaxError) {
        let fault = { (position: ScriptPosition) in ScriptSyntaxError(.assignmentTarget, "Expression cannot be assigned to", position) }
        switch target {
        case let local as LocalNode where local.isConstant:
            throw ScriptSyntaxError(.assignmentToConstant, "Cannot assign to constant \(local.name)", local.position)
        case is any PlaceNode: return
        case let chain as ChainNode:
            for step in chain.steps { if case .method = step.kind { throw fault(step.position) } }
            if !(chain.root is any PlaceNode) { throw fault(chain.root.position) }
        case is ConstantNode: throw ScriptSyntaxError(.assignmentToConstant, "Cannot assign to a constant value", target.start)
        case is LogicNode where symbol == .assign, is CoalesceNode where symbol == .assign:
            throw ScriptSyntaxError(.badInput, "Possibly a typo of '=='?", position)
        default: throw fault(target.position)
        }
    }

    private mutating func loopJump(_ symbol: ScriptSymbol, _ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let position = peek().position
        guard context.isInLoop else { throw ScriptSyntaxError(.loopBreak, "Break statement should only be used inside a loop", position) }
        next()
        if symbol == .continue { return JumpNode(.nextTurn, nil, position) }
        return JumpNode(.exitLoop, try carried(context), position)
    }

    /// Parses the optional operand of `return`, `throw` or `break`.
    private mutating func carried(_ context: Context) throws(ScriptSyntaxError) -> (any ScriptNode)? {
        let position = peek().position
        do {
            return try expression(try context.deeper())
        } catch {
            guard peek().position == position else { throw error }
            return nil
        }
    }

    private mutating func declaration(_ outer: Context, isExported: Bool) throws(ScriptSyntaxError) -> any ScriptNode {
        let keyword = next()
        let isConstant = keyword.token.symbol == .const
        var context = outer
        context.position = keyword.position
        let name = try variableName().name
        let initial = take(.assign) == nil ? nil : try expression(try context.deeper())
        let isGlobal = context.isOutermost && scope.kind == .script
        if scope.kind == .evaluated, context.isOutermost {
            return DeclarationNode(
                name, slot: nil, initial, isConstant: isConstant, isGlobal: false, isExported: false, ordinal: 0, keyword.position)
        }
        let known = scope.redeclare(name, isConstant: isConstant, from: blockStart)
        let ordinal = known == nil ? scope.count : 0
        return DeclarationNode(
            name, slot: known ?? scope.declare(name, isConstant: isConstant), initial, isConstant: isConstant, isGlobal: isGlobal,
            isExported: isExported, ordinal: ordinal, keyword.position)
    }

    private mutating func importModule(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let start = next().position
        let path = try expression(try outer.deeper(start))
        let name = take(.as) == nil ? nil : try variableName().name
        scope.makesNames = true
        return ImportNode(path, as: name, start)
    }

    private mutating func export(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let start = next().position
        if symbol() == .let || symbol() == .const { return try declaration(try context.deeper(), isExported: true) }
        let (name, position) = try variableName()
        let alias = take(.as) == nil ? name : try variableName().name
        return ExportNode(scope.place(name, position, isFunction: functionNames.contains(name)), as: alias, start)
    }

    private mutating func tryCatch(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let context = try outer.deeper(next().position)
        let body = try block(context)
        let found = peek()
        guard take(.catch) != nil else { throw ScriptSyntaxError.missing("catch", "for the 'try' statement", found.position) }
        let count = scope.count
        defer { scope.forget(from: count) }
        var slot: Int?
        if take(.leftParenthesis) != nil {
            let name = try variableName().name
            guard take(.rightParenthesis) != nil else {
                throw ScriptSyntaxError.missing(")", "to enclose the catch variable", peek().position)
            }
            slot = scope.declare(name)
        }
        return TryNode(body, catch: slot, try block(context), context.position)
    }

    /// Text of a template up to its next code, and what `<%= %>` writes.
    private mutating func templateText(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let found = next()
        let writer = scope.place(WriteNode.writerName, found.position, isFunction: false)
        switch found.token {
        case .text(let text): return WriteNode(ConstantNode(.string(text), found.position), to: writer, found.position)
        case .output:
            let value = try expression(context)
            let end = next()
            if case .outputEnd = end.token { return WriteNode(value, to: writer, found.position) }
            if case .fault(let fault) = end.token { throw fault }
            throw ScriptSyntaxError.missing("%>", "after the value to write", end.position)
        case .interpolatedText(let text):
            var parts: [any ScriptNode] = text.isEmpty ? [] : [ConstantNode(.string(text), found.position)]
            parts.append(try block(context))
            resumeTemplate()
            return WriteNode(InterpolationNode(parts, found.position), to: writer, found.position)
        default: throw ScriptSyntaxError.unexpected(found.token, found.position)
        }
    }
}
