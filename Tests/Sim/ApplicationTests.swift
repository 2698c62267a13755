// Goal: what docs/guides/case-studies.md says of published applications is what their scenarios show.
// Method: each command of the page is run, and compared with the line below it.

import Testing

@testable import PatinaSim

@Suite struct ApplicationTests {
    private static let prefix = "patina sim run scenarios/"
    private static let lines = ((try? FileAccess.read(ScenarioLibrary.root + "../docs/guides/case-studies.md")) ?? "")
        .split(separator: "\n")
    /// Each without its beginning, and what it is said to find.
    private static let commands: [(String, String)] = zip(lines, lines.dropFirst()).filter { $0.0.hasPrefix(prefix) }.map {
        (String($0.0.dropFirst(prefix.count)), String($0.1.dropFirst(2)))
    }

    @Test("applications: the page has a failing and a holding seed of each, and each credits its source")
    func complete() throws {
        let names = ScenarioLibrary.files(in: "applications")
        #expect(names.count >= 3)
        for name in names {
            let outcomes = Self.commands.filter { $0.0.hasPrefix("applications/\(name).toml ") }.map { $0.1 == "holds" }
            #expect(outcomes.contains(true) && outcomes.contains(false), "\(name)")
            let head = try FileAccess.read("\(ScenarioLibrary.root)applications/\(name).toml").prefix(400)
            #expect(head.contains("https://") && head.contains("Apache-2.0"), "\(name)")
        }
    }

    @Test("applications: a seed of the page has the outcome that stands below it", arguments: commands)
    func outcome(command: String, said: String) throws {
        let words = command.split(separator: " ").map(String.init)
        func values(of option: String) -> [String] { zip(words, words.dropFirst()).filter { $0.0 == option }.map(\.1) }
        let seed = try #require(values(of: "--seed").first.flatMap { UInt64($0) })
        let scenario = try Scenario.load(path: ScenarioLibrary.root + words[0], overrides: values(of: "--set"))
        let report = Simulation(scenario: scenario, seed: seed).run()
        let findings = report.checks.filter { !$0.valid }.map(\.detail)
        #expect(report.checks.allSatisfy { $0.isJudged }, "\(report.checks)")
        #expect(said == "holds" ? report.valid : findings.count == 1 && findings[0].hasSuffix(said), "\(findings)")
    }
}
