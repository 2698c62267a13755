import PatinaCore

/// The text format. The values are in the working form and are not NULL.
extension PostgresType {
    /// Parsing ignores the type modifier, which `fit` applies.
    package func parse(text: [UInt8], _ context: FunctionContext) throws -> Value {
        try text.checkEncoding()
        switch kind {
        case .bool: return try Self.parseBool(text)
        case .integer, .oid: return try parseInteger(text)
        case .objectName: return try parseObjectName(text, context)
        case .float: return try PostgresFloat.parse(text, isSingle: isSingle)
        case .numeric: return try PostgresNumeric(text: text).value
        case .text: return .text(clipped(text))
        case .bytea: return .blob(try Self.parseBytes(text))
        case .uuid: return try Self.parseUUID(text)
        case .date, .time, .timestamp, .timestamptz: return .integer(try DateTimeText.parse(text, as: self, context))
        case .interval: return try IntervalText.parse(text).value
        case .json:
            _ = try PostgresJSON(parsing: text)
            return .text(text)
        case .jsonb: return try PostgresJSON(parsing: text).canonical().value
        case .inet: return try PostgresInet(text: text, type: self).value(as: self)
        case .array:
            if isVector { try FunctionMeter.charge(48 * text.count) }
            let words = isVector ? text.split(maxSplits: PostgresValueLimits.arrayElements, whereSeparator: \.isBlank) : []
            let array = isVector ? PostgresArray(words.map { .text(Array($0)) }, lowerBound: 0) : try ArrayText.parse(text)
            return try array.map { try elementType.parse(text: $0.asBytes(), context) }.value
        case .enumeration:
            // A prepared statement keeps the types of its parameters while labels are added.
            guard enumeration?.rank(of: text) ?? context.objectNames?.userType(oid: oid)?.enumeration?.rank(of: text) != nil else {
                throw PostgresError("22P02", "invalid input value for enum \(self): \"\(PostgresError.excerpt(text))\"")
            }
            return .text(text)
        case .void: return .text([])
        case .record, .opaque: throw PostgresError.unsupported("input of type \(self)")
        }
    }

    package func text(_ value: Value, _ context: FunctionContext) throws -> [UInt8] {
        switch kind {
        case .bool: return [ascii(try value.asInteger() == 0 ? "f" : "t")]
        case .integer, .oid: return Array(String(try value.asInteger()).utf8)
        case .objectName:
            let number = UInt32(truncatingIfNeeded: try value.asInteger())
            let builtIn = oid == Self.regtype.oid ? PostgresType(oid: number).facts?.sqlName : nil
            return Array((number == 0 ? "-" : builtIn ?? context.objectNames?.name(of: number, as: base) ?? String(number)).utf8)
        case .float: return PostgresFloat.print(try value.asDouble(), isSingle: isSingle, extraDigits: context.settings.extraFloatDigits)
        case .bytea:
            try FunctionMeter.reserve(4 * value.asBytes().count)
            return context.settings.escapesBytea
                ? Self.escaped(try value.asBytes()) : Array(("\\x" + hexadecimalString(try value.asBytes())).utf8)
        case .date, .time, .timestamp, .timestamptz:
            return DateTimeText.print(try value.asInteger(), as: self, in: context.settings.timeZone)
        case .interval: return IntervalText.print(try PostgresInterval(value), style: context.settings.intervalStyle)
        case .array:
            let (array, element) = (try PostgresArray(decoding: value), elementType)
            if isVector { return Array(try array.elements.map { try element.text($0, context) }.joined(separator: [32])) }
            return try ArrayText.print(array) { try element.text($0, context) }
        case .record:
            var size = 0
            let fields = try PostgresRecord(decoding: value).fields.map { _, type, value in
                let field = value.isSQLNull ? [] : try FunctionMeter.scope { ArrayText.field(try type.text(value, context)) }
                size += field.count
                try PostgresValueLimits.check(bytes: size)
                return field
            }
            return [40] + Array(fields.joined(separator: [44])) + [41]
        case .void: return []
        case .numeric, .text, .uuid, .json, .jsonb, .inet, .enumeration, .opaque:
            if case .integer(let number) = value { return Array(String(number).utf8) }
            return try value.asBytes()
        }
    }

    /// Applies the type modifier: rounds, pads, or fails. Only an explicit cast cuts off a string that is too long.
    package func fit(_ value: Value, isExplicit: Bool = false) throws -> Value {
        guard typmod >= 0, !value.isSQLNull else { return value }
        switch kind {
        case .text:
            guard let limit = characterLimit else { return value }
            var text = try value.asBytes()
            let end = text.offset(after: limit)
            guard isExplicit || text[end...].allSatisfy({ $0 == 32 }) else {
                throw PostgresError("22001", "value too long for type \(sqlName)")
            }
            text.removeLast(text.count - end)
            if oid == Self.bpchar.oid { try FunctionMeter.reserve(limit) }
            return .text(oid == Self.bpchar.oid ? text + repeatElement(32, count: max(0, limit - text.characterCount)) : text)
        case .numeric:
            guard let (precision, scale) = numericLimits else { return value }
            let number = try PostgresNumeric(value).rounded(to: scale)
            if number.isNaN || number.special == nil && number.magnitude.digitCount <= precision { return try number.value }
            let bound = precision == scale ? "1" : "10^\(precision - scale)"
            let detail = "A field with precision \(precision), scale \(scale) must round to an absolute value less than \(bound)."
            throw PostgresError("22003", "numeric field overflow", detail: detail)
        case .time, .timestamp, .timestamptz:
            let time = try value.asInteger()
            return PostgresTime.isFinite(time) ? .integer(try PostgresTime.checked(PostgresTime.rounded(time, precision: typmod))) : value
        case .interval:
            let interval = try PostgresInterval(value)
            let time = PostgresTime.rounded(interval.microseconds, precision: typmod & 0xFFFF)
            return try PostgresInterval(months: interval.months, days: interval.days, microseconds: time).value
        case .array: return try PostgresArray(decoding: value).map { try elementType.fit($0, isExplicit: isExplicit) }.value
        default: return value
        }
    }

