/// Diagnostics for scripts that mistake a host object for a number, string or boolean. Unless `ObjectComparison` applies, comparing the two
/// is valid but never true, so it causes a warning. Arithmetic is an error, to which a suggested fix is added.
extension Frame {
    /// Warns the host if one side of a comparison has an unsuitable type.
    func remark(_ left: ScriptValue, _ right: ScriptValue, _ position: ScriptPosition) {
        guard left.isObject || right.isObject else { return }
        run.remark(WarningSite(position: position, module: module.name)) { Self.advice(left, right) }
    }

    /// Adds a suggested fix to the last failure.
    func advise(_ stop: Unwind, _ left: ScriptValue, _ right: ScriptValue) -> Unwind {
        if stop == .failure, let advice = Self.advice(left, right) { run.failure.text += ": \(advice)" }
        return stop
    }

    /// Adds a suggested fix to the last failure, for a built-in function that exists only for other argument types.
    func advise(_ stop: Unwind, _ name: String, _ arguments: [ScriptValue]) -> Unwind {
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

extension ScriptValue {
    var isObject: Bool { if case .object = flat { true } else { false } }
}
