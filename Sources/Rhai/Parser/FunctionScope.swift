/// Resolves variable names while a function is parsed: its locals, and the variables that a closure captures.
final class FunctionScope {
    enum Kind { case script, function, closure, evaluated }

    private struct Variable {
        let name: String
        let slot: Int
        let isConstant: Bool
    }

    let kind: Kind
    /// The enclosing scope of a closure.
    let parent: FunctionScope?
    private var variables: [Variable] = []
    private(set) var slotCount = 0
    private(set) var captures: [(name: String, position: ScriptPosition)] = []
    /// True if the current block defines names at run time.
    var makesNames = false

    init(_ kind: Kind, parent: FunctionScope? = nil) {
        self.kind = kind
        self.parent = parent
    }

    var count: Int { variables.count }

    /// Declares a variable, shadowing any with the same name until the block ends.
    func declare(_ name: String, isConstant: Bool = false) -> Int {
        let slot = variables.count
        variables.append(Variable(name: name, slot: slot, isConstant: isConstant))
        slotCount = max(slotCount, variables.count)
        return slot
    }

    /// Finds a variable in the block that began with `count` variables, so that a second `let` reuses its slot.
    func redeclare(_ name: String, isConstant: Bool, from count: Int) -> Int? {
        guard let index = variables.lastIndex(where: { $0.name == name }), index >= count else { return nil }
        variables[index] = Variable(name: name, slot: variables[index].slot, isConstant: isConstant)
        return variables[index].slot
    }

    func forget(from count: Int) { variables.removeSubrange(count...) }

    func place(_ name: String, _ position: ScriptPosition, isFunction: Bool) -> any PlaceNode {
        if let variable = variables.last(where: { $0.name == name }) {
            return LocalNode(name, slot: variable.slot, isConstant: variable.isConstant, position)
        }
        guard kind == .closure, !isFunction else { return NamedNode(name, position) }
        if let index = captures.firstIndex(where: { $0.name == name }) { return CapturedNode(name, index: index, position) }
        captures.append((name, position))
        return CapturedNode(name, index: captures.count - 1, position)
    }

    /// All variables that can be seen now.
    func visible(_ position: ScriptPosition) -> [any PlaceNode] {
        variables.map { LocalNode($0.name, slot: $0.slot, isConstant: $0.isConstant, position) }
            + captures.enumerated().map { CapturedNode($0.element.name, index: $0.offset, position) }
    }
}
