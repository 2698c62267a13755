// Goal: in a scenario with a CA, certificates decide who reaches whom, and the files of a machine outlive exactly what they should.
// Method: small scenarios whose hosts are inspected, and the negative scenarios without their mutants.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine
@testable import PatinaSimScenario

@Suite struct CertificateScenarioTests {
    private func negative(_ mutant: ScenarioMutant, _ overrides: String...) throws -> Scenario {
        try Scenario.load(path: ScenarioLibrary.root + "negative/\(mutant.rawValue).toml", overrides: ["node.mutant=none"] + overrides)
    }

    @Test(
        "certificates: the scenario of each mutant passes without it, with the same trace each time",
        arguments: [ScenarioMutant.removedSignerAdmits, .denialsForgotten, .signersByName, .membersRenewedOnly])
    func withoutMutant(mutant: ScenarioMutant) throws {
        let scenario = try negative(mutant)
        let report = Simulation(scenario: scenario, seed: 1).run()
        #expect(report.valid, "\(report.failures)")
        #expect(Simulation(scenario: scenario, seed: 1).run().traceHash == report.traceHash)
    }

    @Test("certificates: without a signer the hosts lose each other, and need not rejoin")
    func noSigner() throws {
        let simulation = Simulation(scenario: try negative(.membersRenewedOnly, "fault.0.select=node:0", "fault.0.for=forever"), seed: 1)
        #expect(simulation.run().valid)
        #expect(simulation.hosts.map(\.aliveMembers.count) == [0, 1, 1])
    }

    @Test("certificates: a revocation outlives a restore, but not a disk snapshot", arguments: ["kept", "old"])
    func files(reservation: String) throws {
        let simulation = Simulation(scenario: try negative(.denialsForgotten, "fault.1.reservation=\(reservation)"), seed: 1)
        simulation.advance(to: .zero + .seconds(8))
        #expect(simulation.hosts[1].drops(from: simulation.hosts[2]) == (reservation == "kept"))
        #expect(simulation.run().valid)
        #expect(simulation.hosts[1].drops(from: simulation.hosts[2]))
    }

    @Test("certificates: the check notices a signer that has forgotten the revocation of a join token")
    func forgottenToken() throws {
        let path = ScenarioLibrary.root + "certificates/revoked-token.toml"
        let report = Simulation(scenario: try Scenario.load(path: path, overrides: ["node.mutant=denials-forgotten"]), seed: 1).run()
        #expect(report.checks.contains { $0.name == HostCheck.revocations.rawValue && !$0.valid })
    }

    @Test(
        "certificates: a lifetime that is missing or invalid is refused, and so is a removal without revocation",
        arguments: ["node.ca.lifetime=none", "node.ca.lifetime=9s", "node.ca.lifetime=10500ms", "fault.3.revoke=no"])
    func refusals(override: String) {
        let error = #expect(throws: ScenarioError.self) { try negative(.removedSignerAdmits, override) }
        #expect(error?.description.contains("ca.lifetime") == true)
    }

    @Test("certificates: about one seed in twelve has the feature, and it changes the draw of no other seed")
    func draws() throws {
        let all = try Scenario.load(path: BuiltInFile.everything)
        var others = all
        others.swarm.features = SwarmFeature.all.map(\.name).filter { $0 != "certificates" }
        // A rare feature is drawn more often when it is named.
        func names(_ scenario: Scenario, _ seed: UInt64) -> [String] {
            scenario.features(seed: seed).map(\.name).filter { $0 != "containers" }
        }
        let changed = (UInt64(1)...400).filter { names(all, $0) != names(others, $0) }
        #expect((20...45).contains(changed.count))
        #expect(changed.allSatisfy { all.features(seed: $0).last?.name == "certificates" })
    }
}
