/// Encodes JSON or JSON5 text as JSONB, byte for byte as SQLite does. This backport is used when the installed SQLite is older than 3.45,
/// or older than 3.46 for `json_pretty`.
struct JSONBEncoder: ~Copyable {
    var output: SQLBytes
    /// The text uses syntax that only JSON5 allows.
    private(set) var isJSON5 = false
    /// The zero-based offset of the syntax error. For trailing content it is the last punctuation seen, as in SQLite.
    private(set) var errorOffset = 0

    private let text: UnsafeRawBufferPointer
    private var place = 0
    private var depth = 0

    private enum Found: Equatable {
        case element
        /// A consumed `]`, `}`, `,` or `:`, or zero at the end of the text.
        case mark(UInt8)
        case fault
    }

    /// - Parameter text: read up to its first NUL.
    init(_ text: UnsafeRawBufferPointer, into output: consuming SQLBytes) {
        self.text = text
        self.output = output
    }

    /// Returns false if the text is neither JSON nor JSON5.
    mutating func encode() throws(CallFailure) -> Bool {
        guard try next() == .element else { return false }
        skipBlanks()
        return text[padded: place] == 0
    }

    private mutating func fail(at fault: Int) -> Found {
        errorOffset = fault
        return .fault
    }

    private mutating func next() throws(CallFailure) -> Found {
        skipBlanks()
        let byte = text[padded: place]
        switch Unicode.Scalar(byte) {
        case "\0": return .mark(0)
        case "]", "}", ",", ":":
            errorOffset = place
            place += 1
            return .mark(byte)
        case "[": return try container(.array)
        case "{": return try container(.object)
        case "\"", "'": return try string()
        case "0"..."9", "-", "+", ".": return try number()
        default: return try word()
        }
    }

    private mutating func put(_ kind: JSONB.Kind, _ payload: Range<Int>, end: Int) throws(CallFailure) -> Found {
        try JSONB.putHeader(kind, size: payload.count, at: output.count..<output.count, in: &output)
        try output.append(text[payload])
        place = end
        return .element
    }

    // MARK: Containers

    private mutating func container(_ kind: JSONB.Kind) throws(CallFailure) -> Found {
        guard depth < JSONB.depthLimit else { return fail(at: place) }
        let header = output.count
        // The header is sized for the rest of the text, roughly an upper bound, so that a large payload need not be moved later.
        try JSONB.putHeader(kind, size: text.count - place, at: header..<header, in: &output)
        let start = output.count
        let closing = UInt8(ascii: kind == .array ? "]" : "}")
        (place, depth) = (place + 1, depth + 1)
        repeat {
            let before = place
            let first = kind == .array ? try next() : try member()
            if first == .mark(closing) {
                if output.count > start { isJSON5 = true }
                break
            }
            guard first == .element else { return first == .fault ? .fault : fail(at: before) }
            guard let mark = try separator(or: closing) else { return .fault }
            if mark == closing { break }
        } while true
        depth -= 1
        try JSONB.putHeader(kind, size: output.count - start, at: header..<start, in: &output)
        return .element
    }

    /// Consumes the comma or closing bracket after an element.
    private mutating func separator(or closing: UInt8) throws(CallFailure) -> UInt8? {
        skipPlainBlanks()
        let (before, byte) = (place, text[padded: place])
        if byte.equals(",") || byte == closing {
            place += 1
            return byte
        }
        if case .mark(let mark) = try next(), mark.equals(",") || mark == closing { return mark }
        errorOffset = before
        return nil
    }

    /// A label and its value, or the end of the object.
    private mutating func member() throws(CallFailure) -> Found {
        let (before, label) = (place, output.count)
        skipBlanks()
        let start = place
        let found = try next()
        if found == .mark(UInt8(ascii: "}")) { return found }
        if found != .element {
            guard try name(at: start) else { return found == .fault ? .fault : fail(at: start) }
        }
        guard JSONB.Kind(rawValue: output.bytes[label] & 15)?.isText == true else { return fail(at: before) }
        skipPlainBlanks()
        var expected = place
        if text[padded: place].equals(":") {
            place += 1
        } else {
            let colon = try next()
            guard colon == .mark(UInt8(ascii: ":")) else { return colon == .fault ? .fault : fail(at: expected) }
        }
        expected = place
        let value = try next()
        return value == .element || value == .fault ? value : fail(at: expected)
    }

    /// A label without quotes.
    private mutating func name(at start: Int) throws(CallFailure) -> Bool {
        var (end, kind) = (start, JSONB.Kind.text)
        while blank(at: end) == 0 {
            let byte = text[padded: end]
            if byte.equals("\\"), text[padded: end + 1].equals("u"), text.hexadecimal(at: end + 2, digits: 4) != nil {
                kind = .escapedText
            } else if !(Self.isLetter(byte) || byte >= 0x80 || byte.equals("_") || byte.equals("$") || (end > start && byte.isDecimalDigit))
            {
                break
            }
            end += 1
        }
        guard end > start else { return false }
        isJSON5 = true
        return try put(kind, start..<end, end: end) == .element
    }

    // MARK: Scalars

    private static func isLetter(_ byte: UInt8) -> Bool { byte | 32 >= 97 && byte | 32 <= 122 }

    private mutating func string() throws(CallFailure) -> Found {
        let quote = text[place]
        var (end, kind) = (place + 1, JSONB.Kind.text)
        while text[padded: end] != quote {
            let byte = text[padded: end]
            if byte == 0 { return fail(at: end) }
            guard byte.equals("\\") else {
                if byte < 32 || byte.equals("\"") { kind = .text5 }
                end += 1
                continue
            }
            guard let escape = JSONB.escape(text, at: end) else { return fail(at: end + 1) }
            if escape.isOfJSON5 { kind = .text5 } else if kind == .text { kind = .escapedText }
            end += escape.length
        }
        if kind == .text5 || quote.equals("'") { isJSON5 = true }
        return try put(kind, place + 1..<end, end: end + 1)
    }

