import Foundation
import PatinaProtocol
import TestSupport
import Testing

@testable import PatinaAgent

// Goal: no configuration mistake exposes a listener without a warning, and no message shows a secret.

@Suite("Guards in the configuration")
struct SecurityWarningTests {
    private static let tls = "cert_file = 'a'\nkey_file = 'b'\nca_file = 'c'"

    private func parse(
        api: String = "", gossip: String = "plaintext = true", more: String = "", _ environment: [String: String] = [:]
    ) throws(ConfigurationError) -> AgentConfiguration {
        try AgentConfiguration.parse(
            "[db]\npath = 'x'\n[api]\nbind_addr = '127.0.0.1:1'\n\(api)\n[gossip]\nbind_addr = '127.0.0.1:2'\n\(gossip)\n\(more)",
            file: "patina.toml", environment: environment)
    }

    static let slips: [(api: String, gossip: String, more: String, meant: String)] = [
        ("authorisation = { bearer-token = 'x' }", "", "", "did you mean api.authorization?"),
        ("auth = { bearer-token = 'x' }", "", "", "did you mean api.authorization?"),
        ("authentication = { bearer-token = 'x' }", "", "", "did you mean api.authorization?"),
        ("token = 'x'", "", "", "did you mean api.authorization.bearer-token?"),
        ("bearer-token = 'x'", "", "", "did you mean api.authorization.bearer-token?"),
        ("security = { bearer = 'x' }", "", "", "did you mean api.authorization.bearer-token?"),
        ("api_key = 'x'", "", "", "did you mean api.authorization.bearer-token?"),
        ("key = 'x'", "", "", "did you mean api.authorization.bearer-token?"),
        ("allowed_ips = ['127.0.0.1']", "", "", "did you mean api.authorization.bearer-token?"),
        ("readonly = true", "", "", "did you mean api.authorization.bearer-token?"), ("", "encrypt = 'x'", "", "did you mean gossip.tls?"),
        ("authorization = { bearer-tokn = 'x' }", "", "", "did you mean api.authorization.bearer-token?"),
        ("authorization = { bearer = 'x', scope = 'read' }", "", "", "[api.authorization] has bearer-token"),
        ("bind_adr = '127.0.0.1:1'", "", "", "did you mean api.bind_addr?"),
        ("", "", "[api.tsl]\n\(tls)", "did you mean api.tls?"), ("", "", "[api.ssl]\n\(tls)", "did you mean api.tls?"),
        ("", "", "[api.tls]\n\(tls)\nverify_clients = true", "did you mean api.tls.verify_client?"),
        ("", "", "[api.tls]\n\(tls)\nVERIFY_CLIENT = true", "did you mean api.tls.verify_client?"),
        ("", "", "[api.consul]\naddr = '127.0.0.1:3'\ntokn = 'x'", "did you mean api.consul.token?"),
        ("", "", "[api.consul]\naddr = '127.0.0.1:3'\nacl = 'x'", "[api.consul] has addr, token, anonymous"),
        ("", "", "[tls]\n\(tls)", "did you mean api.tls?"), ("", "", "[authorization]\nbearer = 'x'", "did you mean api.authorization"),
        ("", "", "[gosip.tls]\n\(tls)", "did you mean [gossip]?"),
        ("", "plaintxt = true", "", "did you mean gossip.plaintext?"), ("", "plain = true", "", "did you mean gossip.plaintext?"),
        ("", "bind_address = '127.0.0.1:3'", "", "did you mean gossip.bind_addr?"),
        ("", "", "[gossip.tls]\n\(tls)\nclients = { cert_file = 'a', key_file = 'b' }", "did you mean gossip.tls.client?"),
        ("", "", "[gossip.tls]\n\(tls)\n[gossip.tls.client]\ncertfile = 'a'", "did you mean gossip.tls.client.cert_file?"),
        ("", "", "[gossip.tls]\n\(tls)\nrequire = true", "[gossip.tls] has cert_file, key_file, ca_file, verify_client"),
        ("", "", "[gossip.tsl]\n\(tls)", "did you mean gossip.tls?"),
    ]

