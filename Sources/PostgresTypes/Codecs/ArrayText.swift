import PatinaCore

/// Reads and prints the text format of arrays and rows.
struct ArrayText {
    private var cursor: TextCursor
    private var items: [Value] = []
    /// The length of each dimension, once one of its rows has ended.
    private var counts: [Int?] = []
    private var depthOfItems: Int?
    private var malformed: PostgresError { PostgresError("22P02", "malformed array literal: \"\(PostgresError.excerpt(cursor.bytes))\"") }

    /// Returns the array with each element as a text.
    static func parse(_ text: [UInt8]) throws -> PostgresArray {
        var parser = ArrayText(cursor: TextCursor(text.trimmed))
        let bounds = try parser.bounds()
        try parser.row(depth: 0)
        guard parser.cursor.isAtEnd, parser.items.isEmpty || parser.depthOfItems == parser.counts.count - 1 else { throw parser.malformed }
        let found = parser.counts.map { PostgresArray.Dimension(count: $0 ?? 0) }
        guard bounds.isEmpty || bounds.map(\.count) == found.map(\.count) else { throw parser.malformed }
        guard try PostgresArray.count(of: bounds.isEmpty ? found : bounds) == parser.items.count else { throw parser.malformed }
        return PostgresArray(parser.items, dimensions: bounds.isEmpty ? found : bounds)
    }

    private mutating func bounds() throws -> [PostgresArray.Dimension] {
        var bounds: [PostgresArray.Dimension] = []
        while bounds.count <= PostgresValueLimits.arrayDimensions, cursor.skip("[") {
            let numbers = cursor.take { $0 != ascii("]") }.split(separator: ascii(":"), maxSplits: 2).map { Int32($0.string).map(Int.init) }
            guard cursor.skip("]"), (1...2).contains(numbers.count), let lower = numbers.count == 2 ? numbers[0] : 1,
                let upper = numbers[numbers.count - 1]
            else { throw malformed }
            guard lower <= upper else { throw PostgresError("2202E", "upper bound cannot be less than lower bound") }
            bounds.append(.init(count: upper - lower + 1, lowerBound: lower))
        }
        guard bounds.isEmpty || cursor.skip("=") else { throw malformed }
        return bounds
    }

    private mutating func row(depth: Int) throws {
        guard cursor.skip("{") else { throw malformed }
        if counts.count == depth { counts.append(nil) }
        _ = try PostgresArray.count(of: counts.map { _ in .init(count: 1) })
        var count = 0
        cursor.skipBlanks()
        if !cursor.skip("}") {
            repeat {
                cursor.skipBlanks()
                if cursor.next == ascii("{") { try row(depth: depth + 1) } else { try item(depth: depth) }
                cursor.skipBlanks()
                count += 1
            } while cursor.skip(",")
            guard cursor.skip("}") else { throw malformed }
        }
        guard counts[depth] ?? count == count else { throw malformed }
        counts[depth] = count
    }

    private mutating func item(depth: Int) throws {
        guard depthOfItems ?? depth == depth else { throw malformed }
        depthOfItems = depth
        let isQuoted = cursor.skip("\"")
        var text: [UInt8] = []
        // Blanks at the end are dropped unless they are quoted or escaped.
        var (kept, isLiteral) = (0, isQuoted)
        while !cursor.isAtEnd, isQuoted ? cursor.next != 34 : !",{}\"".utf8.contains(cursor.next) {
            let isEscaped = cursor.skip("\\")
            guard !cursor.isAtEnd else { throw malformed }
            text.append(cursor.next)
            if isQuoted || isEscaped || !cursor.next.isBlank { kept = text.count }
            isLiteral = isLiteral || isEscaped
            cursor.offset += 1
        }
        guard isQuoted ? cursor.skip("\"") : kept > 0 else { throw malformed }
        text.removeLast(text.count - kept)
        try FunctionMeter.charge(Value.text(text).heldBytes)
        items.append(!isLiteral && Self.spellsNull(text) ? .null : .text(text))
        try PostgresValueLimits.check(elements: items.count)
    }

    private static func spellsNull(_ text: [UInt8]) -> Bool { text.count == 4 && text.string.lowercased() == "null" }

    static func print(_ array: PostgresArray, _ print: (Value) throws -> [UInt8]) throws -> [UInt8] {
        let bounds = array.dimensions.allSatisfy { $0.lowerBound == 1 } ? "" : array.boundsText + "="
        let body = try array.nested("{", "}") { element in
            if element.isSQLNull { return Array("NULL".utf8) }
            let text = try print(element)
            guard text.isEmpty || spellsNull(text) || text.contains(where: { $0.isBlank || "{},\"\\".utf8.contains($0) }) else {
                return text
            }
            return quoted(text) { _ in 92 }
        }
        return Array(bounds.utf8) + body
    }

    /// A field of a row.
    static func field(_ text: [UInt8]) -> [UInt8] {
        text.isEmpty || text.contains { $0.isBlank || "(),\"\\".utf8.contains($0) } ? quoted(text) { $0 } : text
    }

    private static func quoted(_ text: [UInt8], escape: (UInt8) -> UInt8) -> [UInt8] {
        var result: [UInt8] = [34]
        for byte in text {
            if byte == 34 || byte == 92 { result.append(escape(byte)) }
            result.append(byte)
        }
        return result + [34]
    }
}

extension PostgresArray {
    var boundsText: String { dimensions.map { "[\($0.lowerBound):\($0.upperBound)]" }.joined() }
}
