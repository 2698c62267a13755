// Goal: the short cuts for large clusters change nothing that matters, and checks still object where they are taken.
// Method: small clusters with and without them.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine
@testable import PatinaSimScenario

@Suite struct LightNodeTests {
    private static func scenario(_ overrides: String...) throws -> Scenario {
        try Scenario.load(path: ScenarioLibrary.root + "smoke/light-nodes.toml", overrides: overrides)
    }

    /// Four nodes that are formed, for two seconds and without a fault.
    private static func quiet(_ parts: String, _ overrides: String...) throws -> Scenario {
        let text = """
            format = 1
            name = "quiet"
            about = "Four nodes for tests."
            run = { duration = "2s", warmup = "100ms", drain = "500ms" }
            topology = { nodes = 4, join = { via = "formed" } }
            check = [{ eventually = "members-agree", after = "0s", within = "1ms" }]
            \(parts)
            """
        return try Scenario.parse(text, file: ScenarioLibrary.root + "quiet.toml", overrides: overrides)
    }

    @Test("light nodes: they converge with real ones through a cut and a crash")
    func converge() throws {
        let simulation = Simulation(scenario: try Self.scenario(), seed: 1)
        let report = simulation.run()
        #expect(report.valid && report.checks.allSatisfy(\.isJudged), "\(report.failures)")
        #expect(SimulationReport.uncovered(in: [report]) == [])
        #expect(simulation.hosts.filter { $0.process?.store != nil }.map { $0.index / 3 } == [0, 1])
        #expect(simulation.hosts.allSatisfy { $0.ownHead > 3 && ($0.anchor == nil) == ($0.light != nil) })
    }

    @Test(
        "light nodes: checks object to a mistake",
        arguments: [(Mutant.cellDropped, "always matches-oracle"), (.commitNotTold, "always ledger-matches-store")])
    func mistakes(mutant: Mutant, check: String) throws {
        let scenario = try Self.scenario("run.duration=5500ms", "run.drain=1s", "topology.real_stores=1")
        let simulation = Simulation(scenario: scenario, seed: 1, mutant: mutant)
        // Before the crash, after which a node knows again what its store has.
        simulation.advance(to: .zero + .milliseconds(mutant == .commitNotTold ? 2_900 : 5_500))
        let failed = try #require(simulation.finish().checks.first { $0.name == check && !$0.valid })
        if mutant == .commitNotTold {
            #expect(simulation.hosts.contains { $0.light != nil && failed.detail.contains("node:\($0.index):") }, "\(failed.detail)")
        }
    }

    @Test("light nodes: they write the bytes that SQLite does: insertions, updates, deletions, resurrections")
    func sameBytes() throws {
        func bodies(real: Int) throws -> [ChunkID: [UInt8]] {
            let parts = #"workload = [{ kind = "service", rate = "60/s", keys = { dist = "uniform", n = 1 } }]"#
            let simulation = Simulation(scenario: try Self.quiet(parts, "topology.real_stores=\(real)"), seed: 1)
            #expect(simulation.run().valid)
            return Dictionary(uniqueKeysWithValues: try #require(simulation.versionLog).versions.flatMap(\.chunks).map { ($0.id, $0.body) })
        }
        let (real, light) = (try bodies(real: 4), try bodies(real: 1))
        #expect(real == light)
        let lengths = Set(try real.values.flatMap { try ChangesetCodec.decode($0).rows.map(\.causalLength) })
        #expect(lengths.isSuperset(of: [1, 2, 3]))
    }

    @Test("light nodes: what does not fit an answer is left over, newest first, and pieces make a version")
    func serving() throws {
        let scenario = try Self.quiet(#"workload = [{ kind = "upsert", rate = "50/s", rows = 3, keys = { dist = "sequential" } }]"#)
        let (versionLog, actor) = (SharedVersionLog(tables: scenario.tables), ActorID(high: 1, low: 1))
        let (server, client) = (LightStore(versionLog: versionLog), LightStore(versionLog: versionLog))
        var plan = Simulation(scenario: scenario, seed: 1).workloads
        for _ in 0..<2 { #expect(server.transact(plan.take(source: 0), as: actor, wall: 0, chunkBytes: 1).chunks.count == 3) }
        var (wants, served, ledger) = ([ReadRequest.Want.versions(actor, 1...9)], [UInt64](), VersionLedger())
        while !wants.isEmpty, served.count < 10 {
            guard case .read(let chunks, _, let rest) = server.perform(.read(ReadRequest(wants: wants, byteLimit: 1)), wall: 0),
                case .applied(let changes, _) = client.perform(.apply(chunks: chunks, empties: []), wall: 0)
            else { return #expect(Bool(false), "a read is answered with chunks, and these with changes") }
            for change in changes { ledger.apply(change) }
            #expect(chunks.count == 1 && ledger == client.makeLedger())
            served += chunks.map(\.id.version)
            wants = rest
        }
        #expect(served == [2, 2, 2, 1, 1, 1] && ledger == server.makeLedger())
    }

    @Test(
        "light nodes: what they cannot do is refused by name",
        arguments: [
            ("fault.crash.kind=wipe", "a fault of kind wipe"), ("node.disk.simulated=true", "disk.simulated"),
            ("node.disk.tombstone_retention=5s", "disk.tombstone_retention"), ("workload.1.kind=counter", "kind counter"),
            ("workload.1.kind=schema-growth", "kind schema-growth"), ("workload.1.preloaded=true", "only a workload of kind service"),
            ("topology.join.over=1s", "start at once"),
        ])
    func refused(override: String, says: String) {
        let error = #expect(throws: ScenarioError.self) { try Self.scenario(override) }
        #expect(error?.message.contains(says) == true, "\(error?.message ?? "")")
    }

    @Test("light nodes: the canonical form has the short cuts")
    func canonical() throws {
        let scenario = try Self.scenario()
        let again = try Scenario.parse(scenario.canonical, file: "again.toml")
        #expect(again.topology == scenario.topology && again.workloads == scenario.workloads)
    }

    @Test("formed: all know each other and their regions at once; the light bound and subscribers' times follow from the links")
    func formed() throws {
        let parts = """
            link = [{ from = "node:0", to = "node:2", latency = "40ms..60ms" }, { latency = "10ms" }]
            workload = [{ kind = "upsert", rate = "10/s", at = "node:0" }, { kind = "subscribe", at = "node:1", from = "0s", to = "end" }]
            """
        let report = Simulation(scenario: try Self.quiet(parts, "topology.regions=fly-19"), seed: 1).run()
        #expect(report.valid, "\(report.failures)")
        #expect(report.metric("light_bound.p50_ms") == 50)
        #expect(report.metric("subscription.count") == report.metric("transactions.acknowledged"))
        #expect((10...200).contains(report.metric("subscription.p50_ms") ?? 0))
    }

    @Test("links: each is found again, in a table of all pairs and beyond its size", arguments: [50, LinkIndex.denseMaximum + 1])
    func links(nodes: Int) {
        var index = LinkIndex(nodes: nodes)
        for to in stride(from: 0, to: nodes, by: 2) { index.add(to + 7, from: 3, to: to) }
        #expect((0..<nodes).allSatisfy { index.link(from: 3, to: $0) == ($0 % 2 == 0 ? $0 + 7 : -1) && index.link(from: 4, to: $0) == -1 })
    }
}
