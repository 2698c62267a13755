/// The parts of Consul's API that are not here. Whoever calls one is told so: an empty answer would say that there is such a thing, only
/// without content, and clients would go on with that. Who asks for one key is meant to: it is not there.
enum ConsulAbsence {
    /// Below `/v1/`, with what is to be said. What ends in no slash is one route.
    private static let parts: [(path: String, reason: String)] = [
        ("kv/", "Patina has no keys. Programs can keep what they share in tables: see docs/reference/http-api.md"),
        ("txn", "Patina has no keys, and so no transactions of them. Its tables have: see docs/reference/http-api.md"),
        ("session/", "Patina has no sessions and no locks"), ("query", "Patina has no prepared queries"),
        ("query/", "Patina has no prepared queries"),
        ("event/", "Patina has no events"), ("acl/", accessRules), ("agent/token/", accessRules),
        ("connect/", mesh), ("agent/connect/", mesh), ("catalog/gateway-services/", mesh), ("config", mesh), ("config/", mesh),
        ("discovery-chain/", mesh), ("peering", mesh),
        ("peering/", mesh), ("peerings", mesh), ("coordinate/", "Patina measures how near hosts are, and has no coordinates for them"),
        ("operator/", servers), ("snapshot", "Patina has no servers with a state of their own: `patina backup` copies the database"),
        ("agent/join/", agent), ("agent/force-leave/", agent), ("agent/leave", agent), ("agent/reload", agent), ("agent/metrics", agent),
        ("agent/metrics/", agent), ("agent/monitor", agent), ("agent/host", agent), ("agent/version", agent), ("internal/", servers),
    ]
    private static let accessRules = "Patina has no rules of access here: `patina token create` makes tokens, see docs/guides/security.md"
    private static let mesh = "Patina has no service mesh"
    private static let servers = "Patina has no servers to operate: every host is alike"
    private static let agent = "Patina's agents are looked after with the command patina, not over this API"

    /// What is to be said to who calls a path that is not answered otherwise; nil when it is no route of Consul's.
    static func reason(_ path: String) -> String? {
        guard path.hasPrefix("/v1/") else { return nil }
        let rest = path.dropFirst("/v1/".count)
        return parts.first { $0.path.hasSuffix("/") ? rest.hasPrefix($0.path) || rest == $0.path.dropLast() : rest == $0.path }?.reason
    }
}
