/// Decodes text files as editors save them: UTF-8 or UTF-16 in either byte order, with or without a byte order mark, and with any line
/// endings.
public enum SavedText {
    /// Why a file is not valid text. `line` and `column` count from 1, and the column is in characters.
    public struct DecodingError: Error, Hashable, Sendable, CustomStringConvertible {
        public let line: Int
        public let column: Int
        /// What is wrong, and what to do about it.
        public let reason: String

        public var description: String { "line \(line), column \(column): \(reason)" }
    }

    /// Decodes the bytes, normalises line endings to line feeds, and removes byte order marks.
    ///
    /// - Parameter keepsLineEnds: leaves line endings unchanged.
    public static func decode(_ bytes: [UInt8], keepsLineEnds: Bool = false) throws(DecodingError) -> String {
        let text = try decoded(bytes)
        return keepsLineEnds ? String(text.unicodeScalars.drop { $0 == "\u{FEFF}" }) : cleaned(text)
    }

    private static func decoded(_ bytes: [UInt8]) throws(DecodingError) -> String {
        if bytes.starts(with: [0xFF, 0xFE, 0, 0]) || bytes.starts(with: [0, 0, 0xFE, 0xFF]) {
            throw DecodingError(line: 1, column: 1, reason: "the file is UTF-32; save it as UTF-8")
        }
        if bytes.starts(with: [0xFF, 0xFE]) { return try decode16(bytes[2...], littleEndian: true) }
        if bytes.starts(with: [0xFE, 0xFF]) { return try decode16(bytes[2...], littleEndian: false) }
        // A NUL in one of the first two bytes indicates UTF-16.
        if bytes.count >= 2, bytes.count % 2 == 0, (bytes[0] == 0) != (bytes[1] == 0) {
            return try decode16(bytes[...], littleEndian: bytes[1] == 0)
        }
        guard let text = String(validating: bytes, as: UTF8.self) else { throw invalid(bytes) }
        if let place = bytes.firstIndex(of: 0) { throw decodingError("unexpected NUL byte: this is not a text file", at: place, in: bytes) }
        return text
    }

    // MARK: UTF-16

    private static func decode16(_ bytes: ArraySlice<UInt8>, littleEndian: Bool) throws(DecodingError) -> String {
        let units = stride(from: bytes.startIndex, to: bytes.endIndex - 1, by: 2).map { place in
            let (first, second) = (UInt16(bytes[place]), UInt16(bytes[place + 1]))
            return littleEndian ? second << 8 | first : first << 8 | second
        }
        if bytes.count % 2 == 0, !units.contains(0), let text = String(validating: units, as: UTF16.self) { return text }
        // Find the first invalid code unit. The text before it gives its position.
        var decoder = UTF16()
        var iterator = units.makeIterator()
        var before = ""
        while case .scalarValue(let scalar) = decoder.decode(&iterator), scalar.value != 0 { before.unicodeScalars.append(scalar) }
        let text = Array(before.utf8)
        throw decodingError("the file is UTF-16 and is corrupted here; save it as UTF-8", at: text.count, in: text)
    }

    // MARK: UTF-8

    private static func invalid(_ bytes: [UInt8]) -> DecodingError {
        let place = validPrefix(of: bytes)
        let byte = bytes[place]
        let digits = String(byte, radix: 16, uppercase: true)
        guard let letter = windowsLetter(byte) else {
            return decodingError("the byte 0x\(digits) is not valid UTF-8; save the file as UTF-8", at: place, in: bytes)
        }
        return decodingError(
            "the byte 0x\(digits) is not valid UTF-8; the file looks like Windows-1252, where it is '\(letter)': save it as UTF-8",
            at: place,
            in: bytes)
    }

    /// How many bytes from the beginning on are valid.
    private static func validPrefix(of bytes: [UInt8]) -> Int {
        var decoder = UTF8()
        var iterator = bytes.makeIterator()
        var count = 0
        while case .scalarValue(let scalar) = decoder.decode(&iterator) { count += UTF8.width(scalar) }
        return min(count, bytes.count - 1)
    }

    /// The Windows-1252 characters for the bytes 0x80 to 0x9F, with a space for unassigned bytes.
    private static let windowsLetters = Array("€ ‚ƒ„…†‡ˆ‰Š‹Œ Ž  ‘’“”•–—˜™š›œ žŸ")

    private static func windowsLetter(_ byte: UInt8) -> Character? {
        if byte >= 0xA0 { return Character(Unicode.Scalar(byte)) }
        let letter = byte >= 0x80 ? windowsLetters[Int(byte - 0x80)] : " "
        return letter == " " ? nil : letter
    }

    // MARK: Lines

    private static func decodingError(_ reason: String, at place: Int, in bytes: [UInt8]) -> DecodingError {
        var (line, column) = (1, 1)
        for index in 0..<place {
            let isLineEnd = bytes[index] == 0x0A || (bytes[index] == 0x0D && !(index + 1 < bytes.count && bytes[index + 1] == 0x0A))
            if isLineEnd {
                (line, column) = (line + 1, 1)
            } else if bytes[index] & 0xC0 != 0x80 {
                column += 1
            }
        }
        return DecodingError(line: line, column: column, reason: reason)
    }

    /// Normalises line endings and removes all byte order marks. One in the middle of a text comes from concatenating files.
    private static func cleaned(_ text: String) -> String {
        let hasMark = text.utf8.contains(0xEF) && text.unicodeScalars.contains("\u{FEFF}")
        guard hasMark || text.utf8.contains(0x0D) else { return text }
        var result = String.UnicodeScalarView()
        var last: Unicode.Scalar = "\n"
        for scalar in text.unicodeScalars {
            defer { last = scalar }
            if scalar == "\n", last == "\r" { continue }
            if scalar == "\u{FEFF}", last == "\n" || last == "\r" { continue }
            result.append(scalar == "\r" ? "\n" : scalar)
        }
        return String(result)
    }
}
