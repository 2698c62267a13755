/// Scripts take what the surrounding program lends them for numbers, texts and truth. To compare the two is legal and never true, so the
/// program is told; to calculate with it is an error, which then says what to write.
extension Frame {
    /// Tells the surrounding program when one side of a comparison should have been something else.
    func remark(_ left: ScriptValue, _ right: ScriptValue, _ position: ScriptPosition) {
        guard left.isObject || right.isObject else { return }
        run.remark(RemarkedPlace(position: position, module: module.name)) { Self.advice(left, right) }
    }

    /// Adds to the last failure what to write.
    func advise(_ stop: Stop, _ left: ScriptValue, _ right: ScriptValue) -> Stop {
        if stop == .failure, let advice = Self.advice(left, right) { run.failure.text += ": \(advice)" }
        return stop
    }

    /// Adds to the last failure what to write for arguments of a function that the language has for other types.
    func advise(_ stop: Stop, _ name: String, _ arguments: [ScriptValue]) -> Stop {
        for function in NativeFunctions.byName[name] ?? [] where function.others.count + 1 == arguments.count {
            for (kinds, argument) in zip([function.subject] + function.others, arguments) where argument.isObject && kinds != .any {
                return advise(stop, argument, kinds.contains(.string) ? .string("") : .int(0))
            }
        }
        return stop
    }

    private static func advice(_ left: ScriptValue, _ right: ScriptValue) -> String? {
        switch (left.flat, right.flat) {
        case (.object(let object, _), let other), (let other, .object(let object, _)): object.advice(for: other)
        default: nil
        }
    }
}

struct RemarkedPlace: Hashable {
    let position: ScriptPosition
    let module: String
}

extension ScriptValue {
    var isObject: Bool { if case .object = flat { true } else { false } }
}
