// Goal: a template that mistakes a cell for a script value gets advice on what to write, and what worked before still works.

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
        "template advice: a comparison that is never true says once where it stands and what to write",
        arguments: [
            ("row.n == 1", "false", 2, 11, "parse_int(row.column.to_json())"), ("1 == row.n", "false", 2, 7, "parse_int("),
            ("row.n != 0", "true", 2, 11, "parse_int("), ("row.n > 0.5", "false", 2, 11, "parse_float("),
            ("row.t == \"a\"", "false", 2, 11, "row.column.to_string()"), ("row.t == ()", "false", 2, 11, "is_null()"),
            ("row.s == 80", "false", 2, 11, "parse_int(row.column.to_string())"), ("row.u == 80", "false", 2, 11, "is_null()"),
            ("row.n == true", "false", 2, 11, "row.column.to_json() == \"1\""), ("row.n in [1, 2]", "false", 2, 11, "parse_int("),
            ("{ row.t ?? 1; false }", "false", 2, 13, "row.column.is_null()"),
            ("switch row.n { 1 => true, _ => false }", "false", 2, 5, "parse_int("),
        ])
    func warnings(expression: String, text: String, line: Int, column: Int, advice: String) throws {
        let found = try render(expression)
        #expect(found.text == "\n\(text) \n\(text) ")
        #expect(found.warnings.count == 1)
        #expect(found.warnings.first?.hasPrefix("template:\(line):\(column): ") == true, "\(found.warnings)")
        #expect(found.warnings.first?.contains(advice) == true, "\(found.warnings)")
    }

    @Test(
        "template advice: an error says what to write, too",
        arguments: [
            ("row.n + 1", "parse_int("), ("row.n == row.t", "to_json()"), ("if row.n { 1 }", "row.column.to_json() == \"1\""),
            ("row.t.split(\",\")", "row.column.to_string()"), ("\"a\".contains(row.t)", "row.column.to_string()"),
            ("parse_int(row.n)", "row.column.to_string()"), ("row.n.abs()", "parse_int("), ("!row.n", "row.column.to_json() == \"1\""),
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
