import PatinaProtocol

/// What a host's membership state means to an operator. The status page, the health problems and the metrics all use it, so they agree.
package enum HostVerdict: Hashable, Sendable {
    case alive
    case suspect
    /// The host was present before this agent restarted, and no peer has reported on it yet.
    case unheard
    /// The host failed, and is expected to return. Only this verdict raises an alert.
    case down
    /// The host left gracefully, or is ephemeral and has disappeared.
    case left
    /// The host failed, and another member has taken over its address.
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

    /// Returns one verdict for each report.
    package static func of(_ hosts: [HostReport]) -> [HostVerdict] {
        let reports = hosts.map(\.member)
        let hasFailures = reports.contains { $0.member.state == .down }
        let taken = Set(hasFailures ? reports.filter(\.member.state.isPresent).map(\.member.record.address) : [])
        // Right after this agent has restarted, the successor is still unheard.
        let awaited = Set(hasFailures ? reports.filter { $0.standing == .unheard }.map(\.member.record.address) : [])
        // A replaced member stays replaced when its successor leaves, as that does on every restart.
        let departures = Dictionary(
            reports.filter { $0.member.state == .left }.map { ($0.member.record.address, $0.since ?? 0) }, uniquingKeysWith: max)
        return reports.map { report -> HostVerdict in
            let address = report.member.record.address
            switch report.member.state {
            case .alive: return .alive
            case .suspect: return .suspect
            case .left: return .left
            case .down:
                if report.member.attributes.isEphemeral { return .left }
                if taken.contains(address) || (report.since ?? .max) < departures[address] ?? 0 { return .replaced }
                if report.standing == .unheard { return .unheard }
                return awaited.contains(address) ? .replaced : .down
            }
        }
    }
}
