import CSQLite

/// Reads and validates JSONB, SQLite's binary JSON (sqlite.org/jsonb.html). An element is a header with its kind and size, then a payload.
///
/// SQLite has JSONB from 3.45 on. `UnsafeJSON` uses the element reader until 3.53.4.
enum JSONB {
    enum Kind: UInt8 {
        case null, yes, no
        /// Numbers keep their source text, in JSON or JSON5 syntax.
        case integer, integer5, real, real5
        /// Text without escapes, with JSON escapes, with JSON5 escapes, and with characters that still need escaping.
        case text, escapedText, text5, rawText
        case array, object

        var isText: Bool { (Kind.text.rawValue...Kind.rawText.rawValue).contains(rawValue) }
    }

    struct Element {
        var kind: Kind
        var payload: Range<Int>
    }

    /// The maximum nesting depth, as in SQLite.
    static let depthLimit = 1_000

    /// The element that starts at an offset; nil if it is invalid or extends past `end`.
    static func element(_ bytes: UnsafeRawBufferPointer, at place: Int, end: Int) -> Element? {
        guard place < end, let kind = Kind(rawValue: bytes[place] & 15) else { return nil }
        var size = UInt64(bytes[place] >> 4)
        var start = place + 1
        if size > 11 {
            start += 1 << Int(size - 12)
            guard start <= end else { return nil }
            size = bytes[place + 1..<start].reduce(0) { $0 << 8 | UInt64($1) }
        }
        return size <= UInt64(end - start) ? Element(kind: kind, payload: start..<start + Int(size)) : nil
    }

    /// Replaces a byte range with the shortest header for this size.
    static func putHeader(_ kind: Kind, size: Int, at part: Range<Int>, in output: inout SQLBytes) throws(CallFailure) {
        let (code, following) = size <= 11 ? (size, 0) : size <= 0xFF ? (12, 1) : size <= 0xFFFF ? (13, 2) : (14, 4)
        let header = try output.replace(part, withSpaceFor: 1 + following).assumingMemoryBound(to: UInt8.self)
        header[0] = UInt8(code) << 4 | kind.rawValue
        for place in 0..<following { header[following - place] = UInt8(truncatingIfNeeded: size >> (8 * place)) }
    }

    /// The bytes of a value that SQLite treats as JSONB; nil for anything else, such as JSON text in a blob.
    static func bytes(of value: OpaquePointer?) -> UnsafeRawBufferPointer? {
        guard sqlite3_value_type(value) == SQLITE_BLOB, let start = sqlite3_value_blob(value) else { return nil }
        let bytes = UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
        guard let whole = element(bytes, at: 0, end: bytes.count), whole.payload.upperBound == bytes.count,
            whole.kind.rawValue > Kind.no.rawValue || whole.payload.isEmpty
        else { return nil }
        let mayBeText = bytes[0].equals("{") || bytes[0].equals("[") || bytes[0].isDecimalDigit
        return mayBeText && fault(in: bytes) != nil ? nil : bytes
    }

    // MARK: Errors

    /// The zero-based offset of the first format error; nil if there is none.
    static func fault(in bytes: UnsafeRawBufferPointer) -> Int? {
        element(bytes, at: 0, end: bytes.count).map { fault(in: bytes, $0, at: 0, depth: 1) } ?? 0
    }

    private static func fault(in bytes: UnsafeRawBufferPointer, _ element: Element, at place: Int, depth: Int) -> Int? {
        if depth > depthLimit { return place }
        guard element.kind == .array || element.kind == .object else { return fault(inScalar: bytes, element, at: place) }
        var (next, count) = (element.payload.lowerBound, 0)
        while next < element.payload.upperBound {
            guard let inner = self.element(bytes, at: next, end: element.payload.upperBound) else { return next }
            if element.kind == .object, count % 2 == 0, !inner.kind.isText { return next }
            if let found = fault(in: bytes, inner, at: next, depth: depth + 1) { return found }
            (next, count) = (inner.payload.upperBound, count + 1)
        }
        return element.kind == .object && count % 2 == 1 ? next : nil
    }

