import PatinaCore

/// A streaming JSON parser (RFC 8259) that reads one value at a time without building a tree.
///
/// Foundation's decoder can neither tell `1` from `1.0` nor say which numbers fit in 64 bits. Both matter here, because an integer is bound
/// as INTEGER and every other number as REAL. The parser never traps on any input, limits nesting to `depthLimit`, and accepts a byte order
/// mark and UTF-16.
public struct JSONReader {
    /// The maximum nesting of arrays and objects.
    public static let depthLimit = 128

    /// The type of the next value, determined from its first character.
    public enum Kind: Hashable, Sendable {
        case null, boolean, number, string, array, object

        /// The name that error messages use, such as "an array".
        public var name: String {
            switch self {
            case .null: "null"
            case .boolean: "a boolean"
            case .number: "a number"
            case .string: "a string"
            case .array: "an array"
            case .object: "an object"
            }
        }
    }

    /// A number, distinguishing signed 64-bit integers from all others.
    public enum Number: Hashable, Sendable {
        case integer(Int64)
        case real(Double)
    }

    private let bytes: [UInt8]
    /// The number of bytes consumed.
    public private(set) var position: Int
    /// The offset of the text after any byte order mark.
    private let start: Int
    private var depth = 0

    /// Nothing is read before it is asked for.
    public init(_ bytes: [UInt8]) {
        (self.bytes, start) = JSONEncoding.decoded(bytes)
        position = start
    }

    /// The bytes consumed since a position, parsed as an unsigned 64-bit integer.
    func unsigned(from start: Int) -> UInt64? { UInt64(String(decoding: bytes[start..<position], as: UTF8.self)) }

    // MARK: Values

    /// Returns the type of the next value without consuming it.
    public mutating func peek() throws(JSONError) -> Kind {
        skipWhitespace()
        guard position < bytes.count else { throw syntax("a value is missing: the text ends here") }
        if position == start, JSONEncoding.isWide(bytes) {
            throw syntax("the text is UTF-16 and is corrupted or longer than \(JSONEncoding.largestUTF16 >> 20) MiB: save it as UTF-8")
        }
        switch bytes[position] {
        case UInt8(ascii: "\""): return .string
        case UInt8(ascii: "["): return .array
        case UInt8(ascii: "{"): return .object
        case UInt8(ascii: "t"), UInt8(ascii: "f"): return .boolean
        case UInt8(ascii: "n"): return .null
        case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"): return .number
        default: throw syntax("a value is missing")
        }
    }

    // Each of these consumes one value. If the next value has another type, it throws a `shape` error and consumes nothing.

    public mutating func readNull() throws(JSONError) { try readWord("null", as: .null) }

    public mutating func readBoolean() throws(JSONError) -> Bool {
        try expect(.boolean)
        let isTrue = bytes[position] == UInt8(ascii: "t")
        try readWord(isTrue ? "true" : "false", as: .boolean)
        return isTrue
    }

    /// A number of JSON of any length; one beyond the range of a double is a syntax error.
    public mutating func readNumber() throws(JSONError) -> Number {
        try expect(.number)
        return try scanNumber()
    }

    /// A string as UTF-8, escapes resolved.
    public mutating func readText() throws(JSONError) -> [UInt8] {
        try expect(.string)
        return try scanString()
    }

    public mutating func readString() throws(JSONError) -> String { String(decoding: try readText(), as: UTF8.self) }

    /// The next value as it was written, whatever it is.
    public mutating func readRaw() throws(JSONError) -> [UInt8] {
        _ = try peek()
        let start = position
        try skipValue()
        return Array(bytes[start..<position])
    }

    /// Why the input is not valid JSON, or nil if it is.
    public static func syntaxError(in text: [UInt8]) -> JSONError? {
        do throws(JSONError) {
            var reader = JSONReader(text)
            try reader.skipValue()
            try reader.finish()
            return nil
        } catch {
            return error
        }
    }

    /// Hands the reader to `element` once for each element; it must take exactly one value.
    public mutating func readArray(_ element: (inout JSONReader) throws(JSONError) -> Void) throws(JSONError) {
        try expect(.array)
        try enter()
        if try take(closing: UInt8(ascii: "]")) { return }
        while true {
            try element(&self)
            if try !takeComma(orClosing: UInt8(ascii: "]"), of: "array") { return }
        }
    }

