import PatinaCore
import PatinaStore

/// An alias check, which mirrors the health of another service or host.
struct CheckAlias: Hashable, Sendable {
    /// The target host; nil for this host.
    var host: String?
    /// The target service's ID; empty for the host as a whole.
    var service: String

    /// The query for the target host, the target service and their checks.
    ///
    /// - Parameters:
    ///   - own: the name of this host.
    ///   - id: the alias check's own ID, which is excluded.
    func question(own: String, id: String) -> Statement {
        // Other hosts are matched case-insensitively, which needs a scan. Services and checks are then looked up by the names found.
        let others =
            place(own) == own
            ? ""
            : """
             UNION SELECT host FROM __patina_members WHERE host = ?1 COLLATE NOCASE
            UNION SELECT node FROM consul_nodes WHERE node = ?1 COLLATE NOCASE
            """
        return Statement(
            """
            WITH places (name) AS (SELECT ?1\(others))
            SELECT 'host', state, '', '' FROM __patina_members WHERE host IN places
            UNION ALL SELECT 'host', 'alive', '', '' FROM consul_nodes WHERE node IN places
            UNION ALL SELECT 'service', '', '', '' FROM consul_services WHERE node IN places AND id = ?2
            UNION ALL SELECT 'check', status, name, output FROM consul_checks
                WHERE node IN places AND service_id IN (?2, '') AND NOT (node = ?3 AND id = ?4)
            """, .positional([.text(place(own)), .text(service), .text(own), .text(id)]))
    }

    /// The target host's name, in the local spelling if it is this host.
    private func place(_ own: String) -> String { host.flatMap { $0.lowercased() == own.lowercased() ? nil : $0 } ?? own }

    /// - Parameter rows: the result of the query.
    func result(_ rows: [[Value]], own: String) -> CheckResult {
        let rows = rows.map { row in row.map(\.name) }
        let place = place(own)
        if place != own {
            let states = rows.filter { $0[0] == "host" }.map { $0[1] }
            guard !states.isEmpty else { return CheckResult(.critical, "no host has the name \(place)") }
            guard states.contains(where: { $0 != "down" && $0 != "left" }) else {
                return CheckResult(.critical, "the host \(place) is down")
            }
        }
        guard service.isEmpty || rows.contains(where: { $0[0] == "service" }) else {
            return CheckResult(.critical, "the host \(place) has no service with the id \(service)")
        }
        let checks = rows.filter { $0[0] == "check" }.map {
            (status: ServiceHealth(rawValue: $0[1]) ?? .critical, name: $0[2], output: $0[3])
        }
        guard let worst = checks.max(by: { $0.status < $1.status }) else { return CheckResult(.passing, "No checks found.") }
        guard worst.status != .passing else { return CheckResult(.passing, "All checks passing.") }
        // Maintenance is a state of the target, not a valid check status.
        let status = min(worst.status, .critical)
        return CheckResult(status, "Aliased check \"\(worst.name)\" failing: \(worst.output)")
    }
}
