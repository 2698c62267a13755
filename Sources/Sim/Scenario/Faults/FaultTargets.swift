import PatinaProtocol

/// Finds the firings whose target does not exist. An engine carries them out and reports an effect, but no agent can notice them.
struct FaultTargets {
    private struct Instance: Hashable {
        let node: Int
        let service: String
        let isContainer: Bool
    }

    private let plan: FaultPlan
    private let workloadServices: [String]
    /// The first time at which a fault may register each instance, or start its container.
    private var starts: [Instance: Instant] = [:]

    init(_ plan: FaultPlan, of scenario: Scenario) {
        (self.plan, workloadServices) = (plan, scenario.workloadServices)
        for firing in plan.occurrences.reversed() {
            for instance in Self.instances(createdBy: firing.action) { starts[instance] = firing.start }
        }
    }

    /// Removes the effects on instances that nothing has created, and on the disks of nodes that never run again.
    func keepExisting(_ effects: FaultEffects) -> FaultEffects {
        var effects = effects
        var gone: Set<Int> = []
        for (index, firing) in plan.occurrences.enumerated() {
            if let crash = firing.action as? CrashAction, firing.end == nil { gone.formUnion(crash.nodes) }
            effects.unmarkReplaced(nodes: gone, by: index)
            if !hasTarget(firing, gone: gone) { effects.unmark(index) }
        }
        return effects
    }

    private func hasTarget(_ firing: FaultPlan.Occurrence, gone: Set<Int>) -> Bool {
        guard Self.instances(createdBy: firing.action).isEmpty else { return true }
        func exists(_ instance: Instance) -> Bool { starts[instance].map { $0 <= firing.end ?? $0 } ?? false }
        switch firing.action {
        case let disk as DiskAction: return !disk.nodes.allSatisfy(gone.contains)
        case let action as ServiceAction:
            return action.services.contains(where: workloadServices.contains)
                || [false, true].contains { Self.instances(of: action.services, on: action.nodes, isContainer: $0).contains(where: exists) }
        case let action as ContainerAction:
            guard case .step = action.change else { return true }
            return Self.instances(of: action.services, on: action.nodes, isContainer: true).contains(where: exists)
        default: return true
        }
    }

    private static func instances(createdBy action: any FaultAction) -> [Instance] {
        if let action = action as? ServiceAction {
            switch action.change {
            case .register, .random: return instances(of: action.services, on: action.nodes, isContainer: false)
            case .deregister, .drain, .fail: return []
            }
        }
        guard let action = action as? ContainerAction else { return [] }
        switch action.change {
        case .step(.start), .random: return instances(of: action.services, on: action.nodes, isContainer: true)
        case .step, .failure: return []
        }
    }

    private static func instances(of services: [String], on nodes: [Int], isContainer: Bool) -> [Instance] {
        nodes.flatMap { node in services.map { Instance(node: node, service: $0, isContainer: isContainer) } }
    }
}
