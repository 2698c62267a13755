/// A regular expression for filters and query templates. It simulates an NFA, so matching takes linear time for any pattern, unlike
/// Swift's backtracking `Regex`.
///
/// It supports literals, `.`, classes, `\d \w \s \b`, `^ $`, groups, `|`, `* + ? {n,m}`, and a leading `(?i)`. Other syntax is rejected.
package struct TextPattern: Sendable {
    package struct ParseError: Error, Hashable, Sendable { package let reason: String }

    /// The maximum length of a pattern, and the maximum number of instructions once repetitions are expanded.
    private static let lengthLimit = 1_024
    private static let stepLimit = 2_000
    private static let depthLimit = 64

    fileprivate indirect enum Node {
        case set(CharacterSet)
        case begin, end
        case edge(Bool)
        case sequence([Node])
        case either([Node])
        /// The minimum and maximum count; nil is unbounded.
        case times(Node, Int, Int?, isLazy: Bool)
        /// A capturing group with its number.
        case group(Node, Int)
    }

    fileprivate struct CharacterSet {
        var ranges: [ClosedRange<UInt32>]
        var isNegated = false

        func contains(_ character: UInt32) -> Bool { ranges.contains { $0.contains(character) } != isNegated }
    }

    private enum Step {
        case set(CharacterSet)
        case begin, end
        case edge(Bool)
        /// Records the position in a slot. Group n starts at slot 2n and ends at slot 2n + 1.
        case save(Int)
        /// Continues at both instructions. The first is preferred.
        case split(Int, Int)
        case jump(Int)
        case found
    }

    private var steps: [Step] = []
    /// The number of nodes expanded so far. Empty groups add no instructions, so `steps` alone would not bound the work.
    private var written = 0
    /// The number of `save` instructions. They do not count towards `stepLimit`, so that capturing makes no pattern too long.
    private var saves = 0
    private let ignoresCase: Bool
    private let groupCount: Int

    package init(_ text: String) throws(ParseError) {
        guard text.unicodeScalars.count <= Self.lengthLimit else {
            throw ParseError(reason: "the pattern is too long: the limit is \(Self.lengthLimit) characters")
        }
        var parser = PatternParser(text, depthLimit: Self.depthLimit)
        let node = try parser.parse()
        ignoresCase = parser.ignoresCase
        groupCount = parser.groupCount
        try add(node)
        steps.append(.found)
    }

    /// Whether any substring matches.
    ///
    /// - Parameter work: increased by the number of steps taken.
    package func matches(_ text: String, work: inout Int) -> Bool {
        let characters = (ignoresCase ? text.lowercased() : text).unicodeScalars.map(\.value)
        var marks = [Int](repeating: -1, count: steps.count)
        var (places, next): ([Int], [Int]) = ([], [])
        for position in 0...characters.count {
            // A match may begin anywhere.
            if follow(0, at: position, characters, &marks, &places) { return true }
            guard position < characters.count else { return false }
            next.removeAll(keepingCapacity: true)
            work += places.count + 1
            for place in places {
                guard case .set(let set) = steps[place], set.contains(characters[position]) else { continue }
                if follow(place + 1, at: position + 1, characters, &marks, &next) { return true }
            }
            swap(&places, &next)
        }
        return false
    }

    /// Follows empty transitions and collects the instructions that consume a character. Returns true on a match.
    private func follow(_ start: Int, at position: Int, _ characters: [UInt32], _ marks: inout [Int], _ places: inout [Int]) -> Bool {
        var waiting = [start]
        while let place = waiting.popLast() {
            guard marks[place] != position else { continue }
            marks[place] = position
            switch steps[place] {
            case .found: return true
            case .set: places.append(place)
            case .jump(let target): waiting.append(target)
            case .split(let first, let second): waiting += [second, first]
            case .save: waiting.append(place + 1)
            case .begin, .end, .edge: if Self.holds(steps[place], at: position, characters) { waiting.append(place + 1) }
            }
        }
        return false
    }

    /// Evaluates `^`, `$`, `\b` or `\B`.
    private static func holds(_ step: Step, at position: Int, _ characters: [UInt32]) -> Bool {
        func isWord(_ index: Int) -> Bool { characters.indices.contains(index) && PatternParser.word.contains(characters[index]) }
        switch step {
        case .begin: return position == 0
        case .end: return position == characters.count
        case .edge(let isWanted): return (isWord(position - 1) != isWord(position)) == isWanted
        default: return false
        }
    }

    /// The leftmost match and its groups, as Go's `FindStringSubmatch` gives them; empty without a match.
    ///
    /// It backtracks, but visits each instruction once per position. That takes memory for each pair, so the text must be short.
    func groups(in text: String) -> [String] {
        let scalars = Array(text.unicodeScalars)
        let characters = scalars.map { ignoresCase ? ($0.properties.lowercaseMapping.unicodeScalars.first ?? $0).value : $0.value }
        var visited = [Bool](repeating: false, count: steps.count * (characters.count + 1))
        for start in 0...characters.count {
            var waiting = [(place: 0, position: start, slots: [start] + [Int](repeating: -1, count: 2 * groupCount + 1))]
            while var (place, position, slots) = waiting.popLast() {
                path: while !visited[position * steps.count + place] {
                    visited[position * steps.count + place] = true
                    let step = steps[place]
                    place += 1
                    switch step {
                    case .found:
                        slots[1] = position
                        return (0...groupCount).map { group in
                            let (low, high) = (slots[2 * group], slots[2 * group + 1])
                            return low < 0 || high < low ? "" : String(String.UnicodeScalarView(scalars[low..<high]))
                        }
                    case .set(let set):
                        guard position < characters.count, set.contains(characters[position]) else { break path }
                        position += 1
                    case .save(let slot): slots[slot] = position
                    case .jump(let target): place = target
                    case .split(let first, let second):
                        waiting.append((second, position, slots))
                        place = first
                    case .begin, .end, .edge: guard Self.holds(step, at: position, characters) else { break path }
                    }
                }
            }
        }
        return []
    }

    private mutating func add(_ node: Node) throws(ParseError) {
        written += 1
        guard steps.count - saves < Self.stepLimit, written < 10 * Self.stepLimit else {
            throw ParseError(reason: "the pattern expands to too many steps: the limit is \(Self.stepLimit)")
        }
        switch node {
        case .set(let set): steps.append(.set(set))
        case .begin: steps.append(.begin)
        case .end: steps.append(.end)
        case .edge(let isWanted): steps.append(.edge(isWanted))
        case .sequence(let nodes): for node in nodes { try add(node) }
        case .either(let nodes):
            var ends: [Int] = []
            for (index, node) in nodes.enumerated() {
                let split = steps.count
                let isLast = index == nodes.count - 1
                if !isLast { steps.append(.jump(0)) }
                try add(node)
                guard !isLast else { continue }
                ends.append(steps.count)
                steps.append(.jump(0))
                steps[split] = .split(split + 1, steps.count)
            }
            for end in ends { steps[end] = .jump(steps.count) }
        case .group(let node, let number):
            steps.append(.save(2 * number))
            saves += 1
            try add(node)
            steps.append(.save(2 * number + 1))
            saves += 1
        case .times(let node, let least, let most, let isLazy):
            func choice(_ again: Int, _ onwards: Int) -> Step { isLazy ? .split(onwards, again) : .split(again, onwards) }
            for _ in 0..<least { try add(node) }
            guard let most else {
                let split = steps.count
                steps.append(.jump(0))
                try add(node)
                steps.append(.jump(split))
                steps[split] = choice(split + 1, steps.count)
                return
            }
            var splits: [Int] = []
            for _ in least..<max(least, most) {
                splits.append(steps.count)
                steps.append(.jump(0))
                try add(node)
            }
            for split in splits { steps[split] = choice(split + 1, steps.count) }
        }
    }
}

