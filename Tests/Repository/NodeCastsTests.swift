// Goal: a component declares the abilities that it needs of a node in a static type, and never finds them with a cast.
// Method: the sources are searched for casts to the node's protocols.

import Testing

/// A cast compiles even if the node lacks the ability, so a missing conformance would silently disable a feature.
enum NodeCasts {
    /// The node's protocols, and the aliases that combine them.
    static let abilities: Set<Substring> = [
        "AdminNode", "Administration", "AgentNode", "ClientAccess", "ClusterRecordAccess", "EnrollmentNode", "NodeAccess", "SQLAccess",
        "SQLProvider", "SchemaAccess", "SessionSQLAccess", "SessionSQLProvider", "SurveyAccess", "Telemetry",
    ]

    static func check(_ file: RepositoryFile) -> [Violation] {
        guard abilities.contains(where: { file.text[...].has(String($0)) }) else { return [] }
        return file.codeLines.enumerated().filter { castsToAbility($0.element) }.map {
            Violation(path: file.path, line: $0.offset + 1, message: "do not cast a node: add the ability to the component's static type")
        }
    }

    private static func castsToAbility(_ line: Substring) -> Bool {
        ["as? ", "as! ", " is ", "case let "].filter(line.has).contains { keyword in
            // A pattern casts with a plain `as`, which elsewhere is a conversion that the compiler checks.
            line.ranges(of: keyword == "case let " ? " as " : keyword).contains { range in
                let type = line[range.upperBound...].prefix { $0.isLetter || $0.isNumber || " (&.".contains($0) }
                return type.split { !$0.isLetter && !$0.isNumber }.contains(where: abilities.contains)
            }
        }
    }
}

@Suite struct NodeCastsTests {
    private static let sources = FileShapeTests.swift.filter { $0.path.hasPrefix("Sources/") }

    private func lines(_ text: String) -> [Int] { NodeCasts.check(RepositoryFile(path: "Sources/A.swift", text: text)).map(\.line) }

    @Test("repository: no cast finds an ability of a node")
    func tree() {
        #expect(Self.sources.flatMap(NodeCasts.check) == [])
    }

    @Test("node casts: each listed ability is declared, so a rename cannot disable the rule")
    func declared() {
        let missing = NodeCasts.abilities.filter { name in
            let forms = ["protocol \(name):", "typealias \(name) ="]
            return !Self.sources.contains { forms.contains(where: $0.text[...].has) }
        }
        #expect(missing == [])
    }

    @Test(
        "node casts: each form is reported",
        arguments: [
            "guard let access = node as? any SchemaAccess else { return }", "(node as? any Telemetry)?.availability",
            "let a = node as! SurveyAccess", "if node is any EnrollmentNode {", "node as? (any Sendable & SessionSQLProvider)",
            "case let a as any PatinaAccess.Administration:",
        ])
    func reported(line: String) {
        #expect(lines("\n" + line) == [2])
    }

    @Test(
        "node casts: static types, other casts and comments are not",
        arguments: [
            "let node: any SessionSQLProvider & Telemetry", "let a = node as any Telemetry", "let a = b as? TelemetrySnapshot",
            "a(b as? any RowTableSink, Telemetry.self)", "// node as? any Telemetry",
        ])
    func accepted(line: String) {
        #expect(lines(line) == [])
    }
}
