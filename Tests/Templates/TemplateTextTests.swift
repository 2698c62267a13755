// Goal: text around tags comes out as it is in the file, and errors are reported with their position.
// Method: small templates rendered without a database; each rule of whitespace, each tag, each way to forget an end.

import PatinaRhai
import Testing

@Suite struct TemplateTextTests {
    private func render(_ template: String, limits: ScriptLimits = ScriptLimits()) throws -> String {
        let writer = ScriptWriter()
        let scope = ScriptScope()
        scope.set("__tpl_writer", .object(writer), isConstant: true)
        _ = try ScriptProgram(template, .template, limits: limits).run(scope: scope)
        return writer.text
    }

    @Test(
        "template text: what is rendered",
        arguments: [
            ("plain 100% <b> `x` \\n C:\\temp", "plain 100% <b> `x` \\n C:\\temp"), ("<%= 7 % 2 %><%= \"100%\" %>", "1100%"),
            ("a\n<% let x = 1; %>\nb\n<%= x %>\nc", "a\nb\n1\nc"), ("<% let x = 1; %>\r\nb\r\n<%= x %>\r\nc", "b\r\n1\r\nc"),
            ("<% if true { %>\n\nshown\n\n<% } %>\n\nend", "\nshown\n\n\nend"), ("<% let x = 1; %><% let y = 2; %>\n<%= x + y %>", "\n3"),
            ("${1 + 1} and \\${HOME}", "2 and ${HOME}"), ("a <%-- never seen: <% %> --%>b", "a b"),
            ("<%-- alone --%>\n<% let x = 1; %>\nb <%-- not --%>\n", "b \n"), ("a  <%~ let x = 1; ~%>  \n b", "ab"),
            ("<% for i in 0..3 { %><%= i %>,<% } %>", "0,1,2,"), ("before <% exit(); %>after", "before "), ("text <% let x = 1;", "text "),
            ("<%= ['a', \"b\"] %>", "['a', \"b\"]"), ("<% let f = |x| { %>(<%= x %>)<% }; f.call(1); %>", "(1)"),
            ("grüße 日本 😀", "grüße 日本 😀"),
        ])
    func rendered(template: String, text: String) throws { #expect(try render(template) == text) }

    @Test("template text: unclosed tags are reported with their position")
    func unclosed() throws {
        #expect(try ScriptProgram("a\n b <% let x = 1;", .template).unclosedTags == [ScriptPosition(line: 2, column: 4)])
        #expect(try ScriptProgram("a <%= 1 %> %>", .template).unclosedTags == [])
    }

    @Test(
        "template text: errors are reported with their position in the template",
        arguments: [
            ("one\n<%= missing %>", 2, 5, "Variable not found: missing"), ("<% let x = 1 %>text", 1, 16, "Expecting ';'"),
            ("a\n\n<% // hidden %>\nb", 3, 4, "hides the end of its tag"), ("<%= 1; %>", 1, 6, "Expecting '%>'"),
            ("<%# old %>", 1, 1, "<%-- --%>"), ("<%-- open", 1, 1, "never closed"), ("<% if true { %>text", 1, 20, "Expecting '}'"),
            ("<% let s = \"it's %> inside\"; %>", 1, 12, "Open string is not terminated"),
        ])
    func mistakes(template: String, line: Int, column: Int, text: String) throws {
        let error = try #require(throws: ScriptError.self) { try render(template) }
        #expect(error.origin == ScriptPosition(line: line, column: column))
        #expect(error.text.contains(text))
    }

    @Test("script errors: the line of the source has a caret below the place")
    func excerpt() throws {
        let source = "let a = 1;\n\tlet b = a + nothere;\nb"
        let error = try #require(throws: ScriptError.self) { try ScriptProgram(source).run() }
        #expect(error.excerpt(of: source) == "\tlet b = a + nothere;\n\t            ^")
    }

    @Test("script limits: a template that never ends is stopped")
    func endless() throws {
        var limits = ScriptLimits()
        limits.operations = 10_000
        let error = try #require(throws: ScriptError.self) { try render("<% loop { } %>", limits: limits) }
        #expect(error.kind == .tooManyOperations)
        limits.stringSize = 1_000
        let large = try #require(throws: ScriptError.self) { try render("<% loop { %>some text<% } %>", limits: limits) }
        #expect(large.kind == .dataTooLarge)
    }
}
