// Goal: a link to a section of a document, in another document, a message or a comment, reaches that section.
// Method: anchors are derived from headings by GitHub's rule, and explicit `<a id="…">` elements count too.

import Testing

enum Anchors {
    static func declared(in file: RepositoryFile) -> Set<String> {
        var anchors: Set<String> = []
        var isCode = false
        for line in file.lines {
            if line.hasPrefix("```") { isCode.toggle() }
            if line.has("<a ") { anchors.formUnion(line.matches(of: /<a (?:id|name)="([^"]+)"/).map { String($0.1) }) }
            guard !isCode, line.hasPrefix("#") else { continue }
            let title = line.drop { $0 == "#" }.dropFirst().lowercased()
            let slug = title.filter { $0.isLetter || $0.isNumber || " -_".contains($0) }.replacing(" ", with: "-")
            var (anchor, repetition) = (slug, 0)
            while !anchors.insert(anchor).inserted {
                repetition += 1
                anchor = "\(slug)-\(repetition)"
            }
        }
        return anchors
    }

    /// Markdown links are relative to their document. In other files, a reference is a path that starts with `docs/` or `Sources/`.
    static func check(_ file: RepositoryFile, anchors: [String: Set<String>]) -> [Violation] {
        let isDocument = file.path.hasSuffix(".md")
        guard file.text[...].has(isDocument ? "](" : ".md") else { return [] }
        return file.lines.enumerated().flatMap { index, line -> [Violation] in
            guard line.has(isDocument ? "#" : ".md") else { return [] }
            let pattern = isDocument ? /\]\(((?:[\w.\/-]+\.md)?)#([\w-]+)\)/ : /\b((?:docs|Sources)\/[\w\/-]+\.md)#?([\w-]*)/
            return line.matches(of: pattern).compactMap { match in
                let path = isDocument ? resolve(match.1, from: file.path) : String(match.1)
                guard anchors[path].map({ !match.2.isEmpty && !$0.contains(String(match.2)) }) ?? true else { return nil }
                return Violation(path: file.path, line: index + 1, message: "there is no page or section \(path)#\(match.2)")
            }
        }
    }

    private static func resolve(_ target: Substring, from document: String) -> String {
        guard !target.isEmpty else { return document }
        var path = document.split(separator: "/").dropLast()
        for part in target.split(separator: "/") where part != "." {
            if part == ".." { _ = path.popLast() } else { path.append(part) }
        }
        return path.joined(separator: "/")
    }
}

@Suite struct AnchorTests {
    @Test("repository: every section that a document, a source file or an alert refers to exists")
    func sections() {
        let clients = ["clients/python/README.md", "clients/typescript/README.md"].compactMap(Tree.file)
        let documents = DocumentationTests.everyDocument + clients
        let anchors = Dictionary(uniqueKeysWithValues: documents.map { ($0.path, Anchors.declared(in: $0)) })
        let others = Tree.files(below: "Sources", suffix: ".swift") + Tree.files(below: "packaging", suffix: ".yml")
        #expect((documents + others).flatMap { Anchors.check($0, anchors: anchors) } == [])
    }

    @Test("anchors: a missing section or page is reported")
    func missing() {
        let page = RepositoryFile(path: "docs/a/b.md", text: "# Run `patina db`: why?\n## Keys\n## Keys\n```sh\n# Comment\n```\n")
        #expect(Anchors.declared(in: page) == ["run-patina-db-why", "keys", "keys-1"])
        let anchors = ["docs/a/b.md": Anchors.declared(in: page), "docs/c/d.md": ["top"]]
        let document = RepositoryFile(path: "docs/c/d.md", text: "[a](../a/b.md#keys) [b](#top)\n[c](../a/b.md#comment)\n[d](#keys)\n")
        #expect(Anchors.check(document, anchors: anchors).map(\.line) == [2, 3])
        let source = RepositoryFile(path: "Sources/A/A.swift", text: "// docs/a/b.md, docs/a/b.md#keys\n// docs/a/b.md#no\n// docs/e.md\n")
        #expect(Anchors.check(source, anchors: anchors).map(\.line) == [2, 3])
        #expect(Anchors.check(RepositoryFile(path: "Sources/A/A.swift", text: "// Sources/A/gone.md\n"), anchors: anchors).count == 1)
    }
}
