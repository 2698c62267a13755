import PatinaTOML

/// All recognized configuration keys: those in `Settings`, and Corrosion's keys that Patina ignores.
enum KnownKeys {
    /// Whether a key has an effect.
    enum Use: Hashable, Sendable {
        case used
        /// A Corrosion key that is accepted and ignored.
        case accepted
    }

    struct Key: Hashable, Sendable {
        /// Starts with the section; `*` matches any name.
        let path: [String]
        /// Alternative names for the last component.
        let aliases: [String]
        let use: Use
    }

    static let all: [Key] = used + accepted

    private static let used: [Key] =
        Settings.all.map { Key(path: $0.path, aliases: $0.aliases, use: .used) } + [
            key("api.authorization.bearer-token", "bearer", "bearer_token"), key("api.tls"), key("gossip.tls"),
            key("api.consul"), key("api.dns"), key("api.pg"), key("api.pg.tls"), key("gossip.compression"), key("telemetry.prometheus"),
            key("api.dns.service_ttl.*"), key("api.dns.soa.*"), key("gossip.tls.client"), key("template.limits.*"), key("consul.client"),
            key("consul.client.tls"), key("reaper.tables.*"), key("reaper.tables.*.retention"), key("reaper.tables.*.match_filter"),
            key("consul.node_meta.*"), key("telemetry.open-telemetry", "open_telemetry"), key("telemetry.open-telemetry.exporter"),
        ]

    private static let accepted: [Key] =
        [
            "gossip.broadcast", "gossip.broadcast.plumtree", "gossip.broadcast.plumtree.*",
            "gossip.broadcast.plumtree.eager_ratios.*", "perf.apply_channel_len", "perf.changes_channel_len", "perf.empties_channel_len",
            "perf.to_send_channel_len", "perf.notifications_channel_len", "perf.schedule_channel_len", "perf.clearbuf_channel_len",
            "perf.bcast_channel_len", "perf.foca_channel_len", "perf.processing_queue_len",
            "perf.apply_queue_timeout",
            "perf.apply_queue_min_batch_size", "perf.apply_queue_step_base", "perf.apply_queue_max_batch_size",
            "perf.apply_queue_batch_threshold_ratio",
        ].map { Key(path: parts($0), aliases: [], use: .accepted) }

    static let sections = [
        "db", "api", "gossip", "admin", "log", "perf", "template", "telemetry", "consul", "containers", "reaper", "troubles",
    ]

    /// Looks up a path, resolving aliases and wildcards.
    static func find(_ path: [String]) -> Key? {
        all.first { key in
            key.path.count == path.count
                && zip(key.path, path).enumerated().allSatisfy { index, pair in
                    let (known, given) = pair
                    return known == "*" || known == given || (index == path.count - 1 && key.aliases.contains(given))
                }
        }
    }

    /// The canonical spelling of a path: `api.addr` becomes `api.bind_addr`.
    static func canonical(_ path: [String]) -> [String] {
        var result: [String] = []
        for part in path {
            let key = find(result + [part])
            result.append(key.map { $0.path.last == "*" ? part : $0.path.last ?? part } ?? part)
        }
        return result
    }

    /// The known key that was most likely intended.
    static func nearest(to path: [String]) -> String? {
        guard let last = path.last else { return nil }
        if path.count == 1 { return Spelling.nearest(to: last, among: sections, slips: 1) }
        let parent = Array(path.dropLast())
        let above = find(parent)?.path ?? parent
        let siblings = all.filter { Array($0.path.dropLast()) == above && $0.path.last != "*" }
        if let near = Spelling.nearest(to: last, among: siblings.compactMap(\.path.last), slips: 1) {
            return (parent + [near]).joined(separator: ".")
        }
        // The key is spelled correctly but is in the wrong section.
        let elsewhere = all.first { $0.path.last == last && $0.use == .used }
        return elsewhere?.path.joined(separator: ".")
    }

    private static func key(_ path: String, _ aliases: String...) -> Key { Key(path: parts(path), aliases: aliases, use: .used) }

    static func parts(_ path: String) -> [String] { path.split(separator: ".").map(String.init) }
}
