import PatinaIO
import Testing

@testable import PatinaAgent

/// Runs an agent until `body` is done, and demands that it then ends in time and without an error.
func withRunningAgent(_ agent: Agent, _ body: @escaping @Sendable (AgentAddresses) async throws -> Void) async throws {
    var agent = agent
    let ready = OneShot<AgentAddresses?>()
    agent.onReady = { ready.complete($0) }
    let running = Task { [agent] in
        defer { ready.complete(nil) }
        try await agent.run()
    }
    do {
        try await body(try #require(await ready.wait() ?? nil))
    } catch {
        running.cancel()
        throw error
    }
    running.cancel()
    try await running.value
}