/// Parses the syntax of a `TextPattern`.
private struct PatternParser {
    typealias Node = TextPattern.Node
    typealias CharacterSet = TextPattern.CharacterSet
    typealias ParseError = TextPattern.ParseError

    static let word = CharacterSet(ranges: [range("0", "9"), range("A", "Z"), range("_", "_"), range("a", "z")])
    private static let digit = CharacterSet(ranges: [range("0", "9")])
    private static let space = CharacterSet(ranges: [range("\t", "\n"), 0x0C...0x0D, range(" ", " ")])

    private(set) var ignoresCase = false
    private(set) var groupCount = 0
    private var rest: ArraySlice<Unicode.Scalar>
    private var depth = 0
    private let depthLimit: Int

    init(_ text: String, depthLimit: Int) {
        rest = Array(text.unicodeScalars)[...]
        self.depthLimit = depthLimit
    }

    private static func range(_ first: Unicode.Scalar, _ last: Unicode.Scalar) -> ClosedRange<UInt32> { first.value...last.value }

    private mutating func take(_ text: String) -> Bool {
        guard rest.starts(with: text.unicodeScalars) else { return false }
        rest = rest.dropFirst(text.unicodeScalars.count)
        return true
    }

    mutating func parse() throws(ParseError) -> Node {
        ignoresCase = take("(?i)")
        let node = try alternatives()
        guard rest.isEmpty else { throw ParseError(reason: "unexpected )") }
        return node
    }

