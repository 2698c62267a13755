import PatinaCore
import PatinaHost

/// Keeps "not known here" apart from "no healthy instance" while this node is out of contact with the instances' hosts. Clients keep their
/// list after an error, but drop it after an empty answer.
extension ServiceView {
    /// The instances that match a query. If none of them is healthy, those of `lastKnown` hosts have their last known health. Returns nil
    /// if there is still none, but some may be.
    ///
    /// - Parameter worst: the worst health that the client accepts.
    package func instances<Failure>(upTo worst: ServiceHealth = .warning, where isWanted: (Instance) throws(Failure) -> Bool)
        throws(Failure) -> [Instance]?
    {
        var wanted: [Instance] = []
        for instance in registered where try isWanted(instance) { wanted.append(instance) }
        return hasDoubts ? Self.served(wanted, upTo: worst) : wanted
    }

    static func served(_ instances: [Instance], upTo worst: ServiceHealth) -> [Instance]? {
        var served = instances.filter { !$0.lacksHost }
        if served.contains(where: { $0.health <= worst }) { return served }
        served = served.map { $0.node.member?.standing == .lastKnown ? $0.lastKnown : $0 }
        return served.contains { $0.health <= worst } || !instances.contains { $0.mayBeHealthy(upTo: worst) } ? served : nil
    }
}

extension ServiceView.Instance {
    /// The instance needs its host's address or agent, and the node has not learned its members yet.
    package var lacksHost: Bool { node.awaitsAgent || node.isAwaited && address == .unknown }

    /// Whether it is healthy, or only a doubt about its host keeps it from being so.
    func mayBeHealthy(upTo worst: ServiceHealth) -> Bool { (node.member?.standing.isInDoubt == true ? lastKnown : self).health <= worst }

    var lastKnown: Self { Self(service, on: node, checks.map(\.lastKnown)) }
}

extension HealthCheck {
    /// The check that stands for a member's `HostStanding`.
    package static let presenceID = "serfHealth"

    /// The check as it was before its host came into doubt.
    var lastKnown: HealthCheck {
        var check = self
        if id == Self.presenceID { (check.status, check.output) = ("passing", "\(output): serving the last known health") }
        return check
    }
}

extension CatalogueState {
    /// Amends the checks of a host in doubt. A list has one presence check for all of the host's instances, so if any of them is served,
    /// that check passes, and each of the others fails a check of its own.
    ///
    /// - Parameter known: caches `healthyPlaces` across the hosts of one list.
    /// - Returns: nil if the health of an instance is unknown because this node is isolated.
    mutating func served(_ checks: [HealthCheck], on name: String, known: inout BytewiseDictionary<Set<Place>?>) -> [HealthCheck]? {
        guard let host = hosts[name], let member = host.member, member.standing.isInDoubt else { return checks }
        var (isAnyServed, omitted) = (false, [HealthCheck]())
        for id in host.services.sortedKeys {
            let place = Place(node: name, id: id)
            guard let service = instance(place), case let key = service.name.lowercased() else { continue }
            let served = known[key] ?? healthyPlaces(of: key)
            known.updateValue(served, forKey: key)
            if served == nil, !member.isPresent { return nil }
            if served?.contains(place) == true {
                isAnyServed = true
            } else {
                omitted.append(
                    HealthCheck(
                        node: name, id: "_doubted:\(id)", serviceID: id, serviceName: service.name, serviceTags: service.tags,
                        name: "Agent Status", status: "critical", output: member.presenceText))
            }
        }
        return isAnyServed ? (checks.map(\.lastKnown) + omitted).sorted { $0.id < $1.id } : checks
    }

    /// The instances of a service that are served as healthy; nil if that is unknown.
    private mutating func healthyPlaces(of service: String) -> Set<Place>? {
        guard let view = view(of: service) else { return [] }
        guard let served = view.instances(where: { _ in true }) else { return nil }
        return Set(served.filter { $0.health <= .warning }.map { Place(node: $0.node.name, id: $0.service.id) })
    }
}
