/// A recursive-descent parser that turns a script into a tree of `ScriptNode`s.
struct ScriptParser {
    /// The constructs that are allowed at the current position, and the nesting depth.
    struct Context {
        var depth = 0
        let maximum: Int
        /// The name of the limit that `maximum` comes from.
        var limit = "expr_depth"
        var position = ScriptPosition(line: 1, column: 0)
        var isOutermost = false
        var isInFunction = false
        var isInLoop = false
        /// Only expressions, where one value is asked for.
        var isExpressionOnly = false
        let stack = StackAllowance(bytes: StackAllowance.threadBytes / 4)

        func deeper(_ position: ScriptPosition? = nil) throws(ScriptSyntaxError) -> Context {
            // Running and releasing a syntax tree are recursive, so no setting lifts the fixed limit.
            guard maximum == 0 || depth < maximum, depth < ScriptLimits.nesting else {
                let setting = depth == maximum ? "\(limit) = \(maximum)" : ScriptLimits.nestingSetting
                throw ScriptSyntaxError(.tooDeep, "Expression exceeds maximum complexity", self.position, limit: setting)
            }
            guard !stack.isExhausted else {
                throw ScriptSyntaxError(.tooDeep, "Expression exceeds maximum complexity", self.position, limit: stack.setting)
            }
            var context = self
            context.depth += 1
            if let position { context.position = position }
            return context
        }
    }

    typealias Found = (token: ScriptToken, position: ScriptPosition)

    private var lexer: ScriptLexer
    private var following: Found?
    let limits: ScriptLimits
    var scope: FunctionScope
    /// Functions that have been read so far, and those that were there before.
    var functions: [FunctionKey: ScriptFunction]
    var functionNames: Set<String>
    /// Calls that may refer to functions which are defined later.
    var calls: [CallNode] = []
    /// How many variables there were when the present block began.
    var blockStart = 0
    /// In the literals of a `switch`, a pipe separates them.
    var stopsAtPipe = false

    init(_ lexer: ScriptLexer, scope: FunctionScope, functions: [FunctionKey: ScriptFunction] = [:]) {
        self.lexer = lexer
        self.scope = scope
        self.functions = functions
        functionNames = Set(functions.keys.map(\.name))
        limits = lexer.limits
    }

    /// Tags of a template that are never closed.
    var unclosedTags: [ScriptPosition] { lexer.template?.unclosed ?? [] }

    // MARK: Tokens

    mutating func peek() -> Found {
        if let following { return following }
        let found = lexer.next()
        following = found
        return found
    }

    @discardableResult
    mutating func next() -> Found {
        let found = peek()
        // The end token repeats indefinitely.
        if case .end = found.token { return found }
        following = nil
        return found
    }

    mutating func symbol() -> ScriptSymbol? { peek().token.symbol }

    /// Consumes a symbol or keyword if it comes next.
    mutating func take(_ symbol: ScriptSymbol) -> ScriptPosition? {
        guard self.symbol() == symbol else { return nil }
        return next().position
    }

    /// Consumes a required symbol or keyword.
    @discardableResult
    mutating func expect(_ symbol: ScriptSymbol, _ purpose: String) throws(ScriptSyntaxError) -> ScriptPosition {
        let found = next()
        if found.token.symbol == symbol { return found.position }
        if case .fault(let fault) = found.token { throw fault }
        throw ScriptSyntaxError.missing(symbol.rawValue, purpose, found.position)
    }

    mutating func variableName() throws(ScriptSyntaxError) -> (name: String, position: ScriptPosition) {
        let found = next()
        switch found.token {
        case .identifier(let name): return (name, found.position)
        case .reserved(let word) where ReservedWords.isIdentifier(word): throw ScriptSyntaxError.reserved(word, found.position)
        case .fault(let fault): throw fault
        default: throw ScriptSyntaxError(.variableExpected, "Expecting name of a variable", found.position)
        }
    }

    mutating func resumeText() { lexer.resumeText() }
    mutating func resumeTemplate() { lexer.resumeTemplate() }

    // MARK: Whole texts

    /// A script up to its end.
    mutating func script() throws(ScriptSyntaxError) -> BlockNode {
        var context = Context(maximum: limits.expressionDepth)
        context.isOutermost = true
        var statements: [any ScriptNode] = []
        while true {
            if case .end = peek().token { break }
            guard let found = try statement(context) else { continue }
            statements.append(found.node)
            if !(try separator(after: found, inBlock: false)) { break }
        }
        link()
        return BlockNode(statements, ScriptPosition(line: 1, column: 1))
    }

    /// One expression and nothing else.
    mutating func expressionAlone() throws(ScriptSyntaxError) -> any ScriptNode {
        var context = Context(maximum: limits.expressionDepth)
        context.isOutermost = true
        context.isExpressionOnly = true
        let node = try expression(context)
        let found = peek()
        if case .fault(let fault) = found.token { throw fault }
        guard case .end = found.token else { throw ScriptSyntaxError.unexpected(found.token, found.position) }
        link()
        return node
    }

    private func link() {
        for call in calls where call.path.isEmpty {
            call.function = functions[FunctionKey(name: call.name, parameterCount: call.arguments.count)]
        }
    }

    /// Whether more may follow a statement: after a semicolon, or after one that ends by itself.
    mutating func separator(after statement: ParsedStatement, inBlock: Bool) throws(ScriptSyntaxError) -> Bool {
        let found = peek()
        switch found.token {
        case .end where !inBlock: return false
        case .symbol(.rightBrace) where inBlock: return false
        case .symbol(.semicolon):
            next()
            return true
        case _ where statement.endsItself: return true
        case .fault(let fault): throw fault
        default: throw ScriptSyntaxError.missing(";", "to terminate this statement", found.position)
        }
    }
}
