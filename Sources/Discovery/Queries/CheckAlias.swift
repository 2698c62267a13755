import PatinaCore

/// An alias check, which has the health that the catalog gives another instance or host.
package struct CheckAlias: Hashable, Sendable {
    private let id: String
    private let host: String
    /// The target's ID; empty for the host as a whole.
    private let service: String
    private let isLocal: Bool

    /// - Parameters:
    ///   - host: nil for this host.
    ///   - own: the name of this host.
    package init(id: String, host: String?, service: String, own: String) {
        isLocal = host.map { $0.lowercased() == own.lowercased() } ?? true
        (self.id, self.host, self.service) = (id, isLocal ? own : host ?? own, service)
    }

    /// Nil while the target's health is unknown here.
    package func result(from catalogue: ServiceCatalogue) -> CheckResult? {
        guard isLocal ? catalogue.isLoaded : catalogue.isServing else { return nil }
        let found = catalogue.read { result(in: &$0) }
        return found?.status == .critical && !isLocal && !catalogue.availability.mayAnswerEmpty ? nil : found
    }

    private func result(in state: inout CatalogueState) -> CheckResult? {
        let name = state.hostName(host) ?? host
        guard isLocal || state.hosts[name]?.isNode == true else { return CheckResult(.critical, "no host has the name \(host)") }
        // This host is running, whether or not it has verified its checks, of which the alias is one.
        let standing = isLocal ? .trusted : state.hosts[name]?.member?.standing ?? (state.claims.contains(name) ? .failed : .trusted)
        guard standing != .failed, standing != .gone else { return CheckResult(.critical, "the host \(host) is down") }
        var checks = state.checks(on: name, of: "")
        if !service.isEmpty {
            guard let instance = state.instance(.init(node: name, id: service)) else {
                return CheckResult(.critical, "the host \(host) has no service with the id \(service)")
            }
            checks = state.checks(of: instance)
        }
        checks.removeAll { $0.id == HealthCheck.presenceID || isLocal && $0.id === id }
        let worst = checks.max { $0.health < $1.health }
        if standing == .unknown, worst?.health ?? .passing <= .warning { return nil }
        guard let worst else { return CheckResult(.passing, "No checks found.") }
        guard worst.health != .passing else { return CheckResult(.passing, "All checks passing.") }
        // Maintenance is a state of the target, not a valid check status.
        return CheckResult(min(worst.health, .critical), "Aliased check \"\(worst.name)\" failing: \(worst.output)")
    }
}
