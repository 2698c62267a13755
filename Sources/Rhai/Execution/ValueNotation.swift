/// Formats script values unambiguously, for tests and tools.
extension ScriptValue {
    /// One notation for all values, for tests and tools: texts and characters in quotes, numbers so that they read back.
    public var notation: String {
        switch self {
        case .character(let character):
            var text = ""
            String(Character(character)).writeQuoted(to: &text)
            let inner = text.dropFirst().dropLast()
            return inner == "\\\"" ? "'\"'" : inner == "'" ? "'\\''" : "'\(inner)'"
        case .array(let items, _): return "[\(items.map(\.notation).joined(separator: ", "))]"
        case .map(let map, _):
            let items = map.items.map { item in
                var key = ""
                item.key.writeQuoted(to: &key)
                return "\(key): \(item.value.notation)"
            }
            return "#{\(items.joined(separator: ", "))}"
        case .range(let range): return "\(range.start)..\(range.isClosed ? "=" : "")\(range.end)"
        case .shared(let shared): return shared.value.notation
        default: return debugText
        }
    }
}
