import Glibc
import PatinaIO
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaAgent

// Goal: a file that Corrosion takes is taken here, and means the same.

@Suite("Configurations of Corrosion")
struct CorrosionConfigurationTests {
    private func parse(
        _ lines: String, _ environment: [String: String] = [:], as dialect: Dialect = .patina
    ) throws(ConfigurationError) -> AgentConfiguration {
        try AgentConfiguration.parse("\(ConfigurationTests.minimal)\n\(lines)", file: "f.toml", environment: environment, dialect: dialect)
    }

    @Test(
        "configuration: what passes for a number (value)",
        arguments: [
            ("'30'", 30), ("'+30'", 30), ("1.5", 2), ("1.4", 1), ("true", 1), ("'On'", 1), ("'1,5'", nil), ("nan", nil), ("-1", nil),
        ]
            as [(String, Int?)])
    func numbers(value: String, seconds: Int?) {
        #expect((try? parse("[perf]\nsql_tx_timeout = \(value)"))?.database.writer.turn == seconds.map { .seconds($0) })
    }

    @Test(
        "configuration: what passes for a truth value, in the file and in the environment (value)",
        arguments: [("yes", true), ("ON", true), ("1", true), ("off", false), ("No", false), ("0", false), ("2", nil), ("", nil)]
            as [(String, Bool?)])
    func truths(value: String, flag: Bool?) {
        #expect((try? parse("disable_gso = '\(value)'"))?.gossip.disableSegmentationOffload == flag)
        #expect((try? parse("", ["GOSSIP__DISABLE_GSO": value]))?.gossip.disableSegmentationOffload == flag)
    }

    @Test("configuration: numbers pass for texts and truth values, and those beyond a range are taken with a warning")
    func ranges() throws {
        let given = try parse(
            "disable_gso = 2\nmember_id = 70000\nmax_mtu = 65535\nidle_timeout_secs = 0\nbootstrap = ['']\n[admin]\npath = 5\n"
                + "[perf]\nwal_threshold_mb = 0\nmin_sync_backoff = 3\nmax_sync_backoff = 100000\npartial_retry_backoff = 7")
        #expect(given.gossip.disableSegmentationOffload && given.admin.socketPath == "5" && given.gossip.bootstrap.isEmpty)
        #expect(given.gossip.member == 4_464 && given.gossip.maximumMTU == 65_000 && given.gossip.idleTimeout == .seconds(86_400))
        #expect(given.gossip.sync.minimumInterval == .seconds(3) && given.gossip.sync.maximumInterval == .seconds(86_400))
        #expect(given.database.maintenance.retryInterval == .seconds(7))
        #expect(try parse("[api.authz]\nbearer = 1234", as: .corrosion).api.bearerToken == "1234")
        #expect(given.warnings.count == 4 && given.warnings.contains("perf.wal_threshold_mb is 0, and is treated as 1"))
    }

