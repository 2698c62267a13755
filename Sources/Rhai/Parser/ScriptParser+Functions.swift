/// Parses function definitions and closures.
extension ScriptParser {
    mutating func functionDefinition(_ outer: Context) throws(ScriptSyntaxError) {
        let start = peek().position
        let isPrivate = take(.private) != nil
        let keyword = next()
        guard keyword.token.symbol == .fn else { throw ScriptSyntaxError.missing("fn", "following 'private'", keyword.position) }
        guard outer.isOutermost else {
            throw ScriptSyntaxError(
                .functionPlace, "Function definitions must be at global level and cannot be inside a block or another function", start)
        }
        try checkFunctionCount(keyword.position)
        var context = Context(maximum: limits.functionExpressionDepth, limit: "function_expr_depth")
        context.position = keyword.position
        context.isInFunction = true
        context = try context.deeper()

        let (name, type) = try functionName()
        let outerScope = scope
        scope = FunctionScope(.function)
        defer { scope = outerScope }
        let parameters = try parameters(of: name)
        let key = FunctionKey(name: name, parameterCount: parameters, thisType: type)
        let function = ScriptFunction(
            name: name, parameterCount: parameters, thisType: type, isPrivate: isPrivate, body: ConstantNode(.unit, keyword.position))
        guard symbol() == .leftBrace else {
            throw ScriptSyntaxError(.functionBodyMissing, "Expecting body statement block for function \(name)", peek().position)
        }
        let body = try block(context)
        guard functions[key] == nil else {
            let count = parameters == 0 ? "no parameters" : parameters == 1 ? "1 parameter" : "\(parameters) parameters"
            throw ScriptSyntaxError(.functionDuplicated, "Function \(name) with \(count) already exists", keyword.position)
        }
        function.complete(body, slotCount: scope.slotCount)
        functions[key] = function
        functionNames.insert(name)
    }

    private func checkFunctionCount(_ position: ScriptPosition) throws(ScriptSyntaxError) {
        guard limits.functions == 0 || functions.count < limits.functions else {
            throw ScriptSyntaxError(.tooManyFunctions, "Number of functions defined exceeds maximum limit", position)
        }
    }

    /// `name`, or `type.name` for a method of one type.
    private mutating func functionName() throws(ScriptSyntaxError) -> (name: String, type: String?) {
        var found = next()
        var type: String?
        if symbol() == .period {
            switch found.token {
            case .identifier(let name), .string(let name):
                next()
                type = ["int": "i64", "float": "f64"][name] ?? name
                found = next()
            default: break
            }
        } else if case .string = found.token {
            throw ScriptSyntaxError.missing(".", "after the type name for 'this'", peek().position)
        }
        switch found.token {
        case .identifier(let name): return (name, type)
        case .reserved(let word): throw ScriptSyntaxError.reserved(word, found.position)
        default: throw ScriptSyntaxError(.functionNameMissing, "Expecting function name in function declaration", found.position)
        }
    }

    private mutating func parameters(of name: String) throws(ScriptSyntaxError) -> Int {
        if take(.unit) != nil { return 0 }
        guard take(.leftParenthesis) != nil else {
            throw ScriptSyntaxError(.functionParametersMissing, "Expecting parameters for function \(name)", peek().position)
        }
        return try parameters(
            until: .rightParenthesis, of: name, closing: "to close the parameters list of function '\(name)'",
            separating: "to separate the parameters of function '\(name)'")
    }

    /// Names with commas between them, which become the first variables.
    private mutating func parameters(
        until end: ScriptSymbol, of function: String, closing: String, separating: String
    ) throws(ScriptSyntaxError) -> Int {
        var names: Set<String> = []
        while take(end) == nil {
            let found = next()
            switch found.token {
            case .identifier(let name):
                guard names.insert(name).inserted else {
                    throw ScriptSyntaxError(
                        .functionParameterDuplicated, "Duplicated parameter \(name) for function \(function)", found.position)
                }
                _ = scope.declare(name)
            case .fault(let fault): throw fault
            case .reserved(let word): throw ScriptSyntaxError.reserved(word, found.position)
            case .symbol(let symbol) where symbol.isKeyword:
                throw ScriptSyntaxError(.variableExpected, "Expecting name of a variable", found.position)
            default: throw ScriptSyntaxError.missing(end.rawValue, closing, found.position)
            }
            let after = next()
            switch after.token {
            case .symbol(end): return names.count
            case .symbol(.comma): continue
            case .fault(let fault): throw fault
            default: throw ScriptSyntaxError.missing(",", separating, after.position)
            }
        }
        return names.count
    }

    /// `|a, b| a + b`, and `|| a` without parameters.
    mutating func closure(_ outer: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let start = next()
        try checkFunctionCount(start.position)
        let inner = FunctionScope(.closure, parent: scope)
        let outerScope = scope
        let outerBlock = blockStart
        let outerStop = stopsAtPipe
        scope = inner
        blockStart = 0
        stopsAtPipe = false
        defer {
            scope = outerScope
            blockStart = outerBlock
            stopsAtPipe = outerStop
        }
        var parameterCount = 0
        if start.token.symbol == .pipe {
            parameterCount = try parameters(
                until: .pipe, of: "", closing: "to close the parameters list of anonymous function or closure",
                separating: "to separate the parameters of anonymous function")
        }
        var context = try outer.deeper()
        context.isInFunction = true
        context.isOutermost = false
        context.isInLoop = false
        let function = ScriptFunction(
            name: "closure", parameterCount: parameterCount, isClosure: true, body: ConstantNode(.unit, start.position))
        let body = try statement(context)?.node ?? ConstantNode(.unit, start.position)
        function.complete(body, slotCount: inner.slotCount)
        let captures = inner.captures.map { capture in
            (name: capture.name, place: outerScope.place(capture.name, capture.position, isFunction: functionNames.contains(capture.name)))
        }
        return ClosureNode(function, captures: captures, start.position)
    }
}