    private func has(_ word: StaticString, at start: Int, inAnyCase: Bool) -> Bool {
        (0..<word.utf8CodeUnitCount).allSatisfy { text[padded: start + $0] | (inAnyCase ? 32 : 0) == word.utf8Start[$0] }
    }

    private static let words: [(word: StaticString, kind: JSONB.Kind, isOfJSON5: Bool)] = [
        ("null", .null, false), ("true", .yes, false), ("false", .no, false), ("inf", .real, true), ("infinity", .real, true),
        ("nan", .null, true), ("qnan", .null, true), ("snan", .null, true),
    ]

    private mutating func word() throws(CallFailure) -> Found {
        for (word, kind, isOfJSON5) in Self.words where has(word, at: place, inAnyCase: isOfJSON5) {
            let end = place + word.utf8CodeUnitCount
            if Self.isLetter(text[padded: end]) || text[padded: end].isDecimalDigit { continue }
            if isOfJSON5 { isJSON5 = true }
            return kind == .real ? try infinity(isNegative: false, end: end) : try put(kind, 0..<0, end: end)
        }
        return fail(at: place)
    }

    private mutating func infinity(isNegative: Bool, end: Int) throws(CallFailure) -> Found {
        try JSONB.putHeader(.real, size: isNegative ? 6 : 5, at: output.count..<output.count, in: &output)
        if isNegative { try output.append("-") }
        try output.append("9e999")
        (place, isJSON5) = (end, true)
        return .element
    }

    private mutating func number() throws(CallFailure) -> Found {
        let hasSign = text[place].equals("-") || text[place].equals("+")
        let first = place + (hasSign ? 1 : 0)
        // A leading plus sign is dropped.
        let start = text[place].equals("+") ? first : place
        if start > place { isJSON5 = true }
        if has("inf", at: first, inAnyCase: true) {
            return try infinity(isNegative: start < first, end: first + (has("infinity", at: first, inAnyCase: true) ? 8 : 3))
        }
        let (digit, following) = (text[padded: first], text[padded: first + 1])
        guard digit.isDecimalDigit || (digit.equals(".") && (hasSign || following.isDecimalDigit)) else { return fail(at: place) }
        if digit.equals("0"), following.isDecimalDigit { return fail(at: place + 1) }
        guard digit.equals("0"), (following | 32).equals("x"), text[padded: first + 2].hexadecimalDigit != nil else {
            return try decimal(from: start, digits: first)
        }
        var end = first + 2
        while text[padded: end].hexadecimalDigit != nil { end += 1 }
        isJSON5 = true
        return try put(.integer5, start..<end, end: end)
    }

    private mutating func decimal(from start: Int, digits first: Int) throws(CallFailure) -> Found {
        var end = first
        while text[padded: end].isDecimalDigit { end += 1 }
        var kind = JSONB.Kind.integer
        if text[padded: end].equals(".") {
            let point = end
            repeat { end += 1 } while text[padded: end].isDecimalDigit
            if point == first, end == point + 1 { return fail(at: end) }
            kind = point == first || end == point + 1 ? .real5 : .real
        }
        if (text[padded: end] | 32).equals("e") {
            if text[padded: end + 1].equals("+") || text[padded: end + 1].equals("-") { end += 1 }
            guard text[padded: end + 1].isDecimalDigit else { return fail(at: end) }
            repeat { end += 1 } while text[padded: end].isDecimalDigit
            if kind == .integer { kind = .real }
        }
        if text[padded: end].equals(".") || (text[padded: end] | 32).equals("e") { return fail(at: end) }
        if kind == .real5 { isJSON5 = true }
        return try put(kind, start..<end, end: end)
    }

    // MARK: White space

    private mutating func skipPlainBlanks() {
        while place < text.count, text[place] == 32 || text[place] == 10 || text[place] == 9 || text[place] == 13 { place += 1 }
    }

    private mutating func skipBlanks() {
        skipPlainBlanks()
        while case let length = blank(at: place), length > 0 { (place, isJSON5) = (place + length, true) }
    }

    /// The length of the JSON5 white space or comment at an offset; 0 if there is none.
    private func blank(at start: Int) -> Int {
        switch (text[padded: start], text[padded: start + 1], text[padded: start + 2]) {
        case (9...13, _, _), (32, _, _): return 1
        case (0xC2, 0xA0, _): return 2
        case (0xE1, 0x9A, 0x80), (0xE2, 0x80, 0x80...0x8A), (0xE2, 0x80, 0xA8), (0xE2, 0x80, 0xA9), (0xE2, 0x80, 0xAF), (0xE2, 0x81, 0x9F),
            (0xE3, 0x80, 0x80), (0xEF, 0xBB, 0xBF):
            return 3
        case (UInt8(ascii: "/"), UInt8(ascii: "*"), _):
            var end = start + 2
            while text[padded: end] != 0, !has("*/", at: end, inAnyCase: false) { end += 1 }
            return text[padded: end] == 0 ? 0 : end + 2 - start
        case (UInt8(ascii: "/"), UInt8(ascii: "/"), _):
            var end = start + 2
            while case let byte = text[padded: end], byte != 0, byte != 10, byte != 13 {
                if byte == 0xE2, text[padded: end + 1] == 0x80, text[padded: end + 2] | 1 == 0xA9 { break }
                end += 1
            }
            return end - start
        default: return 0
        }
    }
}
