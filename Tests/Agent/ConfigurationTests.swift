import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaStore
import TestSupport
import Testing

@testable import PatinaAgent

@Suite("Configuration")
struct ConfigurationTests {
    static let minimal = """
        [db]
        path = "/data/state.db"
        [api]
        bind_addr = "127.0.0.1:8080"
        [gossip]
        bind_addr = "127.0.0.1:4001"
        plaintext = true
        """

    private func parse(_ text: String, _ environment: [String: String] = [:]) throws -> AgentConfiguration {
        try AgentConfiguration.parse(text, file: "patina.toml", environment: environment)
    }

    /// The one line that people see.
    private func error(_ text: String, _ environment: [String: String] = [:]) -> String {
        do {
            return "accepted: \(try parse(text, environment))"
        } catch {
            return "\(error)"
        }
    }

    @Test("configuration: a minimal file gives the defaults")
    func minimal() throws {
        let found = try parse(Self.minimal)
        #expect(found.database.path == "/data/state.db" && found.database.cacheKiB == nil && found.database.schemaPaths == [])
        #expect(found.database.store.synchronous == .full && !found.database.allowDestructiveSchema)
        #expect(found.api == .init(bind: [Address(ipv4: 0x7F00_0001, port: 8_080)]))
        #expect(found.gossip == .init(bind: Address(ipv4: 0x7F00_0001, port: 4_001), security: .plaintext))
        #expect(found.admin.socketPath == "/var/run/corrosion/admin.sock")
        #expect(found.log == .init() && found.consul == .init() && found.services == .init())
        #expect(found.templates == [] && found.warnings == [])
    }

    @Test(
        "reload: a change is named by the section that it stands in",
        arguments: [
            ("", []), ("external_addr = '127.0.0.2:4001'", []), ("region = 'ams'", ["[gossip]"]),
            ("[perf]\nsql_tx_timeout = 5", ["[perf]"]),
            ("[api.dns]\naddr = '127.0.0.1:8600'\n[consul]\ndatacenter = 'ams'", ["[api.dns]", "[consul]"]),
            ("[[template]]\nsource = 'a'\ndestination = 'b'", ["[[template]]"]),
        ] as [(String, [String])])
    func changedSections(lines: String, sections: [String]) throws {
        let (running, new) = (try parse(Self.minimal), try parse("\(Self.minimal)\n\(lines)"))
        #expect(Settings.sections(changedFrom: running, to: new) == sections)
        #expect(Settings.sections(changedFrom: new, to: running) == sections)
    }

    @Test("configuration: every key is read, by its name and by its alias")
    func everything() throws {
        let configuration = try parse(
            """
            [db]
            path = "/data/state.db"
            schema_paths = ["/etc/schema", "/etc/more.sql"]
            cache_size_kib = -2048
            synchronous = "full"
            [api]
            addr = ["127.0.0.1:8080", "[::1]:8081"]
            endpoint_name = "here"
            authz = { bearer = "secret" }
            max_body_bytes = 1048576
            [gossip]
            addr = "[::]:4001"
            external_addr = "10.0.0.1:4001"
            bootstrap = ["10.0.0.2:4001", "node.internal:4001"]
            cluster_id = 7
            region = "ams"
            host_name = "edge-7"
            max_mtu = 1400
            idle_timeout_secs = 60
            disable_gso = true
            [gossip.tls]
            cert_file = "s.pem"
            key_file = "s.key"
            ca_file = "ca.pem"
            client = { cert_file = "c.pem", key_file = "c.key" }
            [admin]
            path = "/run/patina.sock"
            [log]
            format = "json"
            colors = false
            """)
        #expect(configuration.database.schemaPaths == ["/etc/schema", "/etc/more.sql"])
        #expect(configuration.database.cacheKiB == 2_048)
        #expect(configuration.database.store.synchronous == .full)
        #expect(configuration.api.bind == [Address("127.0.0.1:8080"), Address("[::1]:8081")])
        #expect(configuration.api.endpointName == "here")
        #expect(configuration.api.bearerToken == "secret")
        #expect(configuration.api.maximumBodyBytes == 1_048_576)
        #expect(configuration.gossip.bind == Address("[::]:4001"))
        #expect(configuration.gossip.external == Address("10.0.0.1:4001"))
        #expect(configuration.gossip.bootstrap == ["10.0.0.2:4001", "node.internal:4001"])
        #expect(configuration.gossip.cluster == 7)
        #expect(configuration.gossip.region == "ams")
        #expect(configuration.gossip.hostName == "edge-7")
        #expect(configuration.gossip.maximumMTU == 1_400)
        #expect(configuration.gossip.idleTimeout == .seconds(60))
        #expect(configuration.gossip.disableSegmentationOffload)
        let server = AgentConfiguration.KeyPair(certificate: "s.pem", key: "s.key")
        let client = AgentConfiguration.KeyPair(certificate: "c.pem", key: "c.key")
        #expect(configuration.gossip.security == .mutual(server: server, ca: "ca.pem", client: client))
        #expect(configuration.admin.socketPath == "/run/patina.sock")
        #expect(configuration.log.format == .json && !configuration.log.colors)
        #expect(configuration.warnings.isEmpty)
    }

