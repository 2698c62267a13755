import PatinaProtocol
import PatinaTOML

extension Scenario {
    /// True if all nodes share one copy of each version. That requires a single schema and consecutive version numbers.
    package var sharesVersions: Bool { topology.realStores != nil || workloads.contains(where: \.isPreloaded) }
}

/// Rejects features that cannot be combined with light nodes (nodes without a SQLite database) or preloaded rows.
extension ScenarioReader {
    /// The faults that require only that a store survives its process.
    private static let storelessFaults: [FaultKind] =
        FaultKind.partitions + FaultKind.links + FaultKind.processes + FaultKind.upgrades + FaultKind.clocks + FaultKind.clients

    func validateLightNodes(_ scenario: Scenario) throws(ScenarioError) {
        guard scenario.sharesVersions else { return }
        let isLight = scenario.topology.realStores != nil
        func refusal(_ what: String, at path: [PathStep], _ reason: String) -> ScenarioError {
            source.error(at: path, "\(what) cannot be combined with \(isLight ? "topology.real_stores" : "preloaded rows"): \(reason)")
        }
        for (index, fault) in scenario.faults.enumerated() where !Self.storelessFaults.contains(where: { $0.name == fault.kind }) {
            throw refusal(
                "a fault of kind \(fault.kind)", at: [.key("fault"), .index(index), .key("kind")],
                "it needs an independent SQLite database on every node")
        }
        if scenario.hasCustomSQL {
            let place: PathStep = .key(scenario.rules.isEmpty ? "workload" : "check")
            throw refusal("custom SQL", at: [place], "it needs an independent SQLite database on every node")
        }
        if scenario.node.machine.hasDisk {
            throw refusal("disk.simulated", at: [.key("node"), .key("disk"), .key("simulated")], "such databases are in memory")
        }
        let retention = "disk.tombstone_retention"
        if scenario.node.machine.tombstones > .zero
            || scenario.nodeOverrides.contains(where: { $0.settings.contains { $0.key == retention } })
        {
            throw refusal(retention, at: [.key("node")], "versions that all nodes share are never removed")
        }
        for (index, workload) in scenario.workloads.enumerated() {
            let path: [PathStep] = [.key("workload"), .index(index)]
            if workload.kind == .schemaGrowth {
                throw refusal("a workload of kind schema-growth", at: path + [.key("kind")], "all nodes have one schema")
            }
            if workload.kind == .counter, isLight {
                throw refusal("a workload of kind counter", at: path + [.key("kind")], "a light node stores no value to increment")
            }
            if workload.isPreloaded, scenario.workloads[..<index].contains(where: \.isPreloaded) {
                throw source.error(at: path + [.key("preloaded")], "only one workload can have preloaded rows")
            }
        }
    }
}
