/// Parses property accesses, method calls and indexing.
extension ScriptParser {
    /// What follows a value: `.name`, `.name(...)`, `[index]`, and the same with a question mark.
    mutating func postfix(_ outer: Context, _ root: any ScriptNode) throws(ScriptSyntaxError) -> any ScriptNode {
        var context = outer
        var steps: [ChainNode.Step] = []
        while let symbol = symbol() {
            switch symbol {
            case .leftBracket, .optionalBracket:
                let sign = next().position
                context.position = sign
                let index = try expression(try context.deeper().deeper())
                if steps.isEmpty { try checkIndex(of: root, index) }
                try expect(.rightBracket, "for a matching [ in this index expression")
                steps.append(ChainNode.Step(kind: .index(index), isOptional: symbol == .optionalBracket, sign: sign, position: index.start))
            case .period, .optionalPeriod:
                let sign = next().position
                context = try context.deeper(sign)
                steps.append(try member(context, isOptional: symbol == .optionalPeriod, sign))
            default: return steps.isEmpty ? root : chain(root, steps)
            }
        }
        return steps.isEmpty ? root : chain(root, steps)
    }

    /// `(a.b).c` is `a.b.c`.
    private func chain(_ root: any ScriptNode, _ steps: [ChainNode.Step]) -> ChainNode {
        guard let inner = root as? ChainNode else { return ChainNode(root, steps) }
        return ChainNode(inner.root, inner.steps + steps)
    }

    private mutating func member(_ context: Context, isOptional: Bool, _ sign: ScriptPosition) throws(ScriptSyntaxError) -> ChainNode.Step {
        let found = next()
        let name: String
        switch found.token {
        case .identifier(let word): name = word
        case .reserved(let word) where ReservedWords.methods.contains(word):
            guard symbol() == .leftParenthesis || symbol() == .unit else { throw ScriptSyntaxError.reserved(word, found.position) }
            name = word
        case .reserved(let word): throw ScriptSyntaxError.reserved(word, found.position)
        default: throw ScriptSyntaxError(.propertyExpected, "Expecting name of a property", found.position)
        }
        switch symbol() {
        case .doubleColon: throw ScriptSyntaxError(.badInput, "Invalid symbol encountered: '::'", peek().position)
        case .leftParenthesis, .unit:
            var inner = context
            inner.position = found.position
            let arguments = try arguments(of: name, inner)
            return ChainNode.Step(kind: .method(name, arguments), isOptional: isOptional, sign: sign, position: found.position)
        default: return ChainNode.Step(kind: .property(name), isOptional: isOptional, sign: sign, position: found.position)
        }
    }

    /// Rejects an index whose type can never be valid for its target.
    private func checkIndex(of root: any ScriptNode, _ index: any ScriptNode) throws(ScriptSyntaxError) {
        let isMap: Bool
        switch root {
        case is MapNode: isMap = true
        case is ArrayNode, is InterpolationNode: isMap = false
        case let constant as ConstantNode:
            switch constant.constant {
            case .int, .string: isMap = false
            default: return
            }
        default: return
        }
        let kind: String
        switch index {
        case is InterpolationNode: kind = "a string"
        case is LogicNode: kind = "a boolean"
        case let constant as ConstantNode:
            switch constant.constant {
            case .int: kind = "a number"
            case .string: kind = "a string"
            case .float: kind = "a float"
            case .character: kind = "a character"
            case .unit: kind = "()"
            case .bool: kind = "a boolean"
            default: return
            }
        default: return
        }
        if kind == (isMap ? "a string" : "a number") { return }
        let wanted =
            isMap
            ? "Object map expects string index"
            : "Array, string or bit-field expects \(kind == "a string" ? "numeric" : "integer") index"
        throw ScriptSyntaxError(.malformedIndex, "\(wanted), not \(kind)", index.start)
    }
}
