/// Parses and runs source text on behalf of a running script, for `eval` and `import`. The parser creates the nodes for both, so they
/// reach it through this protocol instead of depending on it.
protocol ScriptLoader {
    /// Runs code as a part of the calling script, with the variables in `named`. The code must not define functions.
    static func evaluate(_ text: String, in frame: Frame, named: ScriptScope) throws(Unwind) -> ScriptValue

    /// Runs an imported script and collects its exports.
    static func load(_ source: String, named name: String, _ run: ScriptRun) throws(Unwind) -> ScriptModule
}
