import PatinaCore

/// An array of any type. The elements are in their working form, in row-major order.
package struct PostgresArray: Hashable, Sendable {
    package struct Dimension: Hashable, Sendable {
        package var count: Int
        package var lowerBound = 1
        package var upperBound: Int { lowerBound + count - 1 }
    }

    /// Empty for an array without elements.
    package var dimensions: [Dimension]
    package var elements: [Value]

    /// A one-dimensional array. The lower bound of an int2vector or an oidvector is 0.
    package init(_ elements: [Value], lowerBound: Int = 1) {
        self.init(elements, dimensions: [Dimension(count: elements.count, lowerBound: lowerBound)])
    }

    init(_ elements: [Value], dimensions: [Dimension]) {
        self.elements = elements
        self.dimensions = elements.isEmpty ? [] : dimensions
    }

    /// Decodes the working form.
    package init(decoding value: Value) throws {
        guard case .blob(let bytes) = value else { throw value.misfit("an array") }
        var cursor = TextCursor(bytes)
        dimensions = try (0..<cursor.bigEndian(UInt8.self)).map { _ in
            Dimension(count: Int(try cursor.bigEndian(Int32.self)), lowerBound: Int(try cursor.bigEndian(Int32.self)))
        }
        elements = []
        let count = try Self.count(of: dimensions)
        try FunctionMeter.charge(16 * count)
        elements.reserveCapacity(count)
        while !cursor.isAtEnd, elements.count < count { elements.append(try cursor.packedValue()) }
        guard cursor.isAtEnd, elements.count == count else { throw value.misfit("an array") }
    }

    /// The number of elements. It fails if the dimensions are beyond the limits.
    static func count(of dimensions: [Dimension]) throws -> Int {
        guard dimensions.count <= PostgresValueLimits.arrayDimensions else {
            throw PostgresError("54000", "number of array dimensions exceeds the maximum allowed (\(PostgresValueLimits.arrayDimensions))")
        }
        var total = dimensions.isEmpty ? 0 : 1
        for dimension in dimensions {
            guard dimension.count >= 0, Int32(exactly: dimension.lowerBound) != nil, Int32(exactly: dimension.upperBound + 1) != nil else {
                throw PostgresError("54000", "array bounds are out of range")
            }
            total *= dimension.count
            try PostgresValueLimits.check(elements: total)
        }
        return total
    }

    /// The working form.
    package var value: Value {
        var bytes = [UInt8(truncatingIfNeeded: dimensions.count)]
        for dimension in dimensions {
            bytes.append(bigEndian: Int32(clamping: dimension.count))
            bytes.append(bigEndian: Int32(clamping: dimension.lowerBound))
        }
        for element in elements { bytes.append(packed: element) }
        return .blob(bytes)
    }

    /// The working form of an array that a client's statement built.
    var checkedValue: Value {
        get throws {
            _ = try Self.count(of: dimensions)
            try PostgresValueLimits.check(bytes: elements.reduce(0) { $0 + $1.packedSize })
            return value
        }
    }

    /// Converts the elements that are not NULL.
    func map(_ convert: (Value) throws -> Value) throws -> PostgresArray {
        var size = 0
        try FunctionMeter.charge(16 * elements.count)
        let converted: [Value] = try elements.map { original in
            let element = original.isSQLNull ? .null : try FunctionMeter.scope { try convert(original) }
            if element != original { try FunctionMeter.charge(element.heldBytes - 16) }
            size += element.packedSize
            try PostgresValueLimits.check(bytes: size)
            return element
        }
        return PostgresArray(converted, dimensions: dimensions)
    }

    /// Makes arrays of equal dimensions the rows of a new one.
    static func stacking(_ rows: [PostgresArray]) throws -> PostgresArray {
        let inner = rows.first?.dimensions ?? []
        guard rows.allSatisfy({ $0.dimensions == inner }) else {
            throw PostgresError("2202E", "multidimensional arrays must have array expressions with matching dimensions")
        }
        try FunctionMeter.charge(rows.reduce(0) { $0 + 16 * $1.elements.count })
        return PostgresArray(rows.flatMap(\.elements), dimensions: [Dimension(count: rows.count)] + inner)
    }

    /// Prints the elements with brackets around each dimension.
    func nested(_ open: Unicode.Scalar, _ close: Unicode.Scalar, _ print: (Value) throws -> [UInt8]) throws -> [UInt8] {
        var text = [UInt8](repeating: ascii(open), count: max(1, dimensions.count))
        for (index, element) in elements.enumerated() {
            if index > 0 {
                var (size, ended) = (1, 0)
                for dimension in dimensions.reversed() {
                    size *= dimension.count
                    if index % size == 0 { ended += 1 }
                }
                text += repeatElement(ascii(close), count: ended)
                text.append(ascii(","))
                text += repeatElement(ascii(open), count: ended)
            }
            text += try FunctionMeter.scope { try print(element) }
            try PostgresValueLimits.check(bytes: text.count)
        }
        return text + repeatElement(ascii(close), count: max(1, dimensions.count))
    }
}

