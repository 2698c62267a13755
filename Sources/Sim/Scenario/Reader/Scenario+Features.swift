import PatinaProtocol

extension Scenario {
    /// This scenario with the settings, workloads and faults of a seed's features.
    package func withFeatures(seed: UInt64) throws(ScenarioError) -> Scenario {
        let (features, root) = (features(seed: seed), Random(seed: seed).fork("features"))
        var draw = FeatureDraw(features, isSparse: Self.isSparse(seed: seed), random: root.fork("cluster"))
        for feature in features {
            draw.random = root.fork("draws \(feature.name)")
            feature.draw(&draw)
        }
        draw.requireRecovery()
        var base = self
        base.swarm = SwarmSettings()
        base.about = "Seed \(seed) of \(name), with the features: \(features.isEmpty ? "none" : draw.enabled.joined(separator: ", "))."
        var scenario = try Scenario.parse(base.canonical + draw.sections, file: file, overrides: draw.overrides)
        scenario.checks.removeAll { if case .eventually(.converged, _, _) = $0 { draw.mayDiffer } else { false } }
        for case (let index, .eventually(let goal, let after, let within)) in scenario.checks.enumerated() {
            scenario.checks[index] = .eventually(goal, after: after, within: max(within, draw.settling ?? .zero))
        }
        scenario.swarm = swarm
        scenario.swarm.features = []
        return scenario
    }
}
