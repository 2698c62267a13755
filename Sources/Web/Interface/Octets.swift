/// The character classes of RFC 9110 and RFC 9112.
enum Octets {
    static let cr: UInt8 = 0x0D
    static let lf: UInt8 = 0x0A

    /// Bit masks of the characters allowed in a token (a method or header name), for codes below 64 and from 64 up.
    private static let tokens: (low: UInt64, high: UInt64) = (0x03FF_6CFA_0000_0000, 0x57FF_FFFF_C7FF_FFFE)

    @inline(__always) static func isToken(_ byte: UInt8) -> Bool {
        if byte >= 128 { return false }
        return (byte < 64 ? tokens.low >> byte : tokens.high >> (byte - 64)) & 1 == 1
    }

    /// Whether a header value may contain the byte: the tab, or anything but a control character.
    @inline(__always) static func isValue(_ byte: UInt8) -> Bool { byte >= 0x20 && byte != 0x7F || byte == 0x09 }

    /// Whether a request target may contain the byte: visible ASCII only.
    @inline(__always) static func isTarget(_ byte: UInt8) -> Bool { byte > 0x20 && byte < 0x7F }

    @inline(__always) static func lowercased(_ byte: UInt8) -> UInt8 { byte &- 0x41 < 26 ? byte | 0x20 : byte }

    /// - Parameter name: in lower case.
    static func isEqualIgnoringCase(_ bytes: UnsafeRawBufferPointer, _ name: StaticString) -> Bool {
        guard bytes.count == name.utf8CodeUnitCount else { return false }
        for index in 0..<bytes.count where lowercased(bytes[index]) != name.utf8Start[index] { return false }
        return true
    }

    /// The range without leading and trailing spaces and tabs.
    static func trimmed(_ bytes: UnsafeRawBufferPointer, _ start: Int, _ end: Int) -> Range<Int> {
        var (start, end) = (start, end)
        while start < end, bytes[start] == 0x20 || bytes[start] == 0x09 { start += 1 }
        while start < end, bytes[end - 1] == 0x20 || bytes[end - 1] == 0x09 { end -= 1 }
        return start..<end
    }

    /// The value of a hexadecimal digit; nil for anything else.
    @inline(__always) static func hexadecimal(_ byte: UInt8) -> Int? {
        switch byte {
        case 0x30...0x39: Int(byte) - 0x30
        case 0x41...0x46: Int(byte) - 0x41 + 10
        case 0x61...0x66: Int(byte) - 0x61 + 10
        default: nil
        }
    }
}

extension StaticString {
    /// The string's bytes, which are valid for the life of the process.
    var rawBytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: utf8Start, count: utf8CodeUnitCount) }
}