    /// Hands the reader to `member` once for each member, with its key; it must take exactly one value.
    public mutating func readObject(_ member: (inout JSONReader, String) throws(JSONError) -> Void) throws(JSONError) {
        try expect(.object)
        try enter()
        if try take(closing: UInt8(ascii: "}")) { return }
        while true {
            skipWhitespace()
            guard position < bytes.count, bytes[position] == UInt8(ascii: "\"") else { throw syntax("a key is missing: keys are strings") }
            let key = String(decoding: try scanString(), as: UTF8.self)
            skipWhitespace()
            guard position < bytes.count, bytes[position] == UInt8(ascii: ":") else { throw syntax("a colon is missing after a key") }
            position += 1
            try member(&self, key)
            if try !takeComma(orClosing: UInt8(ascii: "}"), of: "object") { return }
        }
    }

    /// Skips a value of any type. It must still be valid JSON.
    public mutating func skipValue() throws(JSONError) {
        switch try peek() {
        case .null: try readNull()
        case .boolean: _ = try readBoolean()
        case .number: _ = try scanNumber()
        case .string: _ = try scanString()
        case .array: try readArray { (reader) throws(JSONError) in try reader.skipValue() }
        case .object: try readObject { (reader, _) throws(JSONError) in try reader.skipValue() }
        }
    }

    /// Requires that only white space remains.
    public mutating func finish() throws(JSONError) {
        skipWhitespace()
        guard position == bytes.count else { throw syntax("unexpected characters after the value") }
    }

    /// The text is JSON so far, but not what is expected here.
    public func shape(_ reason: String) -> JSONError { error(.shape, reason, at: position) }

    // MARK: Scanning

    private func syntax(_ reason: String) -> JSONError { error(.syntax, reason, at: position) }

    private func error(_ kind: JSONError.Kind, _ reason: String, at offset: Int) -> JSONError {
        let before = bytes[..<offset]
        let line = before.reduce(1) { $1 == UInt8(ascii: "\n") ? $0 + 1 : $0 }
        let lineStart = before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? start
        return JSONError(kind, reason, offset: offset, line: line, column: offset - lineStart + 1)
    }

    private mutating func expect(_ kind: Kind) throws(JSONError) {
        let found = try peek()
        guard found == kind else { throw shape("expected \(kind.name), found \(found.name)") }
    }

    private mutating func skipWhitespace() {
        while position < bytes.count {
            switch bytes[position] {
            case 0x20, 0x0A, 0x0D, 0x09: position += 1
            default: return
            }
        }
    }

    private mutating func enter() throws(JSONError) {
        guard depth < Self.depthLimit else { throw syntax("more than \(Self.depthLimit) nested arrays and objects") }
        depth += 1
        position += 1
    }

    private mutating func take(closing: UInt8) throws(JSONError) -> Bool {
        skipWhitespace()
        guard position < bytes.count, bytes[position] == closing else { return false }
        position += 1
        depth -= 1
        return true
    }

    /// True when another element follows.
    private mutating func takeComma(orClosing closing: UInt8, of what: StaticString) throws(JSONError) -> Bool {
        skipWhitespace()
        guard position < bytes.count else { throw syntax("the text ends inside an \(what)") }
        if bytes[position] == UInt8(ascii: ",") {
            position += 1
            return true
        }
        guard bytes[position] == closing else { throw syntax("a comma or the end of the \(what) is missing") }
        position += 1
        depth -= 1
        return false
    }

    private mutating func readWord(_ word: StaticString, as kind: Kind) throws(JSONError) {
        try expect(kind)
        let length = word.utf8CodeUnitCount
        let matches =
            position + length <= bytes.count
            && word.withUTF8Buffer { expected in (0..<length).allSatisfy { bytes[position + $0] == expected[$0] } }
        guard matches else { throw syntax("an unknown word (only null, true and false are valid)") }
        position += length
    }

