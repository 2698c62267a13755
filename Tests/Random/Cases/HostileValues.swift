import PatinaProtocol

/// Arguments for SQL functions that sit on the edges of what their parsers, counters and conversions expect.
struct HostileValues {
    var random: Random
    /// Whether some values take tens of megabytes. Only a process with a budget for queries survives what functions make of those.
    let hasLargeValues: Bool

    /// What a function is likely to expect, so that calls get past its first check.
    enum Kind: CaseIterable {
        case number, text, json, jsonb, path, time, modifier, format, null
    }

    private static let integers: [Int64] = [
        0, 1, -1, 2, 3, 8, 15, 31, 64, 127, 255, 256, 1_000, 65_536, -65_536, 0xD800, 0x11_0000, 1 << 31 - 1, 1 << 31, -(1 << 31), 1 << 32,
        1 << 53, .max, .max - 1, .min, .min + 1, 253_402_300_800, -210_866_760_001,
    ]
    private static let reals: [Double] = [
        0.5, -0.0, 2.675, 1e19, -1e19, 1e300, -1e300, 9.223372036854775807e18, .infinity, -.infinity, .greatestFiniteMagnitude,
        .leastNonzeroMagnitude, 5_373_484.5, 2_451_544.5, -0.5,
    ]
    private static let texts = [
        "", " ", "a", "%", "_", "*", "[", "[^", "[a-", "\\", "\\u12", "\\+110000", "\\UFFFFFFFF", "'", "\"", "\0", "a\0b", "é", "e\u{301}",
        "\u{1F600}", "\u{FEFF}[]", "0x", "FFf", "1e999", "-9223372036854775808", "9223372036854775808", "NaN", "t", "main", "temp", "i",
        "sqlite_schema", "__patina_meta", "%a%a%a%b",
    ]
    private static let documents = [
        "{}", "[]", "null", "1", "-0", "1e999", "18446744073709551615", #""a""#, #"{"a":1,"b":[1,2,{"a":"x"}]}"#, #"[1,2.5,"x",true,[1]]"#,
        #"{["a"]:1}"#, #"{[1,2,"a"]:2}"#, #"{{"a":"b"}:1}"#, #"[{"a":{["a"] :{}}}]"#, #"{"a":"]:"}"#, #"{"a":1,"a":null}"#, #"{"":{"":0}}"#,
        #"{"\u00f6":"\ud83d\ude00\ud800\u0000"}"#, "{a:0x7FFFFFFFFFFFFFFFF,'b':.5,c:+Infinity,/*c*/}", #"['\x4',"\"#, "[1,", #"{"a":"#,
    ]
    private static let paths = [
        "$", "$.a", "$.b[2].a", "$[0]", "$[#]", "$[#-1]", "$[#-4294967296]", "$[4294967295]", "$[99999999999999999999]", #"$."a"#,
        #"$."""#, #"$."a\"."#, "$.", "$[", "a", "0", "[1]", "$.ö",
    ]
    private static let times = [
        "now", "2024-01-31", "0000-01-01 00:00:00", "9999-12-31 23:59:59.9999", "-4713-11-24 12:00", "2024-02-31T24:00-14:59", "24:00",
        "subsec", "5373484.4999999",
    ]
    private static let modifiers = [
        "subsec", "floor", "ceiling", "auto", "unixepoch", "julianday", "localtime", "utc", "weekday 6", "weekday 1e99", "start of year",
        "+1 month", "-176545 months", "+2147483647 years", "-2147483648 months", "+1e300 days", "nan seconds", "+14712-11-30 24:59:59.9",
        "-0001-02-03", "+99:99",
    ]
    private static let formats = [
        "%s", "%d %s", "%J %f %j %W", "%F %T", "%", "%%%", "%*d", "%.*f", "%.*c", "%!.2147483647g", "%2147483647s", "%,lld", "%#.30x", "%q",
        "%Q%w", "%z%n%p", "%-+ 0#!,5.5e", "%T%S%r",
    ]