    @Test("gossip: who has another cluster or member number is in another network")
    func networks() throws {
        func network(_ lines: String) throws -> UInt16 {
            let text = "[db]\npath = \"x\"\n[api]\nbind_addr = \"127.0.0.1:1\"\n[gossip]\nbind_addr = \"127.0.0.1:2\"\nplaintext = true\n"
            let gossip = try parse(text + lines).gossip
            return RuntimeConfiguration.network(cluster: gossip.cluster, member: gossip.member)
        }
        let keys = ["", "member_id = 0", "member_id = 1", "member_id = 254"]
        let networks = try (0...3).flatMap { cluster in try keys.map { try network("cluster_id = \(cluster)\n\($0)") } }
        #expect(Set(networks).count == networks.count)
        // Those without a member number are where earlier builds are.
        #expect(try network("cluster_id = 700") == 700)
    }

    @Test("configuration: bodies have a quarter of the memory, and more where api.max_body_bytes is raised")
    func bodies() throws {
        let small = Self.minimal + "\n[perf]\nmemory_mb = 16\n"
        let raised = small.replacing("[api]", with: "[api]\nmax_body_bytes = 200000000")
        func bytes(_ text: String) throws -> Int {
            MemoryBudget(try parse(text), AvailableMemory(bytes: 16 << 30, source: "the machine")).bodiesBytes
        }
        #expect(try bytes(Self.minimal) == 64 << 20)
        #expect(try bytes(small) == 4 << 20)
        #expect(try bytes(raised) == 200_000_000)
    }

    @Test("configuration: unset memory limits are derived from the available memory (MiB)", arguments: [96, 192, 1_024, 65_536])
    func memory(megabytes: Int) throws {
        let available = AvailableMemory(bytes: megabytes << 20, source: "the control group /")
        let budget = MemoryBudget(try parse(Self.minimal), available)
        #expect(budget.cacheKiB <= 1_048_576 && budget.requestBytes <= 256 << 20)
        // Beside what the process needs for itself.
        let all = budget.cacheKiB << 10 + budget.requestBytes + 64 * budget.readerCacheKiB << 10 + 2 * budget.resultBytes
        #expect(all <= available.bytes / 4 * 3)
        let limits = budget.bounding(.init())
        #expect(limits.pendingBytes + limits.cachedBytes + limits.offeredBytes + limits.heldBytes <= available.bytes / 4)
        #expect(budget.warning == nil)
        let given = Self.minimal.replacing("[db]", with: "[db]\ncache_size_kib = -1048576")
        let warning = MemoryBudget(try parse(given), available).warning
        #expect((warning != nil) == (megabytes <= 1_024))
    }

    @Test(
        "configuration: Consul is where an address or a name says",
        arguments: [
            ("localhost:8500", true), ("[::1]:8500", true), ("consul-1.example:1", true), ("nowhere", false), ("a b:1", false),
            ("http://a:1", false), ("a:99999", false), ("999.1.1.1:80", false), ("a/b:1", false),
        ])
    func consulAddress(text: String, isGood: Bool) throws {
        let configuration = Self.minimal + "\n[consul.client]\naddress = \"\(text)\"\n"
        if isGood {
            #expect(try parse(configuration).consul.address == text)
        } else {
            #expect(error(configuration).contains("consul.client.address is \"\(text)\", but must be an address or host name"))
        }
    }

