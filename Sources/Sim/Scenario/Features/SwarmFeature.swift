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
    /// It is a condition that lasts until the faults heal. Only a seed with few features has one.
    package var isLasting = false
    /// Its retentions or its schedule assume faults of a few seconds.
    var needsShortFaults = false
    /// A seed with long faults may have as few hosts as its features allow.
    var fewestNodes = 3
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

    package static let all = network + machines + lifecycle + data + controllers + [containers, certificates] + lasting

    package func combines(with other: SwarmFeature) -> Bool {
        func excludes(_ first: SwarmFeature, _ second: SwarmFeature) -> Bool {
            first.exclusions.contains { $0.feature == second.name } || first.isLasting && (second.isLasting || second.needsShortFaults)
        }
        return name != other.name && !excludes(self, other) && !excludes(other, self)
    }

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

    /// Half of the seeds have only two or three features, which leaves them time for long faults.
    static func isSparse(seed: UInt64) -> Bool {
        var random = Random(seed: seed).fork("features").fork("sparse")
        return random.below(2) == 0
    }

    /// The features of one seed. Unless it is sparse, the seed also draws how likely each is, so that some runs have nearly all.
    package func features(seed: UInt64) -> [SwarmFeature] {
        let root = Random(seed: seed).fork("features")
        guard !Self.isSparse(seed: seed) else { return fewFeatures(root) }
        var choice = root.fork("likelihood")
        let percent = [20, 50, 90][choice.below(3)]
        var enabled = swarmFeatures.filter { feature in
            var random = root.fork("enables \(feature.name)")
            if let rarity = feature.rarity, !swarm.features.contains(feature.name) { return random.below(rarity) == 0 }
            return !feature.isLasting && random.below(100) < percent
        }
        for feature in enabled {
            for (other, _) in feature.exclusions where enabled.count(where: { $0.name == other || $0.name == feature.name }) == 2 {
                let loser = feature.rarity != nil || choice.below(2) == 0 ? other : feature.name
                enabled.removeAll { $0.name == loser }
            }
        }
        return enabled
    }

    private func fewFeatures(_ root: Random) -> [SwarmFeature] {
        // Each feature draws its own rank, so that a new one changes few seeds.
        let candidates = swarmFeatures.map { feature in
            var random = root.fork("ranks \(feature.name)")
            return (rank: random.next(), feature: feature)
        }.sorted { ($0.rank, $0.feature.name) < ($1.rank, $1.feature.name) }.map(\.feature)
        var random = root.fork("count")
        var chosen: [SwarmFeature] = []
        if random.below(3) > 0, let condition = candidates.first(where: \.isLasting) {
            // The answers about services have a bound, which a lasting condition puts to the test.
            chosen = [condition] + candidates.filter { $0.name == "services" }
        } else if case var choice = root.fork("migrations"), choice.below(2) == 0 {
            // Among many faults few migrations commit, and the serial oracle often cannot judge.
            chosen = candidates.filter { $0.name == "shared-schema" }
        }
        let count = 2 + random.below(2)
        for feature in candidates where chosen.count < count && !feature.isLasting && chosen.allSatisfy(feature.combines) {
            chosen.append(feature)
        }
        return SwarmFeature.all.filter { feature in chosen.contains { $0.name == feature.name } }
    }
}
