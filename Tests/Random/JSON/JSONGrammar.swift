import PatinaRhai

/// Decides whether bytes are a JSON object by another method than the parser's: it cuts them into tokens and reduces those on a stack.
enum JSONGrammar {
    static func isObject(_ bytes: [UInt8]) -> Bool {
        guard let tokens = tokens(bytes), tokens.first == "{" else { return false }
        var open: [[Unicode.Scalar]] = [[]]
        for token in tokens {
            if token == "{" || token == "[" { open.append([]) }
            open[open.count - 1].append(token)
            guard open.count - 1 <= ScriptLimits.nesting else { return false }
            guard token == "}" || token == "]" else { continue }
            guard open.count > 1, isContainer(open.removeLast()) else { return false }
            open[open.count - 1].append("v")
        }
        return open == [["v"]]
    }

    private static func isContainer(_ tokens: [Unicode.Scalar]) -> Bool {
        let items = tokens.count == 2 ? [] : tokens.dropFirst().dropLast().split(separator: ",", omittingEmptySubsequences: false)
        return switch (tokens.first, tokens.last) {
        case ("[", "]"): items.allSatisfy { $0 == ["v"] || $0 == ["s"] }
        case ("{", "}"): items.allSatisfy { $0 == ["s", ":", "v"] || $0 == ["s", ":", "s"] }
        default: false
        }
    }

    /// Signs as they are, `s` for a string and `v` for another value; nil when something is no token.
    private static func tokens(_ bytes: [UInt8]) -> [Unicode.Scalar]? {
        var rest = bytes[...]
        var tokens: [Unicode.Scalar] = []
        while let byte = rest.first {
            if byte == UInt8(ascii: "\"") {
                guard takeString(&rest) else { return nil }
                tokens.append("s")
            } else if isSeparator(byte) {
                if byte > 0x20 { tokens.append(Unicode.Scalar(byte)) }
                rest.removeFirst()
            } else {
                let word = rest.prefix { !isSeparator($0) }
                guard isNumber(word) || ["true", "false", "null"].contains(where: { $0.utf8.elementsEqual(word) }) else { return nil }
                tokens.append("v")
                rest.removeFirst(word.count)
            }
        }
        return tokens
    }

    private static let separators = Array("{}[],: \t\r\n".utf8)

    private static func isSeparator(_ byte: UInt8) -> Bool { separators.contains(byte) }

    private static func takeString(_ rest: inout ArraySlice<UInt8>) -> Bool {
        rest.removeFirst()
        while let byte = rest.popFirst(), byte >= 0x20 {
            if byte == UInt8(ascii: "\"") { return true }
            guard byte == UInt8(ascii: "\\") else { continue }
            guard let sign = rest.popFirst(), #""\/bfnrtu"#.utf8.contains(sign) else { return false }
            if sign == UInt8(ascii: "u"), !rest.prefix(4).allSatisfy("0123456789abcdefABCDEF".utf8.contains) { return false }
        }
        return false
    }

    private static func isNumber(_ word: ArraySlice<UInt8>) -> Bool {
        func areDigits(_ part: ArraySlice<UInt8>) -> Bool { !part.isEmpty && part.allSatisfy { (0x30...0x39).contains($0) } }
        func unsigned(_ part: ArraySlice<UInt8>, _ signs: String) -> ArraySlice<UInt8> {
            part.first.map(signs.utf8.contains) == true ? part.dropFirst() : part
        }
        let halves = unsigned(word, "-").split(maxSplits: 1, omittingEmptySubsequences: false, whereSeparator: "eE".utf8.contains)
        let parts = halves[0].split(separator: UInt8(ascii: "."), maxSplits: 1, omittingEmptySubsequences: false)
        return parts.allSatisfy(areDigits) && (parts[0].count == 1 || parts[0].first != 0x30)
            && halves.dropFirst().allSatisfy { areDigits(unsigned($0, "+-")) }
    }
}