    /// What stands under `[gossip]`, and what is said about it; nil when it is good.
    static let securityRules: [(gossip: String, refusal: String?)] = [
        ("plaintext = true", nil),
        ("", "gossip has neither TLS nor plaintext: add [gossip.tls] with cert_file, key_file and ca_file, "),
        (files, "unknown key gossip.cert_file, which looks like a security setting: did you mean gossip.tls.cert_file?"),
        ("plaintext = true\n[gossip.tls]\n\(files)\n\(ca)", "gossip.plaintext = true contradicts [gossip.tls]; remove one of them"),
        ("[gossip.tls]\n\(files)\n\(ca)", nil),
        ("[gossip.tls]\n\(files)\ninsecure = true", nil),
        ("[gossip.tls]\n\(files)", "[gossip.tls] has no ca_file to verify peers with: add it, or set insecure = true to skip verification"),
        ("[gossip.tls]\nkey_file = 'b'", "the required key gossip.tls.cert_file is missing; add it under [gossip.tls], for example: "),
        ("[gossip.tls]\n\(files)\n\(ca)\n[gossip.tls.client]\n\(files)", nil),
        (
            "[gossip.tls]\n\(files)\n\(ca)\n[gossip.tls.client]\ncert_file = 'd'",
            "the required key gossip.tls.client.key_file is missing; add it under [gossip.tls.client], for example: "
        ),
        (
            "[gossip.tls]\n\(files)\ninsecure = true\n[gossip.tls.client]\n\(files)",
            "the required key gossip.tls.ca_file is missing; add it under [gossip.tls], for example: "
        ),
    ]
    private static let files = "cert_file = 'a'\nkey_file = 'b'"
    private static let ca = "ca_file = 'c'"

    @Test("configuration: the rules of TLS", arguments: securityRules.indices)
    func security(index: Int) {
        let rule = Self.securityRules[index]
        let text = Self.minimal.replacing("plaintext = true", with: rule.gossip)
        if let refusal = rule.refusal {
            #expect(error(text).hasPrefix("patina.toml: \(refusal)"))
        } else {
            #expect(throws: Never.self) { try parse(text) }
        }
    }

    @Test(
        "configuration: a missing key is named with its file and an example",
        arguments: [
            ("path = \"/data/state.db\"", "db.path", "db", "path = \"/var/lib/patina/state.db\""),
            ("bind_addr = \"127.0.0.1:8080\"", "api.bind_addr", "api", "bind_addr = \"127.0.0.1:8080\""),
            ("bind_addr = \"127.0.0.1:4001\"", "gossip.bind_addr", "gossip", "bind_addr = \"10.0.0.1:4001\""),
        ])
    func missing(line: String, key: String, section: String, example: String) {
        let expected = "patina.toml: the required key \(key) is missing; add it under [\(section)], for example: \(example)"
        #expect(error(Self.minimal.replacing(line, with: "")) == expected)
    }

