/// The parts of Consul's API that Patina does not implement. They return an explicit error, because clients would take an empty response to
/// mean that the feature exists but has no data.
enum UnsupportedConsulRoutes {
    /// Paths below `/v1/` with their messages. A path that ends in a slash is a prefix.
    private static let parts: [(path: String, reason: String)] = [
        ("session/", sessions),
        ("event/", "Patina has no events"), ("acl/", accessRules), ("agent/token/", accessRules),
        ("connect/", mesh), ("agent/connect/", mesh), ("catalog/gateway-services/", mesh), ("config", mesh), ("config/", mesh),
        ("discovery-chain/", mesh), ("peering", mesh),
        ("peering/", mesh), ("peerings", mesh), ("coordinate/", "Patina measures round-trip times, but has no network coordinates"),
        ("operator/", servers), ("snapshot", "Patina has no Consul server state to snapshot: use `patina backup` to back up the database"),
        ("agent/join/", agent), ("agent/leave", agent), ("agent/reload", agent), ("agent/metrics", agent),
        ("agent/metrics/", agent), ("agent/monitor", agent), ("agent/host", agent), ("agent/version", agent), ("internal/", servers),
    ]
    static let sessions = "Patina has no sessions and no locks: without consensus, two hosts could grant the same lock"
    static let checkAndSet = "Patina has no check-and-set: without consensus, two hosts could accept conflicting writes"
    private static let accessRules = "Patina has no ACL API: create tokens with `patina token create`, see docs/guides/security.md"
    private static let mesh = "Patina has no service mesh"
    private static let servers = "Patina has no server nodes to operate: all hosts are equal"
    private static let agent = "Patina's agents are managed with the patina command, not through this API"

    /// The error message for an unimplemented path, or nil if Consul has no such route either.
    static func reason(_ path: String) -> String? {
        guard path.hasPrefix("/v1/") else { return nil }
        let rest = path.dropFirst("/v1/".count)
        return parts.first { $0.path.hasSuffix("/") ? rest.hasPrefix($0.path) || rest == $0.path.dropLast() : rest == $0.path }?.reason
    }
}
