// Goal: a type's name identifies one type across all modules.
// Method: the top-level types of Sources, except private ones, are collected over all modules.

import Testing

enum TypeNames {
    private static let keywords: Set<Substring> = ["struct", "class", "enum", "actor", "protocol", "typealias"]

    /// The name that a line declares; nil for a nested type, a private one, and anything else.
    static func declared(_ line: Substring) -> String? {
        guard let first = line.first, !first.isWhitespace else { return nil }
        let words = line.split(whereSeparator: { !$0.isLetter && !$0.isNumber && $0 != "_" && $0 != "@" })
        guard let place = words.firstIndex(where: keywords.contains), place + 1 < words.count else { return nil }
        let isPlain = words[..<place].allSatisfy { word in
            ["public", "package", "internal", "final", "indirect", "unchecked", "frozen"].contains(word) || word.hasPrefix("@")
        }
        return isPlain && words[place + 1] != "func" ? String(words[place + 1]) : nil
    }

    static func doubled(_ files: [RepositoryFile]) -> [String] {
        var places: [String: [String]] = [:]
        for file in files { for line in file.lines { declared(line).map { places[$0, default: []].append(file.path) } } }
        return places.filter { $0.value.count > 1 }.map { "\($0.key): \($0.value.sorted().joined(separator: ", "))" }.sorted()
    }
}

@Suite struct TypeNamesTests {
    @Test("repository: every type of Sources has a name of its own")
    func names() {
        let files = Tree.files(below: "Sources", suffix: ".swift")
        #expect(files.count > 100)
        #expect(TypeNames.doubled(files) == [])
    }

    @Test(
        "type names: what a line declares",
        arguments: [
            ("public struct Store {", "Store"), ("package final class A: B {", "A"), ("    struct Inner {", nil),
            ("private enum Mine {", nil),
            ("let name = 1", nil), ("@unchecked final class C", "C"), ("extension Store {", nil),
        ] as [(String, String?)])
    func declarations(line: String, name: String?) {
        #expect(TypeNames.declared(line[...]) == name)
    }
}
