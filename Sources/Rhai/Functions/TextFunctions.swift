/// The built-in script functions for strings and characters.
extension NativeFunctions {
    static let texts: [NativeFunction] = [
        NativeFunction("len", .string, isProperty: true) { text, _, _ in .int(Int64(text.string.unicodeScalars.count)) },
        NativeFunction("bytes", .string, isProperty: true) { text, _, _ in .int(Int64(text.string.utf8.count)) },
        NativeFunction("is_empty", .string, isProperty: true) { text, _, _ in .bool(text.string.isEmpty) },
        NativeFunction("contains", .string, [.text]) { text, others, _ in .bool(text.string.holds(others[0].text)) },
        NativeFunction("starts_with", .string, [.text]) { text, others, _ in .bool(text.string.utf8.starts(with: others[0].text.utf8)) },
        NativeFunction("ends_with", .string, [.text]) { text, others, _ in
            .bool(text.string.utf8.reversed().starts(with: others[0].text.utf8.reversed()))
        },
        NativeFunction("to_upper", .string) { text, _, _ in .string(text.string.uppercased()) },
        NativeFunction("to_lower", .string) { text, _, _ in .string(text.string.lowercased()) },
        NativeFunction("to_upper", .character) { value, _, _ in .character(changed(value) { $0.uppercaseMapping }) },
        NativeFunction("to_lower", .character) { value, _, _ in .character(changed(value) { $0.lowercaseMapping }) },
        NativeFunction("make_upper", .text, changes: true) { value, _, _ in
            if case .character = value {
                value = .character(changed(value) { $0.uppercaseMapping })
            } else {
                value = .string(value.string.uppercased())
            }
            return .unit
        },
        NativeFunction("make_lower", .text, changes: true) { value, _, _ in
            if case .character = value {
                value = .character(changed(value) { $0.lowercaseMapping })
            } else {
                value = .string(value.string.lowercased())
            }
            return .unit
        },
        NativeFunction("max", .string, [.string]) { text, others, _ in text.string.precedes(others[0].string) ? others[0] : text },
        NativeFunction("min", .string, [.string]) { text, others, _ in others[0].string.precedes(text.string) ? others[0] : text },
        NativeFunction("max", .character, [.character]) { value, others, _ in value.text.precedes(others[0].text) ? others[0] : value },
        NativeFunction("min", .character, [.character]) { value, others, _ in others[0].text.precedes(value.text) ? others[0] : value },
        NativeFunction("to_chars", .string) { text, _, call in
            try call.run.reserve(items: text.string.unicodeScalars.count, call.position)
            return .array(text.string.unicodeScalars.map { .character($0) })
        },
        NativeFunction("to_blob", .string) { text, _, _ in .blob(Array(text.string.utf8)) },
        NativeFunction("append", .string, [.any], changes: true) { text, others, _ in
            let addition = if case .blob(let bytes, _) = others[0] { String(decoding: bytes, as: UTF8.self) } else { others[0].text }
            _ = text.changeText { (text: inout String) in text += addition }
            return .unit
        },
        NativeFunction("clear", .string, changes: true) { text, _, _ in
            text = .string("")
            return .unit
        },
        NativeFunction("trim", .string, changes: true) { text, _, _ in
            text = .string(text.string.trimmed())
            return .unit
        },
        NativeFunction("pop", .string, changes: true) { text, _, _ in
            guard let last = text.string.unicodeScalars.last else { return .unit }
            text = .string(String(text.string.unicodeScalars.dropLast()))
            return .character(last)
        },
        NativeFunction("pop", .string, [.int], changes: true) { text, others, _ in
            let characters = Array(text.string.unicodeScalars)
            let count = others[0].integer <= 0 ? 0 : Int(min(others[0].integer, Int64(characters.count)))
            text = .string(String(String.UnicodeScalarView(characters.dropLast(count))))
            return .string(String(String.UnicodeScalarView(characters.suffix(count))))
        },
        NativeFunction("remove", .string, [.text], changes: true) { text, others, _ in
            text = .string(text.string.replacing(others[0].text, with: ""))
            return .unit
        },
        NativeFunction("replace", .string, [.text, .text], changes: true) { text, others, call in
            text = .string(text.string.replacing(others[0].text, with: others[1].text, call.run.budget))
            return .unit
        },
        NativeFunction("truncate", .string, [.int], changes: true) { text, others, _ in
            text = .string(text.string.part(start: 0, length: others[0].integer))
            return .unit
        },
        NativeFunction("pad", .string, [.int, .text], changes: true) { text, others, call in
            let padding = Array(others[1].text.unicodeScalars)
            let missing = max(0, others[0].integer) - Int64(text.string.unicodeScalars.count)
            guard missing > 0, !padding.isEmpty else { return .unit }
            try call.run.check(text: Int(others[0].integer), call.position)
            try call.run.reserve(Int(missing), times: (others[1].text.utf8.count + padding.count - 1) / padding.count, call.position)
            try call.run.step(call.position, Int(clamping: missing / 64))
            _ = text.changeText { (text: inout String) in
                for index in 0..<Int(missing) { text.unicodeScalars.append(padding[index % padding.count]) }
            }
            return .unit
        },
    ]

