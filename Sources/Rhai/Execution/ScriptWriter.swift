/// The output buffer of a template, which its script sees as `__tpl_writer`.
public final class ScriptWriter: ScriptObject {
    /// What has been written so far.
    public private(set) var text = ""
    public let typeName = "TemplateWriter"
    private var memoryCharge: MemoryCharge?

    public init() {}

    /// Appends a value as `print` would, except that characters inside arrays and maps are quoted.
    public func write(_ value: ScriptValue) {
        switch value {
        case .string(let text, _): self.text += text
        case .array, .map: text += value.writtenText
        default: text += value.text
        }
    }

    public func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
        guard name == "write", arguments.count == 1 else { return nil }
        write(arguments[0])
        return .unit
    }

    /// Accounts for the text so far, and refuses one that is longer than the limits allow.
    func check(_ run: ScriptRun, _ position: ScriptPosition) throws(Unwind) {
        if memoryCharge?.budget !== run.budget { memoryCharge = MemoryCharge(run.budget) }
        memoryCharge?.bytes = text.utf8.count
        try run.check(text: text.utf8.count, of: "Text of the template", position)
        try run.checkBudget(position)
    }
}
