// Goal: no type grows past what a reader can keep in mind. The limit on files alone can be met by adding extensions.
// Method: the lines of each top-level declaration and extension in Sources are summed by type name, over all modules.

import Testing

enum TypeSizes {
    static let linesMaximum = 2_000

    static func lines(in files: [RepositoryFile]) -> [String: Int] {
        var sizes: [String: Int] = [:]
        for file in files {
            var current: String?
            for line in file.lines {
                if let name = opened(by: line) { current = name }
                guard let name = current else { continue }
                sizes[name, default: 0] += 1
                // The formatter indents everything inside a declaration.
                if line.first?.isWhitespace == false, line.hasSuffix("}") { current = nil }
            }
        }
        return sizes
    }

    /// The type whose declaration or extension starts on this line.
    private static func opened(by line: Substring) -> String? {
        guard let first = line.first, first.isLetter || first == "@" else { return nil }
        let words = line.split { !$0.isLetter && !$0.isNumber && $0 != "_" }
        let keywords: Set<Substring> = ["struct", "class", "enum", "actor", "protocol", "extension"]
        return words.dropLast().firstIndex(where: keywords.contains).map { String(words[$0 + 1]) }
    }

    static func oversized(_ files: [RepositoryFile]) -> [String] {
        lines(in: files).filter { $0.value > linesMaximum }.map { "\($0.key): \($0.value) lines" }.sorted()
    }
}

@Suite struct TypeSizeTests {
    @Test("repository: no type is longer than its limit, extensions included")
    func sizes() {
        let files = Tree.files(below: "Sources", suffix: ".swift")
        #expect(TypeSizes.lines(in: files)["Store", default: 0] > 100, "the sources were not understood")
        #expect(TypeSizes.oversized(files) == [], "extract a value with its own state")
    }

    @Test("type sizes: a type that exceeds the limit only with its extension is reported")
    func extensions() {
        let body = String(repeating: "    func f() {}\n", count: 999)
        let type = RepositoryFile(path: "Sources/A/A.swift", text: "public struct A {\n\(body)}\nenum B {}\n\nfunc g() {\n}\n")
        let more = RepositoryFile(path: "Sources/C/A+C.swift", text: "extension A: Hashable {\n\(body)}\n")
        #expect(TypeSizes.lines(in: [type]) == ["A": 1_001, "B": 1])
        #expect(TypeSizes.oversized([type]) == [])
        #expect(TypeSizes.oversized([type, more]) == ["A: 2002 lines"])
    }
}
