/// A node of the syntax tree, which evaluates itself. Nodes are immutable once the script has been parsed.
protocol ScriptNode: AnyObject {
    /// The position used in error messages. For an operation, it is that of the operator.
    var position: ScriptPosition { get }
    /// Where the node begins in the source text.
    var start: ScriptPosition { get }
    func value(_ frame: Frame) throws(Unwind) -> ScriptValue
}

extension ScriptNode {
    var start: ScriptPosition { position }
}
