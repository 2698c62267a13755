// Goal: an operator's command that crashes fails a live run, and one that is refused does not.
// Method: a shell script in place of `patina`.

import PatinaIO
import PatinaProtocol
import PatinaSim
import Testing

@testable import PatinaLive

@Suite struct TrustOperatorTests {
    @Test("live commands: a crash is an incident, unlike a refusal", arguments: [("exit 1", 0), ("kill -9 $$", 1)])
    func crash(script: String, incidents: Int) async throws {
        let files = try AgentFiles(nodes: 2, directory: nil, keeps: true)
        defer { files.remove(keeping: false) }
        // If this process wrote the script, another test's child could inherit the open file, and running it would fail with ETXTBSY.
        let executable = files.root + "/patina"
        let arguments = ["-c", #"echo "$1" > "$0" && chmod +x "$0""#, executable, "#!/bin/sh\n" + script]
        let writer = try ChildProcess(executable: "/bin/sh", arguments: arguments, output: files.log(0)) { _ in }
        #expect(await writer.waitUntilEnded() == .exited(0))
        let scenario = try Scenario.parse(
            """
            format = 1
            name = "commands"
            about = "No agent starts."
            run = { duration = "2s", warmup = "0s", drain = "1s" }
            topology.nodes = 2
            check = [{ never = "malformed-input" }]
            """, file: "commands.toml")
        let plan = try LivePlan(scenario, seed: 1)
        let relay = try Relay(nodes: 2, network: plan.makeNetwork(), timeline: plan.network, random: Random(seed: 1))
        let fleet = AgentFleet(executable: executable, files: files, addresses: relay.plan, builtInTables: [])
        let trust = TrustOperator(plan: plan, executable: executable, fleet: fleet, files: files, relay: relay)
        await #expect(throws: LiveError.self) { try await trust.perform(.addSigners([1]), at: 0) }
        #expect(await fleet.incidents.count == incidents)
    }
}
