/// Converts JSON input to plain UTF-8. RFC 8259 requires UTF-8 without a byte order mark, but some editors add one or write UTF-16.
enum JSONEncoding {
    /// The maximum size of UTF-16 input. Conversion needs several times as much memory, and larger bodies come from programs, which can
    /// send UTF-8.
    static let largestUTF16 = 4 << 20

    /// - Returns: the text as UTF-8, and the length of its byte order mark. Invalid input is returned unchanged.
    static func decoded(_ bytes: [UInt8]) -> (bytes: [UInt8], mark: Int) {
        if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { return (bytes, 3) }
        guard isWide(bytes), bytes.count % 2 == 0, bytes.count <= largestUTF16 else { return (bytes, 0) }
        let hasMark = bytes[0] >= 0xFE
        let isLittleEndian = hasMark ? bytes[0] == 0xFF : bytes[1] == 0
        let units = ((hasMark ? 1 : 0)..<(bytes.count / 2)).lazy.map { place in
            let (first, second) = (UInt16(bytes[2 * place]), UInt16(bytes[2 * place + 1]))
            return isLittleEndian ? second << 8 | first : first << 8 | second
        }
        guard let text = String(validating: units, as: UTF16.self) else { return (bytes, 0) }
        return (Array(text.utf8), 0)
    }

    /// True if the input starts with a UTF-16 byte order mark or has a zero in its first two bytes, which UTF-8 JSON never does.
    static func isWide(_ bytes: [UInt8]) -> Bool {
        guard bytes.count >= 2 else { return false }
        return (bytes[0] == 0) != (bytes[1] == 0) || (bytes[0] == 0xFF && bytes[1] == 0xFE) || (bytes[0] == 0xFE && bytes[1] == 0xFF)
    }
}
