import PatinaOTLP

extension Settings {
    static let tracingSection = "telemetry.open-telemetry"

    static let tracing: [Setting] = [
        Setting(
            "\(tracingSection).exporter.endpoint", "\"http://127.0.0.1:4317\"", fallback: "`OTEL_EXPORTER_OTLP_ENDPOINT`, or localhost",
            "the URL of the collector for [traces](../guides/tracing.md). Over HTTP, a URL without a path gets `/v1/traces`"),
        Setting(
            "\(tracingSection).exporter.protocol", ours: true, "\"grpc\"",
            fallback: "`OTEL_EXPORTER_OTLP_PROTOCOL`, or gRPC unless the port is 4318", "`\"grpc\"` or `\"http/protobuf\"`"),
        Setting(
            "\(tracingSection).sample_ratio", ours: true, "0.01", fallback: "`OTEL_TRACES_SAMPLER`, or 1",
            "the share of new traces to record, 0 to 1. A request with a `traceparent` follows its client's decision"),
    ]

    /// Older releases ignored the section, so nothing in it may prevent startup.
    static func isInTracingSection(_ path: [String]) -> Bool { path.starts(with: KnownKeys.parts(tracingSection)) }

    /// Nil if tracing is off.
    static func readTracing(_ reader: ConfigurationReader, environment: [String: String], warnings: inout [String]) -> ExportSettings? {
        guard let section = reader.value(tracingSection) else { return nil }
        let (exporter, ratioKey) = ("\(tracingSection).exporter", "\(tracingSection).sample_ratio")
        func isTable(_ value: ConfigurationValue) -> Bool { if case .table = value { true } else { false } }
        do throws(ConfigurationError) {
            // Corrosion's code has the first spelling, and its manual the second.
            guard isTable(section) || ["from-env", "from_env"].contains(section.asText), reader.value(exporter).map(isTable) ?? true else {
                throw reader.unusable(tracingSection, "it must be \"from-env\", or a table with exporter.endpoint")
            }
            let ratio = try reader.string(ratioKey).map(ExportSettings.ratio)
            if case .some(nil) = ratio { throw reader.unusable(ratioKey, "it must be a number from 0 to 1") }
            return ExportSettings(
                endpoint: try reader.string("\(exporter).endpoint"), wireProtocol: try reader.choice("\(exporter).protocol"),
                sampleRatio: ratio ?? nil, environment: environment, warnings: &warnings)
        } catch {
            warnings.append("tracing is off: \(error)")
            return nil
        }
    }
}
