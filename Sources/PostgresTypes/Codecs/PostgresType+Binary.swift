import PatinaCore

/// The binary format. The values are in the working form and are not NULL.
extension PostgresType {
    private static var badBinary: PostgresError { PostgresError("22P03", "incorrect binary data format") }

    package func parse(binary: [UInt8], _ context: FunctionContext) throws -> Value {
        var cursor = TextCursor(binary)
        let value = try read(&cursor, context)
        guard cursor.isAtEnd else { throw Self.badBinary }
        return value
    }

    private func read(_ cursor: inout TextCursor, _ context: FunctionContext) throws -> Value {
        switch kind {
        case .bool: return .boolean(try cursor.bigEndian(UInt8.self) != 0)
        case .integer:
            if oid == Self.int8.oid { return .integer(try cursor.bigEndian(Int64.self)) }
            return .integer(oid == Self.int4.oid ? Int64(try cursor.bigEndian(Int32.self)) : Int64(try cursor.bigEndian(Int16.self)))
        case .oid, .objectName: return .integer(Int64(try cursor.bigEndian(UInt32.self)))
        case .float:
            return .float(
                isSingle
                    ? Double(Float(bitPattern: try cursor.bigEndian(UInt32.self))) : Double(bitPattern: try cursor.bigEndian(UInt64.self)))
        case .numeric: return try Self.readNumeric(&cursor)
        case .bytea: return .blob(try cursor.take(cursor.bytes.count))
        case .uuid: return Self.uuid(bytes: try cursor.take(16))
        case .date:
            let days = try cursor.bigEndian(Int32.self)
            return .integer(days == .max ? .max : days == .min ? .min : try PostgresTime.checked(date: Int64(days)))
        case .time:
            let time = try cursor.bigEndian(Int64.self)
            guard (0...PostgresTime.day).contains(time) else { throw PostgresError("22008", "time out of range") }
            return .integer(time)
        case .timestamp, .timestamptz:
            let time = try cursor.bigEndian(Int64.self)
            return .integer(PostgresTime.isFinite(time) ? try PostgresTime.checked(Int128(time)) : time)
        case .interval: return try PostgresInterval(reading: &cursor).value
        case .inet:
            let header = try cursor.take(4)
            guard header[0] == 2 && header[3] == 4 || header[0] == 3 && header[3] == 16, header[1] <= header[3] * 8 else {
                throw Self.badBinary
            }
            let address = PostgresInet(address: try cursor.take(Int(header[3])), prefixLength: Int(header[1]))
            return try parse(text: address.value(as: self).asBytes(), context)
        case .array: return try readArray(&cursor, context)
        case .text, .json, .jsonb, .void, .record, .enumeration, .opaque:
            if kind == .jsonb, try cursor.take(1) != [1] { throw Self.badBinary }
            let text = try cursor.take(cursor.bytes.count - cursor.offset)
            return try parse(text: oid == Self.char.oid && text == [0] ? [] : text, context)
        }
    }

    private static func readNumeric(_ cursor: inout TextCursor) throws -> Value {
        let (count, weight) = (Int(try cursor.bigEndian(UInt16.self)), Int(try cursor.bigEndian(Int16.self)))
        let (sign, scale) = (try cursor.bigEndian(UInt16.self), Int(try cursor.bigEndian(UInt16.self)))
        var digits: [UInt8] = []
        for _ in 0..<count {
            let group = try cursor.bigEndian(UInt16.self)
            guard group < 10_000 else { throw badBinary }
            digits += zeroPadded(group, 4).utf8
        }
        if sign == 0xC000 || sign == 0xD000 || sign == 0xF000 {
            return try PostgresNumeric(limit: sign == 0xC000 ? .nan : sign == 0xD000 ? .infinity : -.infinity).value
        }
        guard sign == 0 || sign == 0x4000, scale <= 0x3FFF else { throw badBinary }
        return try PostgresNumeric(DecimalMagnitude(digits: digits), isNegative: sign != 0, scale: 4 * (count - weight - 1)).truncated(
            to: scale
        ).value
    }

