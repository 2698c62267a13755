import PatinaSQLite

/// A token of SQL text. The parse tree does not say where a clause ends, so the text of a clause is found through its tokens.
struct SQLToken {
    enum Kind: Equatable {
        /// A keyword, an unquoted name or a number, in lower case.
        case word(String)
        case quotedName(String)
        case string
        case symbol(UInt8)
    }

    var kind: Kind
    /// Byte offsets.
    var range: Range<Int>
    /// The number of open parentheses before the token.
    var depth: Int

    var name: String? {
        switch kind {
        case .word(let name), .quotedName(let name): name
        default: nil
        }
    }

    static func all(in text: String) -> [SQLToken] {
        var reader = Reader(bytes: Array(text.utf8))
        var tokens: [SQLToken] = []
        var depth = 0
        while reader.skipSpace() {
            let start = reader.offset
            let kind = reader.next()
            tokens.append(SQLToken(kind: kind, range: start..<min(reader.offset, reader.bytes.count), depth: depth))
            depth += kind == .symbol(UInt8(ascii: "(")) ? 1 : kind == .symbol(UInt8(ascii: ")")) ? -1 : 0
        }
        return tokens
    }

    private struct Reader {
        let bytes: [UInt8]
        var offset = 0

        private func isAt(_ text: String) -> Bool { offset < bytes.count && bytes[offset...].starts(with: text.utf8) }

        private func isWordByte(at index: Int) -> Bool {
            guard index < bytes.count else { return false }
            return bytes[index] >= 0x80 || bytes[index] == 95 || (97...122).contains(bytes[index] | 0x20)
                || (48...57).contains(bytes[index])
        }

        /// Returns whether a token follows.
        mutating func skipSpace() -> Bool {
            var comments = 0
            while offset < bytes.count {
                if isAt("/*") || (comments > 0 && isAt("*/")) {
                    comments += isAt("/*") ? 1 : -1
                    offset += 2
                } else if comments > 0 || bytes[offset] <= 0x20 {
                    offset += 1
                } else if isAt("--") {
                    while offset < bytes.count, bytes[offset] != 10, bytes[offset] != 13 { offset += 1 }
                } else {
                    return true
                }
            }
            return false
        }

        mutating func next() -> Kind {
            if ["u&'", "U&'", "u&\"", "U&\""].contains(where: isAt) { offset += 2 }
            let start = offset
            if isAt("\"") { return .quotedName(enclosed(hasEscapes: false)) }
            if isAt("'") || isAt("e'") || isAt("E'") {
                offset += isAt("'") ? 0 : 1
                _ = enclosed(hasEscapes: offset > start)
                return .string
            }
            offset += 1
            if isWordByte(at: start) {
                while isWordByte(at: offset) || isAt("$") { offset += 1 }
                return .word(folded(String(decoding: bytes[start..<offset], as: UTF8.self)))
            }
            guard bytes[start] == UInt8(ascii: "$") else { return .symbol(bytes[start]) }
            while isWordByte(at: offset) { offset += 1 }
            guard isAt("$") else { return .symbol(bytes[start]) }
            let delimiter = bytes[start...offset]
            offset += 1
            while offset < bytes.count, !bytes[offset...].starts(with: delimiter) { offset += 1 }
            offset += delimiter.count
            return .string
        }

        private mutating func enclosed(hasEscapes: Bool) -> String {
            let quote = bytes[offset]
            var content: [UInt8] = []
            offset += 1
            while offset < bytes.count {
                let byte = bytes[offset]
                offset += hasEscapes && byte == UInt8(ascii: "\\") ? 2 : 1
                if byte == quote {
                    guard offset < bytes.count, bytes[offset] == quote else { break }
                    offset += 1
                }
                content.append(byte)
            }
            return String(decoding: content, as: UTF8.self)
        }
    }
}
