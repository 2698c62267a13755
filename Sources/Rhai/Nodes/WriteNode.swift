/// Writes literal template text or a `<%= value %>` tag. The writer is a script variable, so closures capture it but functions cannot see
/// it.
final class WriteNode: ScriptNode {
    static let writerName = "__tpl_writer"

    let writer: any PlaceNode
    let written: any ScriptNode
    let position: ScriptPosition

    init(_ written: any ScriptNode, to writer: any PlaceNode, _ position: ScriptPosition) {
        self.written = written
        self.writer = writer
        self.position = position
    }

    func value(_ frame: Frame) throws(Unwind) -> ScriptValue {
        let value = try written.value(frame)
        let target = try writer.value(frame)
        guard case .object(let object, _) = target, let writer = object as? ScriptWriter else {
            throw frame.run.mismatch(target.typeName, "TemplateWriter", position)
        }
        writer.write(value)
        try writer.check(frame.run, position)
        return .unit
    }
}
