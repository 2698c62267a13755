/// Parses array, map and interpolated string literals.
extension ScriptParser {
    mutating func array(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let start = next().position
        var items: [any ScriptNode] = []
        while true {
            let found = peek()
            if limits.arraySize > 0, items.count >= limits.arraySize {
                throw ScriptSyntaxError(
                    .literalTooLarge, "Size of array literal exceeds the maximum limit (\(limits.arraySize))", found.position)
            }
            if take(.rightBracket) != nil { break }
            if case .end = found.token { throw ScriptSyntaxError.missing("]", "to end this array literal", found.position) }
            items.append(try expression(try context.deeper()))
            let after = peek()
            switch after.token {
            case .symbol(.comma): next()
            case .symbol(.rightBracket): continue
            case .end: throw ScriptSyntaxError.missing("]", "to end this array literal", after.position)
            case .fault(let fault): throw fault
            default: throw ScriptSyntaxError.missing(",", "to separate the items of this array literal", after.position)
            }
        }
        return ArrayNode(items, start)
    }

    mutating func map(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let start = next().position
        let purpose = "to end this object map literal"
        var items: [(key: String, value: any ScriptNode)] = []
        var keys: Set<ScriptMap.Key> = []
        while take(.rightBrace) == nil {
            let found = next()
            let key: String
            switch found.token {
            case .interpolated:
                throw ScriptSyntaxError(.propertyExpected, "Expecting name of a property", found.position)
            case .identifier(let name), .string(let name): key = name
            case .reserved(let word) where ReservedWords.isIdentifier(word): throw ScriptSyntaxError.reserved(word, found.position)
            case .fault(let fault): throw fault
            case .end: throw ScriptSyntaxError.missing("}", purpose, found.position)
            default:
                if items.isEmpty { throw ScriptSyntaxError.missing("}", purpose, found.position) }
                throw ScriptSyntaxError(.propertyExpected, "Expecting name of a property", found.position)
            }
            guard keys.insert(ScriptMap.Key(text: key)).inserted else {
                throw ScriptSyntaxError(.duplicatedProperty, "Duplicated property for object map literal: \(key)", found.position)
            }
            try expect(.colon, "to follow the property '\(key)' in this object map literal")
            if limits.mapSize > 0, items.count >= limits.mapSize {
                throw ScriptSyntaxError(
                    .literalTooLarge, "Number of properties in object map literal exceeds the maximum limit (\(limits.mapSize))",
                    peek().position)
            }
            items.append((key, try expression(try context.deeper())))
            let after = peek()
            switch after.token {
            case .symbol(.comma): next()
            case .symbol(.rightBrace): continue
            case .identifier: throw ScriptSyntaxError.missing(",", "to separate the items of this object map literal", after.position)
            case .fault(let fault): throw fault
            default: throw ScriptSyntaxError.missing("}", purpose, after.position)
            }
        }
        return MapNode(items, start)
    }

    /// Parses a backtick string with interpolated code.
    mutating func interpolation(_ context: Context) throws(ScriptSyntaxError) -> any ScriptNode {
        let start = peek().position
        var parts: [any ScriptNode] = []
        while true {
            let found = next()
            switch found.token {
            case .string(let text):
                if !text.isEmpty { parts.append(ConstantNode(.string(text), found.position)) }
                return InterpolationNode(parts, start)
            case .interpolated(let text):
                if !text.isEmpty { parts.append(ConstantNode(.string(text), found.position)) }
                parts.append(try block(context))
                resumeText()
            case .fault(let fault): throw fault
            default: throw ScriptSyntaxError.unexpected(found.token, found.position)
            }
        }
    }
}
