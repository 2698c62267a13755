import PatinaProtocol
import PatinaSim

/// Decides which faults of a live run had an effect. None counts unless an agent was seen to meet it.
struct LiveFaultEffects {
    private let run: LiveRun.Evidence
    /// For each node, when its processes ran. This includes those that exited before they could record anything.
    private let lifetimes: [[(started: Instant, ended: Instant?)]]

    init(of run: LiveRun.Evidence) {
        self.run = run
        lifetimes = (0..<run.plan.nodes).map { node in
            let events = run.processEvents.filter { $0.node == node }
            let ends = events.filter { $0.kind == .ended }.map(\.at).sorted()
            return events.filter { $0.kind == .started }.enumerated().map { ($1.at, $0 < ends.count ? ends[$0] : nil) }
        }
    }

    /// - Parameter failures: the firings for which a driver has reported an error.
    func effects(except failures: [Int: String]) -> FaultEffects {
        var effects = run.relay.effects
        var dead: Set<Int> = []
        for (firing, occurrence) in run.plan.faults.occurrences.enumerated() where failures[firing] == nil {
            // The agent has accepted the request.
            if CommandStep.covers(occurrence) { effects.mark(firing) }
            guard let began = run.faults.began[firing] else { continue }
            // A fault that stops a node for good counts even if the node is down at the time, because it would have restarted.
            let stopped = permanentlyStopped(by: occurrence).filter { dead.insert($0).inserted }
            for node in stopped + nodesThatMet(occurrence.action, firing: firing, began: began) {
                effects.mark(firing)
                if occurrence.action is DiskAction, run.plan.scenario.faults[occurrence.fault].replacesDisk {
                    effects.markReplaced(node: node, by: firing)
                }
            }
        }
        for join in run.trust.finishedJoins where run.plan.faults.occurrences[join.firing].end == nil || ran(join.node, from: join.time) {
            effects.markReplaced(node: join.node, by: join.firing)
        }
        return effects
    }

    private func permanentlyStopped(by occurrence: FaultPlan.Occurrence) -> [Int] {
        guard occurrence.end == nil else { return [] }
        switch occurrence.action {
        case let action as CrashAction: return action.nodes
        case let action as PauseAction: return action.nodes
        case let action as DiskAction where run.plan.scenario.faults[occurrence.fault].replacesDisk: return action.nodes
        default: return []
        }
    }

    private func nodesThatMet(_ action: any FaultAction, firing: Int, began: Instant) -> [Int] {
        func meanwhile(_ nodes: [Int]) -> [Int] { nodes.filter { ran($0, from: began, to: run.faults.ended[firing]) } }
        func atOnce(_ nodes: [Int]) -> [Int] { nodes.filter { ran($0, from: began, to: began) } }
        let changed = run.faults.changedNodes[firing] ?? []
        switch action {
        case let action as DiskAction:
            let nodes = if case .bitFlip = action.fault { changed } else { action.nodes }
            return nodes.filter { lifetimes[$0].contains { $0.started > began } }
        case is ForeignWriteAction: return meanwhile(changed)
        case let action as CrashAction: return meanwhile(action.nodes)
        case let action as PauseAction: return meanwhile(action.nodes)
        case let action as SlowAction: return meanwhile(action.nodes)
        case let action as CertificateAction: return meanwhile(action.nodes)
        case let action as SchemaAction: return meanwhile(action.nodes)
        case let action as DriftAction: return meanwhile(action.nodes)
        case let action as ClockAction: return meanwhile(action.steps.map(\.node))
        case let action as LeaveAction: return atOnce(action.nodes)
        case let action as ResetAction: return atOnce(action.nodes)
        // Such as the backup before a restore, which only prepares another action.
        default: return []
        }
    }

    /// True if the node had a process at some time in that period. Without an end, it lasts for the rest of the run.
    private func ran(_ node: Int, from start: Instant, to end: Instant? = nil) -> Bool {
        lifetimes[node].contains { $0.ended ?? start >= start && $0.started <= end ?? $0.started }
    }
}
