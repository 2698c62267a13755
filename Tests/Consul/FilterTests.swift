import Foundation
import PatinaJSON
import PatinaServices
import Testing

@testable import PatinaConsul

// Goal: filters mean what they mean to Consul, and no pattern, however it looks, takes more than a moment.

@Suite struct FilterTests {
    private static let entry = """
        {"Node": {"Node": "alpha", "Address": "10.0.0.1", "Meta": {"rack": "a1"}},
         "Service": {"Service": "web", "Tags": ["v1", "blue"], "Port": 80, "Meta": {"version": "1.4.2"},
                     "EnableTagOverride": false, "Address": ""},
         "Checks": [{"Status": "passing"}, {"Status": "warning"}]}
        """

    private func holds(_ filter: String) throws -> Bool {
        let value = try JSONValue(json: Array(Self.entry.utf8))
        return try !FilterExpression(filter, for: .healthEntry).passed(of: [value]).isEmpty
    }

    @Test(
        "filters that hold",
        arguments: [
            "Node.Node == alpha", "Service.Port == 80", "Service.Port != 81", "\"v1\" in Service.Tags", "v9 not in Service.Tags",
            "Service.Tags contains blue", "Service.Tags not contains \"red\"", "Service.Address is empty", "Service.Tags is not empty",
            "Service.Meta.version matches \"^1\\\\.[34]\"", "Service.Meta[\"version\"] == `1.4.2`", "rack in Node.Meta",
            "Checks.Status == warning", "Checks.Status != critical",
            "not Node.Node == beta and (Service.Port == 1 or Service.Service == web)",
            "Service.EnableTagOverride == false", "not not Service.Port == 80", "Service.Meta.nothing != 1",
            "Node.Node not matches \"(?i)^BETA\"",
        ])
    func holding(filter: String) throws { #expect(try holds(filter)) }

    @Test(
        "filters that do not hold",
        arguments: [
            "Node.Node == Alpha", "Service.Port == 8", "Service.Meta.nothing == 1", "Checks.Status != warning", "Checks is empty",
            "Service.Service == web and Service.Port == 81", "Node.Address matches \"^11\"",
        ])
    func failing(filter: String) throws { #expect(try !holds(filter)) }

    @Test(
        "mistakes are named as Consul names them",
        arguments: [
            (
                "Service.Port = 80",
                "1:14 (13): no match found, expected: \"!=\", \"==\", \"contains\", \"in\", \"is\", \"matches\", \"not\" or [ \\t\\r\\n]"
            ), ("((", "1:3 (2): no match found, expected: \"(\", \"-\", \"0\", \"\\\"\", \"`\", \"not\", [ \\t\\r\\n], [1-9] or [a-zA-Z]"),
            ("Colour == red", "Selector \"Colour\" is not valid"), ("Service.Colour == red", "Selector \"Service.Colour\" is not valid"),
        ])
    func mistakes(filter: String, reason: String) {
        let mistake = #expect(throws: FilterError.self) { try FilterExpression(filter, for: .healthEntry) }
        #expect(mistake?.description == reason)
    }

    @Test("brackets, blanks and quotes without an end are refused")
    func bounds() {
        for filter in [String(repeating: "(", count: 5_000), String(repeating: "not ", count: 3_000), "Node.Node == \"x", "", " "] {
            #expect(throws: FilterError.self) { try FilterExpression(filter, for: .healthEntry) }
        }
    }
}

@Suite struct TextPatternTests {
    private func matches(_ pattern: String, _ text: String) throws -> Bool {
        var work = 0
        return try TextPattern(pattern).matches(text, work: &work)
    }

    @Test("patterns that are known to take for ever elsewhere")
    func catastrophes() throws {
        let text = String(repeating: "a", count: 500)
        for pattern in ["(a*)*b", "(a|aa)+$b", "(a+)+$x", "((a?){30}){30}b"] { #expect(try !matches(pattern, text)) }
        for pattern in ["(((x{1000}){1000}){1000})", "(((){1000}){1000}){1000}", "a{2,1}", "[z-a]", "(", "*", "a)", "(?=a)", "\\q"] {
            #expect(throws: TextPattern.ParseError.self) { try TextPattern(pattern) }
        }
    }

    @Test("random patterns match what Foundation's match")
    func random() throws {
        var generator = SplitMix(state: 3)
        let parts = ["a", "b", "c", ".", "[ab]", "[^a]", "\\d", "\\w", "1", "(a|b)", "(ab)", "^", "$", "\\b", "a|b", "-"]
        let repeats = ["", "", "", "*", "+", "?", "{2}", "{1,2}", "{0,}", "*?"]
        var agreed = 0
        for _ in 0..<20_000 {
            var pattern = ""
            for _ in 0...generator.below(4) {
                let part = parts[generator.below(parts.count)]
                pattern += part + (["^", "$", "\\b", "a|b"].contains(part) ? "" : repeats[generator.below(repeats.count)])
            }
            let text = String((0..<generator.below(7)).map { _ in "abc1- ".randomElement(using: &generator) ?? "a" })
            let expression = try NSRegularExpression(pattern: pattern)
            let wanted = expression.firstMatch(in: text, range: NSRange(text.startIndex..., in: text)) != nil
            #expect(try matches(pattern, text) == wanted, "\(pattern) in '\(text)'")
            agreed += 1
        }
        #expect(agreed == 20_000)
    }
}

private struct SplitMix: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var value = state
        value = (value ^ (value >> 30)) &* 0xBF58_476D_1CE4_E5B9
        value = (value ^ (value >> 27)) &* 0x94D0_49BB_1331_11EB
        return value ^ (value >> 31)
    }

    mutating func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }
}
