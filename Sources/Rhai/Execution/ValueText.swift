/// Converts script values to text and JSON.
extension ScriptValue {
    /// What `to_string`, `print`, `${}` and `+` with a text give.
    public var text: String {
        switch self {
        case .unit: return ""
        case .bool(let value): return value ? "true" : "false"
        case .int(let value): return String(value)
        case .float(let value): return FloatText(value).display
        case .character(let value): return String(Character(value))
        case .string(let value, _): return value
        case .byte(let value): return String(value)
        case .range(let range):
            return range.end == .max
                ? "\(range.start)..\(range.isClosed ? "=" : "")" : "\(range.start)..\(range.isClosed ? "=" : "")\(range.end)"
        case .function(let pointer): return "Fn(\(pointer.name))"
        case .timestamp: return "<timestamp>"
        case .sequence: return "iterator"
        case .object(let object, _): return object.text
        case .shared(let shared): return shared.value.text
        case .array, .map, .blob: return debugText
        }
    }

    /// The result of `to_debug` and `debug`, which is also used inside arrays and maps. Strings are quoted.
    public var debugText: String {
        var text = ""
        writeDebug(to: &text)
        return text
    }

    /// The same with characters in quotes.
    var writtenText: String {
        var text = ""
        writeDebug(to: &text, quotesCharacters: true)
        return text
    }

    /// Copies share their storage, so the text of a small value can be of any length.
    private func mayWrite(to text: String) -> Bool { memoryCharge?.budget.allows(text: text.utf8.count) ?? true }

    private func writeDebug(to text: inout String, quotesCharacters: Bool = false) {
        switch self {
        case .unit: text += "()"
        case .float(let value): text += FloatText(value).debug
        case .string(let value, _): value.writeQuoted(to: &text, memoryCharge?.budget)
        case .array(let items, _):
            text += "["
            for (index, item) in items.enumerated() {
                guard mayWrite(to: text) else { return }
                if index > 0 { text += ", " }
                item.writeDebug(to: &text, quotesCharacters: quotesCharacters)
            }
            text += "]"
        case .map(let map, _):
            text += "#{"
            for (index, item) in map.items.enumerated() {
                guard mayWrite(to: text) else { return }
                if index > 0 { text += ", " }
                item.key.writeQuoted(to: &text, memoryCharge?.budget)
                text += ": "
                item.value.writeDebug(to: &text, quotesCharacters: quotesCharacters)
            }
            text += "}"
        case .blob(let bytes, _):
            text += "["
            for (index, byte) in bytes.enumerated() {
                if index > 0, index % 8 == 0 { text += " " }
                if byte < 16 { text += "0" }
                text += String(byte, radix: 16)
            }
            text += "]"
        case .character(let character) where quotesCharacters: text += "'\(Character(character))'"
        case .object(let object, _): text += object.debugText
        case .shared(let shared): shared.value.writeDebug(to: &text, quotesCharacters: quotesCharacters)
        default: text += self.text
        }
    }

    /// Writes the value as JSON. Characters, ranges and infinities, which JSON lacks, use script syntax.
    func writeJSON(to text: inout String) {
        switch self {
        case .unit: text += "null"
        case .function(let pointer): pointer.name.writeQuoted(to: &text)
        case .array(let items, _):
            text += "["
            for (index, item) in items.enumerated() {
                guard mayWrite(to: text) else { return }
                if index > 0 { text += "," }
                item.writeJSON(to: &text)
            }
            text += "]"
        case .blob(let bytes, _): text += "[" + bytes.map { String($0) }.joined(separator: ",") + "]"
        case .map(let map, _):
            text += "{"
            for (index, item) in map.items.enumerated() {
                guard mayWrite(to: text) else { return }
                if index > 0 { text += "," }
                item.key.writeQuoted(to: &text, memoryCharge?.budget)
                text += ":"
                item.value.writeJSON(to: &text)
            }
            text += "}"
        case .character(let character): text += "'\(Character(character))'"
        case .shared(let shared): shared.value.writeJSON(to: &text)
        default: writeDebug(to: &text)
        }
    }
}

extension String {
    /// Writes the string in double quotes, escaping invisible characters.
    func writeQuoted(to text: inout String, _ budget: ScriptBudget? = nil) {
        text += "\""
        for scalar in unicodeScalars {
            guard budget?.allows(text: text.utf8.count) ?? true else { return }
            switch scalar {
            case "\"": text += "\\\""
            case "\\": text += "\\\\"
            case "\n": text += "\\n"
            case "\r": text += "\\r"
            case "\t": text += "\\t"
            case "\0": text += "\\0"
            default:
                if scalar.value < 0x20 || scalar.value == 0x7f || (scalar.value > 0x7f && !scalar.isVisible) {
                    text += "\\u{\(String(scalar.value, radix: 16))}"
                } else {
                    text.unicodeScalars.append(scalar)
                }
            }
        }
        text += "\""
    }
}

extension Unicode.Scalar {
    fileprivate var isVisible: Bool {
        if properties.isGraphemeExtend { return false }
        switch properties.generalCategory {
        case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator, .paragraphSeparator, .spaceSeparator: return false
        default: return true
        }
    }
}
