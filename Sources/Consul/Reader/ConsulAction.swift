/// The write routes of Consul's API: registering services and checks, updating their status, and forgetting a host.
enum ConsulAction: Hashable, Sendable {
    case register, registerCheck, nodeMaintenance
    /// For external hosts, which run no agent.
    case registerForeign, deregisterForeign
    case deregister(String)
    case deregisterCheck(String)
    case maintenance(String)
    /// `pass`, `warn` or `fail`.
    case report(String, check: String)
    /// The status is in the request body.
    case update(String)
    case forceLeave(node: String)

    /// - Parameter path: decoded.
    init?(_ path: String) {
        switch path {
        case "/v1/catalog/register":
            self = .registerForeign
            return
        case "/v1/catalog/deregister":
            self = .deregisterForeign
            return
        default: break
        }
        guard path.hasPrefix("/v1/agent/") else { return nil }
        let rest = path.dropFirst("/v1/agent/".count)
        func name(behind prefix: String) -> String? { rest.hasPrefix(prefix) ? String(rest.dropFirst(prefix.count)) : nil }
        if rest == "service/register" {
            self = .register
        } else if rest == "check/register" {
            self = .registerCheck
        } else if rest == "maintenance" {
            self = .nodeMaintenance
        } else if let id = name(behind: "service/deregister/") {
            self = .deregister(id)
        } else if let id = name(behind: "check/deregister/") {
            self = .deregisterCheck(id)
        } else if let id = name(behind: "service/maintenance/") {
            self = .maintenance(id)
        } else if let id = name(behind: "check/update/") {
            self = .update(id)
        } else if let node = name(behind: "force-leave/") {
            self = .forceLeave(node: node)
        } else if let kind = ["pass", "warn", "fail"].first(where: { rest.hasPrefix("check/\($0)/") }) {
            self = .report(kind, check: String(rest.dropFirst("check/\(kind)/".count)))
        } else {
            return nil
        }
    }
}
