import PatinaCore

/// A valid JSON text. It keeps the text, because the type json preserves white space, duplicate keys and the spelling of numbers.
/// The parts of a canonical text, which is the working form of jsonb, are canonical too.
struct PostgresJSON {
    /// In the order in which jsonb sorts.
    enum Kind: UInt8 { case null, string, number, boolean, array, object }
    typealias Member = (key: [UInt8], value: PostgresJSON)

    /// It has no white space at either end.
    let text: [UInt8]

    static let null = PostgresJSON(valid: Array("null".utf8))

    init(valid text: [UInt8]) { self.text = text }
    init(_ value: Value) throws { text = try value.asBytes().trimmed }

    init(parsing text: [UInt8]) throws {
        var cursor = TextCursor(text)
        let value = try cursor.json(depth: 0)
        self.text = value.count == text.count ? text : Array(value)
        guard cursor.isAtEnd else { throw TextCursor.invalidJSON }
    }

    init(string: [UInt8]) throws {
        try FunctionMeter.reserve(2 * (string.count + 5 * string.count { $0 < 32 }))
        var text: [UInt8] = [34]
        for byte in string {
            switch byte {
            case 34, 92: text += [92, byte]
            case 8, 9, 10, 12, 13: text += [92, Array("btn fr".utf8)[Int(byte) - 8]]
            case ..<32: text += ("\\u00" + hexadecimalString([byte])).utf8
            default: text.append(byte)
            }
        }
        self.text = text + [34]
    }

    init(elements: [PostgresJSON], separator: String = ", ") throws {
        try PostgresValueLimits.check(bytes: elements.reduce(0) { $0 + $1.text.count })
        text = [91] + Array(elements.map(\.text).joined(separator: separator.utf8)) + [93]
    }

    init(members: [Member], colon: String = ": ", separator: String = ", ", padding: String = "") throws {
        var text = Array(("{" + padding).utf8)
        for (index, member) in members.enumerated() {
            if index > 0 { text += separator.utf8 }
            text += try Self(string: member.key).text
            text += colon.utf8
            text += member.value.text
            try PostgresValueLimits.check(bytes: text.count)
        }
        self.text = text + (padding + "}").utf8
    }

    var value: Value { .text(text) }

    var kind: Kind {
        switch text.first ?? 0 {
        case ascii("{"): .object
        case ascii("["): .array
        case ascii("\""): .string
        case ascii("t"), ascii("f"): .boolean
        case ascii("n"): .null
        default: .number
        }
    }

    var isContainer: Bool { kind == .array || kind == .object }

    /// Reads the members of an object, or the elements of an array with empty keys, one at a time. A scalar has none.
    struct MemberReader {
        private var cursor: TextCursor
        private let isObject: Bool
        private var hasMore: Bool
        private var count = 0

        init(_ document: PostgresJSON) {
            (cursor, isObject) = (TextCursor(document.text), document.kind == .object)
            cursor.offset = 1
            cursor.skipBlanks()
            hasMore = !cursor.skip(isObject ? "}" : "]") && document.isContainer
        }

        mutating func next() throws -> Member? {
            guard hasMore else { return nil }
            try PostgresValueLimits.check(elements: count)
            let (key, value) = try cursor.jsonMember(ofObject: isObject, depth: 1)
            try FunctionMeter.spend(steps: 32 + key.count + value.count)
            (hasMore, count) = (cursor.skip(","), count + 1)
            return (isObject ? try PostgresJSON(valid: Array(key)).unquoted() : [], PostgresJSON(valid: Array(value)))
        }
    }

    /// Holds only one member at a time, and releases what `body` charges for it.
    func forEachMember(_ body: (Member) throws -> Void) throws {
        var reader = MemberReader(self)
        while let member = try reader.next() {
            try FunctionMeter.scope {
                try FunctionMeter.charge(member.value.text.count)
                try body(member)
            }
        }
    }

    func memberCount() throws -> Int {
        var (reader, count) = (MemberReader(self), 0)
        while try reader.next() != nil { count += 1 }
        return count
    }

    /// All members at once, which can take thirty times the memory of the text.
    func members() throws -> [Member] {
        var (reader, members) = (MemberReader(self), [Member]())
        while let member = try reader.next() {
            try FunctionMeter.charge(member.key.heldBytes + member.value.text.heldBytes)
            members.append(member)
        }
        return members
    }

    func elements() throws -> [PostgresJSON] { try members().map(\.value) }

    /// The members with converted values.
    func members(_ convert: (PostgresJSON) throws -> PostgresJSON) throws -> [Member] {
        var (members, size) = (try members(), 0)
        for index in members.indices {
            members[index].value = try FunctionMeter.scope { [value = members[index].value] in try convert(value) }
            size += members[index].value.text.count
            try PostgresValueLimits.check(bytes: size)
        }
        return members
    }

