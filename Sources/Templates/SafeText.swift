import PatinaCore
import PatinaRhai

/// Escaping and validation functions for templates. They prevent row data from injecting syntax into the generated file.
enum SafeText {
    /// Replaces some scalars of a string. It must not work by `Character`: a quote followed by a combining mark is a single character that
    /// does not equal a quote, but a parser of the file still sees the quote.
    static func escaped(_ text: String, _ word: (Unicode.Scalar) -> String?) -> String {
        var result = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            if let word = word(scalar) { result += word.unicodeScalars } else { result.append(scalar) }
        }
        return String(result)
    }

    /// For HTML, in quoted attributes too.
    static func html(_ text: String) -> String {
        escaped(text) { scalar in
            switch scalar {
            case "&": "&amp;"
            case "<": "&lt;"
            case ">": "&gt;"
            case "\"": "&#34;"
            case "'": "&#39;"
            case "`": "&#96;"
            default: nil
            }
        }
    }

    /// Escapes double quotes and backslashes with a backslash.
    static func betweenQuotes(_ text: String) -> String {
        "\"" + escaped(text) { "\"\\".unicodeScalars.contains($0) ? "\\\($0)" : nil } + "\""
    }

    /// For a part of a URL: a name in the path, or a value in the query.
    static func url(_ text: String) -> String {
        let digits = Array("0123456789ABCDEF".utf8)
        let bytes = text.utf8.flatMap { byte -> [UInt8] in
            isLetter(byte) || "-._~".utf8.contains(byte) ? [byte] : [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// A double-quoted string that nginx, HAProxy, TOML, YAML, JSON and shells all read the same way.
    static func quoted(_ text: String) throws(ScriptHostError) -> String {
        for scalar in text.unicodeScalars
        where "$`\u{2028}\u{2029}".unicodeScalars.contains(scalar) || scalar.properties.generalCategory == .control {
            throw ScriptHostError(
                "quoted: \(text.debugDescription) contains a character that is special even inside quotes: \(scalar.debugDescription)")
        }
        return betweenQuotes(text)
    }

    /// True if a string is a single token in any context, such as an address, host, path, number or name.
    static func isWord(_ text: String) -> Bool {
        !text.isEmpty && !text.hasPrefix("-") && text.utf8.allSatisfy { isLetter($0) || "._-:/[]@+,=".utf8.contains($0) }
    }

    /// True if a string is an IP address with a port, which every proxy accepts as a server without a DNS lookup.
    static func isAddress(_ text: String) -> Bool { Address(text).map { $0.port > 0 } ?? false }

    private static func isLetter(_ byte: UInt8) -> Bool { byte &- 0x30 < 10 || (byte | 0x20) &- 0x61 < 26 }

    /// The names of these functions in templates. Each takes one value.
    static let names = ["html", "urlquery", "csv", "quoted", "word", "is_word", "is_address"]

    /// Calls one of these functions.
    static func call(_ name: String, _ value: ScriptValue, _ budget: ScriptBudget) throws(ScriptHostError) -> ScriptValue? {
        let text = value.text
        // An escape has at most five bytes, and a text that grows is in memory twice.
        let longest = text.utf8.reduce(0) { $0 + (isLetter($1) ? 1 : 5) }
        guard budget.allows(bytes: 2 * longest) else { throw ScriptHostError(TemplateError.overBudget.description) }
        switch name {
        case "html": return .string(html(text))
        case "urlquery": return .string(url(text))
        case "csv": return .string(CSV(isForSpreadsheets: true).cell(TemplateFunctions.value(value)))
        case "quoted": return .string(try quoted(text))
        case "is_word": return .bool(isWord(text))
        case "is_address": return .bool(isAddress(text))
        case "word":
            guard isWord(text) else { throw ScriptHostError("word: \(text.debugDescription) is not one plain word") }
            return .string(text)
        default: return nil
        }
    }
}
