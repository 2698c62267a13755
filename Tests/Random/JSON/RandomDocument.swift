import PatinaRhai

/// SplitMix64: the same seed gives the same inputs everywhere.
struct JSONDice {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var value = state
        value = (value ^ (value >> 30)) &* 0xBF58_476D_1CE4_E5B9
        value = (value ^ (value >> 27)) &* 0x94D0_49BB_1331_11EB
        return value ^ (value >> 31)
    }

    mutating func below(_ limit: Int) -> Int { Int(next() % UInt64(limit)) }
    mutating func pick<Item>(_ items: [Item]) -> Item { items[below(items.count)] }
}

/// Draws a valid JSON object, and the value that it means.
struct RandomDocument {
    private static var numbers: [(text: String, value: ScriptValue)] {
        [
            ("0", .int(0)), ("-0", .int(0)), ("-9223372036854775808", .int(.min)), ("9223372036854775807", .int(.max)),
            ("9223372036854775808", .float(9.223372036854775808e18)), ("1E3", .float(1_000)), ("-1.5e-3", .float(-0.0015)),
            ("2e+0", .float(2)), ("1e999", .float(.infinity)), ("1e-999", .float(0)), ("0.25", .float(0.25)),
        ]
    }
    private static let pieces: [(text: String, meaning: String)] = [
        ("a", "a"), ("b", "b"), ("é", "é"), ("😀", "😀"), ("\u{7f}", "\u{7f}"), (#"\/"#, "/"), (#"\""#, "\""), (#"\\"#, "\\"),
        (#"\b\f\n\r\t"#, "\u{8}\u{c}\n\r\t"), (#"\u0000"#, "\0"), (#"\u00E9"#, "é"), (#"\ud83d\ude00"#, "😀"), (#"\udc00"#, "\u{fffd}"),
        (#"\ud800\u0041"#, "\u{fffd}A"), ("${probe()}", "${probe()}"), ("`/*", "`/*"),
    ]

    var dice: JSONDice
    var text = ""

    mutating func object(depth: Int = 0) -> ScriptValue {
        var map = ScriptMap()
        list("{", "}") { document in
            let key = document.string()
            document.sign(":")
            map[key] = document.value(depth: depth + 1)
        }
        return .map(map)
    }

    private mutating func value(depth: Int) -> ScriptValue {
        switch dice.below(depth < 4 ? 7 : 5) {
        case 0:
            let literal = dice.pick([("true", ScriptValue.bool(true)), ("false", .bool(false)), ("null", .unit)])
            text += literal.0
            return literal.1
        case 1:
            let number = dice.pick(Self.numbers)
            text += number.text
            return number.value
        case 2:
            let number = Int64(bitPattern: dice.next()) >> dice.below(64)
            text += String(number)
            return .int(number)
        case 3, 4: return .string(string())
        case 5: return object(depth: depth)
        default:
            var items: [ScriptValue] = []
            list("[", "]") { items.append($0.value(depth: depth + 1)) }
            return .array(items)
        }
    }

    private mutating func string() -> String {
        let pieces = (0..<dice.below(4)).map { _ in dice.pick(Self.pieces) }
        text += "\"" + pieces.map(\.text).joined() + "\""
        return pieces.map(\.meaning).joined()
    }

    private mutating func list(_ open: String, _ close: String, _ item: (inout RandomDocument) -> Void) {
        sign(open)
        for index in 0..<dice.below(4) {
            if index > 0 { sign(",") }
            item(&self)
        }
        sign(close)
    }

    private mutating func sign(_ sign: String) {
        text += dice.below(4) == 0 ? dice.pick([" ", "\n"]) + sign + dice.pick(["\t", "\r"]) : sign
    }
}
