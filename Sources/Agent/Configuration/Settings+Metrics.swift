import PatinaProtocol

/// `[telemetry.prometheus]`
struct MetricsConfiguration: Hashable, Sendable {
    /// Nil: there are none.
    var address: Address?
    /// Demanded of every scrape.
    var token: String?
    /// Nil: see `metricsTellTables`.
    var tellsTables: Bool?
}

extension AgentConfiguration {
    /// What the HTTP API tells only to some is not told to everybody by another door, unless the configuration says so.
    var metricsTellTables: Bool {
        let isGuarded = api.bearerToken != nil || api.tokensFile != nil || api.tls?.verifiesClients == true
        return metrics.tellsTables ?? (metrics.token != nil || !isGuarded)
    }
}

extension Settings {
    static let metrics: [Setting] = [
        Setting(
            "telemetry.prometheus.bind_addr", aliases: ["addr"], sampled: true, "\"127.0.0.1:9090\"", fallback: "none: there are none",
            "where [metrics](monitoring.md) are scraped. If it is taken, the agent runs without them, and says so"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.metrics.address = try reader.address(key)
            if new.metrics.address == nil, reader.has("telemetry.prometheus") {
                throw reader.missing(key, example: "bind_addr = \"127.0.0.1:9090\"")
            }
        },
        Setting(
            "telemetry.prometheus.token", ours: true, "\"a long random text\"", fallback: "none",
            "demanded of every scrape, as a bearer token; that of the HTTP API is not taken here"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.metrics.token = try reader.string(key)
            if new.metrics.token == "" { throw reader.unusable(key, "it is empty: write a long random text, or take the key out") }
        },
        Setting(
            "telemetry.prometheus.tables", ours: true, "true",
            fallback: "`true`, unless the HTTP API asks who is there and this port has no `token`",
            "whether the names of tables are told, with their rows, sizes and changes"
        ) { (reader, key, new) throws(ConfigurationError) in new.metrics.tellsTables = try reader.boolean(key) },
    ]
}
