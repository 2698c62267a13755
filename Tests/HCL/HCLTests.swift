// Goal: a text means what it means to Consul, and an error gives the position and the fix.

import PatinaHCL
import PatinaJSON
import Testing

@Suite struct HCLTests {
    private func json(_ text: String) throws -> String { String(decoding: try HCLParser.parse(text).json(), as: UTF8.self) }

    @Test(
        "hcl: what a text says as JSON",
        arguments: [
            ("", "{}"), ("a = 1\nb = -2\nc = 0x1F\nd = 1.5e3\ne = +7", #"{"a":1,"b":-2,"c":31,"d":1500.0,"e":7}"#),
            ("a = true // no\nb = false # no\n/* c = 1\n */ d = null", #"{"a":true,"b":false,"d":null}"#),
            ("a = \"x\\\"\\n\\\\\\u00fc\"\n\"b c\" = []", #"{"a":"x\"\n\\ü","b c":[]}"#), ("a { b = 1 }", #"{"a":{"b":1}}"#),
            ("a {\n b = 1\n}\na { b = 2 }\na { }", #"{"a":[{"b":1},{"b":2},{}]}"#), ("a \"b\" c { d = 1 }", #"{"a":{"b":{"c":{"d":1}}}}"#),
            ("a = [1, \"2\", [true], { b = 3 },\n]", #"{"a":[1,"2",[true],{"b":3}]}"#),
            ("a = { b = 1, c = 2 d = 3 }", #"{"a":{"b":1,"c":2,"d":3}}"#),
            ("a = <<END\n  x\n y\nEND\nb = 1", #"{"a":"  x\n y\n","b":1}"#),
            // The blanks before the closing word go from each line, or from none; without the dash they stay as they are.
            ("a = <<-END\n    x\n      y\n  END\n", #"{"a":"  x\n    y\n"}"#),
            ("a = <<-END\n    x\n\n  END\n", #"{"a":"    x\n\n"}"#), ("a = <<END\n  x\n  END\n", #"{"a":"  x\n  "}"#),
            ("a = 010\nb = -017\nc = 0\nd = 09.5", #"{"a":8,"b":-15,"c":0,"d":9.5}"#), ("a = 1\na = \"b\"", #"{"a":"b"}"#),
            // Nothing of what stands in two places is lost.
            ("a = [1]\nb = 0\na = [2, 3]\na = []", #"{"a":[1,2,3],"b":0}"#),
            ("a = [{ b = 1 }]\na { b = 2 }\na = [{ b = 3 }]", #"{"a":[{"b":1},{"b":2},{"b":3}]}"#),
            (#"a = "\a\b\f\v\x41\102""#, #"{"a":"\u0007\b\f\u000bAB"}"#), ("a = { b = 1 }\na = { b = 2 }", #"{"a":[{"b":1},{"b":2}]}"#),
            (#"a = "${b("c")} d""#, #"{"a":"${b(\"c\")} d"}"#), ("a-b.c_d = 1\r\nb = 2\r\n", #"{"a-b.c_d":1,"b":2}"#),
        ])
    func meaning(text: String, wanted: String) throws {
        #expect(try json(text) == wanted)
    }

    @Test(
        "hcl: a slip is named with its place and the way out",
        arguments: [
            ("a = web", 1, 5, "put strings in double quotes"), ("a = 10s", 1, 5, "need double quotes"), ("a\n= 1\nb 1", 3, 3, "'='"),
            ("service {\n  port = 1", 1, 9, "add }"), ("a = [1 2]", 1, 8, "comma"), ("a = \"x\nb = 1", 1, 5, "double quote"),
            ("a = 1\na { }", 2, 1, "'a' already has a value"), ("a { }\na = 2", 2, 1, "'a' already has a value"), ("a: 1", 1, 2, "'='"),
            ("a = 1\na = [2]", 2, 1, "'a' already has a value"), ("a = [2]\na = 1", 2, 1, "'a' already has a value"),
            ("a = 10 s", 1, 9, "'s' must be followed"), ("a\nb = 2", 2, 1, "'a' must be followed"), ("a = 'x'", 1, 5, "double quotes"),
            ("a = <<END\nx", 1, 5, "END"), ("/* a", 1, 1, "*/"),
            ("a = \"\\q\"", 1, 6, "backslash"), ("}", 1, 1, "expected a name"), ("a =", 1, 4, "expected a value"),
            ("a = \"\\u12\"", 1, 6, "4 hexadecimal digits"), ("a = 1..2", 1, 5, "valid number"), ("a = 018", 1, 5, "octal"),
            ("a = \"\\777\"", 1, 6, "octal digits"), ("a = \"\\xg0\"", 1, 6, "2 hexadecimal digits"),
        ])
    func slips(text: String, line: Int, column: Int, advice: String) {
        let error = #expect(throws: HCLError.self) { try HCLParser.parse(text) }
        #expect(error.map { [$0.line, $0.column] } == [line, column], "\(text): \(error?.description ?? "")")
        #expect(error?.reason.contains(advice) == true, "\(error?.description ?? "")")
    }

    @Test("hcl: blocks have a bound, and no text ends the process")
    func bounds() throws {
        for opening in ["a {", "a = [", "a \"b\" "] {
            let deep = opening.hasSuffix("[") ? "a = " + String(repeating: "[", count: 100_000) : String(repeating: opening, count: 100_000)
            #expect(throws: HCLError.self) { try HCLParser.parse(deep) }
        }
        let text = "service \"x\" { /* c */ port = 0x1F\n tags = [\"a\\u00e9${b}\", <<-E\n  x\n  E\n, -1.5] } # end"
        let bytes = Array(text.utf8)
        var outcomes = (read: 0, refused: 0)
        // Each beginning, and each text with one byte in place of another.
        for place in bytes.indices {
            for byte in [nil] + Array("\"{}[]=<\\$\n0-".utf8).map(Optional.some) {
                let changed = byte.map { bytes[..<place] + [$0] + bytes[(place + 1)...] } ?? bytes[..<place]
                do throws(HCLError) {
                    _ = try HCLParser.parse(String(decoding: changed, as: UTF8.self))
                    outcomes.read += 1
                } catch {
                    #expect(error.line >= 1 && error.column >= 1)
                    outcomes.refused += 1
                }
            }
        }
        #expect(outcomes.read > 20 && outcomes.refused > 100)
    }
}