    /// The array with converted elements, of which it holds only one at a time.
    func mappingElements(separator: String = ", ", _ convert: (PostgresJSON) throws -> PostgresJSON) throws -> PostgresJSON {
        var (reader, text, size) = (MemberReader(self), [ascii("[")], 0)
        while let element = try reader.next()?.value {
            let converted = try FunctionMeter.scope {
                try FunctionMeter.charge(element.text.count)
                return try convert(element).text
            }
            if size > 0 { text += separator.utf8 }
            size += converted.count
            try PostgresValueLimits.check(bytes: size)
            text += converted
        }
        text.append(ascii("]"))
        return Self(valid: text)
    }

    /// The content of a string.
    func unquoted() throws -> [UInt8] {
        var cursor = TextCursor(Array(text.dropFirst().dropLast()))
        guard text.contains(92) else { return cursor.bytes }
        var result: [UInt8] = []
        func unit() throws -> UInt32 { UInt32(try cursor.take(4).string, radix: 16) ?? 0 }
        while true {
            result += cursor.take { $0 != 92 }
            guard cursor.skip("\\") else { return result }
            guard cursor.skip("u") else {
                let letter = try cursor.bigEndian(UInt8.self)
                result.append(Array("btn fr".utf8).firstIndex(of: letter).map { UInt8($0 + 8) } ?? letter)
                continue
            }
            var code = try unit()
            if code & 0xFC00 == 0xD800, cursor.skip(word: "\\u") {
                let low = try unit()
                if low & 0xFC00 == 0xDC00 { code = 0x10000 + ((code & 0x3FF) << 10 | low & 0x3FF) }
            }
            if code == 0 {
                throw PostgresError("22P05", "unsupported Unicode escape sequence", detail: "\\u0000 cannot be converted to text.")
            }
            guard let scalar = Unicode.Scalar(code) else { throw TextCursor.invalidJSON }
            result += scalar.utf8
        }
    }

    /// The result of `->>`.
    func asText() throws -> Value { kind == .null ? .null : .text(kind == .string ? try unquoted() : text) }

    /// The working form of jsonb: keys are unique and sorted by length, and numbers and strings have one spelling.
    func canonical() throws -> PostgresJSON {
        switch kind {
        case .null, .boolean: return self
        case .string: return text.contains(92) ? try Self(string: unquoted()) : self
        case .number: return text.count < 20 && text.allSatisfy(\.isDigit) ? self : Self(valid: try PostgresNumeric(text: text).text)
        case .array: return try mappingElements { try $0.canonical() }
        case .object: return try Self(sorting: members { try $0.canonical() })
        }
    }

    /// A canonical object of canonical values. The last member with a key wins.
    init(sorting members: [Member]) throws {
        let sorted = members.sorted {
            $0.key.count != $1.key.count ? $0.key.count < $1.key.count : $0.key.lexicographicallyPrecedes($1.key)
        }
        try self.init(members: sorted.indices.filter { $0 + 1 == sorted.count || sorted[$0].key != sorted[$0 + 1].key }.map { sorted[$0] })
    }
}

extension TextCursor {
    fileprivate static var invalidJSON: PostgresError { PostgresError("22P02", "invalid input syntax for type json") }

    private mutating func skipJSONBlanks() { while next == 32 || next == 10 || next == 13 || next == 9 { offset += 1 } }

    fileprivate mutating func jsonMember(ofObject: Bool, depth: Int) throws -> (key: ArraySlice<UInt8>, value: ArraySlice<UInt8>) {
        let key = ofObject ? try json(depth: depth) : []
        if ofObject, key.first != 34 || !skip(":") { throw Self.invalidJSON }
        return (key, try json(depth: depth))
    }

    /// Validates one value with the white space around it.
    fileprivate mutating func json(depth: Int) throws -> ArraySlice<UInt8> {
        try PostgresValueLimits.check(depth: depth)
        skipJSONBlanks()
        let start = offset
        if skip("[") || skip("{") {
            let isObject = bytes[start] == ascii("{")
            skipJSONBlanks()
            if !skip(isObject ? "}" : "]") {
                repeat { _ = try jsonMember(ofObject: isObject, depth: depth + 1) } while skip(",")
                guard skip(isObject ? "}" : "]") else { throw Self.invalidJSON }
            }
        } else if !(next == 34
            ? skipJSONString() : next.isLetter ? skip(word: "true") || skip(word: "false") || skip(word: "null") : skipJSONNumber())
        {
            throw Self.invalidJSON
        }
        let value = bytes[start..<offset]
        skipJSONBlanks()
        return value
    }

    private mutating func skipJSONString() -> Bool {
        offset += 1
        while true {
            while next >= 32, next != 34, next != 92 { offset += 1 }
            guard skip("\\") else { return skip("\"") }
            if skip("u") {
                guard take(atMost: 4, while: { hexadecimalValue($0) != nil }).count == 4 else { return false }
            } else if take(atMost: 1, while: { "\"\\/bfnrt".utf8.contains($0) }).isEmpty {
                return false
            }
        }
    }

    private mutating func skipJSONNumber() -> Bool {
        _ = skip("-")
        guard skip("0") || !take(while: \.isDigit).isEmpty, !skip(".") || !take(while: \.isDigit).isEmpty else { return false }
        guard skip("e") || skip("E") else { return true }
        _ = sign()
        return !take(while: \.isDigit).isEmpty
    }
}
