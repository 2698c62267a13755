import PatinaCore
import PatinaHost

/// The health of instances while this node cannot tell whether their hosts are alive. It is decided once for each service, so that every
/// kind of query sees the same.
extension ServiceView {
    /// Gives each instance of a `lastKnown` host its last known health, unless a trusted instance can stand in for it. That one must be as
    /// healthy and have all its tags and metadata, so that a client which selects by those loses nothing.
    static func served(_ instances: [Instance]) -> [Instance] {
        var (standIns, kinds) = ([Instance](), Set<Instance.Kind>())
        for instance in instances where instance.health <= .warning && !instance.lacksHost && kinds.insert(instance.kind).inserted {
            standIns.append(instance)
        }
        return instances.map { instance in
            guard instance.node.member?.standing == .lastKnown, case let last = instance.lastKnown else { return instance }
            return standIns.contains { $0.canStandIn(for: last) } ? instance : last
        }
    }

    /// The instances that match a query. Returns nil if none is healthy but some may be, because clients keep their list after an error and
    /// drop it after an empty answer.
    ///
    /// - Parameter worst: the worst health that the client accepts.
    package func instances<Failure>(upTo worst: ServiceHealth = .warning, where isWanted: (Instance) throws(Failure) -> Bool)
        throws(Failure) -> [Instance]?
    {
        var wanted: [Instance] = []
        for instance in instances where try isWanted(instance) { wanted.append(instance) }
        guard hasDoubts else { return wanted }
        let placed = wanted.filter { !$0.lacksHost }
        return placed.contains { $0.health <= worst } || !wanted.contains { $0.mayBeHealthy(upTo: worst) } ? placed : nil
    }
}

extension ServiceView.Instance {
    fileprivate struct Kind: Hashable {
        var health: ServiceHealth
        var tags: [String]
        var meta: [MetaEntry]
    }

    fileprivate var kind: Kind { Kind(health: health, tags: service.tags, meta: service.meta) }

    fileprivate func canStandIn(for other: Self) -> Bool {
        health <= other.health && other.service.tags.allSatisfy(service.tags.containsBytewise)
            && other.service.meta.allSatisfy(service.meta.contains)
    }

    /// The instance needs its host's address or agent, and the node has not learned its members yet.
    package var lacksHost: Bool { node.awaitsAgent || node.isAwaited && address == .unknown }

    /// Whether it is healthy, or only a doubt about its host keeps it from being so.
    func mayBeHealthy(upTo worst: ServiceHealth) -> Bool { (node.member?.standing.isInDoubt == true ? lastKnown : self).health <= worst }

    fileprivate var lastKnown: Self { Self(service, on: node, checks.map(\.lastKnown)) }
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
