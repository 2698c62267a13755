/// The byte of an ASCII character.
func ascii(_ character: Unicode.Scalar) -> UInt8 { UInt8(ascii: character) }

/// A number in decimal, with leading zeros up to `width` digits.
func zeroPadded(_ number: some BinaryInteger, _ width: Int) -> String {
    let digits = String(number.magnitude)
    return (number < 0 ? "-" : "") + String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
}

extension UInt8 {
    var isDigit: Bool { self &- 48 < 10 }
    var isLetter: Bool { (self | 32) &- 97 < 26 }
    var isBlank: Bool { self == 32 || self &- 9 < 5 }
    var isContinuation: Bool { self & 0xC0 == 0x80 }
}

extension Collection<UInt8> {
    var string: String { String(decoding: self, as: UTF8.self) }
    var characterCount: Int { reduce(0) { $1.isContinuation ? $0 : $0 + 1 } }
}

extension [UInt8] {
    var trimmed: [UInt8] {
        guard let start = firstIndex(where: { !$0.isBlank }), let end = lastIndex(where: { !$0.isBlank }) else { return [] }
        return end - start + 1 == count ? self : Array(self[start...end])
    }

    var withoutPadding: [UInt8] { Array(self[..<(lastIndex { $0 != 32 }.map { $0 + 1 } ?? 0)]) }
    var scalars: String.UnicodeScalarView { string.unicodeScalars }

    /// The characters for random access, which take four bytes each.
    func scalarArray() throws -> [Unicode.Scalar] {
        try FunctionMeter.charge(4 * characterCount)
        return [Unicode.Scalar](scalars)
    }

    /// The bytes `times` times in a row.
    func repeated(_ times: Int) -> [UInt8] {
        let total = count * times
        guard total > 0 else { return [] }
        return [UInt8](unsafeUninitializedCapacity: total) { buffer, filled in
            filled = buffer.initialize(fromContentsOf: self)
            while filled < total { filled = buffer[filled...].initialize(fromContentsOf: buffer[..<Swift.min(filled, total - filled)]) }
        }
    }

    init(scalars: some Sequence<Unicode.Scalar>) {
        self = []
        for scalar in scalars { append(contentsOf: scalar.utf8) }
    }

    /// The offset of the byte that is `characters` characters after `start`, or the end.
    func offset(after characters: Int, from start: Int = 0) -> Int {
        var (offset, left) = (start, characters)
        while left > 0, offset < count {
            offset += 1
            while offset < count, self[offset].isContinuation { offset += 1 }
            left -= 1
        }
        return offset
    }

    /// Fails unless the bytes are UTF-8 without NUL, as all of PostgreSQL's texts are.
    func checkEncoding() throws {
        if allSatisfy({ $0 &- 1 < 127 }) || !contains(0) && String(validating: self, as: UTF8.self) != nil { return }
        throw PostgresError("22021", "invalid byte sequence for encoding \"UTF8\"" + (contains(0) ? ": 0x00" : ""))
    }

    mutating func append(bigEndian number: some FixedWidthInteger) { Swift.withUnsafeBytes(of: number.bigEndian) { self += $0 } }

    init(bigEndian number: some FixedWidthInteger) { self = Swift.withUnsafeBytes(of: number.bigEndian) { Array($0) } }
}

extension Int64 {
    /// Division that rounds towards negative infinity. The divisor is positive.
    func floored(by divisor: Int64) -> (quotient: Int64, remainder: Int64) {
        let (quotient, remainder) = quotientAndRemainder(dividingBy: divisor)
        return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
    }
}

/// Reads a text, or a value in the binary format, from left to right.
struct TextCursor {
    let bytes: [UInt8]
    var offset = 0

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    var isAtEnd: Bool { offset >= bytes.count }
    /// The next byte, or 0 at the end.
    var next: UInt8 { peek(0) }
    func peek(_ distance: Int) -> UInt8 { offset + distance < bytes.count ? bytes[offset + distance] : 0 }

    mutating func skip(_ character: Unicode.Scalar) -> Bool {
        guard next == ascii(character) else { return false }
        offset += 1
        return true
    }

    mutating func skip(word: String) -> Bool {
        guard bytes[offset...].starts(with: word.utf8) else { return false }
        offset += word.utf8.count
        return true
    }

    mutating func skipBlanks() { while next.isBlank { offset += 1 } }

    mutating func take(atMost limit: Int = .max, while matches: (UInt8) -> Bool) -> ArraySlice<UInt8> {
        let start = offset
        while offset < bytes.count, offset - start < limit, matches(bytes[offset]) { offset += 1 }
        return bytes[start..<offset]
    }

    /// Reads an optional sign, and returns 1 or -1.
    mutating func sign() -> Int64 {
        if skip("-") { return -1 }
        _ = skip("+")
        return 1
    }

    /// Reads at most `digits` digits (18 or fewer), or returns nil if there is none.
    mutating func number(digits: Int = 10) -> Int64? {
        let found = take(atMost: digits, while: \.isDigit)
        return found.isEmpty ? nil : found.reduce(0) { $0 * 10 + Int64($1 - 48) }
    }

    /// Reads a decimal point and its digits, if they are there.
    mutating func fraction() -> Double { skip(".") ? Double("0." + take(while: \.isDigit).string + "0") ?? 0 : 0 }

    mutating func take(_ count: Int) throws -> [UInt8] {
        guard count >= 0, count <= bytes.count - offset else { throw PostgresError("08P01", "insufficient data left in message") }
        offset += count
        return Array(bytes[offset - count..<offset])
    }

    mutating func bigEndian<Number: FixedWidthInteger>(_ type: Number.Type) throws -> Number {
        let size = Number.bitWidth / 8
        guard size <= bytes.count - offset else { throw PostgresError("08P01", "insufficient data left in message") }
        defer { offset += size }
        return Number(bigEndian: bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Number.self) })
    }
}