    private func readArray(_ cursor: inout TextCursor, _ context: FunctionContext) throws -> Value {
        let (count, flags, element) = (try cursor.bigEndian(UInt32.self), try cursor.bigEndian(UInt32.self), elementType)
        guard count <= PostgresValueLimits.arrayDimensions, flags <= 1 else { throw Self.badBinary }
        guard try cursor.bigEndian(UInt32.self) == element.oid else { throw PostgresError("42804", "wrong element type") }
        let dimensions = try (0..<count).map { _ in
            PostgresArray.Dimension(count: Int(try cursor.bigEndian(Int32.self)), lowerBound: Int(try cursor.bigEndian(Int32.self)))
        }
        var items: [Value] = []
        for _ in 0..<(try PostgresArray.count(of: dimensions)) {
            let length = Int(try cursor.bigEndian(Int32.self))
            let item: Value = length == -1 ? .null : .blob(try cursor.take(length))
            try FunctionMeter.charge(item.heldBytes)
            items.append(item)
        }
        return try PostgresArray(items, dimensions: dimensions).map { try element.parse(binary: $0.asBytes(), context) }.value
    }

    package func binary(_ value: Value, _ context: FunctionContext) throws -> [UInt8] {
        switch kind {
        case .bool: return [try value.asInteger() == 0 ? 0 : 1]
        case .integer, .oid, .objectName:
            let number = try value.asInteger()
            _ = try checked(number)
            return oid == Self.int8.oid
                ? [UInt8](bigEndian: number)
                : oid == Self.int2.oid ? [UInt8](bigEndian: Int16(number)) : [UInt8](bigEndian: UInt32(truncatingIfNeeded: number))
        case .float:
            return isSingle
                ? [UInt8](bigEndian: Float(try value.asDouble()).bitPattern) : [UInt8](bigEndian: try value.asDouble().bitPattern)
        case .numeric: return Self.binary(try PostgresNumeric(value))
        case .uuid: return try Self.parseHexadecimal(value.asBytes().filter { $0 != ascii("-") })
        case .date: return [UInt8](bigEndian: Int32(clamping: try value.asInteger()))
        case .time, .timestamp, .timestamptz: return [UInt8](bigEndian: try value.asInteger())
        case .jsonb: return try [1] + value.asBytes()
        case .inet:
            let address = try PostgresInet(value)
            let size = UInt8(address.address.count)
            return [size == 4 ? 2 : 3, UInt8(address.prefixLength), oid == Self.cidr.oid ? 1 : 0, size] + address.address
        case .array:
            let (array, element) = (try PostgresArray(decoding: value), elementType)
            var bytes: [UInt8] = []
            let header: [Int] = [array.dimensions.count, array.elements.contains(.null) ? 1 : 0, Int(element.oid)]
            for number in header + array.dimensions.flatMap({ [$0.count, $0.lowerBound] }) {
                bytes.append(bigEndian: Int32(clamping: number))
            }
            for item in array.elements { try element.append(item, to: &bytes, context) }
            return bytes
        case .record:
            let fields = try PostgresRecord(decoding: value).fields
            var bytes = [UInt8](bigEndian: Int32(fields.count))
            for (_, type, value) in fields {
                bytes.append(bigEndian: type.oid)
                try type.append(value, to: &bytes, context)
            }
            return bytes
        case .void: return []
        case .text where oid == Self.char.oid: return [try value.asBytes().first ?? 0]
        case .opaque where oid != Self.nodeTree.oid: throw PostgresError("42883", "no binary output function available for type \(self)")
        case .text, .bytea, .interval, .json, .enumeration, .opaque: return try value.asBytes()
        }
    }

    private func append(_ value: Value, to bytes: inout [UInt8], _ context: FunctionContext) throws {
        let item = value.isSQLNull ? nil : try FunctionMeter.scope { try binary(value, context) }
        bytes.append(bigEndian: Int32(clamping: item?.count ?? -1))
        bytes += item ?? []
    }

    private static func binary(_ number: PostgresNumeric) -> [UInt8] {
        var header = [0, number.leadingGroup.weight, number.isNegative ? 0x4000 : 0, number.scale]
        var groups: [Int] = []
        if let special = number.special {
            header = special.isNaN ? [0, 0, 0xC000, 0] : [0, 0, special > 0 ? 0xD000 : 0xF000, 32]
        } else {
            let digits = number.magnitude.shifted(by: (4 - number.scale % 4) % 4).digits
            groups = stride(from: digits.count, to: 0, by: -4).map { Int(digits[max(0, $0 - 4)..<$0].string) ?? 0 }.drop { $0 == 0 }
                .reversed()
            header[0] = groups.count
        }
        return (header + groups).flatMap { [UInt8](bigEndian: UInt16(truncatingIfNeeded: $0)) }
    }
}