    private mutating func scanNumber() throws(JSONError) -> Number {
        let start = position
        let isNegative = bytes[position] == UInt8(ascii: "-")
        if isNegative { position += 1 }
        var magnitude: UInt64 = 0
        var overflow = false
        let firstDigit = position
        scanDigits { digit in
            let (product, first) = magnitude.multipliedReportingOverflow(by: 10)
            let (sum, second) = product.addingReportingOverflow(UInt64(digit))
            if first || second { overflow = true }
            magnitude = sum
        }
        guard position > firstDigit else { throw syntax("a digit is missing") }
        guard position - firstDigit == 1 || bytes[firstDigit] != UInt8(ascii: "0") else { throw syntax("a number starts with 0") }
        var isInteger = true
        if position < bytes.count, bytes[position] == UInt8(ascii: ".") {
            isInteger = false
            position += 1
            try scanSomeDigits()
        }
        if position < bytes.count, bytes[position] | 0x20 == UInt8(ascii: "e") {
            isInteger = false
            position += 1
            if position < bytes.count, bytes[position] == UInt8(ascii: "+") || bytes[position] == UInt8(ascii: "-") { position += 1 }
            try scanSomeDigits()
        }
        // "-0" is not an integer, because only a float can keep its sign.
        if isInteger, !overflow, !(isNegative && magnitude == 0) {
            if !isNegative, magnitude <= UInt64(Int64.max) { return .integer(Int64(magnitude)) }
            if isNegative, magnitude <= UInt64(Int64.max) + 1 { return .integer(Int64(truncatingIfNeeded: 0 &- magnitude)) }
        }
        guard let value = Double(String(decoding: bytes[start..<position], as: UTF8.self)), value.isFinite else {
            throw error(.syntax, "a number out of range", at: start)
        }
        return .real(value)
    }

    private mutating func scanDigits(_ body: (UInt8) -> Void) {
        while position < bytes.count, case UInt8(ascii: "0")...UInt8(ascii: "9") = bytes[position] {
            body(bytes[position] - UInt8(ascii: "0"))
            position += 1
        }
    }

    private mutating func scanSomeDigits() throws(JSONError) {
        let start = position
        scanDigits { _ in }
        guard position > start else { throw syntax("a digit is missing") }
    }

    private mutating func scanString() throws(JSONError) -> [UInt8] {
        let opening = position
        position += 1
        var result: [UInt8] = []
        var isASCII = true
        while true {
            let start = position
            while position < bytes.count {
                let byte = bytes[position]
                if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") || byte < 0x20 { break }
                if byte >= 0x80 { isASCII = false }
                position += 1
            }
            result.append(contentsOf: bytes[start..<position])
            guard position < bytes.count else { throw error(.syntax, "a string that is not closed", at: opening) }
            switch bytes[position] {
            case UInt8(ascii: "\""):
                position += 1
                guard isASCII || String(validating: result, as: UTF8.self) != nil else {
                    throw error(.syntax, "a string that is not UTF-8", at: opening)
                }
                return result
            case UInt8(ascii: "\\"):
                position += 1
                try scanEscape(into: &result)
            default:
                throw syntax("a control character inside a string")
            }
        }
    }

    private mutating func scanEscape(into result: inout [UInt8]) throws(JSONError) {
        guard position < bytes.count else { throw syntax("the text ends inside a string") }
        let character = bytes[position]
        position += 1
        switch character {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): result.append(character)
        case UInt8(ascii: "b"): result.append(0x08)
        case UInt8(ascii: "f"): result.append(0x0C)
        case UInt8(ascii: "n"): result.append(0x0A)
        case UInt8(ascii: "r"): result.append(0x0D)
        case UInt8(ascii: "t"): result.append(0x09)
        case UInt8(ascii: "u"): result.append(contentsOf: String(Character(try scanUnicodeEscape())).utf8)
        default:
            position -= 1
            throw syntax("an unknown escape inside a string")
        }
    }

    private mutating func scanUnicodeEscape() throws(JSONError) -> Unicode.Scalar {
        let first = try scanCodeUnit()
        if let scalar = Unicode.Scalar(first) { return scalar }
        guard UTF16.isLeadSurrogate(UInt16(first)), position + 1 < bytes.count, bytes[position] == UInt8(ascii: "\\"),
            bytes[position + 1] == UInt8(ascii: "u")
        else { throw syntax("half of a surrogate pair inside a string") }
        position += 2
        let second = try scanCodeUnit()
        guard UTF16.isTrailSurrogate(UInt16(second)) else { throw syntax("half of a surrogate pair inside a string") }
        let value = 0x1_0000 + ((first - 0xD800) << 10 | (second - 0xDC00))
        guard let scalar = Unicode.Scalar(value) else { throw syntax("half of a surrogate pair inside a string") }
        return scalar
    }

    private mutating func scanCodeUnit() throws(JSONError) -> UInt32 {
        guard position + 4 <= bytes.count else { throw syntax("the text ends inside a string") }
        var value: UInt32 = 0
        for _ in 0..<4 {
            guard let digit = hexadecimalValue(bytes[position]) else { throw syntax("\\u needs four hexadecimal digits") }
            value = value << 4 | UInt32(digit)
            position += 1
        }
        return value
    }
}