/// A row as a value. It carries the names and types of its fields, because the type `record` does not.
package struct PostgresRecord: Sendable {
    package var fields: [(name: String, type: PostgresType, value: Value)]

    package init(_ fields: [(name: String, type: PostgresType, value: Value)]) { self.fields = fields }

    /// Decodes the working form.
    package init(decoding value: Value) throws {
        var cursor = TextCursor(try value.asBytes())
        _ = try cursor.take(1)
        fields = []
        while !cursor.isAtEnd {
            let type = try PostgresType(oid: cursor.bigEndian(UInt32.self), enumeration: .unpacked(cursor.packedValue()))
            fields.append((try cursor.packedValue().asBytes().string, type, try cursor.packedValue()))
        }
    }

    /// The working form. Its first byte is the depth of nested rows, so that printing a row has bounded recursion.
    package var value: Value {
        get throws {
            var bytes: [UInt8] = [1]
            for (name, type, value) in fields {
                if (type.element ?? type).kind == .record, !value.isSQLNull {
                    for row in type.isArray ? try PostgresArray(decoding: value).elements : [value] where !row.isSQLNull {
                        bytes[0] = max(bytes[0], (try row.asBytes().first ?? 0) &+ 1)
                    }
                }
                bytes.append(bigEndian: type.oid)
                bytes.append(packed: type.enumeration?.packed ?? .null)
                bytes.append(packed: .text(name))
                bytes.append(packed: value)
                try PostgresValueLimits.check(bytes: bytes.count)
            }
            try PostgresValueLimits.check(depth: Int(bytes[0]))
            return .blob(bytes)
        }
    }
}

/// A record is printed and compared without the catalogue, so it contains the enumerations of its fields.
extension PostgresEnumeration {
    fileprivate var packed: Value {
        let header: [Value] = [.text(facts.name), .integer(Int64(facts.oid)), .integer(Int64(facts.arrayOID))]
        return PostgresArray(header + labels.map { .text($0) }).value
    }

    fileprivate static func unpacked(_ value: Value) throws -> PostgresEnumeration? {
        if value.isSQLNull { return nil }
        let items = try PostgresArray(decoding: value).elements
        guard items.count >= 3 else { throw value.misfit("an enumeration") }
        return try PostgresEnumeration(
            name: items[0].asBytes().string, oid: UInt32(truncatingIfNeeded: items[1].asInteger()),
            arrayOID: UInt32(truncatingIfNeeded: items[2].asInteger()), labels: items[3...].map { try $0.asBytes() })
    }
}

extension Value {
    var packedSize: Int {
        switch self {
        case .text(let bytes), .blob(let bytes): bytes.count + 5
        default: 9
        }
    }
}

extension [UInt8] {
    fileprivate mutating func append(packed value: Value) {
        switch value {
        case .null: append(0)
        case .integer(let number):
            append(1)
            append(bigEndian: number)
        case .real(let number):
            append(2)
            append(bigEndian: number.bitPattern)
        case .text(let bytes), .blob(let bytes):
            if case .text = value { append(3) } else { append(4) }
            append(bigEndian: UInt32(truncatingIfNeeded: bytes.count))
            self += bytes
        }
    }
}

extension TextCursor {
    private mutating func packedBytes() throws -> [UInt8] {
        let bytes = try take(Int(bigEndian(UInt32.self)))
        try FunctionMeter.charge(bytes.heldBytes - 8)
        return bytes
    }

    fileprivate mutating func packedValue() throws -> Value {
        switch try bigEndian(UInt8.self) {
        case 0: .null
        case 1: .integer(try bigEndian(Int64.self))
        case 2: .real(Double(bitPattern: try bigEndian(UInt64.self)))
        case 3: .text(try packedBytes())
        default: .blob(try packedBytes())
        }
    }
}
