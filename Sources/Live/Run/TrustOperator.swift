import PatinaAgent
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaSim

/// Runs an operator's commands about the cluster's CA and its join tokens, and replaces machines with ones that join by token.
actor TrustOperator {
    private static let tokenSeconds = 86_400
    /// As in a simulation, a new machine starts to join after this time.
    private static let bootTime = Duration.seconds(1)
    private static let poll = Duration.milliseconds(20)

    private let plan: LivePlan
    private let executable: String
    private let fleet: AgentFleet
    private let files: AgentFiles
    private let relay: Relay
    /// The newest join token.
    private var token: (text: String, id: String)?
    /// An agent returns a token only after its peers have confirmed it, which takes seconds if one is unreachable.
    private var isCreatingToken = false
    /// Machines run `patina init join` one at a time, because the relay cannot tell their requests apart.
    private var isEnrolling = false
    /// By node, the firing of the `join` fault that keeps it down.
    private var joining: [Int: Int] = [:]
    private var commandCount = 0
    private(set) var results = LiveEvidence.Trust()
    /// The joins that may have failed only because they waited for another. They leave the run without a verdict.
    private(set) var doubts: [String] = []

    init(plan: LivePlan, executable: String, fleet: AgentFleet, files: AgentFiles, relay: Relay) {
        (self.plan, self.executable, self.fleet, self.files, self.relay) = (plan, executable, fleet, files, relay)
    }

    func perform(_ command: TrustAction.Command, at author: Int) async throws {
        let admin = AdminClient(path: files.adminSocket(author))
        let host = ["--config", files.configuration(author), "--admin-path", files.adminSocket(author)]
        switch command {
        case .addSigners(let nodes): for node in nodes { try await run(["ca", "add-signer", "\(relay.plan.advertised(node))"] + host) }
        case .removeSigners(let nodes): for node in nodes { try await run(["ca", "remove-signer", files.hostName(node)] + host) }
        case .rotate(let timeout):
            try await run(["ca", "rotate", "--timeout", "\(max(1, timeout.components.seconds))s"] + host)
            results.rotations += 1
        case .createToken(let isSingleUse):
            isCreatingToken = true
            defer { isCreatingToken = false }
            let order = AdminJoinCommand.createToken(seconds: Self.tokenSeconds, isSingleUse: isSingleUse, isEphemeral: false, servers: [])
            let answer = try await admin.send(.join(order)).first
            guard let text = answer?["token"]?.string, let id = answer?["id"]?.string else { throw LiveError("the agent sent no token") }
            token = (text, id)
        case .revokeToken: _ = try await admin.send(.join(.revokeToken(id: try newestToken().id)))
        }
    }

    private func newestToken() throws(LiveError) -> (text: String, id: String) {
        guard let token else { throw LiveError("no join token had been created") }
        return token
    }

    /// Stops a machine, and replaces it if `patina init join` succeeds before the deadline. A refusal is a valid outcome of the fault.
    func join(_ node: Int, reusesName: Bool, firing: Int, until deadline: Instant, warn: @Sendable (String) -> Void) async throws {
        let known = isCreatingToken ? nil : try newestToken()
        guard joining[node] == nil else { throw LiveError("node:\(node) was already being replaced") }
        guard Monotonic.now < deadline else { throw LiveError("it had ended before node:\(node) could be stopped") }
        joining[node] = firing
        await fleet.kill(node)
        do {
            try await Monotonic.sleep(until: min(deadline, Monotonic.now + Self.bootTime))
            while known == nil, isCreatingToken, Monotonic.now < deadline { try await Task.sleep(for: Self.poll) }
            let token = try known ?? newestToken()
            let doubt = "node:\(node) ran out of time to join after it had waited for another machine; schedule the joins one after another"
            let waits = isEnrolling && Monotonic.now < deadline
            if waits { doubts.append(doubt) }
            while isEnrolling, Monotonic.now < deadline { try await Task.sleep(for: Self.poll) }
            guard Monotonic.now < deadline else { return warn("node:\(node) was not replaced: the fault ended before it could join") }
            let isReplaced = try await enroll(node, token: token.text, reusesName: reusesName, until: deadline, warn: warn)
            guard isReplaced || Monotonic.now < deadline else { return }
            results.finishedJoins.append((firing, node, Monotonic.now))
            if waits, let index = doubts.firstIndex(of: doubt) { doubts.remove(at: index) }
            if isReplaced { try await endJoin(node, firing: firing) }
        } catch is CancellationError {
            // The run has ended before the join, which is no error of the request.
        }
    }

    /// Returns whether the new machine has joined, and its files have replaced the old ones.
    private func enroll(_ node: Int, token: String, reusesName: Bool, until deadline: Instant, warn: @Sendable (String) -> Void)
        async throws -> Bool
    {
        let folder = files.root + "/joining"
        isEnrolling = true
        relay.attributeGuests(to: node)
        defer {
            isEnrolling = false
            relay.attributeGuests(to: nil)
            AgentFiles.remove(folder)
        }
        let (configuration, sent) = (AgentCertificates.setupFile(in: folder), Monotonic.now)
        let arguments = [
            "init", "join", "--no-start", "--address", "\(relay.plan.advertised(node))", "--listen", relay.plan.bound(node).host,
            "--timeout", "\(LivePlan.Bounds.duration.components.seconds)s", "--config", configuration,
            "--db-path", "\(folder)/\(AgentFiles.databaseName)", "--admin-path", files.adminSocket(node),
        ]
        do {
            try await run(arguments, environment: ["PATINA_JOIN_TOKEN": token], within: deadline - sent)
        } catch let error as LiveError {
            if Monotonic.now < deadline { results.refusedJoins += 1 }
            warn("node:\(node) was not replaced: \(error)")
            return false
        }
        let bootstrap = try AgentConfiguration.load(file: configuration, environment: [:]).gossip.bootstrap
        try files.disk.replace(node, by: folder)
        try files.writeConfiguration(of: node, plan, relay.plan) {
            $0.bootstrap = bootstrap
            if !reusesName { $0.renames += 1 }
        }
        results.joins.append(LiveEvidence.Request(node: node, time: sent...Monotonic.now))
        await fleet.noteReplacement(node)
        return true
    }

    /// Starts whichever machine has the address now.
    func endJoin(_ node: Int, firing: Int) async throws {
        guard joining[node] == firing else { return }
        joining[node] = nil
        try await fleet.revive(node)
    }

    /// Runs `patina`, and throws a `LiveError` with its last line unless it succeeds in time.
    private func run(_ arguments: [String], environment: [String: String] = [:], within limit: Duration = LivePlan.Bounds.duration)
        async throws
    {
        commandCount += 1
        let (log, ending) = ("\(files.root)/command-\(commandCount).log", OneShot<ChildProcess.Ending>())
        let child = try LiveChild.command.spawn(executable, arguments, environment: environment, output: log) { ending.complete($0) }
        let hasEnded = await ending.wait(atMost: limit) != nil
        child.kill()
        let (outcome, name) = (await child.waitUntilEnded(), "`patina \(arguments.prefix(2).joined(separator: " "))`")
        guard outcome != .exited(0) else { return }
        // A refusal can be a valid outcome of a fault, but a crash cannot.
        if hasEnded, case .killed = outcome { await fleet.note("\(name) \(outcome)") }
        try Task.checkCancellation()
        let reason = hasEnded ? "failed: \((try? Files.text(log))?.split(separator: "\n").last ?? "")" : "did not finish in time"
        throw LiveError("\(name) \(reason)")
    }
}
