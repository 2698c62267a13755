import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaTrust

/// The command `patina init join`.
struct InitJoin: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Join a cluster with a join token or an invitation.",
        discussion: """
            The token comes from --token, --token-file, the variable PATINA_JOIN_TOKEN or standard input. Other users of the host can see \
            command lines, so prefer the last three. An invitation comes from standard input.

            With a token, the host verifies the cluster, creates its key, and gets a certificate, the schema files and the cluster's \
            settings from a signer. As root under systemd, and without --config, the command then starts the agent and waits until it is \
            ready. Otherwise it prints the command that starts it.

            On a host that has already joined, it changes no files if a member accepts the host's credentials. Otherwise it replaces the \
            certificate and the CAs, and keeps the key and the database. If no member answers, it fails but still starts the agent.
            """)

    @Option(help: ArgumentHelp("The output of `patina join-token create`, or - for standard input.", valueName: "token"))
    var token: String?

    @Option(help: ArgumentHelp("A file that contains the token.", valueName: "path"))
    var tokenFile: String?

    @Option(
        help: ArgumentHelp(
            "The IP address or DNS name at which other hosts reach this one, with an optional UDP port. (default: the address from "
                + "which it reaches the signer, and 4001)", valueName: "host"))
    var address: String?

    @Option(help: ArgumentHelp("A member to contact before those that the token names. Repeatable.", valueName: "host"))
    var server: [String] = []

    @Flag(help: "Mark this host as ephemeral, so that its loss raises no alert.")
    var ephemeral = false

    @Flag(help: "Do not start the agent.")
    var noStart = false

    @Option(help: ArgumentHelp("How long to keep trying the signers.", valueName: "duration"))
    var timeout = DurationArgument(seconds: 30)

    @Option(help: ArgumentHelp("How long to wait until the started agent is ready; 0 not to wait.", valueName: "duration"))
    var wait = DurationArgument(seconds: 300)

    @OptionGroup var host: HostOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions

    private static let secondsLimit = 86_400
    /// The time that systemd gets to start the agent, as in its unit.
    private static let startTimeout = Duration.seconds(900)
    private static let readyInterval = Duration.milliseconds(50)

    func validate() throws {
        if token != nil, tokenFile != nil { throw ValidationError("--token and --token-file exclude each other.") }
        for text in server + (address.map { [$0] } ?? []) { _ = try HostAndPort(argument: text) }
        try timeout.check("--timeout", in: 0...Self.secondsLimit)
        try wait.check("--wait", in: 0...Self.secondsLimit)
    }

    func run() async throws {
        try await host.reportingErrors {
            var setup = try host.setup(global)
            if ephemeral { setup.settings.append(ConfigurationEntry(enabling: "gossip.ephemeral")) }
            let (text, isToken) = try credential()
            guard isToken else {
                let invitation = try Invitation(text: text)
                guard address == nil, server.isEmpty, host.name.isEmpty else {
                    throw Failure("--address, --server and --name need a join token: an invitation already contains them", code: 2)
                }
                return host.print(try setup.join(by: invitation), setup)
            }
            var order = HostSetup.TokenJoin(try JoinToken(text: text))
            order.address = try address.map { try HostAndPort(argument: $0) }
            order.servers = try server.map { try HostAndPort(argument: $0) }
            (order.names, order.timeout) = (host.name, .seconds(timeout.seconds))
            let startsAgent = setup.hasUnit && geteuid() == 0 && !noStart
            let outcome: HostSetup.Outcome
            do { outcome = try await setup.join(order) } catch let failure as SetupError where failure.allowsStart && startsAgent {
                // Otherwise a cluster whose hosts all start their agents with this command could never restart.
                do {
                    _ = try await startAgent(setup, restarts: false)
                    Output.error("the agent is running with its existing credentials")
                } catch {
                    Output.error("\(error)")
                }
                throw failure
            }
            guard startsAgent, outcome.hasSchema else { return host.print(outcome, setup) }
            for note in outcome.notes { Output.error(note) }
            let agent = try await startAgent(setup, restarts: !outcome.wasMember)
            if wait.seconds > 0 { try await waitUntilReady(agent) }
            Output.error(wait.seconds > 0 ? "the agent is running and ready" : "the agent is running")
            host.printDocument(outcome, setup, isStarted: true)
        }
    }

    private func startAgent(_ setup: HostSetup, restarts: Bool) async throws -> AdminClient {
        let agent = AdminClient(path: try AgentConfiguration.adminSocket(file: setup.configurationFile))
        // The package's standalone agent still runs if an earlier command joined without restarting it.
        let hasNoCA = (try? await agent.send(.join(.ready)))?.first?["has_ca"] == .boolean(false)
        try setup.startService(restarts: restarts || hasNoCA, timeout: Self.startTimeout)
        return agent
    }

    /// The token, or the text from standard input, which may be an invitation.
    private func credential() throws -> (text: String, isToken: Bool) {
        let variable = Environment.variables[JoinToken.variable].flatMap { $0.isEmpty ? nil : $0 }
        // Programs that this command runs do not need it.
        unsetenv(JoinToken.variable)
        if let token, token != "-" { return (token, true) }
        if let tokenFile, tokenFile != "-" {
            let descriptor = open(tokenFile, O_RDONLY | O_CLOEXEC)
            guard descriptor >= 0 else { throw Failure("cannot read \(tokenFile): \(SystemError("open").reason)") }
            defer { close(descriptor) }
            return (try PastedText.read(descriptor, expecting: "a join token"), true)
        }
        let demandsToken = token != nil || tokenFile != nil
        if let variable, !demandsToken { return (variable, true) }
        if isatty(STDIN_FILENO) == 1 { Output.error("Paste a join token or an invitation, and press Enter.") }
        let text = try PastedText.read(STDIN_FILENO, expecting: demandsToken ? "a join token" : "an invitation or a join token")
        if text.allSatisfy(\.isWhitespace), !demandsToken {
            throw Failure(
                "there is no invitation or join token on standard input: pass the output of `patina join-token create` to --token")
        }
        return (text, demandsToken || PastedText.hasToken(text))
    }

    private func waitUntilReady(_ client: AdminClient) async throws {
        let deadline = Instant.now + .seconds(wait.seconds)
        while true {
            let state = (try? await client.send(.join(.ready)))?.first
            if state?["ready"] == .boolean(true) { return }
            guard state?["removed"] != .boolean(true) else {
                throw SetupError(
                    "the database or key of this host belongs to a host that was removed from the cluster. To join as a new host, stop "
                        + "the agent, move its database, configuration and keys away, and run this command again", code: .hostRemoved)
            }
            guard Instant.now < deadline else {
                throw Failure(
                    "this host has joined, but is not ready after \(wait.seconds) s: see `patina status` and `journalctl -u patina`")
            }
            try await Task.sleep(for: Self.readyInterval)
        }
    }
}
