import PatinaCore
import PatinaStore

/// A check that says of a service, or a host, what the checks of that say.
struct CheckAlias: Hashable, Sendable {
    /// The name of the host; nil: this one.
    var host: String?
    /// The id of the service; empty: the host as a whole.
    var service: String

    /// Asks for all that there is to know: whether the host and the service are there, and their checks.
    ///
    /// - Parameters:
    ///   - own: the name of this host.
    ///   - id: of the alias itself, which does not count.
    func question(own: String, id: String) -> Statement {
        // Names of other hosts are looked up in any letter case, which reads them all; services and checks by the names that were found.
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

    /// The name of the host, as it is spelled here if it is this one.
    private func place(_ own: String) -> String { host.flatMap { $0.lowercased() == own.lowercased() ? nil : $0 } ?? own }

    /// - Parameter rows: the answer to the question.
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
        // Maintenance is a state of what is looked at, not of a check.
        let status = min(worst.status, .critical)
        return CheckResult(status, "Aliased check \"\(worst.name)\" failing: \(worst.output)")
    }
}
