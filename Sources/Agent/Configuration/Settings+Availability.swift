import PatinaHost
import PatinaRuntime

/// The configuration keys of readiness, isolation and departed hosts.
extension Settings {
    static let availability: [Setting] = [
        Setting(
            "gossip.strict_readiness", ours: true, "true",
            "if `false`, a node is [ready](../guides/availability.md) after 10 seconds without a peer, and does not wait for schema files"
        ) { (reader, key, new) throws(ConfigurationError) in new.availability.isStrict = try reader.boolean(key) ?? true },
        Setting(
            "gossip.write_delay_secs", ours: true, "20",
            "the most seconds for which a starting node [delays writes](../guides/availability.md#first-writes), 0 to 86400"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 0...86_400) { new.availability.writeDelay = .seconds(seconds) }
        },
        isolationTime("window", 30, from: 1, "within which a node must lose most members to count as isolated") { $0.isolationWindow = $1 },
        isolationTime("last_known", 300, from: 0, "for which an isolated node serves the last known instances") { $0.lastKnownTime = $1 },
        isolationTime("error", 300, from: 0, "for which it then returns errors, before it accepts the loss") { $0.errorTime = $1 },
        Setting(
            "gossip.restart_secs", ours: true, "15",
            "seconds for which this node serves the instances of a [stopped agent](../guides/availability.md#stopped-agents), 0 to 86400. "
                + "0 means the default, but its own drop out everywhere when it stops"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 0...86_400) { new.availability.restartTime = .seconds(seconds) }
        },
        Setting(
            "gossip.ephemeral", ours: true, "false",
            "if `true`, this host [raises no alarm](../guides/hosts.md#autoscaling-groups) when it disappears, and is soon forgotten"
        ) { (reader, key, new) throws(ConfigurationError) in new.isEphemeral = try reader.boolean(key) ?? false },
        Setting(
            "gossip.forget_after_secs", ours: true, "172800",
            "seconds after which this node [forgets](../guides/hosts.md#forget-a-host) a host that is down, 1 to 31536000"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 1...31_536_000) { new.forgetAfter = .seconds(seconds) }
        },
    ]

    private static func isolationTime(
        _ name: String, _ usual: Int, from least: Int64, _ meaning: String,
        _ set: @escaping @Sendable (inout AvailabilitySettings, Duration) -> Void
    ) -> Setting {
        Setting(
            "gossip.isolation_\(name)_secs", ours: true, "\(usual)", "seconds \(meaning), \(least) to 86400"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: least...86_400) { set(&new.availability, .seconds(seconds)) }
        }
    }
}
