// Goal: a template copied from the documents writes the values of rows as text, and not as configuration.
// Method: every `<%= row.column %>` of a document needs a function around it, or `is_word` or `is_address` in the same example.

import Testing

enum TemplateExamples {
    static func check(_ file: RepositoryFile) -> [Violation] {
        var violations: [Violation] = []
        var isFenced = false
        var example = ""
        for (index, line) in file.lines.enumerated() {
            if line.hasPrefix("```") { isFenced.toggle() }
            example = isFenced ? example + line + "\n" : String(line)
            for match in line.matches(of: /(?:<%~?=\s*|write\()([a-z_]+\.[a-z_]+)\s*(?:~?%>|\))/)
            where !["is_word", "is_address"].contains(where: { example.contains("\($0)(\(match.output.1))") }) {
                // These fields of an instance are validated.
                let field = match.output.1.split(separator: ".")[1]
                if example.contains(" in service("), ["endpoint", "address", "port", "weight"].contains(field) { continue }
                let message = "\(match.output.1) may be anything: write html(…), quoted(…) or word(…)"
                violations.append(Violation(path: file.path, line: index + 1, message: message))
            }
        }
        return violations
    }
}

@Suite struct TemplateExamplesTests {
    @Test("repository: every template in the documents keeps text of rows text")
    func examples() throws {
        let manual = try #require(Tree.file("docs/guides/templates.md"))
        #expect(manual.text.contains("<%= server.address %>"))
        #expect(DocumentationTests.everyDocument.flatMap(TemplateExamples.check) == [])
    }

    @Test("template examples: a cell without a function is reported, one that was looked at is not")
    func samples() {
        let text = "```\n<% if is_word(a.b) { %><%= a.b %><%= a.c %>\n```\n`<%= a.b %>` `<%= html(a.b) %>`\n<% write(a.b) %>\n"
        #expect(TemplateExamples.check(RepositoryFile(path: "docs/a.md", text: text)).map(\.line) == [2, 4, 5])
    }
}
