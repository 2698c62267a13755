/// A parsed script, which can be run any number of times.
public struct ScriptProgram {
    let body: any ScriptNode
    let functions: [FunctionKey: ScriptFunction]
    let slotCount: Int
    /// Variables at the top of the script, by where they are.
    private let variables: [any PlaceNode]
    /// Template tags that are never closed. They extend to the end of the template, which is rarely intended.
    public let unclosedTags: [ScriptPosition]
    private let limits: ScriptLimits

    public enum Form: Sendable {
        case script
        /// One expression and nothing else.
        case expression
        /// Text with `<% code %>` and `<%= values %>` in it, written to the variable `__tpl_writer`.
        case template
    }

    /// Parses a script, and throws its first syntax error.
    public init(_ source: String, _ form: Form = .script, limits: ScriptLimits = ScriptLimits()) throws(ScriptError) {
        do {
            let lexer = ScriptLexer(source, limits: limits, isTemplate: form == .template)
            try self.init(lexer, .script, form: form)
        } catch {
            throw ScriptError(error)
        }
    }

    private init(
        _ lexer: ScriptLexer, _ kind: FunctionScope.Kind, form: Form, functions: [FunctionKey: ScriptFunction] = [:]
    ) throws(ScriptSyntaxError) {
        let scope = FunctionScope(kind)
        var parser = ScriptParser(lexer, scope: scope, functions: functions)
        body = form == .expression ? try parser.expressionAlone() : try parser.script()
        self.functions = parser.functions
        slotCount = scope.slotCount
        variables = scope.visible(.none)
        unclosedTags = parser.unclosedTags
        limits = lexer.limits
    }

    /// Runs the script and gives its value: that of its last statement, or of `return` or `exit`.
    /// Variables in the scope can be seen and changed; those that the script declares are added to it.
    public func run(_ environment: ScriptEnvironment = ScriptEnvironment(), scope: ScriptScope = ScriptScope()) throws(ScriptError)
        -> ScriptValue
    {
        let run = ScriptRun(limits: limits, environment: environment, loader: Self.self)
        let module = ScriptModule(name: "", functions: functions)
        let frame = Frame(run: run, module: module, slotCount: slotCount, named: scope)
        frame.isOutermost = true
        do {
            let value = try value(frame)
            try run.checkBudget(.none)
            for variable in variables { scope.add(variable.name, try variable.share(frame)) }
            return value
        } catch {
            throw run.failure
        }
    }

    private func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        do {
            if let block = body as? BlockNode { return try block.run(frame) }
            return try body.value(frame)
        } catch .returned {
            return frame.run.carried
        } catch .exited where frame.isOutermost {
            return frame.run.carried
        }
    }
}

extension ScriptProgram: ScriptLoader {
    static func evaluate(_ text: String, in frame: Frame, named: ScriptScope) throws(Unwind) -> ScriptValue {
        let program = try parse(ScriptLexer(text.trimmed(), limits: frame.run.limits), frame)
        guard program.functions.count == frame.module.functions.count else {
            let text = "Function definitions must be at global level and cannot be inside a block or another function"
            frame.run.failure = ScriptError(ScriptSyntaxError(.functionPlace, text, .none))
            throw .failure
        }
        return try program.value(Frame(run: frame.run, module: frame.module, slotCount: program.slotCount, this: frame.this, named: named))
    }

    private static func parse(_ lexer: ScriptLexer, _ frame: Frame) throws(Unwind) -> ScriptProgram {
        do {
            return try ScriptProgram(lexer, .evaluated, form: .script, functions: frame.module.functions)
        } catch {
            frame.run.failure = ScriptError(error)
            throw .failure
        }
    }

    static func load(_ source: String, named name: String, _ run: ScriptRun) throws(Unwind) -> ScriptModule {
        let program: ScriptProgram
        do {
            program = try ScriptProgram(ScriptLexer(source, limits: run.limits), .script, form: .script)
        } catch {
            run.failure = ScriptError(error)
            throw .failure
        }
        let module = ScriptModule(name: name, functions: program.functions)
        let frame = Frame(run: run, module: module, slotCount: program.slotCount, named: ScriptScope())
        frame.isOutermost = true
        _ = try program.value(frame)
        for variable in frame.exported { module.exports[variable.name] = run.capture(frame.slots[variable.slot].flat) }
        return module
    }
}
