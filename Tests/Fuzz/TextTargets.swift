import PatinaJSON
import PatinaProtocol
import PatinaSim
import PatinaTOML

@testable import PatinaAgent
@testable import PatinaDiscovery
@testable import PatinaServices
@testable import PatinaStore
@testable import PatinaTrust

/// Files that people write, in whatever way they were saved.
let textTargets = [
    textTarget("toml") { _ = try? TOMLParser.parse($0) },
    textTarget("configuration") { _ = try? AgentConfiguration.parse($0, file: "config.toml") },
    textTarget("tokens") { text in
        // The first line is also tried as the key of a cluster record, and the rest as its value.
        let key = text.prefix { $0 != "\n" }
        _ = try? ClusterTokens([ClusterRecord(kind: .token, key: String(key), value: Array(text.dropFirst(key.count).utf8))]).revoke(
            "web", now: 0)
        guard let list = try? TokenList(text, file: "tokens.toml"), let first = list.tokens.first else { return }
        precondition((try? list.removing(first.name))?.tokens == Array(list.tokens.dropFirst()), "another token was revoked")
    },
    textTarget("scenarios") { _ = try? Scenario.parse($0, file: "scenario.toml") },
    textTarget("schema") { _ = try? SchemaCheck([SchemaFile(path: "schema.sql", text: $0)]) },
    Target(name: "services") { bytes in
        if let file = try? ServiceFile(bytes) {
            for service in file.services { _ = try? ServiceDefinition(service) }
            for check in file.checks { _ = try? CheckDefinition(check) }
        }
    },
    Target(name: "queries") { bytes in
        guard let document = try? JSONValue(json: bytes), let query = try? PreparedQuery(document) else { return }
        precondition((try? PreparedQuery(.object(query.members)))?.service == query.service, "a stored definition cannot be read")
        _ = (try? QueryTemplate(query))?.rendered(for: query.name + "db-primary")
    },
    Target(name: "ca") { bytes in
        if let statement = try? CAStatement(bytes: bytes, using: .gnuTLS) { _ = (statement.isAuthentic, statement.record) }
        _ = try? ClusterCA(bytes: bytes, configured: [], using: .gnuTLS)
        _ = (try? JSONValue(json: bytes)).map { (RotationReport($0), $0["chain"]?.certificates(using: .gnuTLS).map(\.isMember)) }
    },
    Target(name: "sql") { bytes in
        _ = SQLScanner.words(of: bytes)
        _ = SQLScanner.definitions(of: bytes)
    },
]

/// What cannot be text is refused before any reader sees it.
private func textTarget(_ name: String, _ read: @escaping @Sendable (String) -> Void) -> Target {
    Target(name: name) { bytes in
        if let text = try? SavedText.decode(bytes) { read(text) }
    }
}
