import PatinaJSON

/// Parses HCL, Consul's configuration language, which consists of `name = value` pairs and `name { … }` blocks.
///
/// The result is the equivalent JSON. A block becomes an object, several blocks with one name become an array of objects, and `a "b" { … }`
/// means `a { b { … } }`.
public struct HCLParser {
    /// The maximum nesting of blocks and lists.
    private static let deepest = 64

    private var scanner: HCLScanner
    private var token = HCLScanner.Token.end
    private var depth = 0

    public static func parse(_ text: String) throws(HCLError) -> JSONValue {
        var parser = HCLParser(scanner: HCLScanner(text))
        try parser.advance()
        return .object(try parser.members(closing: nil))
    }

    private init(scanner: HCLScanner) { self.scanner = scanner }

    private mutating func advance() throws(HCLError) { token = try scanner.next() }

    private func isNext(_ mark: Unicode.Scalar) -> Bool { token == .mark(UInt8(ascii: mark)) }

    private mutating func enter() throws(HCLError) {
        depth += 1
        guard depth <= Self.deepest else { throw scanner.error("more than \(Self.deepest) nested blocks and lists") }
    }

    // MARK: Objects

    /// - Parameter opening: where the block begins; nil for the whole text.
    private mutating func members(closing opening: Int?) throws(HCLError) -> [JSONValue.Member] {
        var found = Members()
        while true {
            switch token {
            case .end:
                guard let opening else { return found.members }
                throw scanner.error("this block is not closed: add }", at: opening)
            case .mark(UInt8(ascii: "}")) where opening != nil: return found.members
            case .word(let name), .string(let name):
                let place = scanner.start
                try advance()
                let (value, isBlock) = try value(of: name)
                guard found.add(name, value, isBlock: isBlock) else {
                    throw scanner.error("'\(name)' already has a value: remove one of them", at: place)
                }
                // Members may be separated by commas, line breaks or nothing.
                if isNext(",") { try advance() }
            default: throw scanner.error("expected a name, as in name = \"web\"")
            }
        }
    }

    /// Parses what follows a name, and reports whether it is a block.
    private mutating func value(of name: String) throws(HCLError) -> (JSONValue, isBlock: Bool) {
        if isNext("=") {
            try advance()
            let value = try value()
            // A block may also be written with an equals sign.
            if case .object = value { return (value, true) }
            return (value, false)
        }
        if isNext("{") { return (try object(), true) }
        switch token {
        case .string(let label) where !scanner.isOnNewLine, .word(let label) where !scanner.isOnNewLine:
            try enter()
            defer { depth -= 1 }
            try advance()
            guard !isNext("=") else { throw scanner.error("a name must be one word: put it in double quotes") }
            return (.members((label, try value(of: label).0)), true)
        default: throw scanner.error("'\(name)' must be followed by '=' and a value, or by { and a block")
        }
    }

    private mutating func object() throws(HCLError) -> JSONValue {
        let opening = scanner.start
        try enter()
        defer { depth -= 1 }
        try advance()
        let members = try members(closing: opening)
        try advance()
        return .object(members)
    }

    // MARK: Values

    private mutating func value() throws(HCLError) -> JSONValue {
        let value: JSONValue
        switch token {
        case .string(let text): value = .string(text)
        case .integer(let number): value = .integer(number)
        case .real(let number): value = .real(number)
        case .word("true"): value = .boolean(true)
        case .word("false"): value = .boolean(false)
        case .word("null"): value = .null
        case .word(let word): throw scanner.error("'\(word)' is not a valid value; put strings in double quotes: \"\(word)\"")
        case .mark(UInt8(ascii: "{")): return try object()
        case .mark(UInt8(ascii: "[")): return try list()
        case .mark, .end: throw scanner.error("expected a value: a string in double quotes, a number, true, false, a list or a block")
        }
        try advance()
        return value
    }

    private mutating func list() throws(HCLError) -> JSONValue {
        let opening = scanner.start
        try enter()
        defer { depth -= 1 }
        try advance()
        var elements: [JSONValue] = []
        while !isNext("]") {
            guard token != .end else { throw scanner.error("this list is not closed: add ]", at: opening) }
            elements.append(try value())
            if isNext(",") {
                try advance()
            } else if !isNext("]") {
                throw scanner.error("expected a comma or ] after a list element")
            }
        }
        try advance()
        return .array(elements)
    }
}

/// The members of one block. Several may have the same name.
private struct Members {
    private enum Kind {
        /// A text, a number, true or false.
        case single
        case block
        /// A literal list, or several members with the same name.
        case list
    }

    private(set) var members: [JSONValue.Member] = []
    private var places: [String: (index: Int, kind: Kind)] = [:]

    /// As with Consul, lists and blocks of one name are one list, and of several single values the last one counts.
    ///
    /// - Returns: false when the name has a value already, and one of the two is single.
    mutating func add(_ name: String, _ value: JSONValue, isBlock: Bool) -> Bool {
        let kind: Kind = isBlock ? .block : value.array == nil ? .single : .list
        guard let (index, known) = places[name] else {
            places[name] = (members.count, kind)
            members.append(.init(name, value))
            return true
        }
        guard (kind == .single) == (known == .single) else { return false }
        guard kind != .single else {
            members[index].value = value
            return true
        }
        let more = kind == .block ? [value] : value.array ?? []
        var parts = known == .block ? [members[index].value] : members[index].value.array ?? []
        // Avoids a copy-on-write copy of the list for each added block.
        members[index].value = .null
        parts += more
        members[index].value = .array(parts)
        places[name] = (index, .list)
        return true
    }
}
