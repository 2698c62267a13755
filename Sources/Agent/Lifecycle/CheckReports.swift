import PatinaHost
import PatinaIO

/// Passes the state of this host's checks to its node, once the agent has started in full. Otherwise an agent that keeps failing to start
/// would vouch for its instances at each attempt, without ever running a check.
final class CheckReports: Sendable {
    private let node: any AgentNode
    private let stop: @Sendable () -> Void
    private let state = Monitor<(isOpen: Bool, last: OwnChecks?)>((false, nil))

    /// - Parameter stop: ends the agent, after it was told to leave.
    init(to node: any AgentNode, stop: @escaping @Sendable () -> Void) { (self.node, self.stop) = (node, stop) }

    func take(_ checks: OwnChecks) {
        state.withLock { state in
            state.last = checks
            if state.isOpen { node.report(checks) }
        }
        if checks.evidence.leaves { stop() }
    }

    func open() {
        state.withLock { state in
            state.isOpen = true
            if let last = state.last { node.report(last) }
        }
    }
}
