import Glibc
import PatinaAccess
import PatinaClient
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import PatinaWeb
import Synchronization
import TestSupport
import Testing

@testable import PatinaAgent

// Goal: the HTTP API over TLS and over a Unix socket, from the configuration to the command line's client.

@Suite("API locations")
struct APILocationTests {
    private static func configuration(_ api: String) throws -> AgentConfiguration {
        try AgentConfiguration.parse(
            "db.path = 'x'\ngossip = { bind_addr = '127.0.0.1:0', plaintext = true }\n[api]\n\(api)", file: "patina.toml")
    }

    @Test("configuration: a socket, HTTPS, or both")
    func keys() throws {
        let near = try Self.configuration("uds_path = '/run/api.sock'")
        #expect(near.api.bind.isEmpty && near.api.socketPath == "/run/api.sock" && near.api.tls == nil && near.warnings.isEmpty)
        let secure = try Self.configuration(
            "addr = '127.0.0.1:1'\ntls = { cert_file = 'a', key_file = 'b', ca_file = 'c', verify_client = true }")
        var expected = AgentConfiguration.TLS(server: .init(certificate: "a", key: "b"))
        (expected.ca, expected.verifiesClients) = ("c", true)
        #expect(secure.api.tls == expected && secure.warnings.isEmpty)
        for (api, key) in [
            ("", "api.bind_addr"), ("bind_addr = '127.0.0.1:1'\n[api.tls]", "api.tls.cert_file"),
            ("bind_addr = '127.0.0.1:1'\ntls.cert_file = 'a'", "api.tls.key_file"),
            ("bind_addr = '127.0.0.1:1'\ntls = { cert_file = 'a', key_file = 'b', verify_client = true }", "api.tls.ca_file"),
        ] {
            let error = #expect(throws: ConfigurationError.self) { try Self.configuration(api) }
            #expect("\(error as Any)".contains(key))
        }
    }