    @Test("configuration: an empty file names the first missing key")
    func empty() { #expect(error("").hasPrefix("patina.toml: the required key db.path is missing")) }

    @Test(
        "configuration: a bad value is named with what is allowed",
        arguments: [
            ("path = \"/data/state.db\"", "path = [3]", "patina.toml: db.path is [3], but must be a quoted string"),
            ("path = \"/data/state.db\"", "path = \"\"", "patina.toml: db.path is \"\", but must be a non-empty string"),
            (
                "path = \"/data/state.db\"", "path = \"x\"\nsynchronous = \"off\"",
                "patina.toml: db.synchronous is \"off\", but must be \"normal\" or \"full\""
            ),
            (
                "bind_addr = \"127.0.0.1:8080\"", "bind_addr = \"localhost:8080\"",
                "patina.toml: api.bind_addr is \"localhost:8080\", but must be an IP address and a port, such as \"127.0.0.1:8080\" "
                    + "or \"[::1]:8080\""
            ),
            (
                "bind_addr = \"127.0.0.1:8080\"", "bind_addr = [1, 2]",
                "patina.toml: api.bind_addr is [1, 2], but must be an array of strings"
            ),
            ("plaintext = true", "plaintext = \"ja\"", "patina.toml: gossip.plaintext is \"ja\", but must be true or false"),
            (
                "plaintext = true", "plaintext = true\nmax_mtu = 100",
                "patina.toml: gossip.max_mtu is 100, but must be an integer from 1200 to 65000"
            ),
            (
                "plaintext = true", "plaintext = true\nidle_timeout_secs = -1.5",
                "patina.toml: gossip.idle_timeout_secs is -1.5, but must be a duration from \"0s\" to \"1d\"; a bare number means seconds"
            ),
            (
                "plaintext = true", "plaintext = true\nbootstrap = 2026-11-22",
                "patina.toml: gossip.bootstrap is 2026-11-22, but must be an array of strings"
            ),
            (
                "plaintext = true", "plaintext = true\nbootstrap = [\"a:4001\", \"b:port\"]",
                "patina.toml: gossip.bootstrap: bootstrap entry \"b:port\": \"port\" is not a port (1 to 65535)"
            ),
            (
                "plaintext = true", "plaintext = true\n[log]\nformat = \"xml\"",
                "patina.toml: log.format is \"xml\", but must be \"plaintext\" or \"json\""
            ),
            (
                "bind_addr = \"127.0.0.1:8080\"", "bind_addr = \"127.0.0.1:8080\"\naddr = \"127.0.0.1:8081\"",
                "patina.toml: api.bind_addr is set twice, under different aliases"
            ),
            (
                "bind_addr = \"127.0.0.1:8080\"", "bind_addr = \"127.0.0.1:8080\"\nauthorization = {}",
                "patina.toml: the required key api.authorization.bearer-token is missing; add it under [api.authorization], for example: "
                    + "bearer-token = \"a long random string\""
            ),
        ])
    func badValues(line: String, replacement: String, expected: String) {
        #expect(error(Self.minimal.replacing(line, with: replacement)) == expected)
    }

    @Test("configuration: text that is invalid TOML is named with line and column")
    func notTOML() {
        #expect(error("[db]\npath = ").hasPrefix("patina.toml:2:"))
        #expect(error("[db]\npath = \"a\"\npath = \"b\"").hasPrefix("patina.toml:3:"))
        #expect(
            error("[db]\n\u{0}path = \"a\"")
                == "patina.toml:2:1: invalid TOML: expected a key: letters, digits, _ and -, or a quoted string")
    }

    @Test("configuration: unknown keys are warned of with the nearest spelling, and tolerated")
    func unknownKeys() throws {
        let text =
            """
            [databse]
            x = 1
            """ + "\n" + Self.minimal + "\n" + """
                bootsrap = []
                frobnicate = true
                schema_paths = []
                [log]
                formt = "json"
                [unrelated.table]
                a = 1
                """
        let warnings = try parse(text).warnings
        #expect(warnings.contains("unknown key gossip.bootsrap is ignored; did you mean gossip.bootstrap?"))
        #expect(warnings.contains("unknown key gossip.frobnicate is ignored"))
        #expect(warnings.contains("unknown key gossip.schema_paths is ignored; did you mean db.schema_paths?"))
        #expect(warnings.contains("unknown key log.formt is ignored; did you mean log.format?"))
        #expect(warnings.contains("unknown key unrelated is ignored"))
        #expect(warnings.contains("unknown key databse is ignored"))
        #expect(warnings.count == 6)
    }

