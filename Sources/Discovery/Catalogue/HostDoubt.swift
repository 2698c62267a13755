import PatinaCore

/// Why a member that is down may not have failed: this node may be the one that is cut off.
package enum HostDoubt: Hashable, Sendable {
    /// Its instances are served with their last known health, if a query would otherwise find no healthy one.
    case lastKnown
    /// That health is too old, so such a query fails.
    case expired
}

/// Keeps "not known here" apart from "no healthy instance". Clients keep their list after an error, but drop it after an empty answer.
extension ServiceView {
    /// The instances that match a query, as they should be served. Returns nil if none is known to be healthy but some may be.
    ///
    /// - Parameter worst: the worst health that the client accepts.
    package func instances(upTo worst: ServiceHealth = .warning, where isWanted: (Instance) -> Bool) -> [Instance]? {
        let wanted = registered.filter(isWanted)
        return hasDoubts ? Self.served(wanted, upTo: worst) : wanted
    }

    static func served(_ instances: [Instance], upTo worst: ServiceHealth) -> [Instance]? {
        var served = instances.filter { !$0.lacksHost }
        if served.contains(where: { $0.health <= worst }) { return served }
        var isUnknown = instances.contains { $0.lacksHost && $0.health <= worst }
        for (index, instance) in served.enumerated() {
            guard let doubt = instance.node.member?.doubt, case let last = instance.lastKnown, last.health <= worst else { continue }
            guard doubt == .lastKnown else { return nil }
            (served[index], isUnknown) = (last, false)
        }
        return isUnknown ? nil : served
    }
}

extension ServiceView.Instance {
    /// The instance needs its host's address or agent, and the node has not learned its members yet.
    package var lacksHost: Bool { node.awaitsAgent || node.isAwaited && address == .unknown }

    /// The instance as it was before its host was lost.
    fileprivate var lastKnown: Self {
        let checks = checks.map { check in
            guard check.id == "serfHealth" else { return check }
            var check = check
            (check.status, check.output) = ("passing", "Agent unreachable, but this node may be isolated: serving the last known health")
            return check
        }
        return Self(service, on: node, checks)
    }
}
