import PatinaTOML

/// Every key that a configuration may have: those of `Settings`, and those of Corrosion's that have no effect here.
enum KnownKeys {
    /// What becomes of a key.
    enum Use: Hashable, Sendable {
        case used
        /// Corrosion has it; here it is accepted and has no effect.
        case accepted
    }

    struct Key: Hashable, Sendable {
        /// From the section down; `*` stands for any name.
        let path: [String]
        /// Other spellings of the last part.
        let aliases: [String]
        let use: Use
    }

    static let all: [Key] = used + accepted

    private static let used: [Key] =
        Settings.all.map { Key(path: $0.path, aliases: $0.aliases, use: .used) } + [
            key("api.authorization.bearer-token", "bearer", "bearer_token"), key("api.tls"), key("gossip.tls"),
            key("api.consul"), key("api.dns"), key("gossip.compression"), key("telemetry.prometheus"),
            key("api.dns.service_ttl.*"), key("api.dns.soa.*"), key("gossip.tls.client"), key("template.limits.*"), key("consul.client"),
            key("consul.client.tls"), key("reaper.tables.*"), key("reaper.tables.*.retention"), key("reaper.tables.*.match_filter"),
        ]

    private static let accepted: [Key] =
        [
            "api.pg", "api.pg.bind_addr", "api.pg.addr", "api.pg.readonly", "api.pg.tls", "api.pg.tls.cert_file",
            "api.pg.tls.key_file", "api.pg.tls.ca_file", "api.pg.tls.verify_client",
            "gossip.broadcast", "gossip.broadcast.plumtree", "gossip.broadcast.plumtree.*",
            "gossip.broadcast.plumtree.eager_ratios.*", "perf.apply_channel_len", "perf.changes_channel_len", "perf.empties_channel_len",
            "perf.to_send_channel_len", "perf.notifications_channel_len", "perf.schedule_channel_len", "perf.clearbuf_channel_len",
            "perf.bcast_channel_len", "perf.foca_channel_len", "perf.processing_queue_len",
            "perf.apply_queue_timeout",
            "perf.apply_queue_min_batch_size", "perf.apply_queue_step_base", "perf.apply_queue_max_batch_size",
            "perf.apply_queue_batch_threshold_ratio", "telemetry.open-telemetry", "telemetry.open-telemetry.exporter",
            "telemetry.open-telemetry.exporter.endpoint", "telemetry.open_telemetry",
        ].map { Key(path: parts($0), aliases: [], use: .accepted) }

    static let sections = ["db", "api", "gossip", "admin", "log", "perf", "template", "telemetry", "consul", "reaper", "troubles"]

    /// The key that a path means, its aliases and wildcards resolved.
    static func find(_ path: [String]) -> Key? {
        all.first { key in
            key.path.count == path.count
                && zip(key.path, path).enumerated().allSatisfy { index, pair in
                    let (known, given) = pair
                    return known == "*" || known == given || (index == path.count - 1 && key.aliases.contains(given))
                }
        }
    }

    /// The spelling that the configuration is read by: `api.addr` is `api.bind_addr`.
    static func canonical(_ path: [String]) -> [String] {
        var result: [String] = []
        for part in path {
            let key = find(result + [part])
            result.append(key.map { $0.path.last == "*" ? part : $0.path.last ?? part } ?? part)
        }
        return result
    }

    /// The known key that an unknown one was probably meant to be.
    static func nearest(to path: [String]) -> String? {
        guard let last = path.last else { return nil }
        if path.count == 1 { return Spelling.nearest(to: last, among: sections, slips: 1) }
        let parent = Array(path.dropLast())
        let above = find(parent)?.path ?? parent
        let siblings = all.filter { Array($0.path.dropLast()) == above && $0.path.last != "*" }
        if let near = Spelling.nearest(to: last, among: siblings.compactMap(\.path.last), slips: 1) {
            return (parent + [near]).joined(separator: ".")
        }
        // Spelled right, but in the wrong section.
        let elsewhere = all.first { $0.path.last == last && $0.use == .used }
        return elsewhere?.path.joined(separator: ".")
    }

    private static func key(_ path: String, _ aliases: String...) -> Key { Key(path: parts(path), aliases: aliases, use: .used) }

    static func parts(_ path: String) -> [String] { path.split(separator: ".").map(String.init) }
}
