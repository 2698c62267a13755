// Goal: what a row says stays text, wherever a template writes it, and a script that is imported is the one beside the template.

import PatinaIO
import PatinaProtocol
import PatinaRhai
import Testing

@testable import PatinaTemplates

@Suite struct SafeTextTests {
    private final class NoDatabase: TemplateDatabase {
        func rows(of statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> QueryRows {
            let result = QueryRows(columns: ["=a", "b"], budget)
            result.append([.text(Array(statement.sql.utf8)), .integer(-1)])
            result.append([.text(Array("+1".utf8)), .null])
            return result
        }
    }

    private func render(_ text: String, _ files: [String: String] = [:]) throws -> String {
        let folder = try Files.makeTemporaryDirectory(prefix: "template-")
        defer { try? Files.remove(folder) }
        for (name, content) in files { try Files.write(Array(content.utf8), to: "\(folder)/\(name)") }
        try Files.write(Array(text.utf8), to: "\(folder)/template")
        let renderer = TemplateRenderer(try TemplateRule(argument: "\(folder)/template:\(folder)/out"))
        try renderer.load()
        return try renderer.render(from: NoDatabase()) { _ in }
    }

    /// As a template's string.
    private static let evil = #"\"><a href='x'>& 10.0.0.1; } server {"#

    @Test(
        "template functions: text for where it is written",
        arguments: [
            ("html(\"\(evil)\")", "&#34;&gt;&lt;a href=&#39;x&#39;&gt;&amp; 10.0.0.1; } server {"),
            ("urlquery(\"a b/ü?&=%~\")", "a%20b%2F%C3%BC%3F%26%3D%25~"), ("quoted(\"a \\\"b\\\" \\\\ ; }\")", #""a \"b\" \\ ; }""#),
            ("word(\"[fd00::1]:80\")", "[fd00::1]:80"), ("word(8080)", "8080"), ("is_word(\"10.0.0.1:80; }\")", "false"),
            ("is_word(\"\")", "false"), ("is_word(\"-rf\")", "false"), ("is_word(\"a\\nb\")", "false"),
            ("is_word(\"host-1.example/x\")", "true"), ("is_address(\"[fd00::1]:80\")", "true"), ("is_address(\"10.0.0.1:80\")", "true"),
            ("is_address(\"10.0.0.1\")", "false"), ("is_address(\"10.0.0.1:0\")", "false"), ("is_address(\"web:80\")", "false"),
            ("csv(\"a, \\\"b\\\"\")", "\"a, \"\"b\"\"\""), ("csv(\"=1+1\")", "'=1+1"), ("csv(-1)", "-1"), ("csv(\"\")", ""),
            (
                "sql(\"</script>&\").to_json(#{for_html: true, row_values_as_array: true})",
                #"[["\u003c/script\u003e\u0026",-1],["+1",null]]"#
            ),
            ("sql(\"=1+1\").to_csv()", "=a,b\n=1+1,-1\n+1,\n"),
            ("sql(\"=1+1\").to_csv(#{for_spreadsheets: true})", "'=a,b\n'=1+1,-1\n'+1,\n"),
        ])
    func functions(call: String, text: String) throws { #expect(try render("<%= \(call) %>") == text) }

    @Test(
        "template functions: a mark that is drawn with a quote or bracket does not hide it",
        arguments: [
            // One that goes before, as the Arabic number sign does, and one that follows.
            ("quoted(\"\\u0600\\\" }\")", "\"\u{600}\\\" }\""), ("quoted(\"\\\"\\u0301\")", "\"\\\"\u{301}\""),
            ("html(\"\\u0600<a\")", "\u{600}&lt;a"), ("csv(\"\\u0600\\\"\")", "\"\u{600}\"\"\""),
            (
                "sql(\"\\u0600</a>\").to_json(#{for_html: true, row_values_as_array: true})",
                "[[\"\u{600}\\u003c/a\\u003e\",-1],[\"+1\",null]]"
            ),
            ("{ let all = \"\"; for row in sql(\"\\u0600\\\"\") { all += row[\"=a\"].to_json(); } all }", "\"\u{600}\\\"\"\"+1\""),
        ])
    func marks(call: String, text: String) throws { #expect(Array(try render("<%= \(call) %>").utf8) == Array(text.utf8)) }

    @Test(
        "template functions: what cannot be kept text is an error",
        arguments: [
            "word(\"a b\")", "quoted(\"$host\")", "quoted(\"a\\nb\")", "quoted(\"`id`\")", "quoted(\"a\\u2028b\")", "quoted(\"\\u0085\")",
        ])
    func refused(call: String) { #expect(throws: TemplateError.self) { try render("<%= \(call) %>") } }

    @Test("template functions: a script's own of the same name counts")
    func own() throws { #expect(try render("<% fn word(x) { \"mine\" } %><%= word(\"a b\") %>") == "mine") }

    @Test("template imports: the script beside the template comes first")
    func imports() throws {
        // The tests run in the working directory.
        let name = "patina-import-\(UInt64.random(in: 0...UInt64.max))"
        try Files.write(Array("fn whose() { \"anybody's\" }".utf8), to: "\(name).rhai")
        defer { try? Files.remove("\(name).rhai") }
        let template = "<% import \"\(name)\" as x; %><%= x::whose() %>"
        #expect(try render(template, ["\(name).rhai": "fn whose() { \"ours\" }"]) == "ours")
        #expect(try render(template) == "anybody's")
    }
}
