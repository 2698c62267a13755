import Testing

@testable import PatinaAgent

@Suite struct TracingConfigurationTests {
    private func parse(_ lines: String, _ environment: [String: String] = [:]) throws -> AgentConfiguration {
        try AgentConfiguration.parse(ConfigurationTests.minimal + "\n[telemetry]\n" + lines, file: "c.toml", environment: environment)
    }

    @Test("tracing: each spelling of the key turns it on, and OpenTelemetry's variables alone do not")
    func enabling() throws {
        for lines in [
            "open-telemetry = 'from-env'", "open_telemetry = 'from_env'", "open-telemetry.exporter = { endpoint = 'http://c:4317' }",
            "open-telemetry.sample_ratio = 0.5", "open-telemetry = 'from-env'\nopen_telemetry = 'from-env'",
        ] {
            let found = try parse(lines)
            #expect(found.tracing != nil && found.warnings == [], "\(lines)")
        }
        #expect(try parse("", ["TELEMETRY__OPEN_TELEMETRY__EXPORTER__ENDPOINT": "http://c:4317"]).tracing != nil)
        #expect(try parse("", ["OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:4317"]).tracing == nil)
    }

    @Test("tracing: a section that older releases ignored is at most a warning")
    func lenient() throws {
        for rest in [" = false", " = [1]", ".exporter = 'x'", ".exporter.endpoint = ''", ".exporter.protocol = 'udp'", ".sample_ratio = 2"]
        {
            let found = try parse("open-telemetry" + rest)
            #expect(found.tracing == nil && found.warnings.count == 1, "\(rest)")
        }
        #expect(try parse("open-telemetry.tokens_file = 'x'").warnings.count == 1)
    }
}
