import PatinaCore
import PatinaPostgresTypes
import Testing

/// The encoder's shortcuts must give the bytes and the errors of the general conversions, whatever is stored.
@Suite struct DataRowTests {
    /// Values that must not need the general conversion.
    private static let common = rows(
        #"""
        bool | t | f
        int2 | -7 | 32767
        int8 | -9223372036854775808 | 10
        float8 | 0.001 | -12.5 | 100 | 0.30000000000000004 | 999999999999999.9
        numeric | 0 | 0.000 | -0.00012 | 10000 | 12345.6789 | 100000000.00001
        numeric(10,2) | 0 | -0.07 | 19.99 | 99999999.99 | 5
        numeric(15,15) | 0.999999999999999 | 0.000000000000001
        numeric(15,0) | 999999999999999
        numeric(20,4) | 1234567890123456.5 | -0.0001
        varchar(40) | a text of more than one word | ein längerer Text 😀
        bytea | \x00ff1a
        uuid | a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11
        date | 2024-02-29 | 0001-01-01 | 9999-12-31
        time | 00:00:00 | 23:59:59.00001
        timestamp | 1999-12-31 23:59:59.5 | 2024-04-30 10:00:00
        timestamptz | 1800-01-01 00:00:00+00 | 2024-03-10 07:00:00.123456+00 | 9999-12-31 23:00:00+00
        jsonb | {"a": [1, -0.50, true], "b": {}, "aa": "é\"\n"} | [[], null] | 0
        """#)
    private static let others = rows("float4 | 0.001 | 999998.9 | 1000000\nchar(3) | a\n\"char\" | a\njson | { \"a\":1}")

    private func column(_ name: String) throws -> StoredType {
        try StoredType(declared: StoredType.declaration(of: type(name)), annotated: type(name))
    }

    @Test(arguments: common)
    func commonValuesTakeTheShortcut(row: [String]) throws {
        let column = try column(row[0])
        for text in row.dropFirst() {
            let value = try parsed(text, column.type)
            #expect(CanonicalForm(column.type).value(of: try column.store(value)) == value, "\(text)")
        }
    }

    @Test(arguments: common + others + Samples.ascending)
    func rowsEqualThoseOfTheGeneralConversion(row: [String]) throws {
        let column = try column(row[0])
        var random = Random(seed: 1)
        var values: [Value] = [.null, .integer(2), .integer(.max), .real(-0.0), .real(.infinity), .text(""), .blob([1])]
        for text in row.dropFirst() {
            let stored = try column.store(parsed(text, column.type))
            values += [stored] + (0..<60).map { _ in changed(stored, &random) }
        }
        var unusual = SessionSettings()
        (unusual.timeZone, unusual.extraFloatDigits, unusual.escapesBytea) = (try .named("America/St_Johns"), -2, true)
        for (context, isBinary) in [(FunctionContext(), false), (FunctionContext(), true), (FunctionContext(settings: unusual), false)] {
            let (encoder, buffer) = (DataRowEncoder([.init(type: column.type, stored: column, isBinary: isBinary)], context), DataRows())
            for value in values {
                let found = outcome {
                    var bytes: [UInt8] = []
                    try encoder.append([value], to: buffer)
                    _ = buffer.move(to: &bytes)
                    return hexadecimalString(bytes)
                }
                #expect(found == outcome { try message(column.load(value), column.type, isBinary: isBinary, context) }, "\(value)")
            }
        }
    }

    private func message(_ value: Value, _ type: PostgresType, isBinary: Bool, _ context: FunctionContext) throws -> String {
        func length(_ count: Int) -> String { hexadecimalString(withUnsafeBytes(of: Int32(count).bigEndian) { Array($0) }) }
        let field = value == .null ? [] : isBinary ? try type.binary(value, context) : try type.text(value, context)
        return "44\(length(10 + field.count))0001\(length(value == .null ? -1 : field.count))\(hexadecimalString(field))"
    }

    private func changed(_ value: Value, _ random: inout Random) -> Value {
        switch value {
        case .integer(let number): return .integer(number &+ Int64(random.below(5)) &- 2)
        case .real(let number): return .real([number.nextUp, -number, number * 10, Double(random.below(100_000)) / 1000][random.below(4)])
        case .text(var bytes) where !bytes.isEmpty:
            let alphabet = Array("0012369 -.:+TZAabe\"\\,".utf8) + [0, 0xC3, 0xFF]
            let (start, byte) = (random.below(bytes.count), alphabet[random.below(alphabet.count)])
            bytes.replaceSubrange(start..<start + random.below(2), with: random.below(4) == 0 ? [] : [byte])
            return .text(bytes)
        default: return value
        }
    }
}
