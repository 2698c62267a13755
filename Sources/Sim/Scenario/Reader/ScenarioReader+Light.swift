import PatinaProtocol
import PatinaTOML

extension Scenario {
    /// Versions are kept once for all nodes. That takes one schema, and version numbers that follow each other.
    package var sharesVersions: Bool { topology.realStores != nil || workloads.contains(where: \.isPreloaded) }
}

/// What does not go together with the short cuts for large clusters.
extension ScenarioReader {
    /// The faults that ask nothing of a store but that it outlives its process.
    private static let storelessFaults: [FaultKind] =
        FaultKind.partitions + FaultKind.links + FaultKind.processes + FaultKind.upgrades + FaultKind.clocks + FaultKind.clients

    func validateShortCuts(_ scenario: Scenario) throws(ScenarioError) {
        guard scenario.sharesVersions else { return }
        let isLight = scenario.topology.realStores != nil
        func refusal(_ what: String, at path: [PathStep], _ reason: String) -> ScenarioError {
            source.error(at: path, "\(what) and \(isLight ? "topology.real_stores" : "preloaded rows") do not go together: \(reason)")
        }
        for (index, fault) in scenario.faults.enumerated() where !Self.storelessFaults.contains(where: { $0.name == fault.kind }) {
            throw refusal(
                "a fault of kind \(fault.kind)", at: [.key("fault"), .index(index), .key("kind")],
                "it needs a database of its own making at every node")
        }
        if scenario.hasOwnSQL {
            let place: PathStep = .key(scenario.rules.isEmpty ? "workload" : "check")
            throw refusal("SQL of one's own", at: [place], "it needs a database of its own making at every node")
        }
        if scenario.node.machine.hasDisk {
            throw refusal("disk.simulated", at: [.key("node"), .key("disk"), .key("simulated")], "such databases are in memory")
        }
        let retention = "disk.tombstone_retention"
        if scenario.node.machine.tombstones > .zero
            || scenario.nodeOverrides.contains(where: { $0.settings.contains { $0.key == retention } })
        {
            throw refusal(retention, at: [.key("node")], "a version that is kept for all nodes is never forgotten")
        }
        for (index, workload) in scenario.workloads.enumerated() {
            let path: [PathStep] = [.key("workload"), .index(index)]
            if workload.kind == .schemaGrowth {
                throw refusal("a workload of kind schema-growth", at: path + [.key("kind")], "all nodes have one schema")
            }
            if workload.kind == .counter, isLight {
                throw refusal("a workload of kind counter", at: path + [.key("kind")], "a light node has no value to count on from")
            }
            if workload.isPreloaded, scenario.workloads[..<index].contains(where: \.isPreloaded) {
                throw source.error(at: path + [.key("preloaded")], "only one workload can have preloaded rows")
            }
        }
    }
}
