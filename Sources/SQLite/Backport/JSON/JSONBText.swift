/// Converts JSONB to standard JSON text, normalising any JSON5 syntax. This backport is used when the installed SQLite is older than 3.45,
/// or older than 3.46 for `json_pretty`.
struct JSONBText {
    let bytes: UnsafeRawBufferPointer
    /// The indentation of each level; nil for compact output.
    var indentation: UnsafeRawBufferPointer?
    /// Removes unnecessary escapes from labels, because an older SQLite compares labels with paths byte by byte.
    var hasPlainLabels = false

    func write(to output: inout SQLBytes) throws(CallFailure) {
        guard let whole = JSONB.element(bytes, at: 0, end: bytes.count) else { throw .malformedJSON }
        try write(whole, depth: 0, to: &output)
    }

    private func write(_ element: JSONB.Element, depth: Int, to output: inout SQLBytes) throws(CallFailure) {
        guard element.kind == .array || element.kind == .object else { return try write(scalar: element, to: &output) }
        guard depth < JSONB.depthLimit else { throw .malformedJSON }
        let isObject = element.kind == .object
        try output.append(byte: UInt8(ascii: isObject ? "{" : "["))
        var (place, count) = (element.payload.lowerBound, 0)
        while place < element.payload.upperBound {
            guard let inner = JSONB.element(bytes, at: place, end: element.payload.upperBound) else { throw .malformedJSON }
            // SQLite 3.40 takes a container that ends in a string for a label, and crashes when it compares a path with it.
            if isObject, count % 2 == 0, inner.kind == .array || inner.kind == .object { throw .malformedJSON }
            try separate(isValue: isObject && count % 2 == 1, isFirst: count == 0, depth: depth + 1, &output)
            let start = output.count
            try write(inner, depth: depth + 1, to: &output)
            if hasPlainLabels, isObject, count % 2 == 0, inner.kind != .text { try Self.unescape(from: start, in: &output) }
            (place, count) = (inner.payload.upperBound, count + 1)
        }
        if isObject, count % 2 == 1 { throw .malformedJSON }
        if count > 0 { try separate(isValue: false, isFirst: true, depth: depth, &output) }
        try output.append(byte: UInt8(ascii: isObject ? "}" : "]"))
    }

    /// Removes unnecessary escapes from the string at the end of the output.
    private static func unescape(from start: Int, in output: inout SQLBytes) throws(CallFailure) {
        var plain = SQLBytes(limit: output.count)
        let text = output.bytes
        var place = start
        while let found = text[place...].firstIndex(of: UInt8(ascii: "\\")), found + 1 < text.count {
            try plain.append(text[place..<found])
            var number = text[found + 1].equals("/") ? UInt32(text[found + 1]) : 0
            place = found + 2
            if text[found + 1].equals("u"), let unit = text.hexadecimal(at: place, digits: 4) {
                (number, place) = (unit, place + 4)
                if unit >> 10 == 0x36, text[padded: place].equals("\\"), text[padded: place + 1].equals("u"),
                    let low = text.hexadecimal(at: place + 2, digits: 4), low >> 10 == 0x37
                {
                    (number, place) = (0x10000 + (unit & 0x3FF) << 10 + (low & 0x3FF), place + 6)
                }
            }
            if number >= 32, let letter = Unicode.Scalar(number), letter != "\"", letter != "\\" {
                try plain.append(character: number)
            } else {
                try plain.append(text[found..<place])
            }
        }
        try plain.append(text[place...])
        _ = try output.replace(start..<output.count, withSpaceFor: 0)
        try output.append(plain.bytes)
        _ = consume plain
    }

    private func separate(isValue: Bool, isFirst: Bool, depth: Int, _ output: inout SQLBytes) throws(CallFailure) {
        if !isFirst { try output.append(byte: UInt8(ascii: isValue ? ":" : ",")) }
        guard let indentation else { return }
        try output.append(byte: isValue ? 32 : 10)
        if !isValue, !indentation.isEmpty { for _ in 0..<depth { try output.append(indentation) } }
    }

    private func write(scalar element: JSONB.Element, to output: inout SQLBytes) throws(CallFailure) {
        let payload = UnsafeRawBufferPointer(rebasing: bytes[element.payload])
        switch element.kind {
        case .null: try output.append("null")
        case .yes: try output.append("true")
        case .no: try output.append("false")
        case .integer, .real, .integer5, .real5:
            guard !payload.isEmpty else { throw .malformedJSON }
            if element.kind == .integer5 { return try Self.write(hexadecimal: payload, to: &output) }
            guard element.kind == .real5, let point = payload.firstIndex(of: UInt8(ascii: ".")) else { return try output.append(payload) }
            try output.append(payload[..<point])
            if point == 0 || !payload[point - 1].isDecimalDigit { try output.append("0") }
            try output.append(".")
            if !payload[padded: point + 1].isDecimalDigit { try output.append("0") }
            try output.append(payload[(point + 1)...])
        case .text, .escapedText, .text5, .rawText:
            try output.append("\"")
            if element.kind == .text5 || element.kind == .rawText {
                try Self.write(text: payload, hasEscapes: element.kind == .text5, to: &output)
            } else {
                try output.append(payload)
            }
            try output.append("\"")
        case .array, .object: preconditionFailure("a container is no scalar")
        }
    }

    private static func write(hexadecimal text: UnsafeRawBufferPointer, to output: inout SQLBytes) throws(CallFailure) {
        if text[0].equals("-") { try output.append("-") }
        var (number, isTooLarge): (UInt64, Bool) = (0, false)
        for byte in text.dropFirst(text[0].isDecimalDigit ? 2 : 3) {
            guard let digit = byte.hexadecimalDigit else { throw .malformedJSON }
            if number >> 60 != 0 { isTooLarge = true }
            number = number << 4 | UInt64(digit)
        }
        for byte in (isTooLarge ? "9.0e999" : String(number)).utf8 { try output.append(byte: byte) }
    }

    /// - Parameter hasEscapes: true if a backslash starts a JSON5 escape sequence.
    private static func write(text: UnsafeRawBufferPointer, hasEscapes: Bool, to output: inout SQLBytes) throws(CallFailure) {
        var place = 0
        while let found = text[place...].firstIndex(where: { $0 < 32 || $0.equals("\"") || $0.equals("\\") }) {
            try output.append(text[place..<found])
            place = found + 1
            switch Unicode.Scalar(text[found]) {
            case "\\" where hasEscapes:
                guard let escape = JSONB.escape(text, at: found) else { throw .malformedJSON }
                place = found + escape.length
                switch Unicode.Scalar(text[found + 1]) {
                case "'": try output.append("'")
                case "v": try output.append(escaping: 11)
                case "0": try output.append(escaping: 0)
                case "x":
                    try output.append("\\u00")
                    try output.append(text[found + 2..<place])
                // A line continuation produces no output.
                default: if !escape.isOfJSON5 { try output.append(text[found..<place]) }
                }
            case "\\": try output.append("\\\\")
            case "\"": try output.append("\\\"")
            case "\u{8}": try output.append("\\b")
            case "\t": try output.append("\\t")
            case "\n": try output.append("\\n")
            case "\u{C}": try output.append("\\f")
            case "\r": try output.append("\\r")
            default: try output.append(escaping: text[found])
            }
        }
        try output.append(text[place...])
    }
}