    @Test("reaper: rules of the file, and the environment over them")
    func reaper() throws {
        let lines = """
            [reaper]
            check_interval = 60
            row_limit = 200
            check_orphaned_pks = true
            [reaper.tables.Sessions]
            retention = "7d"
            match_filter = "id LIKE 'tmp-%'"
            [reaper.tables."a.b"]
            retention = "99999999999999999y"
            """
        let given = try parse(lines, ["REAPER__TABLES__SESSIONS__RETENTION": "2w"])
        #expect(
            given.database.store.tombstoneRules == [
                TombstoneRule(table: "a.b", retention: .seconds(3_153_600_000)),
                TombstoneRule(table: "Sessions", retention: .seconds(14 * 86_400), filter: "id LIKE 'tmp-%'"),
            ])
        #expect(given.database.store.tombstonesPerPass == 200 && given.database.maintenance.tombstoneInterval == .seconds(60))
        #expect(given.warnings == [])
        #expect(Settings.sections(changedFrom: given, to: try parse(lines)) == ["[reaper]"])
    }

    @Test(
        "reaper: what is doubtful is warned of, and a retention that is not understood stops all forgetting (lines)",
        arguments: [
            ("retention = '30'", 0, "[reaper] removes no tombstones: reaper.tables.t.retention is \"30\""),
            ("retention = 30", 0, "removes no tombstones"),
            ("retention = '1.5h'", 0, "removes no tombstones"), ("", 0, "retention is missing"),
            ("retention = '30s'", 2, "an hour or more"),
            ("retention = '1h'\nmatch_filtr = '1'", 2, "did you mean reaper.tables.t.match_filter?"),
        ])
    func doubtfulReaper(lines: String, rules: Int, words: String) throws {
        let given = try parse("[reaper.tables.good]\nretention = '1d'\n[reaper.tables.t]\n\(lines)")
        #expect(given.database.store.tombstoneRules.count == rules)
        #expect(given.warnings.count == 1 && given.warnings[0].contains(words), "\(given.warnings)")
    }

    @Test(
        "configuration: mistakes in keys without an effect end only who is called as corrosion (lines)",
        arguments: [
            "broadcast = 'loud'", "[gossip.broadcast.plumtree.eager_ratios]\nnear-pct = 50\nmid-pct = 50\nfar-pct = 50",
            "[telemetry]\nopen-telemetry = 'from-far'", "[api.pg]\nreadonly = true", "[[api.pg]]\nreadonly = true", "[reaper.tables.t]",
            "client_addr = '10.0.0.1:x'", "[reaper]\ncheck_interval = '1x'", "[reaper.tables]\nt = '7d'",
            "[perf]\nmax_sync_backoff = 'soon'",
        ])
    func refusals(lines: String) throws {
        #expect(try parse(lines).warnings.count == 1)
        #expect(throws: ConfigurationError.self) { try parse(lines, as: .corrosion) }
    }

    @Test("configuration: the PostgreSQL port speaks SQLite's dialect if the program is called as corrosion")
    func postgresDialect() throws {
        let lines = "[[api.pg]]\naddr = '127.0.0.1:5432'\n[[api.pg]]\naddr = '127.0.0.1:5433'\ndialect = 'postgres'"
        #expect(try parse(lines, as: .corrosion).postgres.listeners.map(\.dialect.rawValue) == ["sqlite", "postgres"])
        #expect(try parse(lines, as: .patina).postgres.listeners.map(\.dialect.rawValue) == ["postgres", "postgres"])
    }

    @Test(
        "configuration: what programs write that install Corrosion is taken (lines)",
        arguments: [
            "[cluster]\nid = 1\nname = 'edge'", "pg.addr = '[::]:5470'", "broadcast = 'gossip'",
        ])
    func installers(lines: String) throws {
        for dialect in [Dialect.patina, .corrosion] { #expect(try parse(lines, as: dialect).warnings.count == 1) }
    }

    @Test("gossip: plaintext wins over certificates only in Corrosion's place, and commands need neither")
    func security() throws {
        let both = try parse("[gossip.tls]\ncert_file = 'a'\nkey_file = 'b'", as: .corrosion)
        #expect(both.gossip.security == .plaintext && both.warnings.count == 1)
        let environment = ["DB__PATH": "x", "API__ADDR": "127.0.0.1:1", "GOSSIP__ADDR": "127.0.0.1:2"]
        #expect(try AgentConfiguration.parse("", file: "f", environment: environment, for: .command).gossip.security != .plaintext)
        #expect(throws: ConfigurationError.self) { try AgentConfiguration.parse("", file: "f", environment: environment) }
    }

    @Test(
        "configuration: a character that only looks right is named (line)",
        arguments: [
            ("region =\u{A0}'a'", "U+00A0 (no-break space)"), ("region = \u{201C}a\u{201D}", "U+201C"),
            ("\u{200B}region = 'a'", "U+200B, which is invisible"), ("region\u{A0}= 'a'", "U+00A0"),
            ("region = 'a'\u{A0}", "U+00A0"), ("max_mtu = 1400\u{202F}", "U+202F"),
        ])
    func strayCharacters(line: String, words: String) {
        let error = #expect(throws: ConfigurationError.self) { try parse(line) }
        #expect(error?.description.contains(words) == true, "\(error as Any)")
    }

    @Test("admin socket: without a key, agent and commands agree whether the usual place can be had or not")
    func usualSocket() async throws {
        try await withTemporaryDirectory { directory in
            let (database, beside) = ("\(directory)/state.db", "\(directory)/state.db-admin.sock")
            let open = DefaultAdminSocket(usual: "\(directory)/run/corrosion/admin.sock", database: database)
            #expect(open.toListen == open.usual && open.toAsk == open.usual)
            // Not even root makes a directory in a file.
            makeFile("\(directory)/file", [])
            let closed = DefaultAdminSocket(usual: "\(directory)/file/corrosion/admin.sock", database: database)
            #expect(closed.toListen == beside)
            // No symbolic link counts, because it may lead to any agent.
            try #require(symlink("\(directory)/file", beside) == 0)
            #expect(open.toListen == open.usual && open.toAsk == open.usual)
            unlink(beside)
            makeFile(beside, [])
            #expect([closed.toAsk, open.toAsk, open.toListen] == [beside, beside, beside])
            let file = "\(directory)/config.toml"
            makeFile(file, Array(ConfigurationTests.minimal.replacing("/data/state.db", with: database).utf8))
            let asked = try AgentConfiguration.adminSocket(file: file, environment: [:])
            let agent = try AgentConfiguration.load(file: file, environment: [:])
            #expect(asked == beside && agent.admin.socketPath == beside)
        }
    }
}
