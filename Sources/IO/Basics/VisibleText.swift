/// Escapes control characters in untrusted text before it is printed or logged, so that the text can neither control a terminal nor forge a
/// line of output.
public enum VisibleText {
    /// The escape syntax.
    public enum Form: Sendable {
        /// `\u{1b}`
        case plain
        /// `\u001b`, which leaves the meaning of a JSON string unchanged.
        case json
    }

    /// - Parameter keepsLines: leaves line feeds, CR LF and tabs unescaped, for multi-line text.
    public static func escaped(_ text: String, as form: Form = .plain, keepsLines: Bool = false) -> String {
        guard text.utf8.contains(where: mayBegin) else { return text }
        var result = ""
        var scalars = text.unicodeScalars[...]
        while let scalar = scalars.popFirst() {
            let isKept = keepsLines && (scalar == "\n" || scalar == "\t" || (scalar == "\r" && scalars.first == "\n"))
            guard isControl(scalar), !isKept else {
                result.unicodeScalars.append(scalar)
                continue
            }
            let digits = String(scalar.value, radix: 16)
            switch form {
            case .plain: result += "\\u{\(digits)}"
            case .json: result += "\\u" + String(repeating: "0", count: 4 - digits.utf8.count) + digits
            }
        }
        return result
    }

    /// A fast filter: true for the first UTF-8 byte of every character that is escaped, and of some others.
    private static func mayBegin(_ byte: UInt8) -> Bool { byte < 0x20 || byte == 0x7F || byte == 0xC2 || byte == 0xE2 }

    /// Control characters, line and paragraph separators, and bidirectional overrides, which would reorder the rest of the line.
    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0...0x1F, 0x7F...0x9F, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }
}
