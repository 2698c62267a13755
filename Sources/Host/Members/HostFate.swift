import PatinaProtocol

/// What has become of a host. Decisions, the status page, the health problems and the metrics all use it, so they agree.
package enum HostFate: Hashable, Sendable {
    case alive
    case suspect
    /// The host was present before this agent restarted, and no peer has reported on it yet.
    case unheard
    /// The host failed, and is expected to return. Only this fate raises an alert.
    case down
    /// The host left gracefully, or is ephemeral and has disappeared.
    case left
    /// The host failed, and has a successor (`Successors`).
    case replaced

    /// The host is not expected to return.
    package var isGone: Bool { self == .left || self == .replaced }

    /// The state under which metrics count the host.
    package var state: Member.State {
        switch self {
        case .alive: .alive
        case .suspect, .unheard: .suspect
        case .down: .down
        case .left, .replaced: .left
        }
    }
}

/// The one rule for whether a host that the node still lists, or has forgotten, was replaced: another one has its address and its name.
///
/// An address that a host of another name has taken proves nothing, and several hosts may have the same name. A namesake at another address
/// is a successor only if the two never ran side by side. The protocol sees that, and then no longer lists the host.
package struct Successors {
    private var names: [Address: [String?]] = [:]

    package init(_ hosts: some Sequence<(address: Address, name: String?)>) {
        for host in hosts { names[host.address, default: []].append(host.name) }
    }

    init(among members: some Sequence<Member>) { self.init(members.lazy.map { ($0.record.address, $0.attributes.host) }) }

    /// - Parameter name: nil if it is not known. The address then decides.
    package func replace(_ address: Address, named name: String?) -> Bool {
        names[address].map { name == nil || $0.contains(name) } ?? false
    }

    func replace(_ member: Member) -> Bool { replace(member.record.address, named: member.attributes.host) }
}

extension HostReport {
    package var fate: HostFate {
        switch member.member.state {
        case .alive: .alive
        case .suspect: .suspect
        case .left: .left
        case .down: member.member.attributes.isEphemeral ? .left : isReplaced ? .replaced : member.standing == .unheard ? .unheard : .down
        }
    }
}

extension [HostReport] {
    /// These hosts with `HostReport.isReplaced`.
    package func markingReplaced() -> [HostReport] {
        guard contains(where: { !$0.member.member.state.isPresent }) else { return self }
        let present = Successors(among: lazy.map(\.member.member).filter(\.state.isPresent))
        // Right after this agent has restarted, the successor is still unheard.
        let unheard = Successors(among: lazy.filter { $0.member.standing == .unheard }.map(\.member.member))
        let departed = Dictionary(grouping: filter { $0.member.member.state == .left }, by: \.member.member.record.address)
        return map { host in
            let (member, since) = (host.member.member, host.member.since ?? .max)
            var host = host
            guard !member.state.isPresent else { return host }
            // A replaced member stays replaced when its successor leaves, as that does on every restart.
            let later = (departed[member.record.address] ?? []).filter { since < $0.member.since ?? 0 }.map(\.member.member)
            host.isReplaced =
                present.replace(member) || Successors(among: later).replace(member)
                || member.state == .down && host.member.standing != .unheard && unheard.replace(member)
            return host
        }
    }
}
