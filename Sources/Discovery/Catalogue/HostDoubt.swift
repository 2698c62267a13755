import PatinaCore
import PatinaHost

/// Keeps "not known here" apart from "no healthy instance". Clients keep their list after an error, but drop it after an empty answer.
extension ServiceView {
    /// The instances that match a query, as they should be served. Returns nil if none is known to be healthy but some may be.
    ///
    /// - Parameters:
    ///   - worst: the worst health that the client accepts.
    ///   - isListing: the client may be reading all services. An error would freeze them all for as long as one host's disk is full, so
    ///     the instances of such a host are listed as critical instead.
    package func instances(upTo worst: ServiceHealth = .warning, isListing: Bool = false, where isWanted: (Instance) -> Bool) -> [Instance]?
    {
        let wanted = registered.filter(isWanted)
        return hasDoubts ? Self.served(wanted, upTo: worst, isListing: isListing) : wanted
    }

    static func served(_ instances: [Instance], upTo worst: ServiceHealth, isListing: Bool = false) -> [Instance]? {
        var served = instances.filter { !$0.lacksHost }
        if served.contains(where: { $0.health <= worst }) { return served }
        var isUnknown = instances.contains { $0.lacksHost && $0.health <= worst }
        var hasLastKnown = false
        for (index, instance) in served.enumerated() {
            guard let standing = instance.node.member?.standing, let doubt = standing.doubt else { continue }
            let last = instance.lastKnown(doubt)
            guard last.health <= worst else { continue }
            if standing.isServed {
                (served[index], hasLastKnown) = (last, true)
            } else if !isListing || doubt != .disk {
                isUnknown = true
            }
        }
        return isUnknown && !hasLastKnown ? nil : served
    }
}

extension ServiceView.Instance {
    /// The instance needs its host's address or agent, and the node has not learned its members yet.
    package var lacksHost: Bool { node.awaitsAgent || node.isAwaited && address == .unknown }

    /// The instance as it was before its host came into doubt.
    fileprivate func lastKnown(_ doubt: HostStanding.Doubt) -> Self {
        Self(service, on: node, checks.map { $0.id == HealthCheck.presenceID ? $0.lastKnown(doubt) : $0 })
    }
}

extension HealthCheck {
    /// The check that stands for a member's `HostStanding`.
    package static let presenceID = "serfHealth"

    fileprivate func lastKnown(_ doubt: HostStanding.Doubt) -> HealthCheck {
        var check = self
        (check.status, check.output) = ("passing", "\(doubt.text): serving the last known health")
        return check
    }
}

extension HostStanding.Doubt {
    var text: String {
        switch self {
        case .isolation: "Agent unreachable, but this node may be isolated"
        case .restart: "Agent may be restarting"
        case .disk: "Agent cannot store the results of its checks"
        case .staleCopy: "This node's copy of the catalog is out of date"
        }
    }
}

extension CatalogueState {
    /// Amends the checks of a doubted host. A list has one presence check for all of the host's instances, so if any of them is served,
    /// that check passes, and each of the others fails a check of its own.
    ///
    /// - Parameter known: caches `healthyPlaces` across the hosts of one list.
    /// - Returns: nil if the health of an instance is unknown because of this node. A single faulty host does not fail the whole list.
    mutating func served(_ checks: [HealthCheck], on name: String, known: inout BytewiseDictionary<Set<Place>?>) -> [HealthCheck]? {
        guard let host = hosts[name], let doubt = host.member?.standing.doubt else { return checks }
        var (isAnyServed, omitted) = (false, [HealthCheck]())
        for id in host.services.sortedKeys {
            let place = Place(node: name, id: id)
            guard let service = instance(place), case let key = service.name.lowercased() else { continue }
            let served = known[key] ?? healthyPlaces(of: key)
            known.updateValue(served, forKey: key)
            if served == nil, doubt == .isolation || doubt == .staleCopy { return nil }
            if served?.contains(place) == true {
                isAnyServed = true
            } else {
                omitted.append(
                    HealthCheck(
                        node: name, id: "_doubted:\(id)", serviceID: id, serviceName: service.name, serviceTags: service.tags,
                        name: "Agent Status", status: "critical", output: doubt.text))
            }
        }
        guard isAnyServed else { return checks }
        return (checks.map { $0.id == HealthCheck.presenceID ? $0.lastKnown(doubt) : $0 } + omitted).sorted { $0.id < $1.id }
    }

    /// The instances of a service that are served as healthy; nil if that is unknown.
    private mutating func healthyPlaces(of service: String) -> Set<Place>? {
        guard let view = view(of: service) else { return [] }
        guard let served = view.instances(where: { _ in true }) else { return nil }
        return Set(served.filter { $0.health <= .warning }.map { Place(node: $0.node.name, id: $0.service.id) })
    }
}
