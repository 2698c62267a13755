// Goal: no script, however malformed, ends the process or runs past its limits.
// Method: recorded scripts, cut, mixed and sprinkled with pieces of the language. RHAI_FUZZ_SCRIPTS says how many, RHAI_FUZZ_FIRST from
// which on, RHAI_FUZZ_VERBOSE names each.

import Foundation
import PatinaJSON
import PatinaRhai
import Testing

@Suite struct ScriptFuzzTests {
    private struct Dice {
        var state: UInt64

        mutating func next(below limit: Int) -> Int {
            state &+= 0x9E37_79B9_7F4A_7C15
            var value = state
            value = (value ^ (value >> 30)) &* 0xBF58_476D_1CE4_E5B9
            value = (value ^ (value >> 27)) &* 0x94D0_49BB_1331_11EB
            return Int((value ^ (value >> 31)) % UInt64(max(1, limit)))
        }
    }

    private static let signs = [
        "(", ")", "[", "]", "{", "}", "#{", "`", "${", "\"", "'", ".", "?.", "?[", "..", "..=", "|", "||", "&&", "=>", "+=", "=", ";", ",",
        ":",
        "::", "!", "-", "**", "<<", "/*", "*/", "//", "\n", "<%", "%>", "<%=", "<%~", "~%>", "<%--", "--%>", "9223372036854775807", "-1",
        "0x",
        "1e400", "99999999999",
    ]

    @Test("script fuzz: mutated scripts and templates end with a value or an error")
    func mutated() throws {
        let environment = ProcessInfo.processInfo.environment
        let count = environment["RHAI_FUZZ_SCRIPTS"].flatMap(Int.init) ?? 5_000
        let first = environment["RHAI_FUZZ_FIRST"].flatMap(Int.init) ?? 0
        let scripts = try Self.scripts()
        let words = Set(scripts.flatMap { String(decoding: $0, as: UTF8.self).split { !$0.isLetter && !$0.isNumber && $0 != "_" } })
        let tokens = words.map(String.init).sorted() + Self.signs + Self.signs + Self.signs
        var limits = ScriptLimits()
        limits.operations = 5_000
        limits.stringSize = 20_000
        limits.arraySize = 5_000
        limits.mapSize = 5_000
        for number in first..<(first + count) {
            // When the process ends, the last of these lines names the script.
            if environment["RHAI_FUZZ_VERBOSE"] != nil { print("script \(number)") }
            let text = Self.mutate(scripts, tokens, Dice(state: UInt64(number)))
            for form in [ScriptProgram.Form.script, .template] { run(text, form, limits) }
        }
    }

    private func run(_ text: String, _ form: ScriptProgram.Form, _ limits: ScriptLimits) {
        var environment = ScriptEnvironment()
        environment.source = { $0 == "m" ? "fn f(x) { x } export const A = 1;" : nil }
        let scope = ScriptScope()
        scope.set("__tpl_writer", .object(ScriptWriter()), isConstant: true)
        do {
            _ = try ScriptProgram(text, form, limits: limits).run(environment, scope: scope).notation
        } catch {
            #expect(!error.message.isEmpty)
            _ = error.excerpt(of: text)
        }
    }

    private static func scripts() throws -> [[UInt8]] {
        let files = try #require(ScriptVectorTests.files)
        return try files.sorted { $0.path < $1.path }.filter { $0.pathExtension == "jsonl" }.flatMap { file in
            try String(contentsOf: file, encoding: .utf8).split(separator: "\n").compactMap { line in
                guard case .string(let script)? = try JSONValue(json: Array(line.utf8))["script"], script.utf8.count < 3_000 else {
                    return nil
                }
                return Array(script.utf8)
            }
        }
    }

    private static func mutate(_ scripts: [[UInt8]], _ tokens: [String], _ dice: Dice) -> String {
        var dice = dice
        var text = scripts[dice.next(below: scripts.count)]
        for _ in 0...dice.next(below: 6) {
            let place = dice.next(below: text.count + 1)
            switch dice.next(below: 5) {
            case 0: text.insert(contentsOf: Array(" \(tokens[dice.next(below: tokens.count)]) ".utf8), at: place)
            case 1: text.removeSubrange(place..<min(text.count, place + dice.next(below: 12)))
            case 2:
                let other = scripts[dice.next(below: scripts.count)]
                let start = dice.next(below: other.count + 1)
                text.insert(contentsOf: other[start..<min(other.count, start + dice.next(below: 40))], at: place)
            case 3: if place < text.count { text[place] = UInt8(dice.next(below: 256)) }
            default:
                let part = text[place..<min(text.count, place + dice.next(below: 20))]
                for _ in 0..<dice.next(below: 30) { text.insert(contentsOf: part, at: place) }
            }
        }
        return String(decoding: text, as: UTF8.self)
    }
}
