// Goal: scenarios with an agent's defaults run the controllers, whose checks pass without a mutant, and the swarm draws all features.
// Method: the negative scenarios without their mutants, the reader's refusals, and draws that are parsed but not run.

import PatinaHost
import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine
@testable import PatinaSimScenario

@Suite struct AgentScenarioTests {
    private func scenario(_ overrides: String..., adding text: String = "") throws -> Scenario {
        let head = "format = 1\nname = \"agents\"\nabout = \"Three nodes.\"\n[run]\nduration = \"20s\"\n[topology]\nnodes = 3\n"
        return try Scenario.parse(head + "[[check]]\nalways = \"queues-bounded\"\n" + text, file: "agents.toml", overrides: overrides)
    }

    @Test(
        "agents: the scenario of each mutant of a controller passes without it",
        arguments: ScenarioMutant.allCases.filter { $0.ofHost != nil && $0 != .filesTrusted }
            + [.resultsWatched, .historyReadersIgnored, .streamPositionsTrusted])
    func withoutMutant(mutant: ScenarioMutant) throws {
        let path = ScenarioLibrary.root + "negative/\(mutant.rawValue).toml"
        let scenario = try Scenario.load(path: path, overrides: ["node.mutant=none"])
        let report = Simulation(scenario: scenario, seed: scenario.seeds.first).run()
        #expect(report.valid, "\(report.failures)")
    }

    @Test("agents: the defaults advertise what an agent does, other keys override them, and the canonical form keeps both")
    func defaults() throws {
        let agents = try scenario("node.defaults=agent")
        let simulation = Simulation(scenario: agents, seed: 1)
        simulation.advance(to: .zero + .seconds(5))
        let features = try #require(simulation.hosts[0].ownAttributes?.features)
        #expect(features.isSuperset(of: HostSettings().features))
        let changed = try scenario("node.disk.synchronous=normal", "node.swim.conditions=false", "node.defaults=agent")
        #expect(changed.node.machine.synchronous == .normal && !changed.node.machine.reportsHealth && changed.node.machine.copies)
        for each in [agents, changed] {
            for text in [each.canonical, each.concise] { #expect(try Scenario.parse(text, file: "again.toml").node == each.node) }
        }
        #expect(try !scenario().canonical.contains("defaults"))
    }

    @Test("agents: what needs controllers is refused without them")
    func refusals() {
        let fault = "[[fault]]\nkind = \"random-kv\"\nselect = \"*\"\nat = \"6s\"\n"
        for attempt in [{ try scenario("node.db.key_retention=5s") }, { try scenario(adding: fault) }] {
            #expect(#expect(throws: ScenarioError.self) { try attempt() }?.description.contains("defaults = \"agent\"") == true)
        }
        #expect(throws: ScenarioError.self) { try scenario("node.defaults=agent", "topology.real_stores=2") }
        #expect(throws: ScenarioError.self) { try scenario(adding: "[swarm]\nfeatures = [\"tokenz\"]\n") }
    }

    @Test("agents: a host purges deleted keys only once it has caught up")
    func purgeWaits() throws {
        func purges(isAlone: Bool) throws -> Double? {
            let faults = """
                [[fault]]
                kind = "random-kv"
                select = "node:1"
                every = "100ms"
                from = "1s"
                to = "2s"
                [[fault]]
                kind = "crash"
                select = "\(isAlone ? "node:0,2" : "node:2")"
                at = "2s"
                for = "forever"
                [[fault]]
                kind = "restart"
                select = "node:1"
                at = "2s"
                """
            let scenario = try scenario("node.defaults=agent", "node.db.key_retention=5s", "topology.join.via=first", adding: faults)
            return Simulation(scenario: scenario, seed: 1).run().metric("host.key_purges")
        }
        #expect(try purges(isAlone: true) == 0)
        #expect(try purges(isAlone: false) ?? 0 > 0)
    }

    @Test("features: every kind of fault belongs to one, and each has a probe")
    func kinds() {
        #expect(SwarmFeature.all.flatMap(\.faultKinds).sorted() == FaultKind.all.map(\.name).sorted())
        #expect(SwarmFeature.all.allSatisfy { !$0.probes.isEmpty })
        #expect(Set(SwarmFeature.all.flatMap(\.metrics)).isSubset(of: ReportMetrics.names))
    }

    @Test("features: a seed is an ordinary scenario, and every pair that is not excluded occurs")
    func draws() throws {
        let all = try Scenario.load(path: BuiltInFile.everything)
        for seed in UInt64(1)...8 {
            let drawn = try all.withFeatures(seed: seed)
            #expect(drawn.swarm == SwarmSettings())
            #expect(try Scenario.parse(drawn.canonical, file: "again.toml").canonical == all.drawn(seed: seed).canonical)
        }
        let draws = (UInt64(1)...400).map { Set(all.features(seed: $0).map(\.name)) }
        for (place, feature) in SwarmFeature.all.enumerated() {
            #expect(draws.contains { $0.contains(feature.name) }, "\(feature.name)")
            for other in SwarmFeature.all[..<place] {
                let occurs = draws.contains { $0.isSuperset(of: [feature.name, other.name]) }
                // A lasting condition has too few companions to meet them all in these seeds.
                #expect(feature.combines(with: other) ? occurs || feature.isLasting : !occurs, "\(feature.name), \(other.name)")
            }
        }
    }

    @Test("features: half of the seeds have two or three, with sizes and times that span orders of magnitude")
    func sparseDraws() throws {
        let all = try Scenario.load(path: BuiltInFile.everything)
        let seeds = (UInt64(1)...300).filter(Scenario.isSparse)
        #expect((120...180).contains(seeds.count))
        #expect(seeds.allSatisfy { (2...3).contains(all.features(seed: $0).count) })
        let drawn = try seeds.map { try all.withFeatures(seed: $0) }
        let (nodes, times) = (drawn.map(\.topology.nodes), drawn.map { $0.duration - $0.drain })
        #expect(nodes.contains(2) && nodes.contains { $0 >= 10 } && nodes.allSatisfy { $0 <= 12 })
        #expect(times.contains { $0 < .seconds(30) } && times.contains { $0 > .seconds(300) })
    }
}
