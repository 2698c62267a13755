import Foundation
import Testing

@testable import PatinaAgent

// Goal: what the documentation says of the configuration is what the code does.

@Suite struct SettingsTests {
    private static let documentation = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().appending(path: "docs/reference/configuration.md")

    @Test("the documentation's tables are the code's", arguments: Settings.sections.map(\.name))
    func tables(name: String) throws {
        let text = try String(contentsOf: Self.documentation, encoding: .utf8)
        let section = try #require(Settings.sections.first { $0.name == name })
        #expect(text.contains(section.isList ? "### `[[\(name)]]`" : "### `[\(name)]`"))
        #expect(text.contains(Settings.table(section)), "write this:\n\(Settings.table(section))")
    }

    @Test("the sample is a configuration without a warning")
    func sample() throws {
        let configuration = try AgentConfiguration.parse(Settings.sample, file: "sample.toml")
        #expect(configuration.warnings == [])
        #expect(configuration.database.path == "/var/lib/patina/state.db")
        #expect(
            !Settings.sample.contains(".md") && !Settings.sample.contains("](") && Settings.sample.contains("change log of subscriptions"))
    }

    @Test("every example of the sample is understood")
    func examples() throws {
        // Without the comments, but for keys that contradict each other.
        let lines = Settings.sample.split(separator: "\n").map { line -> Substring in
            if line.hasPrefix("# [") { return line.dropFirst(2) }
            guard line.hasPrefix("# "), line.dropFirst(2).prefix(while: { $0 != " " }).allSatisfy({ !$0.isWhitespace }),
                line.dropFirst(2).drop(while: { $0 != " " }).hasPrefix(" = ")
            else { return line }
            return line.dropFirst(2)
        }
        let configuration = try AgentConfiguration.parse(lines.joined(separator: "\n"), file: "sample.toml")
        #expect(configuration.warnings == [])
        #expect(configuration.gossip.region == "ams")
        #expect(configuration.api.tls?.ca == "/etc/patina/ca_cert.pem")
    }
}
