/// A regular expression in PostgreSQL's syntax, without back references and lookaround.
///
/// All alternatives advance through the text together (a Pike machine), so the work is at most the length of the text times that of the
/// pattern. The C library's matcher has no such bound, and cannot be cancelled.
struct PostgresPattern {
    typealias Test = (Unicode.Scalar) -> Bool

    private enum Instruction {
        case character(Test)
        /// Tests the characters before and after the position.
        case assertion((Unicode.Scalar?, Unicode.Scalar?) -> Bool)
        /// Continues at two relative addresses, and prefers the first.
        case split(Int, Int)
        /// Continues with the next instruction, and with the next alternative at a relative address.
        case alternative(Int)
        case jump(Int)
        case save(Int)
    }

    let source: [UInt8]
    let flags: String
    private(set) var groupCount = 0
    private(set) var hasAlternatives = false
    /// Whether a repeated part contains a group. PostgreSQL forgets such a group's match in each repetition.
    private(set) var repeatsInnerGroup = false
    private var program: [Instruction] = []
    /// As in PostgreSQL, the first quantifier decides whether the whole match is the longest or the shortest.
    private var prefersLongest: Bool?
    private var pattern: [Unicode.Scalar]
    private var offset = 0
    private var (ignoresCase, dotSkipsNewline, anchorsAtLines) = (false, false, false)

    private static func invalid(_ reason: String) -> PostgresError { PostgresError("2201B", "invalid regular expression: \(reason)") }

    init(_ source: [UInt8], flags: String) throws {
        guard source.count <= PostgresValueLimits.patternInstructions else { throw Self.invalid("regular expression is too complex") }
        // Patterns are cached, so a charge here would make the limit of a stored expression depend on earlier rows.
        (self.source, self.flags, pattern) = (source, flags, [Unicode.Scalar](source.scalars))
        var options = flags
        if source.starts(with: "(?".utf8), source.count > 2, source[2].isLetter, let end = pattern.firstIndex(of: ")") {
            options += [UInt8](scalars: pattern[2..<end]).string
            offset = end + 1
        }
        for option in options {
            switch option {
            case "i", "c": ignoresCase = option == "i"
            case "n", "m", "s", "p", "w": (dotSkipsNewline, anchorsAtLines) = ("nmp".contains(option), "nmw".contains(option))
            case "g", "t": break
            case "b", "e", "q", "x": throw PostgresError.unsupported("the regular expression option \"\(option)\"")
            default: throw PostgresError.invalidArgument("invalid regular expression option: \"\(option)\"")
            }
        }
        program = try [.save(0)] + alternatives(depth: 0) + [.save(1)]
        guard offset == pattern.count else { throw Self.invalid("parentheses () not balanced") }
    }

    private var next: Unicode.Scalar? { offset < pattern.count ? pattern[offset] : nil }

    private mutating func skip(_ text: String) -> Bool {
        guard pattern[offset...].starts(with: text.unicodeScalars) else { return false }
        offset += text.unicodeScalars.count
        return true
    }

    private mutating func take(or reason: String) throws -> Unicode.Scalar {
        guard let next else { throw Self.invalid(reason) }
        offset += 1
        return next
    }

    private mutating func alternatives(depth: Int) throws -> [Instruction] {
        try PostgresValueLimits.check(depth: depth)
        let wasUndecided = prefersLongest == nil
        var code: [Instruction] = []
        var branch: [Instruction] = []
        var exits: [Int] = []
        while let next, next != ")" {
            if skip("|") {
                code += [.alternative(branch.count + 2)] + branch + [.jump(0)]
                exits.append(code.count - 1)
                (branch, hasAlternatives) = ([], true)
                if wasUndecided { prefersLongest = true }
            } else {
                let isFirst = prefersLongest == nil
                branch += try quantified(atom(depth: depth), isFirst: isFirst)
            }
            if code.count + branch.count > PostgresValueLimits.patternInstructions {
                throw Self.invalid("regular expression is too complex")
            }
        }
        code += branch
        for exit in exits { code[exit] = .jump(code.count - exit) }
        return code
    }

    private mutating func count() -> Int? {
        let digits = pattern[offset...].prefix { ("0"..."9").contains($0) }
        offset += digits.count
        return digits.isEmpty ? nil : Int([UInt8](scalars: digits).string) ?? .max
    }