    @Test(
        "locations: what is understood",
        arguments: [
            ("127.0.0.1:80", .address(Address(ipv4: 0x7F00_0001, port: 80))),
            ("http://[::1]:80", .address(Address(high: 0, low: 1, port: 80))),
            ("https://node.internal:443", .secure(host: "node.internal", port: 443)),
            ("https://[::1]:443", .secure(host: "::1", port: 443)), ("unix:/run/api.sock", .unix(path: "/run/api.sock")),
            ("unix:api.sock", nil), ("https://node.internal", nil), ("https://:443", nil), ("https://a:443/b", nil), ("https://a:0", nil),
            ("https://a b:1", nil), ("https://[a]:1", nil), ("https://::1:443", nil), ("node.internal:80", nil), ("", nil),
        ] as [(String, APILocation?)])
    func locations(text: String, location: APILocation?) { #expect(APILocation(text) == location) }

    /// A server certificate for this host, and the certificate of its CA.
    private static func makeCertificates(_ directory: String, validity: Duration? = nil) throws -> AgentConfiguration.TLS {
        let ca = AgentConfiguration.KeyPair(certificate: "\(directory)/ca.pem", key: "\(directory)/ca.key")
        try Certificates.generateCA(certificate: ca.certificate, key: ca.key, force: true)
        try Certificates.generateServer(
            hosts: ["127.0.0.1"], ca: ca, certificate: "\(directory)/s.pem", key: "\(directory)/s.key", validity: validity,
            force: true)
        var tls = AgentConfiguration.TLS(server: .init(certificate: "\(directory)/s.pem", key: "\(directory)/s.key"))
        tls.ca = ca.certificate
        return tls
    }

    @Test("agent: the configuration leads a client to it, over TLS and over the Unix socket")
    func clients() async throws {
        try await withTemporaryDirectory { directory in
            var configuration = AgentConfiguration(
                database: .init(path: "\(directory)/state.db"), api: .init(bind: [loopback]),
                gossip: .init(bind: loopback, security: .plaintext))
            configuration.admin.socketPath = "\(directory)/admin.sock"
            configuration.api.bearerToken = "token"
            configuration.api.socketPath = "\(directory)/api.sock"
            configuration.api.tls = try Self.makeCertificates(directory)
            configuration.api.tls?.verifiesClients = true
            var agent = Agent(configuration: configuration, log: quietLog, environment: [:]) { _, _ in ScriptedBackend() }
            agent.signals = []
            try await withRunningAgent(agent) { [configuration] addresses in
                #expect(addresses.apiSocket == configuration.api.socketPath)
                let near = try await configuration.api.client().health()
                #expect(near.members == 3)
                var far = configuration.api
                (far.bind, far.socketPath) = (addresses.api, nil)
                let members = try await far.client().health().members
                #expect(members == 3)
                // Without the CA no server is trusted, and the error says what to do.
                far.tls = nil
                let stranger = try APILocation.secure(host: "127.0.0.1", port: addresses.api[0].port).client(far)
                let error = await #expect(throws: AgentClientError.self) { try await stranger.health() }
                #expect("\(error as Any)".contains("ca_file"))
                // A reload takes changed certificates, and names those that cannot be used.
                _ = try Self.makeCertificates(directory)
                let admin = AdminClient(path: addresses.adminSocket)
                let lines = Mutex<[String]>([])
                _ = try await admin.send(.reload(allowDestructive: false)) { _, line in lines.withLock { $0.append(line) } }
                #expect(lines.withLock { $0 }.first == "reloaded the certificate of the HTTP API for new connections")
                try Files.write([], to: "\(directory)/s.pem")
                let failure = await #expect(throws: AdminClient.Failure.self) { try await admin.send(.reload(allowDestructive: false)) }
                #expect("\(failure as Any)".contains("\(directory)/s.pem"))
            }
            #expect(!Files.exists("\(directory)/api.sock"))
        }
    }

    @Test("certificates: changed files between nodes are taken once, and those that cannot be used are a problem until they can")
    func gossipRenewal() async throws {
        try await withTemporaryDirectory { directory in
            let tls = try Self.makeCertificates(directory, validity: .seconds(5 * 86_400))
            let renewals = Mutex(0)
            let keeper = CertificateMonitor(
                .mutual(server: tls.server, ca: try #require(tls.ca), client: tls.server),
                logger: quietLog.logger(label: "test")
            ) {
                renewals.withLock { $0 += 1 }
                _ = try X509Certificate(pem: try Files.read(tls.server.certificate))
            }
            let now = try X509Certificate(pem: try Files.read(tls.server.certificate)).expiration - 86_400
            #expect(keeper.reload() == .init() && renewals.withLock { $0 } == 0)
            #expect(keeper.problems(at: now).count == 1)
            try Files.write([1], to: tls.server.certificate)
            let faults = keeper.reload().errors
            #expect(
                faults.count == 1
                    && faults[0].hasPrefix("the certificate files of [gossip.tls] cannot be used; the previous ones remain in use: "))
            #expect(keeper.problems(at: now).count == 2 && keeper.problems(at: now).first == faults[0])
            _ = try Self.makeCertificates(directory, validity: .seconds(300 * 86_400))
            #expect(keeper.reload() == .init(changes: ["reloaded the gossip certificates for new connections"]))
            #expect(keeper.problems(at: now).isEmpty && renewals.withLock { $0 } == 2)
            #expect(keeper.reload() == .init())
        }
    }

    @Test("certificates: those between nodes that do not say that they are a member's are named, with the command for others")
    func nameless() async throws {
        try await withTemporaryDirectory { directory in
            let tls = try Self.makeCertificates(directory)
            let old = AgentConfiguration.KeyPair(certificate: "\(directory)/old.pem", key: "\(directory)/old.key")
            try Certificates.generateProgram(
                ca: .init(certificate: "\(directory)/ca.pem", key: "\(directory)/ca.key"), certificate: old.certificate, key: old.key
            )
            let records = Mutex<[Logger.Record]>([])
            let logger = Logger(label: "test") { record in records.withLock { $0.append(record) } }
            let ca = try #require(tls.ca)
            for (security, commands) in [
                (.mutual(server: tls.server, ca: ca, client: tls.server), []),
                (.mutual(server: tls.server, ca: ca, client: old), ["patina tls client generate"]),
                (.mutual(server: old, ca: ca, client: old), ["patina tls server generate"]),
                (.server(old, ca: nil), []),
            ] as [(AgentConfiguration.Security, [String])] {
                records.withLock { $0 = [] }
                let keeper = CertificateMonitor(security, logger: logger)
                let problems = keeper.problems(at: time(nil))
                #expect(problems.count == commands.count && zip(problems, commands).allSatisfy { $0.contains($1) }, "\(problems)")
                for _ in 0..<2 { keeper.check(at: time(nil)) }
                #expect(records.withLock { $0.map(\.message) } == problems)
            }
        }
    }

    @Test("locations: the token of a configuration goes to its own agent, and that of the environment to every one")
    func tokens() async throws {
        try await withTemporaryDirectory { directory in
            var configuration = AgentConfiguration(
                database: .init(path: "\(directory)/state.db"), api: .init(bind: [loopback]),
                gossip: .init(bind: loopback, security: .plaintext))
            configuration.admin.socketPath = "\(directory)/admin.sock"
            configuration.api.bearerToken = "token"
            configuration.api.socketPath = "\(directory)/api.sock"
            var agent = Agent(configuration: configuration, log: quietLog, environment: [:]) { _, _ in ScriptedBackend() }
            agent.signals = []
            try await withRunningAgent(agent) { [configuration] addresses in
                func isLetIn(_ location: APILocation, _ api: AgentConfiguration.API?, _ environment: [String: String] = [:]) async throws
                    -> Bool
                {
                    let client = try location.client(beside: api, environment: environment)
                    return (try? await client.health()) != nil
                }
                let place = APILocation.address(addresses.api[0])
                let port = addresses.api[0].port
                var api = configuration.api
                for (bind, isOwn) in [
                    ("127.0.0.1:\(port)", true), ("0.0.0.0:\(port)", true), ("127.0.0.1:0", true), ("127.0.0.1:\(port ^ 1)", false),
                    ("127.0.0.2:\(port)", false),
                ] {
                    api.bind = [try #require(Address(bind))]
                    #expect(try await isLetIn(place, api) == isOwn, "\(bind)")
                }
                #expect(try await !isLetIn(place, nil))
                #expect(try await isLetIn(place, nil, [Environment.tokenVariable: "token"]))
                #expect(try await isLetIn(.unix(path: "\(directory)/../\(directory.split(separator: "/").last ?? "")/api.sock"), api))
                api.socketPath = nil
                #expect(try await !isLetIn(.unix(path: "\(directory)/api.sock"), api))
            }
        }
    }

    @Test("certificates: those that end soon or have ended are named, once a day")
    func warnings() async throws {
        try await withTemporaryDirectory { directory in
            let tls = try Self.makeCertificates(directory, validity: .seconds(20 * 86_400))
            let records = Mutex<[Logger.Record]>([])
            let logger = Logger(label: "test") { record in records.withLock { $0.append(record) } }
            let pair = TLSKeyFiles(certificate: tls.server.certificate, key: tls.server.key)
            let keeper = CertificateMonitor(.server(tls.server, ca: nil), logger: logger)
            keeper.watch(try ServerIdentity(.init(server: pair)), of: .api)
            let day = 86_400
            let end = try X509Certificate(pem: try Files.read(tls.server.certificate)).expiration
            for moment in [end - 15 * day, end - 13 * day, end - 13 * day + 3_600, end + 1] { keeper.check(at: moment) }
            let messages = records.withLock { $0 }
            #expect(
                messages.map(\.message) == [
                    "a certificate expires soon", "a certificate expires soon", "a certificate has expired", "a certificate has expired",
                ])
            #expect(
                messages.map(\.metadata["key"]) == [
                    "gossip.tls.cert_file", "api.tls.cert_file", "gossip.tls.cert_file", "api.tls.cert_file",
                ])
            #expect(messages.allSatisfy { $0.metadata["file"] == tls.server.certificate })
        }
    }
}
