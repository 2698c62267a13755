import PatinaJSON
import PatinaProtocol
import Testing

@Suite("JSON reader")
struct JSONReaderTests {
    private func number(_ text: String) throws -> JSONReader.Number {
        var reader = JSONReader(Array(text.utf8))
        let number = try reader.readNumber()
        try reader.finish()
        return number
    }

    @Test(
        "json: integers that fit 64 bits stay integers",
        arguments: [
            ("0", Int64(0)), ("1", 1), ("-1", -1), ("9223372036854775807", .max), ("-9223372036854775808", .min), ("10", 10),
        ])
    func integers(text: String, expected: Int64) throws { #expect(try number(text) == .integer(expected)) }

    @Test(
        "json: every other number is real",
        arguments: [
            ("9223372036854775808", 9223372036854775808.0), ("18446744073709551615", 18446744073709551616.0),
            ("-9223372036854775809", -9223372036854775808.0), ("1.0", 1), ("1e3", 1_000), ("1E+3", 1_000), ("5e-8", 5e-8), ("0.5", 0.5),
            ("123456789012345678901234567890", 1.2345678901234568e29), ("1e-400", 0),
        ])
    func reals(text: String, expected: Double) throws { #expect(try number(text) == .real(expected)) }

    @Test("json: minus zero keeps its sign")
    func minusZero() throws {
        guard case .real(let value) = try number("-0") else { return #expect(Bool(false), "an integer has no sign of zero") }
        #expect(value == 0 && value.sign == .minus)
    }

    @Test("json: strings resolve their escapes")
    func strings() throws {
        var reader = JSONReader(Array(#""a\"\\\/\b\f\n\r\t\u00e9\ud83d\ude00é😀""#.utf8))
        #expect(try reader.readString() == "a\"\\/\u{8}\u{C}\n\r\té😀é😀")
    }

    @Test(
        "json: what is no JSON is a syntax error",
        arguments: [
            "", " ", "tru", "nul", "truefalse", "01", "-", "1.", ".5", "1e", "1e+", "+1", "\"", "\"\\x\"", "\"\\u12\"", "\"\\ud800\"",
            "\"\\ud800\\u0041\"", "\"\\udc00\"", "\"a\nb\"", "[", "[1", "[1,", "[1,]", "[,1]", "{", "{\"a\"", "{\"a\":", "{\"a\":1,}",
            "{a:1}",
            "{\"a\" 1}", "[1 2]", "1 2", "NaN", "1e999", "'a'", "\u{FEFF}\u{FEFF}1", "1\u{FEFF}", "[1]]", "\u{FEFF}", "\0",
        ])
    func malformed(text: String) {
        #expect { try JSONValue(json: Array(text.utf8)) } throws: { ($0 as? JSONError)?.kind == .syntax }
    }

    @Test("json: bytes that are not UTF-8 are refused inside strings")
    func invalidText() {
        #expect(throws: JSONError.self) { try JSONValue(json: [0x22, 0xFF, 0x22]) }
        #expect(throws: JSONError.self) { try JSONValue(json: [0x22, 0xC3, 0x22]) }
    }

    private static func utf16(_ text: String, isLittleEndian: Bool) -> [UInt8] {
        text.utf16.flatMap { unit in
            let halves = [UInt8(unit >> 8), UInt8(truncatingIfNeeded: unit)]
            return isLittleEndian ? halves.reversed() : halves
        }
    }

    @Test("json: what editors save is the same text, with a mark or in UTF-16", arguments: ["", "\u{FEFF}"])
    func encodings(mark: String) throws {
        let text = "{\"größe\":[1,\r\n\"😀\"]}"
        let wanted = JSONValue.members(("größe", .array([.integer(1), .string("😀")])))
        for bytes in [Array((mark + text).utf8)] + [true, false].map({ Self.utf16(mark + text, isLittleEndian: $0) }) {
            #expect(try JSONValue(json: bytes) == wanted)
            #expect(JSONReader.syntaxError(in: bytes) == nil)
            #expect(try StatementDecoder.statements(Self.utf16(mark + "[\"SELECT 1\"]", isLittleEndian: true)) == [Statement("SELECT 1")])
        }
        // Where a mistake is does not depend on it.
        let mistakes = [Array((mark + "[1,tru]").utf8), Self.utf16(mark + "[1,tru]", isLittleEndian: true)].map(JSONReader.syntaxError)
        #expect(mistakes.map { $0?.column } == [4, 4])
    }

    @Test("json: UTF-16 that cannot be read is named")
    func damagedEncodings() {
        let half = Self.utf16("\u{FEFF}[1,", isLittleEndian: true) + [0x00, 0xD8] + Self.utf16("]", isLittleEndian: true)
        let odd = Self.utf16("[1]", isLittleEndian: true) + [0]
        let long = Self.utf16("\"" + String(repeating: "a", count: 2 << 20) + "\"", isLittleEndian: false)
        for bytes in [half, odd, long] {
            #expect(JSONReader.syntaxError(in: bytes)?.reason.contains("save it as UTF-8") == true, "\(bytes.prefix(8))")
        }
    }

    @Test("json: nesting is bounded", arguments: [(128, true), (129, false), (1_000_000, false)])
    func nesting(depth: Int, isAccepted: Bool) {
        let text = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
        let value = try? JSONValue(json: Array(text.utf8))
        #expect((value != nil) == isAccepted)
    }

    @Test("json: errors name line and column")
    func places() {
        #expect { try JSONValue(json: Array("[1,\n  tru]".utf8)) } throws: { error in
            (error as? JSONError)?.description == "an unknown word (only null, true and false are valid) at line 2 column 3"
        }
    }

    @Test("json: a tree is written as it was read")
    func tree() throws {
        let text = #"{"a":[1,-2,3.5,true,false,null,"x\ny"],"b":{},"c":[],"d":{"e":"\u0001"}}"#
        let value = try JSONValue(json: Array(text.utf8))
        #expect(String(decoding: value.json(), as: UTF8.self) == text)
        #expect(try JSONValue(json: value.json(indented: true)) == value)
        #expect(value["a"]?.array?[0].integer == 1)
        #expect(value["missing"] == nil)
    }
}
