// Goal: `parse_json` reads all of JSON and nothing else.

import PatinaRhai
import RandomJSON
import Testing

@Suite struct ParseJSONTests {
    private func run(_ script: String, _ text: String) throws(ScriptError) -> String {
        let scope = ScriptScope()
        scope.set("text", .string(text))
        return try ScriptProgram(script).run(scope: scope).notation
    }

    @Test(
        "parse_json: valid JSON gives its value",
        arguments: [
            (#"{"a":"x\/y"}"#, #""x/y""#), (#"{"a":"\ud83d\ude00"}"#, "\"😀\""), (#"{"a":1,"a":2}"#, "2"), (#"{"a":1E2}"#, "100.0"),
            (#"{"a":-9223372036854775808}"#, "-9223372036854775808"), (#" {"a" : [null, {}]} "#, "[(), #{}]"),
        ])
    func valid(text: String, wanted: String) throws { #expect(try run("parse_json(text).a", text) == wanted) }

    @Test(
        "parse_json: script is malformed JSON, which a template can catch",
        arguments: ["1 + 1", "sleep(1)", "eval(\"1\")", "|| 1", "text", "0x10", "'a'", "[1,]", "1 /* */", "01", "\"\\x41\""])
    func script(value: String) throws {
        let text = "{\"a\":\(value)}"
        let error = try #require(throws: ScriptError.self) { try run("\n  parse_json(text)", text) }
        #expect(error.message.hasPrefix("Malformed JSON at byte "))
        #expect(error.position == ScriptPosition(line: 2, column: 3))
        #expect(try run("let r = 0; try { parse_json(text) } catch { r = 1 } r", text) == "1")
    }

    @Test("parse_json: the deepest document is read, and a deeper one is refused with the limit")
    func nesting() throws {
        func document(_ depth: Int) -> String { String(repeating: "{\"a\":", count: depth) + "1" + String(repeating: "}", count: depth) }
        #expect(try run("parse_json(text).to_json() == text", document(ScriptLimits.nesting)) == "true")
        let error = try #require(throws: ScriptError.self) { try run("parse_json(text)", document(ScriptLimits.nesting + 1)) }
        #expect(error.limit == "nesting = 1024")
    }

    @Test("parse_json fuzz: seeded inputs are accepted exactly when they are JSON objects")
    func fuzz() throws {
        let fuzzer = try JSONFuzzer()
        #expect((0..<5_000).compactMap { fuzzer.failure(seed: $0) }.first == nil)
        #expect(fuzzer.accepted > 1_000 && fuzzer.refused > 1_000)
    }

    @Test(
        "parse_json fuzz: a wrong parser is reported",
        arguments: [
            ("probe(); parse_json(text)", "ran as code"), ("try { return parse_json(text) } catch { #{} }", "accepted"),
            ("parse_json(text) + #{x: 1}", "gives"), ("parse_json(text + \",\")", "Malformed"),
            ("let f; f = || f; parse_json(text)", "memory stays in use"),
        ])
    func wrongParser(script: String, reason: String) throws {
        let fuzzer = try JSONFuzzer(script: script)
        #expect((0..<20).compactMap { fuzzer.failure(seed: $0) }.contains { $0.contains(reason) })
    }
}
