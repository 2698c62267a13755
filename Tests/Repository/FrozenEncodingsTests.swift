// Goal: no further value is encoded in a frozen public enum as a value that would otherwise be meaningless.
// Method: each case or field of the package types below needs an encoding, so their numbers are pinned.

import Testing

@Suite struct FrozenEncodingsTests {
    /// Counts the cases and stored properties of a type, without those of nested types. It relies on the formatter's indentation.
    private static func members(of declaration: String, in file: RepositoryFile) -> Int? {
        guard file.text[...].has(declaration) else { return nil }
        let lines = file.codeLines.drop { !$0.has(declaration) }
        guard let indent = lines.first?.prefix(while: { $0 == " " }) else { return nil }
        var count = 0
        for line in lines.dropFirst().prefix(while: { $0 != indent + "}" }) where line.prefix(while: { $0 == " " }) == indent + "    " {
            let words = line.split(separator: " ").drop { ["package", "indirect"].contains($0) }
            if words.first == "var" || words.first == "let", !line.has("{") { count += 1 }
            guard words.first == "case" else { continue }
            var depth = 0
            for character in line {
                if character == "(" { depth += 1 }
                if character == ")" { depth -= 1 }
                if character == ",", depth == 0 { count += 1 }
            }
            count += 1
        }
        return count
    }

    @Test(
        "repository: the types that are encoded in frozen enums do not grow",
        arguments: [
            // EventCompatibility.swift
            ("Sources/Protocol", "enum NodeInput:", 4),
            // StoreCompatibility.swift
            ("Sources/Core", "enum StoreTask:", 5), ("Sources/Core", "enum StoreReply:", 7), ("Sources/Core", "struct StoreUpdate:", 3),
            // StoreError+Detail.swift
            ("Sources/SQLite", "struct StoreErrorDetail:", 4), ("Sources/SQLite/Values/StoreError+Detail.swift", "enum Kind:", 19),
        ] as [(String, String, Int)])
    func pinned(path: String, declaration: String, count: Int) {
        let found = FileShapeTests.swift.filter { $0.path.hasPrefix(path) }.compactMap { Self.members(of: declaration, in: $0) }
        #expect(found == [count], "add no encoding to a frozen enum: raise this number only for a member that needs none")
    }

    @Test("frozen encodings: cases and stored properties are counted, but not payloads, patterns or nested types")
    func sample() {
        let text = """
            enum A: B {
                case a, b(c: Int, d: Int)
                // case e
                indirect case f(A)
                struct G: B {
                    package var h: Int
                }
                var i: Int {
                    switch self {
                    case .a, .b, .f: 0
                    }
                }
            }
            enum J: B {
                case k
            }
            """
        let file = RepositoryFile(path: "Sources/A.swift", text: text)
        #expect(Self.members(of: "enum A:", in: file) == 3)
        #expect(Self.members(of: "struct G:", in: file) == 1)
        #expect(Self.members(of: "enum Z:", in: file) == nil)
    }
}