    private mutating func quantified(_ atom: [Instruction], isFirst: Bool) throws -> [Instruction] {
        var (least, most): (Int, Int?) = (0, nil)
        var isExact = false
        if skip("+") {
            least = 1
        } else if skip("?") {
            most = 1
        } else if next == "{", offset + 1 < pattern.count, ("0"..."9").contains(pattern[offset + 1]) {
            offset += 1
            least = count() ?? 0
            isExact = !skip(",")
            most = isExact ? least : count()
            guard skip("}"), least <= most ?? 255, most ?? 0 <= 255 else { throw Self.invalid("invalid repetition count(s)") }
        } else if !skip("*") {
            return atom
        }
        if atom.count == 1, case .assertion = atom[0] { throw Self.invalid("quantifier operand invalid") }
        if most ?? .max > 1, atom.dropFirst().dropLast().contains(where: { if case .save = $0 { true } else { false } }) {
            repeatsInnerGroup = true
        }
        let isGreedy = !skip("?")
        if isFirst, !isExact { prefersLongest = isGreedy }
        guard atom.count * (most ?? least) <= PostgresValueLimits.patternInstructions else {
            throw Self.invalid("regular expression is too complex")
        }
        func optional(_ length: Int) -> Instruction { isGreedy ? .split(1, length + 1) : .split(length + 1, 1) }
        var code = Array(repeatElement(atom, count: least).joined())
        guard let most else { return code + [optional(atom.count + 1)] + atom + [.jump(-atom.count - 1)] }
        for left in (0..<most - least).reversed() { code += [optional(left * (atom.count + 1) + atom.count)] + atom }
        return code
    }

    private mutating func atom(depth: Int) throws -> [Instruction] {
        let (lines, dotSkipsNewline) = (anchorsAtLines, dotSkipsNewline)
        let character = try take(or: "unexpected end")
        switch character {
        case "(":
            if skip("?=") || skip("?!") || skip("?<") { throw PostgresError.unsupported("lookaround in a regular expression") }
            let captures = !skip("?:")
            if captures { groupCount += 1 }
            guard groupCount <= PostgresValueLimits.depth else { throw Self.invalid("regular expression is too complex") }
            let group = groupCount
            let inner = try alternatives(depth: depth + 1)
            guard skip(")") else { throw Self.invalid("parentheses () not balanced") }
            return captures ? [.save(2 * group)] + inner + [.save(2 * group + 1)] : [.jump(1)] + inner
        case "*", "+", "?": throw Self.invalid("quantifier operand invalid")
        case ".": return [.character { !dotSkipsNewline || $0 != "\n" }]
        case "^": return [.assertion { before, _ in before == nil || lines && before == "\n" }]
        case "$": return [.assertion { _, after in after == nil || lines && after == "\n" }]
        case "[": return [.character(try bracket())]
        case "\\":
            if let test = Self.boundary(next) {
                offset += 1
                return [.assertion(test)]
            }
            if let test = escapedClass() { return [.character(test)] }
            let literal = try escapedCharacter()
            return [.character(folded { $0 == literal })]
        default: return [.character(folded { $0 == character })]
        }
    }

    private func folded(_ test: @escaping Test) -> Test { ignoresCase ? { test($0) || test($0.lowercase) || test($0.uppercase) } : test }

    private static func boundary(_ letter: Unicode.Scalar?) -> ((Unicode.Scalar?, Unicode.Scalar?) -> Bool)? {
        func isWord(_ scalar: Unicode.Scalar?) -> Bool { scalar.map { $0 == "_" || $0.isAlphanumeric } ?? false }
        switch letter {
        case "A": return { before, _ in before == nil }
        case "Z": return { _, after in after == nil }
        case "m": return { !isWord($0) && isWord($1) }
        case "M": return { isWord($0) && !isWord($1) }
        case "y": return { isWord($0) != isWord($1) }
        case "Y": return { isWord($0) == isWord($1) }
        default: return nil
        }
    }

    private static func characterClass(_ name: String) -> Test? {
        switch name {
        case "digit", "d": { ("0"..."9").contains($0) }
        case "space", "s": { $0.properties.isWhitespace }
        case "word", "w": { $0 == "_" || $0.isAlphanumeric }
        case "alnum": { $0.isAlphanumeric }
        case "alpha": { $0.properties.isAlphabetic }
        case "upper": { $0.properties.isUppercase }
        case "lower": { $0.properties.isLowercase }
        case "blank": { $0 == " " || $0 == "\t" }
        case "xdigit": { $0.properties.isASCIIHexDigit }
        case "ascii": { $0.isASCII }
        case "cntrl": { $0.properties.generalCategory == .control }
        case "print": { $0.properties.generalCategory != .control }
        case "graph": { $0.properties.generalCategory != .control && !$0.properties.isWhitespace }
        case "punct": { $0.properties.generalCategory != .control && !$0.properties.isWhitespace && !$0.isAlphanumeric }
        default: nil
        }
    }

    private mutating func escapedClass() -> Test? {
        guard let letter = next, let test = Self.characterClass(String(letter.lowercase)) else { return nil }
        offset += 1
        return letter.properties.isUppercase ? { !test($0) } : test
    }

