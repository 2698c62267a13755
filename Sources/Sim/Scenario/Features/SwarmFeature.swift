import PatinaProtocol
import PatinaSimMeasures

/// One of the features that `patina sim swarm --all` combines: its settings, workloads and faults, and the probes that show that it really
/// happened. A test fails if a fault kind, a feature bit or a kind of cluster record belongs to no feature.
package struct SwarmFeature: Sendable {
    /// Something that must happen in some seed that has the feature.
    package struct Probe: Sendable {
        package let name: String
        package let hasFired: @Sendable (SimulationReport) -> Bool
    }

    package let name: String
    package var faultKinds: [String] = []
    /// The names of the `MemberFeatures` that it exercises.
    package var bits: [String] = []
    package var recordKinds: [String] = []
    /// Each is above zero when the feature has happened.
    var metrics: [String] = []
    var otherProbes: [Probe] = []
    /// The earlier features that it is never combined with. The reason is a limit that the manual states, or an open case.
    package var exclusions: [(feature: String, reason: String)] = []
    /// If set, `*` enables it in one of this many seeds. It then displaces the features that it excludes.
    var rarity: Int?
    let draw: @Sendable (inout FeatureDraw) -> Void

    /// What only real agents run. The manual's section on the simulator's limits says why. Datagram copies need more nodes
    /// than the swarm draws, so `networks/lossy-long-links.toml` covers them.
    package static let leftOut = (
        bits: [
            "compression", "packedDigits", "sessionDictionaries", "surveys", "openAPI", "storedExpressions", "datagramCopies",
            "traceContexts",
        ],
        recordKinds: [] as [String]
    )

    package static let all = network + machines + data + controllers + [containers, certificates]

    package var probes: [Probe] {
        let faults = faultKinds.map { kind in
            Probe(name: "\(name): fault \(kind)") { $0.faults.contains { $0.kind == kind && $0.strikes > 0 && $0.shortfall == nil } }
        }
        return faults + otherProbes
            + metrics.map { key in Probe(name: "\(name): \(key)") { $0.metrics.contains { $0.name == key && $0.value > 0 } } }
    }
}

extension Scenario {
    /// The features that `[swarm]` lists.
    package var swarmFeatures: [SwarmFeature] {
        SwarmFeature.all.filter { swarm.features.contains($0.name) || swarm.features.contains("*") }
    }

    /// The features of one seed. The seed also draws how likely each is, so that some runs have a few and others nearly all.
    package func features(seed: UInt64) -> [SwarmFeature] {
        let root = Random(seed: seed).fork("features")
        var choice = root.fork("likelihood")
        let percent = [20, 50, 90][choice.below(3)]
        var enabled = swarmFeatures.filter { feature in
            var random = root.fork("enables \(feature.name)")
            if let rarity = feature.rarity, !swarm.features.contains(feature.name) { return random.below(rarity) == 0 }
            return random.below(100) < percent
        }
        for feature in enabled {
            for (other, _) in feature.exclusions where enabled.count(where: { $0.name == other || $0.name == feature.name }) == 2 {
                let loser = feature.rarity != nil || choice.below(2) == 0 ? other : feature.name
                enabled.removeAll { $0.name == loser }
            }
        }
        return enabled
    }
}