    @Test("configuration: what Corrosion has and we do not is accepted with a warning")
    func acceptedKeys() throws {
        let text =
            Self.minimal + "\n" + """
                client_addr = "[::]:0"
                broadcast = "gossip"
                [gossip.compression]
                enabled = true
                [perf]
                processing_queue_len = 30
                anything = 1
                [telemetry]
                open-telemetry = "from-env"
                [consul.client]
                address = "127.0.0.1:8501"
                [reaper.tables.t]
                retention = "1d"
                [[api.pg]]
                bind_addr = "127.0.0.1:5432"
                """
        #expect(
            Set(try parse(text).warnings) == [
                "gossip.broadcast is accepted, but has no effect in this version",
                "perf.processing_queue_len is accepted, but has no effect in this version", "unknown key perf.anything is ignored",
            ])
    }

    @Test("configuration: compression is off unless it is asked for")
    func compression() throws {
        #expect(try !parse(Self.minimal).gossip.compression.isEnabled)
        let section = Self.minimal + "\n[gossip.compression]\n"
        let given = try parse(section + "enabled = true\nlevel = 22\ndict_dir = \"/d\"\ndict_file = \"f\"").gossip.compression
        #expect(given.isEnabled && given.level == 22 && given.directory == "/d" && given.file == "f")
        #expect(throws: ConfigurationError.self) { try parse(section + "level = 23") }
    }

    @Test("configuration: how long the log of writes is kept")
    func writeLog() throws {
        #expect(try parse(Self.minimal).database.store.writeLog == nil)
        #expect(try parse(Self.minimal, ["DB__WRITE_LOG": "30d"]).database.store.writeLog == .seconds(2_592_000))
        for text in ["30", "0s", "-1d", "d", "36501d", "9223372036854775807d"] {
            #expect(throws: ConfigurationError.self) { try parse(Self.minimal, ["DB__WRITE_LOG": text]) }
        }
    }

    @Test("configuration: retention of tombstones and size of the log")
    func maintenance() throws {
        let plain = try parse(Self.minimal).database
        #expect(plain.store.tombstoneRetention == nil)
        #expect(plain.store.logBytes == 64 << 20)
        let environment = ["DB__TOMBSTONE_RETENTION_SECS": "604800", "PERF__WAL_THRESHOLD_MB": "5120"]
        let given = try parse(Self.minimal, environment).database
        #expect(given.store.tombstoneRetention == .seconds(604_800))
        #expect(given.store.logBytes == 5_120 << 20)
        #expect(throws: ConfigurationError.self) { try parse(Self.minimal, ["DB__TOMBSTONE_RETENTION_SECS": "60"]) }
        #expect(throws: ConfigurationError.self) { try parse(Self.minimal, ["PERF__WAL_THRESHOLD_MB": "-1"]) }
    }

    @Test("configuration: tables with keys of their own, and the largest transaction")
    func transactions() throws {
        let plain = try parse(Self.minimal).database
        #expect(plain.store.localKeys == [])
        #expect(plain.store.largestTransaction == 1_000_000)
        let given = try parse(Self.minimal, ["DB__LOCAL_KEYS": "jobs", "PERF__LARGEST_TRANSACTION": "5000"]).database
        #expect(given.store.localKeys == ["jobs"])
        #expect(given.store.largestTransaction == 5_000)
        #expect(throws: ConfigurationError.self) { try parse(Self.minimal, ["PERF__LARGEST_TRANSACTION": "0"]) }
        #expect(plain.writer.turn == .seconds(60))
        #expect(try parse(Self.minimal, ["PERF__SQL_TX_TIMEOUT": "5"]).database.writer.turn == .seconds(5))
        #expect(try parse(Self.minimal, ["PERF__SQL_TX_TIMEOUT": "0"]).database.writer.turn == nil)
    }

    @Test("configuration: the environment overrides, in any case, by alias, coerced")
    func environment() throws {
        let configuration = try parse(
            Self.minimal,
            [
                "DB__PATH": "/other.db", "api__addr": "127.0.0.1:9", "Gossip__Bootstrap": "10.0.0.9:4001", "GOSSIP__IDLE_TIMEOUT_SECS": "5",
                "GOSSIP__DISABLE_GSO": "True", "API__AUTHZ__BEARER": "token", "LOG__FORMAT": "json", "DB__SCHEMA_PATHS": "/schema",
                "UNRELATED__KEY": "x", "PATH": "/bin", "__X": "", "DB__": "x", "ADMIN__PATH": "12",
            ])
        #expect(configuration.database.path == "/other.db")
        #expect(configuration.database.schemaPaths == ["/schema"])
        #expect(configuration.api.bind == [Address("127.0.0.1:9")])
        #expect(configuration.api.bearerToken == "token")
        #expect(configuration.gossip.bootstrap == ["10.0.0.9:4001"])
        #expect(configuration.gossip.idleTimeout == .seconds(5))
        #expect(configuration.gossip.disableSegmentationOffload)
        #expect(configuration.log.format == .json)
        #expect(configuration.admin.socketPath == "12")
        #expect(configuration.warnings.isEmpty)
    }

    @Test("configuration: the environment alone is enough")
    func environmentOnly() throws {
        let configuration = try parse(
            "",
            [
                "DB__PATH": "/a.db", "API__BIND_ADDR": "[::1]:1", "GOSSIP__BIND_ADDR": "127.0.0.1:2", "GOSSIP__TLS__CERT_FILE": "c",
                "GOSSIP__TLS__KEY_FILE": "k", "GOSSIP__TLS__INSECURE": "true",
            ])
        #expect(configuration.gossip.security == .server(.init(certificate: "c", key: "k"), ca: nil))
    }

    @Test("configuration: a bad value from the environment names the variable")
    func badEnvironment() throws {
        #expect(
            error(Self.minimal, ["GOSSIP__MAX_MTU": "big"])
                == "environment variable GOSSIP__MAX_MTU: gossip.max_mtu is \"big\", but must be an integer from 1200 to 65000")
        #expect(
            try parse(Self.minimal, ["GOSSIP__MAXMTU": "1400", "DB__PATH__X": "1"]).warnings == [
                "environment variable DB__PATH__X has no effect: db.path is not a section",
                "unknown key gossip.maxmtu (from environment variable GOSSIP__MAXMTU) is ignored; did you mean gossip.max_mtu?",
            ])
    }

    @Test("configuration: files that cannot be read say why")
    func files() async throws {
        func loading(_ file: String) -> String {
            do {
                return "accepted: \(try AgentConfiguration.load(file: file, environment: [:]))"
            } catch {
                return "\(error)"
            }
        }
        #expect(loading("/nonexistent/x.toml") == "cannot read the configuration /nonexistent/x.toml: No such file or directory")
        try await withTemporaryDirectory { directory in
            #expect(loading(directory) == "cannot read the configuration \(directory): it cannot be read")
            let file = "\(directory)/a.toml"
            makeFile(file, Array("# M\u{FC}ller".unicodeScalars.map { UInt8($0.value) }))
            #expect(loading(file).hasPrefix("cannot read the configuration \(file): line 1, column 4: the byte 0xFC is not valid UTF-8"))
            makeFile(file, Array(Self.minimal.utf8))
            #expect(loading(file).hasPrefix("accepted"))
            // As an editor of Windows saves "Unicode".
            let units = ("\u{FEFF}" + Self.minimal.replacing("\n", with: "\r\n")).utf16
            makeFile(file, units.flatMap { [UInt8(truncatingIfNeeded: $0), UInt8($0 >> 8)] })
            #expect(loading(file).hasPrefix("accepted"))
        }
    }

    @Test("fuzz: mutated files are read or refused, never worse", arguments: 0..<8)
    func fuzz(seed: UInt64) {
        let sample = Array(
            (Self.minimal + "\nbootstrap = ['a:1', \"b\"]\nmax_mtu = 1_400\nx.y = 1.5e3\n[api.authz]\nbearer-token = \"\"\"t\"\"\"\n"
                + "[[a.b]]\nc = {d = [1, 2, {e = 2026-11-22T10:00:00Z}]}\n").utf8)
        var random = Random(seed: seed)
        var accepted = 0
        for _ in 0..<500 {
            let text = String(decoding: mutated(sample, &random), as: UTF8.self)
            do {
                _ = try AgentConfiguration.parse(text, file: "f", environment: [:])
                accepted += 1
            } catch {
                #expect(!error.description.contains("\n"), "one line: \(error.description)")
            }
        }
        #expect(accepted > 0)
    }
}
