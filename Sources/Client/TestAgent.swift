import PatinaCore
import PatinaIO

extension AgentClient {
    /// Starts a standalone agent on a Unix socket and runs `body` with a client for it, for tests. The agent and its files are removed
    /// afterwards.
    ///
    /// - Parameters:
    ///   - schema: `CREATE TABLE …` statements, as in a schema file.
    ///   - executable: nil uses the `PATINA` environment variable, or else `patina` on the `PATH`.
    /// - Throws: `unreachable`, with the end of the agent's log, if the agent does not start.
    public static func withTestAgent<Result>(
        schema: String, executable: String? = nil, isolation: isolated (any Actor)? = #isolation,
        _ body: (AgentClient) async throws -> Result
    ) async throws -> Result {
        let agent = try TestAgent(schema: schema, executable: executable ?? Environment.variables["PATINA"] ?? "patina")
        do {
            let result = try await body(try await agent.client())
            await agent.stop()
            return result
        } catch {
            await agent.stop()
            throw error
        }
    }
}

/// An agent in a child process. It exits when its standard input closes, so it also ends if the test process is killed.
private struct TestAgent: Sendable {
    private static let startTime = Duration.seconds(60)

    private let directory: String
    private let process: ChildProcess
    private let ended = OneShot<Void>()

    init(schema: String, executable: String) throws(AgentClientError) {
        var made: String?
        do {
            directory = try Files.makeTemporaryDirectory(prefix: "patina-")
            made = directory
            try Files.write(Array(schema.utf8), to: directory + "/schema.sql")
            try Files.write(Array(Self.configuration(in: directory).utf8), to: directory + "/config.toml")
            // Other environment variables could override its configuration.
            let variables = Environment.variables.filter { ["PATH", "LD_LIBRARY_PATH", "TMPDIR"].contains($0.key) }
            process = try ChildProcess(
                executable: executable, arguments: ["--config", directory + "/config.toml", "agent", "--until-input-ends"],
                environment: variables, inherits: false, output: directory + "/log"
            ) { [ended] _ in ended.complete(()) }
        } catch {
            if let made { try? Files.remove(made) }
            throw .unreachable(request: "starting an agent", reason: "\(error); the variable PATINA may name the executable")
        }
    }

    private static func configuration(in directory: String) -> String {
        """
        db = { path = '\(directory)/state.db', schema_paths = ['\(directory)/schema.sql'] }
        api = { bind_addr = '127.0.0.1:0', uds_path = '\(directory)/api' }
        admin = { uds_path = '\(directory)/admin' }
        gossip = { bind_addr = '127.0.0.1:0', plaintext = true }
        log = { colors = false }
        """
    }

    /// Waits until the agent is ready.
    func client() async throws(AgentClientError) -> AgentClient {
        let client = AgentClient(.unix(path: directory + "/api"))
        let deadline = ContinuousClock.now + Self.startTime
        while (try? await client.ready()) != true {
            guard await ended.wait(atMost: .milliseconds(10)) == nil, .now < deadline else {
                let words = (try? Files.text(directory + "/log")) ?? ""
                throw .unreachable(request: "starting an agent", reason: "it did not start: \(words.suffix(2_000))")
            }
            if Task.isCancelled { throw .cancelled }
        }
        return client
    }

    func stop() async {
        process.kill()
        _ = await process.waitUntilEnded()
        try? Files.remove(directory)
    }
}