    /// The other case of a character, if that is one character.
    private static func changed(_ value: ScriptValue, _ mapping: (Unicode.Scalar.Properties) -> String) -> Unicode.Scalar {
        guard case .character(let character) = value else { return " " }
        let mapped = mapping(character.properties).unicodeScalars
        return mapped.count == 1 ? mapped.first! : character
    }

    static let textParts: [NativeFunction] = [
        NativeFunction("get", .string, [.int]) { text, others, _ in
            let characters = Array(text.string.unicodeScalars)
            return offset(others[0].integer, in: characters.count).map { .character(characters[$0]) } ?? .unit
        },
        NativeFunction("set", .string, [.int, .character], changes: true) { text, others, _ in
            var characters = Array(text.string.unicodeScalars)
            guard let place = offset(others[0].integer, in: characters.count), case .character(let new) = others[1] else { return .unit }
            characters[place] = new
            text = .string(String(String.UnicodeScalarView(characters)))
            return .unit
        },
        NativeFunction("sub_string", .string, [[.int, .range]]) { text, others, _ in
            .string(text.string.part(start: others[0].slice.start, length: others[0].slice.length))
        },
        NativeFunction("sub_string", .string, [.int, .int]) { text, others, _ in
            .string(text.string.part(start: others[0].integer, length: others[1].integer))
        },
        NativeFunction("crop", .string, [[.int, .range]], changes: true) { text, others, _ in
            text = .string(text.string.part(start: others[0].slice.start, length: others[0].slice.length))
            return .unit
        },
        NativeFunction("crop", .string, [.int, .int], changes: true) { text, others, _ in
            text = .string(text.string.part(start: others[0].integer, length: others[1].integer))
            return .unit
        },
        NativeFunction("index_of", .string, [.text]) { text, others, _ in .int(index(of: others[0].text, in: text.string, from: 0)) },
        NativeFunction("index_of", .string, [.text, .int]) { text, others, _ in
            .int(index(of: others[0].text, in: text.string, from: others[1].integer))
        },
        NativeFunction("split", .string) { text, _, call in
            if text.string.isEmpty { return .array([text]) }
            let words = text.string.unicodeScalars.split(maxSplits: call.run.itemCapacity + 1) { $0.properties.isWhitespace }
            try call.run.reserve(items: words.count, call.position)
            return .array(words.map { .string(String($0)) })
        },
        NativeFunction("split", .string, [.int]) { text, others, _ in
            let characters = Array(text.string.unicodeScalars)
            let index = others[0].integer
            let cut =
                index > 0
                ? Int(min(index, Int64(characters.count)))
                : index.magnitude > UInt64(characters.count) ? 0 : characters.count - Int(index.magnitude)
            return .array([characters[..<cut], characters[cut...]].map { .string(String(String.UnicodeScalarView($0))) })
        },
        NativeFunction("split", .string, [.text]) { text, others, call in .array(try pieces(text.string, others[0].text, .max, call)) },
        NativeFunction("split", .string, [.text, .int]) { text, others, call in
            .array(try pieces(text.string, others[0].text, others[1].integer, call))
        },
        NativeFunction("split_rev", .string, [.text]) { text, others, call in
            .array(try pieces(text.string, others[0].text, .max, call).reversed())
        },
        NativeFunction("split_rev", .string, [.text, .int]) { text, others, call in
            var count = 0
            text.string.findOccurrences(of: others[0].text) { _ in
                count += 1
                return true
            }
            let wanted = min(count, Int(max(1, others[1].integer) - 1))
            try call.run.reserve(items: wanted + 1, call.position)
            let places = text.string.occurrences(of: others[0].text, skipping: count - wanted)
            return .array(text.string.pieces(between: places).reversed().map { .string($0) })
        },
        NativeFunction("chars", .string, isProperty: true) { text, _, _ in .sequence(.characters(text.string), text.memoryCharge) },
        NativeFunction("chars", .string, [[.int, .range]]) { text, others, _ in
            .sequence(.characters(text.string.part(start: others[0].slice.start, length: others[0].slice.length)))
        },
        NativeFunction("chars", .string, [.int, .int]) { text, others, _ in
            .sequence(.characters(text.string.part(start: others[0].integer, length: others[1].integer)))
        },
    ]

    private static func pieces(_ text: String, _ separator: String, _ most: Int64, _ call: NativeCall) throws(Unwind) -> [ScriptValue] {
        let places = text.isEmpty ? [] : text.occurrences(of: separator, limit: min(Int(max(1, most) - 1), call.run.itemCapacity))
        try call.run.reserve(items: places.count + 1, call.position)
        return text.pieces(between: places).map { .string($0) }
    }

    private static func index(of pattern: String, in text: String, from start: Int64) -> Int64 {
        let count = text.unicodeScalars.count
        guard count > 0, start < count else { return -1 }
        let first = start >= 0 ? Int(start) : max(0, count - Int(clamping: start.magnitude))
        let offset = text.unicodeScalars.prefix(first).reduce(0) { $0 + String(Character($1)).utf8.count }
        return text.occurrences(of: pattern, limit: 1, from: offset).first.map { text.characters(before: $0.lowerBound) } ?? -1
    }
}