    private mutating func escapedCharacter() throws -> Unicode.Scalar {
        let letter = try take(or: "invalid escape \\ sequence")
        if let index = Array("abtnvfr".unicodeScalars).firstIndex(of: letter) { return Unicode.Scalar(UInt8(7 + index)) }
        switch letter {
        case "B": return "\\"
        case "e": return "\u{1B}"
        case "0"..."9", "c": throw PostgresError.unsupported("the escape \\\(letter) in a regular expression")
        case "x", "u", "U":
            let digits = pattern[offset...].prefix(letter == "u" ? 4 : 8).prefix { $0.properties.isASCIIHexDigit }
            offset += digits.count
            if let code = UInt32([UInt8](scalars: digits).string, radix: 16), let scalar = Unicode.Scalar(code) { return scalar }
        default: if !letter.isAlphanumeric { return letter }
        }
        throw Self.invalid("invalid escape \\ sequence")
    }

    private mutating func bracket() throws -> Test {
        let unbalanced = "brackets [] not balanced"
        let isNegated = skip("^")
        var classes: [Test] = []
        var ranges: [ClosedRange<Unicode.Scalar>] = []
        repeat {
            if skip("[.") || skip("[=") || skip("[:<") || skip("[:>") { throw PostgresError.unsupported("this bracket expression") }
            if skip("[:") {
                var name = ""
                while !skip(":]") { name.unicodeScalars.append(try take(or: unbalanced)) }
                if ignoresCase, name == "upper" || name == "lower" { name = "alpha" }
                guard name.count > 1, let test = Self.characterClass(name) else { throw Self.invalid("invalid character class") }
                classes.append(test)
                continue
            }
            let isEscaped = skip("\\")
            if isEscaped, let test = escapedClass() {
                classes.append(test)
                continue
            }
            let low = isEscaped ? try escapedCharacter() : try take(or: unbalanced)
            var high = low
            if !pattern[offset...].starts(with: "-]".unicodeScalars), skip("-") {
                high = skip("\\") ? try escapedCharacter() : try take(or: unbalanced)
            }
            guard low <= high else { throw Self.invalid("invalid character range") }
            ranges.append(low...high)
            guard ranges.count + classes.count <= 256 else { throw Self.invalid("regular expression is too complex") }
        } while !skip("]")
        if isNegated, dotSkipsNewline { ranges.append("\n"..."\n") }
        let test = folded { [ranges, classes] scalar in ranges.contains { $0.contains(scalar) } || classes.contains { $0(scalar) } }
        return isNegated ? { !test($0) } : test
    }

    /// Finds the first match at or after `start`. Element 0 is the whole match, and the others are the groups.
    func match(_ text: [Unicode.Scalar], from start: Int, prefersLastAlternative: Bool = false, _ budget: inout WorkBudget) throws
        -> [Range<Int>?]?
    {
        var visited = [Int](repeating: -1, count: program.count + 1)
        var threads: [(address: Int, marks: [Int])] = []
        var best: [Int]?
        try budget.spend(program.count / 16)
        for position in stride(from: start, through: text.count, by: 1) {
            if best == nil { threads.append((0, [Int](repeating: -1, count: 2 * groupCount + 2))) } else if threads.isEmpty { break }
            let (before, after) = (position > 0 ? text[position - 1] : nil, position < text.count ? text[position] : nil)
            var stack = Array(threads.reversed())
            threads.removeAll(keepingCapacity: true)
            while var (address, marks) = stack.popLast() {
                if let best, marks[0] > best[0] || prefersLongest == false && marks[0] == best[0] { continue }
                while visited[address] != position {
                    visited[address] = position
                    try budget.spend(4)
                    guard address < program.count else {
                        best = marks
                        break
                    }
                    switch program[address] {
                    case .character(let test): if let after, test(after) { threads.append((address + 1, marks)) }
                    case .assertion(let test): if test(before, after) { address += 1 }
                    case .alternative(let distance):
                        stack.append((address + (prefersLastAlternative ? 1 : distance), marks))
                        address += prefersLastAlternative ? distance : 1
                    case .jump(let distance): address += distance
                    case .split(let first, let second):
                        stack.append((address + second, marks))
                        address += first
                    case .save(let slot): (marks[slot], address) = (position, address + 1)
                    }
                }
            }
        }
        return best.map { marks in
            (0...groupCount).map { marks[2 * $0] >= 0 && marks[2 * $0] <= marks[2 * $0 + 1] ? marks[2 * $0]..<marks[2 * $0 + 1] : nil }
        }
    }
}

/// Case follows the locale C.UTF-8, which maps one character to one character.
extension Unicode.Scalar {
    var lowercase: Unicode.Scalar {
        isASCII
            ? (("A"..."Z").contains(self) ? Unicode.Scalar(UInt8(value + 32)) : self)
            : properties.lowercaseMapping.unicodeScalars.first ?? self
    }

    var uppercase: Unicode.Scalar {
        if isASCII { return ("a"..."z").contains(self) ? Unicode.Scalar(UInt8(value - 32)) : self }
        let mapped = properties.uppercaseMapping.unicodeScalars
        return mapped.count == 1 ? mapped.first ?? self : self
    }

    var isAlphanumeric: Bool { ("0"..."9").contains(self) || properties.isAlphabetic }
}
