import PatinaProtocol
import PatinaSim

/// Decides which faults of a live run had an effect. None counts unless an agent ran before the change was undone or overwritten.
struct LiveFaultEffects {
    private let run: LiveRun.Evidence
    /// For each node, when it had a process that was not paused. This includes those that exited before they could record anything.
    private var activity: [[(from: Instant, to: Instant?)]]

    private var occurrences: [FaultPlan.Occurrence] { run.plan.faults.occurrences }

    init(of run: LiveRun.Evidence) {
        self.run = run
        activity = Array(repeating: [], count: run.plan.nodes)
        for event in run.processEvents.sorted(by: { $0.at < $1.at }) {
            if event.kind == .started || event.kind == .resumed {
                activity[event.node].append((event.at, nil))
            } else if let index = activity[event.node].firstIndex(where: { $0.to == nil }) {
                activity[event.node][index].to = event.at
            }
        }
    }

    /// - Parameter failures: the firings for which a driver has reported an error.
    func effects(except failures: [Int: String]) -> FaultEffects {
        var effects = run.relay.effects
        var dead: Set<Int> = []
        for (firing, occurrence) in occurrences.enumerated() where failures[firing] == nil {
            if CommandStep.covers(occurrence), hasReachedAgent(occurrence) { effects.mark(firing) }
            guard let began = run.faults.began[firing] else { continue }
            // A fault that stops a node for good counts even if the node is down at the time, because it would have restarted.
            let keepsDown = occurrence.end == nil && (replacesDisk(occurrence) || !(occurrence.action is DiskAction))
            let stopped = keepsDown ? heldNodes(occurrence).filter { dead.insert($0).inserted } : []
            for node in stopped + nodesThatMet(firing, began: began).filter({ !dead.contains($0) }) {
                effects.mark(firing)
                if replacesDisk(occurrence) { effects.markReplaced(node: node, by: firing) }
            }
        }
        for join in run.trust.finishedJoins where occurrences[join.firing].end == nil || startedOnDisk(join.node, changedAt: join.time) {
            effects.markReplaced(node: join.node, by: join.firing)
        }
        return effects
    }

    /// A request that has not failed was accepted by an agent, except that those for subscribers go only to the clients.
    private func hasReachedAgent(_ occurrence: FaultPlan.Occurrence) -> Bool {
        let nodes = (occurrence.action as? ClientAwayAction)?.nodes ?? (occurrence.action as? ClientSlowAction)?.nodes
        return nodes?.contains { node in
            run.plan.subscribers.contains { $0.node == node } && ran(node, from: time(occurrence.start), before: occurrence.end.map(time))
        } ?? true
    }

    private func nodesThatMet(_ firing: Int, began: Instant) -> [Int] {
        let (occurrence, changed) = (occurrences[firing], run.faults.changedNodes[firing] ?? [])
        func meanwhile(_ nodes: [Int]) -> [Int] { nodes.filter { ran($0, from: began, before: occurrence.end.map(time)) } }
        func later(_ nodes: [Int]) -> [Int] { nodes.filter { ran($0, from: began, before: nil) } }
        switch occurrence.action {
        case let action as DiskAction:
            let nodes = if case .bitFlip = action.fault { changed } else { action.nodes }
            return nodes.filter { startedOnDisk($0, changedAt: began) }
        case is CrashAction, is PauseAction:
            return heldNodes(occurrence).filter {
                changed.contains($0) || ran($0, from: began, before: run.faults.ended[firing]) || prolongs(occurrence, at: $0)
            }
        case is ForeignWriteAction: return changed.filter { ran($0, from: began, before: nextReplacement(at: $0, after: began)) }
        case is ResetAction: return changed
        case let action as SlowAction: return meanwhile(action.nodes)
        case let action as CertificateAction: return meanwhile(action.nodes)
        case let action as DriftAction: return meanwhile(action.nodes)
        case let action as ClockAction: return (action.isReverted ? meanwhile : later)(action.steps.map(\.node))
        case let action as SchemaAction:
            return action.nodes.filter { node in
                ran(node, from: began, before: nextBeginning(after: began) { ($0.action as? SchemaAction)?.nodes.contains(node) == true })
            }
        case let action as LeaveAction: return action.nodes.filter { ran($0, from: began, before: began) }
        // Such as the backup before a restore, which only prepares another action.
        default: return []
        }
    }

    // MARK: Outages

    /// The nodes that a firing keeps from running while it lasts.
    private func heldNodes(_ occurrence: FaultPlan.Occurrence) -> [Int] {
        let action = occurrence.action
        return (action as? CrashAction)?.nodes ?? (action as? PauseAction)?.nodes ?? (action as? DiskAction)?.nodes ?? []
    }

    /// True if the firing keeps a node down when another outage ends, and nothing has stopped the node for good by then.
    private func prolongs(_ own: FaultPlan.Occurrence, at node: Int) -> Bool {
        guard let end = own.end else { return false }
        let outages = occurrences.filter { heldNodes($0).contains(node) }
        let limit = min(end, outages.first { $0.end == nil }?.start ?? end)
        return outages.contains { $0.end.map { own.start < $0 && $0 < limit } ?? false }
    }

    // MARK: Disks

    private func replacesDisk(_ occurrence: FaultPlan.Occurrence) -> Bool {
        occurrence.action is DiskAction && run.plan.scenario.faults[occurrence.fault].replacesDisk
    }

    private func nextReplacement(at node: Int, after change: Instant) -> Instant? {
        let joins = run.trust.joins.filter { $0.node == node }.map(\.time.upperBound).filter { $0 > change }
        return (joins + [nextBeginning(after: change) { replacesDisk($0) && heldNodes($0).contains(node) }].compactMap(\.self)).min()
    }

    private func startedOnDisk(_ node: Int, changedAt change: Instant) -> Bool {
        guard let start = activity[node].first(where: { $0.from > change })?.from else { return false }
        return nextReplacement(at: node, after: change).map { start < $0 } ?? true
    }

    // MARK: Time

    private func time(_ planned: Instant) -> Instant { run.zero + (planned - .zero) }

    private func nextBeginning(after instant: Instant, where matches: (FaultPlan.Occurrence) -> Bool) -> Instant? {
        run.faults.began.filter { $0.value > instant && matches(occurrences[$0.key]) }.values.min()
    }

    /// True if an agent ran on the node at some time in that period. Without an end, it lasts for the rest of the run.
    private func ran(_ node: Int, from start: Instant, before end: Instant?) -> Bool {
        activity[node].contains { period in (period.to.map { $0 >= start } ?? true) && (end.map { period.from < $0 } ?? true) }
    }
}
