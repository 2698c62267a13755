import PatinaCore

extension PostgresType {
    /// Bytes that compare as PostgreSQL compares the values. NULL comes last. No key is a prefix of another.
    func key(_ value: Value) throws -> [UInt8] {
        var key: [UInt8] = []
        try append(value, toKey: &key)
        return key
    }

    /// Whether a `jsonb` value has another spelling than the shortest of its equals.
    package static func isPadded(jsonb value: Value) throws -> Bool { try PostgresJSON(value).hasPaddedNumber() }

    /// -1, 0 or 1.
    func compare(_ left: Value, _ right: Value) throws -> Int {
        if case .integer(let first) = left, case .integer(let second) = right { return first < second ? -1 : first == second ? 0 : 1 }
        let (first, second) = (try key(left), try key(right))
        return first == second ? 0 : first.lexicographicallyPrecedes(second) ? -1 : 1
    }

    private func append(_ value: Value, toKey key: inout [UInt8]) throws {
        key.append(value.isSQLNull ? 2 : 1)
        if value.isSQLNull { return }
        switch kind {
        case .bool, .integer, .oid, .objectName, .date, .time, .timestamp, .timestamptz: key.append(ordered: try value.asInteger())
        case .float:
            let number = try value.asDouble() + 0
            key.append(bigEndian: number.isNaN ? .max : number < 0 ? ~number.bitPattern : number.bitPattern | 1 << 63)
        case .numeric: key.append(ordered: try PostgresNumeric(value))
        case .text, .bytea, .uuid, .opaque:
            key.append(terminated: oid == Self.bpchar.oid ? try value.asBytes().withoutPadding : try value.asBytes())
        case .enumeration:
            let label = try value.asBytes()
            key.append(ordered: enumeration?.rank(of: label) ?? .max)
            key.append(terminated: label)
        case .interval: key.append(ordered: try PostgresInterval(value).span)
        case .inet:
            let address = try PostgresInet(value)
            key += [UInt8(address.address.count)] + address.network(address.prefixLength) + [UInt8(address.prefixLength)] + address.address
        case .jsonb:
            // PostgreSQL sorts an empty array at the top level before everything else.
            let document = try PostgresJSON(value)
            // The key of a one-digit element has ten bytes, and its text has three.
            try FunctionMeter.reserve(4 * document.text.count)
            if document.text == [91, 93] { key.append(0) } else { try key.append(ordered: document) }
        case .array:
            let (array, element) = (try PostgresArray(decoding: value), elementType)
            for item in array.elements { try FunctionMeter.scope { try element.append(item, toKey: &key) } }
            key += [0, UInt8(array.dimensions.count)]
            for number in array.dimensions.map(\.count) + array.dimensions.map(\.lowerBound) { key.append(ordered: number) }
        case .record:
            for (_, type, value) in try PostgresRecord(decoding: value).fields { try type.append(value, toKey: &key) }
            key.append(0)
        case .json, .void: throw PostgresError("42883", "could not identify an equality operator for type \(self)")
        }
    }
}

extension PostgresJSON {
    /// Whether the fraction of a number ends in 0. Equal `jsonb` values differ in nothing else.
    fileprivate func hasPaddedNumber() throws -> Bool {
        if kind == .number { return text.contains(UInt8(ascii: ".")) && text.last == UInt8(ascii: "0") }
        guard kind == .array || kind == .object else { return false }
        var isFound = false
        try forEachMember { _, value in isFound = try isFound || value.hasPaddedNumber() }
        return isFound
    }
}

extension [UInt8] {
    fileprivate mutating func append<Number: FixedWidthInteger & SignedInteger>(ordered number: Number) { append(bigEndian: number ^ .min) }

    fileprivate mutating func append(terminated bytes: [UInt8]) {
        self += bytes.contains(0) ? bytes.flatMap { $0 == 0 ? [0, 255] : [$0] } : bytes
        self += [0, 0]
    }

    fileprivate mutating func append(ordered number: PostgresNumeric) {
        if let special = number.special { return append(special.isNaN ? 5 : special > 0 ? 4 : 0) }
        if number.isZero { return append(2) }
        var digits = number.magnitude.digits
        while digits.last == 48 { digits.removeLast() }
        var body: [UInt8] = []
        body.append(ordered: Int32(number.exponent))
        body += digits + [0]
        self += number.isNegative ? [1] + body.map { ~$0 } : [3] + body
    }

    fileprivate mutating func append(ordered document: PostgresJSON) throws {
        append(document.kind.rawValue + 1)
        switch document.kind {
        case .null, .boolean: append(document.text.first ?? 0)
        case .string: append(terminated: try document.unquoted())
        case .number: append(ordered: try PostgresNumeric(text: document.text))
        case .array, .object:
            append(bigEndian: UInt32(try document.memberCount()))
            try document.forEachMember { key, value in
                append(terminated: key)
                try append(ordered: value)
            }
        }
    }
}
