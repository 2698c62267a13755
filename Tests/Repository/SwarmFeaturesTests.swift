// Goal: no feature bit and no kind of cluster record escapes the swarm of all features unnoticed.
// Method: the declarations in Sources are compared with the names that the swarm's features list. Tests/Sim does this for fault kinds.

import Testing

@Suite struct SwarmFeaturesTests {
    private static let files = Tree.files(below: "Sources", suffix: ".swift")

    /// The texts in the lists that follow `label` in the files of the features.
    private static func listed(_ label: String) -> Set<Substring> {
        let lists = files.filter { $0.path.hasPrefix("Sources/Sim/Scenario/Features/") }.flatMap { file in
            file.text.split(separator: "\(label): [", omittingEmptySubsequences: false).dropFirst().map { $0.prefix { $0 != "]" } }
        }
        return Set(
            lists.flatMap { $0.split(separator: "\"", omittingEmptySubsequences: false).enumerated() }.filter { $0.0 % 2 == 1 }.map(\.1))
    }

    private static func lines(with text: String) -> [Substring] {
        files.filter { $0.text[...].has(text) }.flatMap(\.lines).filter { $0.has(text) }
    }

    @Test("repository: every feature bit belongs to a feature of the swarm, or is left out by name")
    func bits() {
        let declared = Self.lines(with: "MemberFeatures(rawValue: 1 << ").compactMap { line in
            line.split { $0 == " " || $0 == ":" }.drop { $0 != "let" && $0 != "var" }.dropFirst().first
        }
        #expect(declared.count > 15)
        #expect(Set(declared) == Self.listed("bits"))
    }

    @Test("repository: every kind of cluster record belongs to a feature of the swarm, or is left out by name")
    func recordKinds() {
        let declared = Self.lines(with: "= ClusterRecord.Kind(\"").map { $0.split(separator: "\"")[1] }
        #expect(declared.count > 8)
        #expect(Set(declared) == Self.listed("recordKinds"))
    }
}
