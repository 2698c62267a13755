// Goal: overlapping faults keep an agent down for as long as they do in a simulation.
// Method: a fleet whose executable exits at once.

import Testing

@testable import PatinaLive

@Suite struct AgentFleetTests {
    @Test("live faults: an agent that crashes during a pause restarts only when the pause ends")
    func restartWhilePaused() async throws {
        let files = try AgentFiles(nodes: 1, directory: nil, keeps: true)
        defer { files.remove(keeping: false) }
        let fleet = AgentFleet(executable: "/bin/true", files: files, addresses: LoopbackPlan(port: 0), builtInTables: [])
        await fleet.pause(0)
        await fleet.kill(0)
        try await fleet.revive(0)
        #expect(await fleet.processEvents.isEmpty)
        try await fleet.resume(0)
        #expect(await fleet.processEvents.first?.kind == .started)
        await fleet.stop(gracefully: false)
    }
}