    @Test("configuration: a misspelled key that decides who gets in ends the start, with the right one (slip)", arguments: slips.indices)
    func misspelled(index: Int) {
        let (api, gossip, more, meant) = Self.slips[index]
        let error = #expect(throws: ConfigurationError.self) {
            try parse(api: api, gossip: more.contains("gossip.tls") ? gossip : "plaintext = true\n\(gossip)", more: more)
        }
        let words = "\(error as Any)"
        #expect(words.contains("unknown key") && words.contains(meant), "\(words)")
    }

    @Test("configuration: the same from the environment, which is named")
    func environment() {
        let error = #expect(throws: ConfigurationError.self) { try parse(["API__AUTHORISATION__BEARER_TOKEN": "x"]) }
        #expect("\(error as Any)".contains("environment variable API__AUTHORISATION__BEARER_TOKEN"))
    }

    @Test(
        "configuration: other unknown keys are warned of, whatever they are called",
        arguments: [
            "[perf]\nx = 1", "[other]\ntoken = 'x'", "[gossip.x]\ny = 1", "[log]\ntoken = 'x'", "[consul]\nx = 1",
            "[api.limits]\nkey = 'ip'", "[api.limits]\nkeys = 3",
        ])
    func harmless(text: String) throws { #expect(try parse(more: text).warnings.count == 1) }

    @Test("gossip: setting a CA verifies clients, unless the configuration explicitly disables that")
    func callers() throws {
        let own = AgentConfiguration.KeyPair(certificate: "a", key: "b")
        let other = AgentConfiguration.KeyPair(certificate: "d", key: "e")
        let client = "client = { cert_file = 'd', key_file = 'e' }"
        for (lines, expected) in [
            ("", .mutual(server: own, ca: "c", client: own)), (client, .mutual(server: own, ca: "c", client: other)),
            ("insecure = true", .mutual(server: own, ca: "c", client: own)),
            ("verify_client = true", .mutual(server: own, ca: "c", client: own)),
            ("verify_client = false", .server(own, ca: "c")),
        ] as [(String, AgentConfiguration.Security)] {
            #expect(try parse(gossip: "[gossip.tls]\n\(Self.tls)\n\(lines)").gossip.security == expected, "\(lines)")
        }
        #expect(throws: ConfigurationError.self) {
            try parse(gossip: "[gossip.tls]\ncert_file = 'a'\nkey_file = 'b'\ninsecure = true\nverify_client = true")
        }
    }

    @Test("consul: who demands a token of the HTTP API has it demanded here, unless the configuration says otherwise")
    func consulToken() throws {
        let (token, door) = ("authorization = { bearer-token = 'x' }", "[api.consul]\naddr = '127.0.0.1:3'")
        #expect(try parse(more: door).consulToken == nil)
        #expect(try parse(more: door).warnings.isEmpty)
        let inherited = try parse(api: token, more: door)
        #expect(inherited.consulToken == "x")
        #expect(inherited.warnings.count == 1 && inherited.warnings[0].contains("api.authorization"))
        let own = try parse(api: token, more: "\(door)\ntoken = 'y'")
        #expect(own.consulToken == "y" && own.warnings.isEmpty)
        #expect(try parse(api: token, more: "\(door)\nanonymous = true").consulToken == nil)
        #expect(throws: ConfigurationError.self) { try parse(more: "\(door)\ntoken = 'y'\nanonymous = true") }
    }

    @Test("listeners: those that are reachable from other hosts without authentication get a warning")
    func open() throws {
        func warnings(_ bind: String, _ lines: String = "", _ more: String = "") throws -> [String] {
            let text =
                "db.path = 'x'\ngossip = { bind_addr = '127.0.0.1:2', plaintext = true }\n[api]\nbind_addr = \(bind)\n\(lines)\n\(more)"
            return try AgentConfiguration.parse(text, file: "patina.toml").warnings
        }
        for bind in ["'0.0.0.0:1'", "'[::]:1'", "'10.0.0.1:1'", "['127.0.0.1:1', '[fd00::1]:1']"] {
            #expect(try warnings(bind).count == 1, "\(bind)")
            #expect(try warnings(bind, "authorization = { bearer-token = 'x' }").isEmpty)
            #expect(try warnings(bind, "", "[api.tls]\n\(Self.tls)").count == 1)
            #expect(try warnings(bind, "", "[api.tls]\n\(Self.tls)\nverify_client = true").isEmpty)
        }
        for bind in ["'127.0.0.1:1'", "'[::1]:1'"] { #expect(try warnings(bind).isEmpty) }
        #expect(try warnings("'127.0.0.1:1'", "", "[api.consul]\naddr = '0.0.0.0:3'").count == 1)
        #expect(try warnings("'127.0.0.1:1'", "", "[api.consul]\naddr = ['127.0.0.1:3', '10.88.0.1:3']").count == 1)
        #expect(try warnings("'127.0.0.1:1'", "", "[api.consul]\naddr = ['127.0.0.1:3', '[::1]:3']").isEmpty)
    }

    static let secrets: [(api: String, more: String)] = [
        ("authorization = { bearer-token = 918273645 }", ""), ("authorization = { bearer-token = [918273645] }", ""),
        ("authorization = { bearer-token = 918273645x }", ""), ("authorization = { bearer-token = 0918273645 }", ""),
        ("authorization = { bearer-token = 918273645918273645918273645 }", ""), ("authz.bearer = abc-918273645", ""),
        ("", "[api.consul]\naddr = '127.0.0.1:3'\ntoken = 918273645"), ("", "[consul.client]\ntoken = 918273645.5"),
    ]

    @Test("configuration: no error shows a token (mistake)", arguments: secrets.indices)
    func secret(index: Int) {
        let error = #expect(throws: ConfigurationError.self) { try parse(api: Self.secrets[index].api, more: Self.secrets[index].more) }
        #expect(!"\(error as Any)".contains("91827"), "\(error as Any)")
    }

    @Test("configuration: world-readable keys and token files get a warning")
    func exposed() async throws {
        try await withTemporaryDirectory { directory in
            let (file, key) = ("\(directory)/patina.toml", "\(directory)/b")
            func warnings(_ mode: Int, folder: Int = 0o755, token: Bool = true) throws -> [String] {
                try Data(
                    """
                    db.path = 'x'
                    [api]
                    bind_addr = '127.0.0.1:1'
                    \(token ? "authz.bearer = 'x'" : "")
                    [gossip]
                    bind_addr = '127.0.0.1:2'
                    tls = { cert_file = 'a', key_file = '\(key)', ca_file = 'c' }
                    """.utf8
                ).write(to: URL(filePath: file))
                try Data().write(to: URL(filePath: key))
                for path in [file, key] { try FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: path) }
                try FileManager.default.setAttributes([.posixPermissions: folder], ofItemAtPath: directory)
                return try AgentConfiguration.load(file: file, environment: [:]).warnings
            }
            let found = try warnings(0o644)
            #expect(found.count == 2 && found[0].contains(key) && found[1].contains(file), "\(found)")
            #expect(try warnings(0o644, token: false).count == 1)
            #expect(try warnings(0o640).isEmpty)
            #expect(try warnings(0o644, folder: 0o700).isEmpty)
        }
    }
}
