// Goal: cells compare by their values, other uses as script values get advice on what to write, and what worked before still works.

import PatinaIO
import PatinaProtocol
import PatinaRhai
import Testing

@testable import PatinaTemplates

@Suite struct TemplateAdviceTests {
    private final class OneRow: TemplateDatabase {
        func rows(of statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> QueryRows {
            let text = Value.text(Array("a".utf8))
            let number = Value.text(Array("80".utf8))
            let result = QueryRows(columns: ["n", "t", "s", "u"], budget)
            result.append([.integer(1), text, number, .null])
            result.append([.integer(1), .null, number, text])
            return result
        }
    }

    private func render(_ expression: String) throws -> (text: String, warnings: [String]) {
        let folder = try Files.makeTemporaryDirectory(prefix: "template-")
        defer { try? Files.remove(folder) }
        let template = "<% for row in sql(\"\") { %>\n<%= \(expression) %> <% } %>"
        try Files.write(Array(template.utf8), to: "\(folder)/template")
        let renderer = TemplateRenderer(try TemplateRule(argument: "\(folder)/template:\(folder)/out"))
        try renderer.load()
        let text = try renderer.render(from: OneRow()) { _ in }
        return (text, renderer.warnings.map { $0.replacing("\(folder)/", with: "") })
    }

    @Test(
        "template cells: a comparison gives the result for the cell's value",
        arguments: [
            ("row.n == 1", true, true), ("1 == row.n", true, true), ("row.n != 1", false, false), ("row.n > 0.5", true, true),
            ("row.n == true", true, true), ("row.n == \"1\"", true, true), ("row.n == \"\"", false, false),
            ("row.t == \"a\"", true, false), ("row.t < \"b\"", true, false), ("row.t == 'a'", true, false), ("row.t == ()", false, true),
            ("row.t != 1", true, true), ("row.s == 80", true, true), ("row.s > 9", true, true), ("row.s > \"9\"", false, false),
            ("row.n < row.s", true, true), ("row.t == row.u", false, false), ("row.n in [2, 1]", true, true),
            ("\"a\" in [row.t]", true, false), ("[row.n] == [1]", true, true), ("switch row.n { 1 => true, _ => false }", true, true),
            ("switch row.t { \"a\" => true, _ => false }", true, false), ("switch row.s { 1 => false, 50..99 => true }", true, true),
            ("row.s in 50..99", true, true), ("row.n !in 0..=1", false, false), ("row.s in #{ \"80\": 1 }", true, true),
            ("{ let n = 0; for cell in row { if cell == 80 { n += 1; } } n == 1 }", true, true),
        ])
    func comparisons(expression: String, first: Bool, second: Bool) throws {
        let found = try render(expression)
        #expect(found.text == "\n\(first) \n\(second) " && found.warnings == [])
    }

    @Test(
        "template cells: a comparison without a meaning fails",
        arguments: [
            "row.t > 1", "row.t == true", "row.n == [1]", "row.n in [[1]]", "switch row.t { true => 1, _ => 2 }", "row.n == blob(1)",
        ])
    func incomparable(expression: String) throws {
        let fault = try #require(throws: TemplateError.self) { try render(expression) }
        #expect(fault.description.contains("template:2:") && fault.description.contains("cannot be compared"))
    }

    @Test("template advice: a default that never applies is reported once, with its position")
    func warning() throws {
        let found = try render("{ row.t ?? 1; false }")
        #expect(found.warnings.count == 1 && found.warnings[0].hasPrefix("template:2:13: ") && found.warnings[0].contains("is_null()"))
    }

    @Test(
        "template advice: an error says what to write, too",
        arguments: [
            ("row.n + 1", "parse_int("), ("row.n * row.n", "to_json()"), ("if row.n { 1 }", "row.column == true"),
            ("row.t.split(\",\")", "row.column.to_string()"), ("\"a\".contains(row.t)", "row.column.to_string()"),
            ("parse_int(row.n)", "row.column.to_string()"), ("row.n.abs()", "parse_int("), ("!row.n", "row.column == true"),
            ("-row.n", "parse_int("),
        ])
    func errors(expression: String, advice: String) throws {
        let fault = try #require(throws: TemplateError.self) { try render(expression) }
        #expect(fault.description.contains(advice))
    }

    @Test(
        "template advice: what it says to write is true",
        arguments: [
            "parse_int(row.n.to_json()) == 1", "parse_int(row.s.to_string()) == 80", "parse_float(row.n.to_json()) > 0.5",
            "row.n.to_json() == \"1\"", "row.s.to_string() == \"80\"", "row.n.to_json() == row.n.to_json()",
        ])
    func isTrue(expression: String) throws {
        let found = try render(expression)
        #expect(found.text == "\ntrue \ntrue " && found.warnings == [])
    }

    @Test(
        "template advice: what means something is left alone",
        arguments: [
            "row.n + \"\"", "`${row.n}`", "row.n.to_json() == \"1\"", "parse_int(row.n.to_json()) == 1", "row.t.is_null() == 1",
            "row.n ?? 1", "() ?? row.t",
        ])
    func silent(expression: String) throws { #expect(try render(expression).warnings == []) }
}
