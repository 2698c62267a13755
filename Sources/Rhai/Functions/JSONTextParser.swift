/// Implements the script function `parse_json` for RFC 8259 JSON. It is separate from the script parser because its input comes from
/// database rows, which must never be evaluated as code.
struct JSONTextParser {
    private let bytes: [UInt8]
    private let run: ScriptRun
    /// Where the script calls `parse_json`.
    private let position: ScriptPosition
    private var offset = 0

    /// Integers that fit 64 bits stay integers, `null` is `()`, and the last of several equal keys counts.
    static func parse(_ text: String, _ run: ScriptRun, _ position: ScriptPosition) throws(Unwind) -> ScriptValue {
        var parser = JSONTextParser(bytes: Array(text.utf8), run: run, position: position)
        let value = try parser.value(depth: 0)
        parser.skipSpace()
        guard parser.next == nil else { throw parser.malformed("expected the end of the text") }
        return value
    }

    private var next: UInt8? { offset < bytes.count ? bytes[offset] : nil }

    private mutating func skipSpace() { while let next, next == 0x20 || next == 0x0a || next == 0x0d || next == 0x09 { offset += 1 } }

    private mutating func take(_ sign: Unicode.Scalar) -> Bool {
        guard next == UInt8(ascii: sign) else { return false }
        offset += 1
        return true
    }

    private mutating func take(word: String) -> Bool {
        guard bytes[offset...].starts(with: word.utf8) else { return false }
        offset += word.utf8.count
        return true
    }

    private mutating func takeAfterSpace(_ sign: Unicode.Scalar) -> Bool {
        skipSpace()
        return take(sign)
    }

    /// Scripts can catch it, so that one bad row need not stop a template.
    private func malformed(_ reason: String, limit: String? = nil) -> Unwind {
        run.failure = ScriptError(.parsing, "Malformed JSON at byte \(offset + 1): \(reason)", position)
        (run.failure.isAboutData, run.failure.limit) = (true, limit)
        return .failure
    }

    // MARK: Values

    private mutating func value(depth: Int) throws(Unwind) -> ScriptValue {
        try run.step(position)
        skipSpace()
        guard next == UInt8(ascii: "{") || next == UInt8(ascii: "[") else { return try run.admitted(try scalar(), position) }
        guard depth < ScriptLimits.nesting else {
            throw malformed("more than \(ScriptLimits.nesting) levels of nesting", limit: ScriptLimits.nestingSetting)
        }
        let isObject = next == UInt8(ascii: "{")
        offset += 1
        return try run.admitted(isObject ? try object(depth: depth + 1) : try array(depth: depth + 1), position)
    }

    private mutating func scalar() throws(Unwind) -> ScriptValue {
        if take("\"") { return .string(try string()) }
        if let next, next == UInt8(ascii: "-") || next &- 0x30 < 10 { return try number() }
        if take(word: "true") { return .bool(true) }
        if take(word: "false") { return .bool(false) }
        if take(word: "null") { return .unit }
        throw malformed("expected a value")
    }

    private mutating func array(depth: Int) throws(Unwind) -> ScriptValue {
        var items: [ScriptValue] = []
        if takeAfterSpace("]") { return .array(items) }
        let unfinished = MemoryCharge(run.budget)
        repeat {
            items.append(try value(depth: depth))
            unfinished.bytes = items.capacity * MemoryLayout<ScriptValue>.stride
            try run.check(items: items.count, position)
        } while takeAfterSpace(",")
        guard take("]") else { throw malformed("expected ',' or ']'") }
        return .array(items)
    }

    private mutating func object(depth: Int) throws(Unwind) -> ScriptValue {
        var map = ScriptMap()
        if takeAfterSpace("}") { return .map(map) }
        let unfinished = MemoryCharge(run.budget)
        repeat {
            guard takeAfterSpace("\"") else { throw malformed("expected a key in double quotes") }
            let key = try string()
            guard takeAfterSpace(":") else { throw malformed("expected ':'") }
            map[key] = try value(depth: depth)
            unfinished.bytes = map.bytes
            try run.check(keys: map.count, position)
        } while takeAfterSpace(",")
        guard take("}") else { throw malformed("expected ',' or '}'") }
        return .map(map)
    }

    // MARK: Numbers

    private mutating func number() throws(Unwind) -> ScriptValue {
        let start = offset
        _ = take("-")
        if !take("0") { try digits() }
        if take(".") { try digits() }
        if take("e") || take("E") {
            _ = take("+") || take("-")
            try digits()
        }
        let text = String(decoding: bytes[start..<offset], as: UTF8.self)
        if let integer = Int64(text) { return .int(integer) }
        guard let real = Double(text) else { throw malformed("expected a number") }
        return .float(real)
    }

    private mutating func digits() throws(Unwind) {
        let start = offset
        while let next, next &- 0x30 < 10 { offset += 1 }
        guard offset > start else { throw malformed("expected a digit") }
    }

    // MARK: Strings

    /// Reads from after the opening quote.
    private mutating func string() throws(Unwind) -> String {
        var text: [UInt8] = []
        while !take("\"") {
            guard let byte = next else { throw malformed("expected '\"' to end the string") }
            guard byte >= 0x20 else { throw malformed("a control character in a string must be escaped") }
            offset += 1
            if byte == UInt8(ascii: "\\") { text += try escaped().utf8 } else { text.append(byte) }
        }
        return String(decoding: text, as: UTF8.self)
    }

    private static let escapes: [(sign: Unicode.Scalar, meaning: Unicode.Scalar)] = [
        ("\"", "\""), ("\\", "\\"), ("/", "/"), ("b", "\u{8}"), ("f", "\u{c}"), ("n", "\n"), ("r", "\r"), ("t", "\t"),
    ]

    /// An unpaired surrogate is valid JSON but not a character, and becomes U+FFFD.
    private mutating func escaped() throws(Unwind) -> Unicode.Scalar {
        for escape in Self.escapes where take(escape.sign) { return escape.meaning }
        guard take("u") else { throw malformed("unknown escape sequence") }
        var code = try codeUnit()
        let end = offset
        if (0xd800..<0xdc00).contains(code), take(word: "\\u") {
            let low = try codeUnit()
            if (0xdc00..<0xe000).contains(low) { code = 0x10000 + (code - 0xd800) << 10 + (low - 0xdc00) } else { offset = end }
        }
        return Unicode.Scalar(code) ?? "\u{fffd}"
    }

    private mutating func codeUnit() throws(Unwind) -> UInt32 {
        var code: UInt32 = 0
        for _ in 0..<4 {
            guard let next, next < 0x80, let digit = Character(Unicode.Scalar(next)).hexDigitValue else {
                throw malformed("expected four hexadecimal digits")
            }
            code = code << 4 | UInt32(digit)
            offset += 1
        }
        return code
    }
}
