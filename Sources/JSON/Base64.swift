/// Base64 encoding with the standard alphabet and padding (RFC 4648, section 4).
package enum Base64 {
    private static let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let padding = UInt8(ascii: "=")
    /// The value of each character, or 64 for an invalid one.
    private static let digits = (0...UInt8.max).map { UInt8(letters.firstIndex(of: $0) ?? 64) }

    package static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes.withUnsafeBytes { encoded($0) }, as: UTF8.self) }

    package static func encoded(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
        let letters = letters
        var result = [UInt8](repeating: padding, count: (bytes.count + 2) / 3 * 4)
        for group in 0..<result.count / 4 {
            let count = min(3, bytes.count - 3 * group)
            var bits = 0
            for place in 0..<count { bits |= Int(bytes[3 * group + place]) << (16 - 8 * place) }
            for place in 0...count { result[4 * group + place] = letters[bits >> (18 - 6 * place) & 63] }
        }
        return result
    }

    /// Nil if the text has invalid characters or lacks its padding.
    package static func decoded(_ text: [UInt8]) -> [UInt8]? {
        guard text.count % 4 == 0 else { return nil }
        let (digits, end) = (digits, text.count - text.suffix(2).reversed().prefix { $0 == padding }.count)
        var result = [UInt8](repeating: 0, count: end * 3 / 4)
        var (bits, held, written) = (UInt32(0), 0, 0)
        for place in 0..<end {
            let digit = digits[Int(text[place])]
            guard digit < 64 else { return nil }
            (bits, held) = (bits << 6 | UInt32(digit), held + 6)
            guard held >= 8 else { continue }
            held -= 8
            result[written] = UInt8(truncatingIfNeeded: bits >> UInt32(held))
            written += 1
        }
        return result
    }
}

/// The representation of blobs in JSON.
package enum BlobForm: Hashable, Sendable {
    /// `[1,2,3]`, as with Corrosion.
    case numbers
    /// `{"base64":"AQID"}`
    case base64
}
