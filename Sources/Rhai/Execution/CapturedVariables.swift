/// Tracks the variables that closures have captured during one run.
///
/// These variables are the only values that can change while other values refer to them. So only they can form a reference cycle, or a
/// chain that is longer than the nesting limit.
final class CapturedVariables {
    private var variables: [ObjectIdentifier: Unmanaged<SharedValue>] = [:]
    private var unreleased: [ScriptValue] = []
    private var isReleasing = false

    func add(_ variable: SharedValue) -> SharedValue {
        guard variable.owner == nil else { return variable }
        variable.owner = self
        variables[ObjectIdentifier(variable)] = .passUnretained(variable)
        return variable
    }

    /// Releases the value of a variable that is being destroyed. A loop does it, because recursion along a chain would overflow the stack.
    func release(_ value: inout ScriptValue, of variable: ObjectIdentifier) {
        variables[variable] = nil
        unreleased.append(value)
        value = .unit
        guard !isReleasing else { return }
        isReleasing = true
        while let next = unreleased.popLast() { withExtendedLifetime(next) {} }
        isReleasing = false
    }

    /// Empties every variable, which breaks all cycles.
    func clear() {
        let all = variables.values.map { $0.takeUnretainedValue() }
        withExtendedLifetime(all) { for variable in all { variable.value = .unit } }
    }
}
