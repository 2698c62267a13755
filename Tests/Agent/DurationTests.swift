// Goal: every duration accepts units, and a bare number keeps its meaning.

import Testing

@testable import PatinaAgent

@Suite struct DurationTests {
    private static func parse(_ lines: String, environment: [String: String] = [:]) throws -> AgentConfiguration {
        let required = "db.path = 'a.db'\napi.addr = '127.0.0.1:0'\ngossip.addr = '127.0.0.1:0'\ngossip.plaintext = true\n"
        return try AgentConfiguration.parse(required + lines, file: "patina.toml", environment: environment)
    }

    @Test("durations: units, fractions and sums are exact, and whole seconds are rounded up")
    func valid() {
        let cases: [String: Int64] = ["0": 0, "90": 90, "1ms": 1, "0.1h": 360, "1h30m": 5_400, "2w": 1_209_600, "36500d": 3_153_600_000]
        for (text, seconds) in cases { #expect(DurationText.count(text) == seconds, "\(text)") }
        #expect(DurationText.duration("1.5", in: .milliseconds) == .microseconds(1_500))
    }

    @Test(
        "durations: anything else is refused",
        arguments: ["", "+", "s", ".s", "-1s", "1h30", "1M", "1 s", "1..2s", "1e3", "nan", "½s", "36501d", "9223372036854775807w"])
    func invalid(text: String) { #expect(DurationText.duration(text) == nil) }

    @Test("durations: every key that holds a time accepts a unit")
    func allKeys() throws {
        let endings = ["_secs", "_ms", "_hours", "_days", "_timeout", "_backoff", "_interval", "_ttl"]
        let settings = Settings.all.filter {
            Int($0.value) != nil && (endings.contains(where: $0.key.hasSuffix) || $0.meaning.contains("seconds"))
        }
        #expect(settings.count > 20)
        for setting in settings {
            let unit = ["_ms": "ms", "_hours": "h", "_days": "d"].first { setting.key.hasSuffix($0.key) }?.value ?? "s"
            #expect(try Self.parse("\(setting.key) = '\(setting.value)\(unit)'").warnings == [])
        }
    }

    @Test("durations: a bare number counts the unit of its key")
    func meanings() throws {
        for (days, timeout, ttl, retention) in [("21", "3000", "60", "86400"), ("'3w'", "'3s'", "'1m'", "'1d'")] {
            let given = try Self.parse(
                """
                troubles.certificate_days = \(days)
                api.dns = { recursor_timeout_ms = \(timeout), service_ttl = { web = \(ttl) } }
                db.drop_retention = \(retention)
                """, environment: ["PERF__SQL_TX_TIMEOUT": "200ms"])
            #expect(given.certificateDays == 21 && given.services.dnsSettings.resolverTimeout == .seconds(3))
            #expect(given.services.dnsSettings.serviceTTL["web"] == 60 && given.database.dropRetention == .seconds(86_400))
            #expect(given.database.writer.turn == .seconds(1) && given.warnings.isEmpty)
        }
        for line in ["db.drop_retention = 7", "db.write_log = true", "perf.shutdown_timeout = '2h'"] {
            #expect(throws: ConfigurationError.self) { try Self.parse(line) }
        }
    }

    @Test("durations: a joining host gets them in the form that every release reads")
    func joining() throws {
        let given = try Self.parse("db.tombstone_retention_secs = '2h'\ngossip.forget_after_secs = '1m'\ndb.drop_retention = '2w'")
        #expect(ConfigurationEntry.shared(by: given, cluster: 0).map(\.value) == ["7200", "60", "\"14d\""])
    }
}