    private mutating func alternatives() throws(ParseError) -> Node {
        depth += 1
        defer { depth -= 1 }
        guard depth <= depthLimit else { throw ParseError(reason: "groups are nested too deeply: the limit is \(depthLimit) levels") }
        var found = [try sequence()]
        while take("|") { found.append(try sequence()) }
        return found.count == 1 ? found[0] : .either(found)
    }

    private mutating func sequence() throws(ParseError) -> Node {
        var nodes: [Node] = []
        while let next = rest.first, next != "|", next != ")" { nodes.append(try repeated(try single())) }
        return .sequence(nodes)
    }

    private mutating func repeated(_ node: Node) throws(ParseError) -> Node {
        var node = node
        while let next = rest.first {
            let bounds: (least: Int, most: Int?)
            switch next {
            case "*": bounds = (0, nil)
            case "+": bounds = (1, nil)
            case "?": bounds = (0, 1)
            case "{":
                guard let (least, most, length) = count() else { return node }
                guard least <= 1_000, (most ?? 0) <= 1_000, most.map({ $0 >= least }) ?? true else {
                    throw ParseError(reason: "invalid repeat count")
                }
                bounds = (least, most)
                rest = rest.dropFirst(length - 1)
            default: return node
            }
            rest = rest.dropFirst()
            node = .times(node, bounds.least, bounds.most, isLazy: take("?"))
        }
        return node
    }

    /// Parses `{2}`, `{2,}` or `{2,5}`. Returns nil for anything else, which is then a literal.
    private func count() -> (least: Int, most: Int?, length: Int)? {
        guard let end = rest.firstIndex(of: "}") else { return nil }
        let text = String(String.UnicodeScalarView(rest[(rest.startIndex + 1)..<end]))
        let parts = text.split(separator: ",", maxSplits: 1, omittingEmptySubsequences: false)
        guard let least = parts.first.flatMap({ Int($0) }), least >= 0 else { return nil }
        let length = end - rest.startIndex + 1
        if parts.count == 1 { return (least, least, length) }
        if parts[1].isEmpty { return (least, nil, length) }
        return Int(parts[1]).map { (least, $0, length) }
    }

    private mutating func single() throws(ParseError) -> Node {
        let next = rest.removeFirst()
        switch next {
        case "^": return .begin
        case "$": return .end
        case ".": return .set(CharacterSet(ranges: [Self.range("\n", "\n")], isNegated: true))
        case "[": return .set(try set())
        case "(":
            let isCapturing = !take("?:")
            if isCapturing {
                if take("?P<") {
                    // Groups are used only by number.
                    rest = rest.drop { Self.word.contains($0.value) }
                    guard take(">") else { throw ParseError(reason: "invalid group name") }
                } else if take("?") {
                    throw ParseError(reason: "the only supported groups that start with (? are (?:, (?P<name> and a leading (?i)")
                }
                groupCount += 1
            }
            let number = groupCount
            let node = try alternatives()
            guard take(")") else { throw ParseError(reason: "missing closing )") }
            return isCapturing ? .group(node, number) : node
        case "*", "+", "?": throw ParseError(reason: "missing argument to repetition operator: \(next)")
        case "\\": return try escaped()
        default: return .set(literal(next))
        }
    }