    var isSingle: Bool { oid == Self.float4.oid }
    var elementType: PostgresType { element ?? .text }

    /// Fails if the number is outside the range of this integer or oid type.
    func checked(_ number: Int64) throws -> Value {
        guard integerRange.contains(number) else { throw PostgresError.outOfRange(kind == .integer ? description : "OID") }
        return .integer(number)
    }

    /// A name has at most 63 bytes, and a "char" has one character.
    func clipped(_ text: [UInt8]) -> [UInt8] {
        if oid == Self.char.oid { return Array(text[..<text.offset(after: 1)]) }
        guard oid == Self.name.oid, text.count > 63 else { return text }
        return Array(text[..<(text[...63].lastIndex { !$0.isContinuation } ?? 0)])
    }

    private static func parseBool(_ text: [UInt8]) throws -> Value {
        let word = text.trimmed.string.lowercased()
        if !word.isEmpty, word != "o" {
            if ["true", "yes", "on", "1"].contains(where: { $0.hasPrefix(word) }) { return .boolean(true) }
            if ["false", "no", "off", "0"].contains(where: { $0.hasPrefix(word) }) { return .boolean(false) }
        }
        throw PostgresError.invalidText("boolean", text)
    }

    private func parseInteger(_ text: [UInt8]) throws -> Value {
        var cursor = TextCursor(text)
        cursor.skipBlanks()
        let sign = cursor.sign()
        let digits = cursor.take(while: \.isDigit)
        var number = Int64(exactly: Int128(sign) * digits.reduce(Int128(0)) { min(1 << 64, $0 * 10 + Int128($1 - 48)) })
        if kind != .integer, let negative = number.flatMap(Int32.init(exactly:)) { number = Int64(UInt32(bitPattern: negative)) }
        guard let number, let value = try? checked(number) else {
            throw PostgresError("22003", "value \"\(PostgresError.excerpt(text))\" is out of range for type \(self)")
        }
        cursor.skipBlanks()
        guard cursor.isAtEnd, !digits.isEmpty else { throw PostgresError.invalidText(description, text) }
        return value
    }

    private func parseObjectName(_ text: [UInt8], _ context: FunctionContext) throws -> Value {
        if text == [ascii("-")] { return .integer(0) }
        if !text.isEmpty, text.allSatisfy(\.isDigit) { return try Self.oid.parseInteger(text) }
        try FunctionMeter.charge(PostgresValueLimits.parsedNameFactor * text.count)
        if oid == Self.regtype.oid, let type = PostgresType(sqlName: text.string) { return .integer(Int64(type.oid)) }
        guard let names = context.objectNames else {
            throw PostgresError("42704", "\(self) \"\(PostgresError.excerpt(text))\" does not exist")
        }
        return .integer(Int64(try names.oid(named: text.string, as: base)))
    }

    static func parseHexadecimal(_ text: some Collection<UInt8>) throws -> [UInt8] {
        var bytes: [UInt8] = []
        var high: UInt8?
        for character in text where high != nil || !character.isBlank {
            guard let digit = hexadecimalValue(character) else {
                throw PostgresError.invalidArgument("invalid hexadecimal digit: \"\([character].string)\"")
            }
            if let first = high { bytes.append(first << 4 | digit) }
            high = high == nil ? digit : nil
        }
        guard high == nil else { throw PostgresError.invalidArgument("invalid hexadecimal data: odd number of digits") }
        return bytes
    }

    static func parseBytes(_ text: [UInt8]) throws -> [UInt8] {
        if text.starts(with: "\\x".utf8) { return try parseHexadecimal(text.dropFirst(2)) }
        var cursor = TextCursor(text)
        var bytes: [UInt8] = []
        while true {
            bytes += cursor.take { $0 != 92 }
            guard cursor.skip("\\") else { return bytes }
            let digits = cursor.skip("\\") ? "134" : cursor.take(atMost: 3, while: \.isDigit).string
            guard digits.count == 3, let byte = UInt8(digits, radix: 8) else {
                throw PostgresError("22P02", "invalid input syntax for type bytea")
            }
            bytes.append(byte)
        }
    }

    static func escaped(_ bytes: [UInt8], keeping plain: ClosedRange<UInt8> = 32...126) -> [UInt8] {
        bytes.flatMap { (byte: UInt8) -> [UInt8] in
            byte == 92 ? [92, 92] : plain.contains(byte) ? [byte] : [92, 48 | byte >> 6, 48 | byte >> 3 & 7, 48 | byte & 7]
        }
    }

    static func uuid(bytes: [UInt8]) -> Value {
        var text = Array(hexadecimalString(bytes).utf8)
        for offset in [20, 16, 12, 8] { text.insert(ascii("-"), at: offset) }
        return .text(text)
    }

    static func parseUUID(_ text: [UInt8]) throws -> Value {
        let inner = text.first == ascii("{") && text.last == ascii("}") ? text.dropFirst().dropLast() : text[...]
        let groups = inner.prefix(64).split(separator: ascii("-"), omittingEmptySubsequences: false)
        guard groups.allSatisfy({ !$0.isEmpty && $0.count % 4 == 0 }), !text.contains(where: \.isBlank),
            let bytes = try? parseHexadecimal(groups.joined()), bytes.count == 16
        else { throw PostgresError.invalidText("uuid", text) }
        return uuid(bytes: bytes)
    }
}