    mutating func value(_ expected: Kind? = nil) -> Value {
        let kind = if let expected, random.chance(75) { expected } else { random.pick(Kind.allCases) }
        if hasLargeValues, random.below(3_000) == 0 { return large() }
        switch kind {
        case .null: return .null
        case .number: return random.chance(60) ? .integer(random.pick(Self.integers)) : .real(random.pick(Self.reals))
        case .text: return random.chance(2) ? text(String(repeating: random.pick(Self.texts), count: 3_000)) : text(random.pick(Self.texts))
        case .json: return text(random.chance(3) ? nestedText() : random.pick(Self.documents))
        case .jsonb: return .blob(mutated(random.chance(3) ? nestedJSONB() : jsonb(depth: 3)))
        case .path: return text(random.chance(4) ? longPath() : random.pick(Self.paths))
        case .time: return text(random.pick(Self.times))
        case .modifier: return text(random.pick(Self.modifiers))
        case .format: return text(random.pick(Self.formats))
        }
    }

    private mutating func text(_ text: String) -> Value {
        let bytes = mutated(Array(text.utf8))
        return random.chance(6) ? .blob(bytes) : .text(bytes)
    }

    private mutating func mutated(_ original: [UInt8]) -> [UInt8] {
        var bytes = original
        while !bytes.isEmpty, random.chance(20) {
            let place = random.below(bytes.count)
            switch random.below(5) {
            case 0: bytes[place] = UInt8(random.below(256))
            case 1: bytes.remove(at: place)
            case 2: bytes.insert(random.pick(Array(#"{}[]:,"\'.$%*#-09e"#.utf8)), at: place)
            case 3: bytes.insert(contentsOf: random.pick(Self.documents).utf8, at: place)
            default: bytes.removeLast(bytes.count - place)
            }
        }
        return bytes
    }

    /// Around the limits of SQLite, and deep enough to overflow a stack.
    private mutating func depth() -> Int { random.pick([127, 129, 999, 1_000, 1_001, 1_999, 2_001, 120_000]) }

    private mutating func nestedText() -> String {
        let ((opening, closing), count) = (random.pick([("[", "]"), (#"{"a":"#, "}")]), depth())
        return String(repeating: opening, count: count) + "1" + String(repeating: closing, count: count)
    }

    private mutating func longPath() -> String { "$" + String(repeating: random.pick([".a", "[0]", #"."a""#, "[#]"]), count: depth()) }

    /// Arrays, or objects with the label `a`, within each other.
    private mutating func nestedJSONB() -> [UInt8] {
        let (count, label) = (depth(), random.pick([[], [0x17, 0x61]]) as [UInt8])
        var bytes: [UInt8] = []
        for level in 0..<count {
            let size = UInt32((count - level) * (5 + label.count) - 4)
            bytes.append(label.isEmpty ? 0xEB : 0xEC)
            withUnsafeBytes(of: size.bigEndian) { bytes += $0 }
            bytes += label
        }
        return bytes + [0]
    }

    /// Its sizes are right, but its kinds and contents need not fit each other.
    private mutating func jsonb(depth: Int) -> [UInt8] {
        let kind = UInt8(depth > 0 && random.chance(50) ? 11 + random.below(2) : random.below(14))
        var payload: [UInt8] = []
        if kind == 11 || kind == 12 {
            for _ in 0..<random.below(4) {
                if kind == 12 { payload += random.chance(85) ? [0x17, 0x61] : jsonb(depth: depth - 1) }
                payload += jsonb(depth: depth - 1)
            }
        } else if kind > 2 {
            payload = Array(random.pick(["1", "-", "0x", "-0xFF", ".", "1.e", "a", "\\", "\\u", "\\x4", #"",["a"]:""#, "", "\\\r"]).utf8)
        }
        let size = UInt16(truncatingIfNeeded: payload.count)
        return (size <= 11 ? [UInt8(size) << 4 | kind] : [0xD0 | kind, UInt8(size >> 8), UInt8(size & 255)]) + payload
    }

    private mutating func large() -> Value {
        switch random.below(4) {
        case 0: .integer(random.pick([30_000_000, 200_000_000]))
        case 1: .blob([UInt8](repeating: 0, count: 30_000_000))
        case 2: .text("[" + String(repeating: random.pick(["1,", "[],", #""a","#]), count: 4_000_000) + "1]")
        default: .text("a" + String(repeating: random.pick(["a", "\u{301}\u{316}"]), count: 4_000_000))
        }
    }
}