    private func literal(_ character: Unicode.Scalar) -> CharacterSet {
        // The input is lowercased too.
        let folded = ignoresCase ? character.properties.lowercaseMapping.unicodeScalars.first ?? character : character
        return CharacterSet(ranges: [Self.range(folded, folded)])
    }

    private mutating func escaped() throws(ParseError) -> Node {
        guard let next = rest.popFirst() else { throw ParseError(reason: "trailing backslash at end of expression") }
        switch next {
        case "b": return .edge(true)
        case "B": return .edge(false)
        case "A": return .begin
        case "z": return .end
        default:
            if let known = Self.named(next) { return .set(known) }
            return .set(literal(try Self.character(escapedAs: next)))
        }
    }

    private static func named(_ letter: Unicode.Scalar) -> CharacterSet? {
        switch letter {
        case "d": digit
        case "D": CharacterSet(ranges: digit.ranges, isNegated: true)
        case "w": word
        case "W": CharacterSet(ranges: word.ranges, isNegated: true)
        case "s": space
        case "S": CharacterSet(ranges: space.ranges, isNegated: true)
        default: nil
        }
    }

    private static func character(escapedAs letter: Unicode.Scalar) throws(ParseError) -> Unicode.Scalar {
        switch letter {
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        default:
            guard !word.contains(letter.value) else { throw ParseError(reason: "invalid escape sequence: \\\(letter)") }
            return letter
        }
    }

    /// The first and last character of each range.
    private static let posixClasses = [
        "alnum": "09AZaz", "alpha": "AZaz", "digit": "09", "lower": "az", "upper": "AZ", "word": "09AZ__az", "xdigit": "09AFaf",
        "blank": "\t\t  ", "space": "\t\r  ", "punct": "!/:@[`{~",
    ]

    /// Parses the rest of a class such as `[:alpha:]`. Returns nil for anything else, whose bracket is then a literal.
    private mutating func posixClass() throws(ParseError) -> [ClosedRange<UInt32>]? {
        let letters = rest.dropFirst().prefix { $0 != ":" && $0 != "]" }
        let name = String(String.UnicodeScalarView(letters))
        guard take(":\(name):]") else { return nil }
        // The input is lowercased.
        guard let bounds = Self.posixClasses[ignoresCase && name == "upper" ? "lower" : name]?.unicodeScalars.map(\.value) else {
            throw ParseError(reason: "unsupported character class: [:\(name):]")
        }
        return stride(from: 0, to: bounds.count, by: 2).map { bounds[$0]...bounds[$0 + 1] }
    }

    private mutating func set() throws(ParseError) -> CharacterSet {
        var result = CharacterSet(ranges: [], isNegated: take("^"))
        var isFirst = true
        while let next = rest.popFirst() {
            if next == "]", !isFirst { return result }
            isFirst = false
            if next == "[", rest.first == ":", let ranges = try posixClass() {
                result.ranges += ranges
                continue
            }
            var first = next
            if next == "\\" {
                guard let letter = rest.popFirst() else { break }
                if let known = Self.named(letter), !known.isNegated {
                    result.ranges += known.ranges
                    continue
                }
                first = try Self.character(escapedAs: letter)
            }
            var last = first
            if rest.first == "-", let end = rest.dropFirst().first, end != "]" {
                rest = rest.dropFirst(2)
                last = end == "\\" ? try Self.character(escapedAs: rest.popFirst() ?? "\\") : end
                guard last >= first else { throw ParseError(reason: "invalid character class range: \(first)-\(last)") }
            }
            result.ranges.append(Self.range(first, last))
            // The input is lowercased.
            if ignoresCase, "A"..."Z" ~= first, "A"..."Z" ~= last {
                result.ranges.append(first.value + 32...last.value + 32)
            }
        }
        throw ParseError(reason: "missing closing ]")
    }
}