    private static func fault(inScalar bytes: UnsafeRawBufferPointer, _ element: Element, at place: Int) -> Int? {
        let payload = UnsafeRawBufferPointer(rebasing: bytes[element.payload])
        let (start, sign) = (element.payload.lowerBound, payload[padded: 0].equals("-") ? 1 : 0)
        switch element.kind {
        case .null, .yes, .no: return element.payload.upperBound == place + 1 ? nil : place
        case .integer:
            guard payload.count > sign else { return place }
            return payload[sign...].firstIndex { !$0.isDecimalDigit }.map { start + $0 }
        case .integer5:
            guard payload.count >= sign + 3, payload[sign].equals("0") else { return place }
            guard (payload[sign + 1] | 32).equals("x") else { return start + sign + 1 }
            return payload[(sign + 2)...].firstIndex { $0.hexadecimalDigit == nil }.map { start + $0 }
        case .real, .real5:
            guard payload.count >= sign + 2 else { return place }
            return fault(inReal: payload, from: sign, isStrict: element.kind == .real).map { $0 < 0 ? place : start + $0 }
        case .text, .escapedText, .text5: return fault(inText: payload, element.kind).map { start + $0 }
        case .rawText, .array, .object: return nil
        }
    }

    /// Returns -1 if the number as a whole is invalid.
    private static func fault(inReal text: UnsafeRawBufferPointer, from first: Int, isStrict: Bool) -> Int? {
        var (place, hasPoint, hasExponent) = (first, false, false)
        if text[first].equals(".") {
            if isStrict || !text[first + 1].isDecimalDigit { return first }
        } else if isStrict, text[first].equals("0") {
            guard first + 3 <= text.count, text[first + 1].equals(".") || (text[first + 1] | 32).equals("e") else { return first }
        }
        while place < text.count {
            if text[place].equals(".") {
                if hasPoint || hasExponent || (isStrict && !text[padded: place + 1].isDecimalDigit) { return place }
                hasPoint = true
            } else if (text[place] | 32).equals("e") {
                if hasExponent || place + 1 == text.count { return place }
                if text[place + 1].equals("+") || text[place + 1].equals("-") { place += 1 }
                if place + 1 == text.count { return place }
                hasExponent = true
            } else if !text[place].isDecimalDigit {
                return place
            }
            place += 1
        }
        return hasPoint || hasExponent ? nil : -1
    }

    private static func fault(inText text: UnsafeRawBufferPointer, _ kind: Kind) -> Int? {
        var place = 0
        while place < text.count {
            guard text[place].equals("\\") else {
                if kind != .text5, text[place] < 32 || text[place].equals("\"") { return place }
                place += 1
                continue
            }
            guard kind != .text, let escape = escape(text, at: place), kind == .text5 || !escape.isOfJSON5 else { return place }
            place += escape.length
        }
        return nil
    }

    /// Parses the escape sequence whose backslash is at this offset; nil if it is invalid.
    static func escape(_ text: UnsafeRawBufferPointer, at place: Int) -> (length: Int, isOfJSON5: Bool)? {
        switch Unicode.Scalar(text[padded: place + 1]) {
        case "\"", "\\", "/", "b", "f", "n", "r", "t": (2, false)
        case "u": text.hexadecimal(at: place + 2, digits: 4) == nil ? nil : (6, false)
        case "'", "v", "\n": (2, true)
        case "0": text[padded: place + 2].isDecimalDigit ? nil : (2, true)
        case "x": text.hexadecimal(at: place + 2, digits: 2) == nil ? nil : (4, true)
        case "\r": (text[padded: place + 2] == 10 ? 3 : 2, true)
        // A line continuation with U+2028 or U+2029.
        case "\u{E2}": text[padded: place + 2] == 0x80 && text[padded: place + 3] | 1 == 0xA9 ? (4, true) : nil
        default: nil
        }
    }
}
