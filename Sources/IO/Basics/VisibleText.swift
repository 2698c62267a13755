/// Text of strangers on its way to people. A terminal obeys control characters, and a reader believes what stands on a line of its own:
/// here they are shown, not sent.
public enum VisibleText {
    /// How a character is written in place of itself.
    public enum Form: Sendable {
        /// `\u{1b}`
        case plain
        /// `\u001b`, which within JSON is the same text as before.
        case json
    }

    /// - Parameter keepsLines: line feeds, CR LF and tabs stay, for text that may have several lines.
    public static func shown(_ text: String, as form: Form = .plain, keepsLines: Bool = false) -> String {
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

    /// The first bytes of all characters that are meant, and of some others.
    private static func mayBegin(_ byte: UInt8) -> Bool { byte < 0x20 || byte == 0x7F || byte == 0xC2 || byte == 0xE2 }

    /// Control characters, what ends a line, and what turns the direction of the text behind it: the rest of the line would read otherwise.
    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0...0x1F, 0x7F...0x9F, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }
}
