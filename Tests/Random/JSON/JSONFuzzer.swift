import PatinaRhai

/// Gives `parse_json` seeded inputs: valid documents, and documents that were cut, mixed with script and nested without end.
///
/// A valid document must give its value. Any other input must be accepted exactly when it is a JSON object. No input may run code, reach
/// a limit of the run, or leave memory in use.
public final class JSONFuzzer {
    private static let intruders = [
        "probe()", "eval(\"probe()\")", "sleep(100000)", "`${probe()}`", "|| probe()", "1 + 1", "#{", "()", "'a'", "/**/", "//", "0x1f",
        "1_000", "NaN", "+", "-", ".", "e", "0", "\\", "\\u", "\\ud800", "\\x41", "\"", ",", ":", "{", "}", "[", "]", "\0", "\u{feff}",
    ]

    private let program: ScriptProgram
    private var limits = ScriptLimits()
    public private(set) var accepted = 0
    public private(set) var refused = 0

    /// - Parameter script: parses the variable `text`. Tests of the fuzzer pass one that does it wrong.
    public init(script: String = "parse_json(text)") throws {
        limits.memory = 16 << 20
        program = try ScriptProgram(script, limits: limits)
    }

    /// What is wrong with the result for the input of this seed; nil when nothing is.
    public func failure(seed: UInt64) -> String? {
        var document = RandomDocument(dice: JSONDice(state: seed))
        let value = document.object()
        let isMutated = seed % 4 != 0
        let text = isMutated ? Self.mutate(document.text, &document.dice) : document.text
        let budget = ScriptBudget(limits)
        let reason = failure(text, wanted: isMutated ? nil : value, budget) ?? (budget.usedBytes == 0 ? nil : "memory stays in use")
        return reason.map { "seed \(seed): \($0): \(String(text.prefix(300)).debugDescription)" }
    }

    private func failure(_ text: String, wanted: ScriptValue?, _ budget: ScriptBudget) -> String? {
        var hasRunCode = false
        var environment = ScriptEnvironment()
        environment.budget = budget
        environment.functions["probe"] = { _ in
            hasRunCode = true
            return .unit
        }
        let scope = ScriptScope()
        scope.set("text", .string(text))
        let isValid = JSONGrammar.isObject(Array(text.utf8))
        do {
            let value = try program.run(environment, scope: scope)
            accepted += 1
            if !isValid { return "accepted" }
            if let wanted, !wanted.notation.utf8.elementsEqual(value.notation.utf8) { return "gives \(value.notation)" }
        } catch {
            refused += 1
            if isValid || wanted != nil || ![.parsing, .mismatchedResult].contains(error.cause) { return error.message }
        }
        return hasRunCode ? "ran as code" : nil
    }

    private static func mutate(_ text: String, _ dice: inout JSONDice) -> String {
        var bytes = Array(text.utf8)
        if dice.below(500) == 0 {
            let depth = dice.pick([ScriptLimits.nesting - 2, ScriptLimits.nesting - 1, ScriptLimits.nesting, 50_000])
            let (open, close) = dice.pick([("[", "]"), ("{\"a\":", "}"), ("[", "")])
            return "{\"a\":" + String(repeating: open, count: depth) + text + String(repeating: close, count: depth) + "}"
        }
        for _ in 0...dice.below(3) {
            let place = dice.below(bytes.count + 1)
            let part = place..<min(bytes.count, place + dice.below(8))
            switch dice.below(5) {
            case 0: bytes.insert(contentsOf: dice.pick(intruders).utf8, at: place)
            case 1: bytes.replaceSubrange(part, with: dice.pick(intruders).utf8)
            case 2: bytes.removeSubrange(part)
            case 3: bytes.insert(contentsOf: repeatElement(bytes[part], count: dice.below(30)).joined(), at: place)
            default: if place < bytes.count { bytes[place] = UInt8(dice.below(256)) }
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
