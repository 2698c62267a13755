// Goal: each bit of `MemberFeatures` has one meaning, although several modules declare features, and the wire format lists it.

import Testing

@Suite struct FeatureBitsTests {
    /// The bit of each line that declares a feature.
    private static func bits(in lines: [Substring]) -> [Int] {
        let start = "MemberFeatures(rawValue: 1 << "
        return lines.filter { $0.has(start) }.compactMap { line in
            line.firstRange(of: start).flatMap { Int(line[$0.upperBound...].prefix(while: \.isNumber)) }
        }
    }

    @Test("repository: no two member features share a bit, and the wire format lists exactly the declared ones")
    func distinct() throws {
        let files = Tree.files(below: "Sources", suffix: ".swift").filter { $0.text[...].has("MemberFeatures") }
        let declared = files.flatMap { Self.bits(in: $0.lines) }
        let page = try #require(Tree.file("Sources/Protocol/wire-format.md"))
        let row = try #require(page.lines.first { $0.hasPrefix("| 3 features |") })
        let listed = row.dropFirst("| 3".count).split(separator: " ").compactMap { Int($0) }
        #expect(Set(declared).count == declared.count)
        #expect(declared.sorted().map { 1 << $0 } == listed.sorted())
    }
}
