// Goal: everything decides by `HostView`, and nothing by the raw facts from which `AvailabilityController` derives it.
// Method: the sources are searched for the types and flags that hold those facts.

import Testing

@Suite struct HostViewTests {
    private static let rawFacts = [
        "ReadinessTracker", "PeerEvidence", "MemberWatch", "IsolationDetector", "MergeFailures", "isPreparedWithPeers", "isStandalone",
        "isInMinority",
    ]
    private static let owners = ["Sources/Host/Availability/", "Sources/Host/Controllers/AvailabilityController.swift"]

    private static func violations(in file: RepositoryFile) -> [Violation] {
        guard !owners.contains(where: file.path.hasPrefix), rawFacts.contains(where: file.text[...].has) else { return [] }
        return file.codeLines.enumerated().filter { rawFacts.contains(where: $0.element.has) }.map {
            Violation(path: file.path, line: $0.offset + 1, message: "ask HostView what the host may do")
        }
    }

    @Test("repository: only the controller that computes the host's view reads the raw facts")
    func tree() {
        let sources = FileShapeTests.swift.filter { $0.path.hasPrefix("Sources/") }
        #expect(sources.flatMap(Self.violations) == [])
        #expect(Self.rawFacts.filter { name in !sources.contains { $0.text[...].has(name) } } == [], "a rename must not disable the rule")
    }

    @Test("host view: a raw fact is reported outside its owners, unless it is in a comment")
    func sample() {
        let text = "// isStandalone\nguard readiness.isStandalone else { return }\n"
        #expect(Self.violations(in: RepositoryFile(path: "Sources/DNS/A.swift", text: text)).map(\.line) == [2])
        #expect(Self.violations(in: RepositoryFile(path: Self.owners[1], text: text)) == [])
    }
}
