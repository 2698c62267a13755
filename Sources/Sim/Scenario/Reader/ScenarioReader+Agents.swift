import PatinaDiscovery
import PatinaHost
import PatinaStore

extension ScenarioReader {
    /// Rejects what needs an agent's defaults in a scenario without them, and describes the built-in tables that its faults write.
    func validateAgents(_ scenario: inout Scenario, _ probes: inout [SchemaProbe]) throws(ScenarioError) {
        let needs = "needs \(NodeKey.defaultsKey) = \"agent\" in [node]"
        let overridden = scenario.nodeOverrides.flatMap(\.settings).map(\.key)
        if let key = [NodeKey.defaultsKey, NodeKey.lifetimeKey].first(where: overridden.contains) {
            throw source.error(at: [.key("node"), .key("where")], "\(key) applies to all nodes: set it in [node]")
        }
        let suitsFeatures =
            scenario.node.machine.isAgent && scenario.schema.map(\.text) == [Scenario.builtInSchema] && scenario.faults.isEmpty
        guard scenario.swarm.features.isEmpty || suitsFeatures else {
            throw source.error(
                at: [.key("swarm"), .key("features")],
                "features \(needs) and the default schema, and draws all faults itself: start from swarm-all")
        }
        let faults = scenario.faults.enumerated().filter { _, fault in FaultKind.agents.contains { $0.name == fault.kind } }
        guard scenario.node.machine.isAgent else {
            if let (index, fault) = faults.first {
                throw source.error(at: [.key("fault"), .index(index), .key("kind")], "a fault of kind \(fault.kind) \(needs)")
            }
            if let key = NodeKey.controllers.first(where: { $0.isPrinted(of: scenario.node) || overridden.contains($0.name) }) {
                throw source.error(at: [.key("node")], "\(key.name) \(needs)")
            }
            return
        }
        for (index, fault) in scenario.faults.enumerated() {
            let place: [PathStep] = [.key("fault"), .index(index), .key("kind")]
            if scenario.node.certificateSeconds == nil {
                guard FaultKind.trust.contains(where: { $0.name == fault.kind }) else { continue }
                throw source.error(at: place, "a fault of kind \(fault.kind) needs \(NodeKey.lifetimeKey) in [node]")
            } else if fault.kind == "reused-address" || fault.values["revoke"] == .word("no") {
                throw source.error(at: place, "this fault models a cluster without mTLS: remove it, or \(NodeKey.lifetimeKey) in [node]")
            }
        }
        guard !scenario.sharesVersions else {
            throw source.error(
                at: [.key("node"), .key(NodeKey.defaultsKey)],
                "an agent's defaults cannot be combined with topology.real_stores or preloaded rows: every agent has its own database")
        }
        guard scenario.node.machine.tombstones > .zero || !scenario.hasAbsence(beyond: .tombstones) else {
            throw top.error("fault", "an absence beyond the retention of tombstones needs disk.tombstone_retention in [node]")
        }
        if scenario.runsServices {
            for name in ServiceTables.names + [BuiltInTable.details.name] where !scenario.sqlTables.contains(where: { $0.name == name }) {
                scenario.sqlTables.append(try readShape(of: name, AgentTables.ofConsul, at: [.key("fault")], &probes))
            }
        }
        guard !faults.isEmpty || scenario.workloads.contains(where: { $0.requests != nil }) else { return }
        for table in AgentTables.all where !scenario.sqlTables.contains(where: { $0.name == table.name }) {
            scenario.sqlTables.append(try readShape(of: table.name, AgentTables.all.map(\.file), at: [.key("fault")], &probes))
        }
    }
}
