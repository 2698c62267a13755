/// The output buffer of a template, which its script sees as `__tpl_writer`.
public final class ScriptWriter: ScriptObject {
    /// What has been written so far.
    public private(set) var text = ""
    public let typeName = "TemplateWriter"
    private var receipt: MemoryReceipt?

    public init() {}

    /// Appends a value as `print` would, except that characters inside arrays and maps are quoted.
    public func write(_ value: ScriptValue) {
        switch value {
        case .string(let text, _): self.text += text
        case .array, .map: text += value.writtenText
        default: text += value.text
        }
    }

    public func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptFault) -> ScriptValue? {
        guard name == "write", arguments.count == 1 else { return nil }
        write(arguments[0])
        return .unit
    }

    /// Accounts for the text so far, and refuses one that is longer than the limits allow.
    func check(_ run: Run, _ position: ScriptPosition) throws(Stop) {
        if receipt?.budget !== run.budget { receipt = MemoryReceipt(run.budget) }
        receipt?.bytes = text.utf8.count
        try run.check(text: text.utf8.count, of: "Text of the template", position)
        try run.checkBudget(position)
    }
}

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

    func value(_ frame: Frame) throws(Stop) -> ScriptValue {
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
