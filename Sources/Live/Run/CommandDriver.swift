import PatinaAgent
import PatinaClient
import PatinaHost
import PatinaJSON
import PatinaProtocol
import PatinaSim
import PatinaStore
import Synchronization

/// Sends the requests of a live run's clients and operators to the agents' front ends: migrations, keys, services, pauses and removals.
final class CommandDriver: Sendable {
    private enum Bounds {
        /// Longer than an agent retries a migration.
        static let answer = Duration.seconds(40)
        static let retryPause = Duration.milliseconds(200)
    }

    private let plan: LivePlan
    private let fleet: AgentFleet
    private let files: AgentFiles
    private let addresses: LoopbackPlan
    private let services: [LiveServiceHost]
    private let subscribers: [LiveSubscriber]
    private let trust: TrustOperator
    private let record = Mutex(LiveEvidence.Commands())
    /// The number of active faults that keep each table paused.
    private let pauses = Mutex<[String: Int]>([:])

    init(
        plan: LivePlan, fleet: AgentFleet, files: AgentFiles, addresses: LoopbackPlan, services: [LiveServiceHost],
        subscribers: [LiveSubscriber], trust: TrustOperator
    ) {
        (self.subscribers, self.trust) = (subscribers, trust)
        (self.plan, self.fleet, self.files, self.addresses, self.services) = (plan, fleet, files, addresses, services)
    }

    var results: LiveEvidence.Commands { record.withLock { $0 } }

    /// Runs until the last request is answered, or until the task is cancelled.
    ///
    /// - Parameter warn: receives each sender's first error of each fault.
    func run(zero: Instant, warn: @escaping @Sendable (String) -> Void) async {
        record.withLock {
            for step in plan.commands { $0.failures[step.firing] = "the run ended before the agent responded" }
        }
        await withDiscardingTaskGroup { group in
            for steps in Dictionary(grouping: plan.commands, by: \.sender).values {
                group.addTask {
                    var reported: Set<String> = []
                    for step in steps {
                        do { try await Monotonic.sleep(until: zero + (step.at - .zero)) } catch { return }
                        guard let error = await self.attempt(step, zero: zero, warn: warn) else { continue }
                        let id = self.plan.scenario.faults[self.plan.faults.occurrences[step.firing].fault].id
                        if reported.insert(id).inserted { warn("a request of fault \"\(id)\" failed: \(error)") }
                    }
                }
            }
        }
    }

    /// Making a backend fail always succeeds, but it has no effect unless a running agent has a check for it meanwhile.
    /// A failure can outlast the last request, so call this when the scenario has ended.
    func noteUnusedBackends() async {
        var effective: Set<Int> = []
        for host in services { effective.formUnion(await host.effectiveFailures) }
        for step in plan.commands where !effective.contains(step.firing) {
            guard case .service(let action, _) = step.kind, case .fail = action.change else { continue }
            record.withLock { $0.failures[step.firing] = "no instance of its services had a health check on a running node" }
        }
    }

    private func attempt(_ step: CommandStep, zero: Instant, warn: @Sendable (String) -> Void) async -> (any Error)? {
        let sent = Monotonic.now
        var error: (any Error)?
        do { try await perform(step, zero: zero, warn: warn) } catch let thrown { error = thrown }
        if error is CancellationError { return error }
        let failure = error.map { ($0 as? RequestError)?.failure ?? SQLFailure(.temporary, "\($0)") }
        record.withLock {
            // A firing has had an effect once any of its requests has succeeded.
            if $0.failures[step.firing] != nil, failure != nil || !step.isEnd { $0.failures[step.firing] = failure?.message }
            guard case .migrate(let action, let node) = step.kind, case .statements = action.source else { return }
            let named = error is RequestError ? failure.map { SQLFailure($0.kind, "node:\(node) refused it: \($0.message)") } : failure
            $0.migrations.append((step.firing, LiveEvidence.Request(node: node, time: sent...Monotonic.now), named))
        }
        return error
    }

    private func perform(_ step: CommandStep, zero: Instant, warn: @Sendable (String) -> Void) async throws {
        let isEnd = step.isEnd
        switch step.kind {
        case .migrate(let action, let node):
            try await write(at: node) { try await migrate(action, at: node, mark: step.firing * plan.nodes + node) }
        case .command(let action, let node):
            try await write(at: node) { try await send(action, to: node, mark: step.firing * plan.nodes + node) }
        case .service(let action, let node):
            // A backend fails whether or not its agent is running.
            if case .fail = action.change { return try await services[node].perform(action, firing: step.firing, isEnd: isEnd) }
            try await write(at: node) { try await services[node].perform(action, firing: step.firing, isEnd: isEnd) }
        case .remove(let action, let node): try await remove(node, action)
        case .pause(let action) where !isEnd: try await pause(action)
        case .pause(let action): for table in action.tables { try await resume(table, preferring: action.resumers) }
        case .trust(let command, let authors): try await trust.perform(command, at: try await firstMember(of: authors))
        case .join(_, let node) where isEnd: try await trust.endJoin(node, firing: step.firing)
        case .join(let action, let node):
            let end = plan.faults.occurrences[step.firing].end ?? .zero + plan.scenario.duration
            try await trust.join(node, reusesName: action.reusesName, firing: step.firing, until: zero + (end - .zero), warn: warn)
        case .subscribers(let nodes, let disconnects):
            let clients = subscribers.filter { nodes.contains($0.subscriber.node) }
            guard !clients.isEmpty else { throw LiveError("no client subscribes at its nodes") }
            for client in clients { await client.setFault(disconnects: disconnects, isEnd: isEnd) }
        }
    }

    /// As in a simulation, a request to an agent that is down or paused is lost.
    private func write(at node: Int, _ request: () async throws -> Void) async throws {
        guard await fleet.responsive.contains(node) else { throw LiveError("node:\(node) was not running") }
        let sent = Monotonic.now
        try await request()
        record.withLock { $0.writes.append(LiveEvidence.Request(node: node, time: sent...Monotonic.now)) }
    }

    private func admin(_ node: Int) -> AdminClient { AdminClient(path: files.adminSocket(node)) }

    private func transact(_ statements: [String], at node: Int) async throws {
        try await SQLClient(node: node, addresses: addresses, dialect: .sqlite).migrate(statements, timeout: Bounds.answer)
    }

    /// Retries after a conflict, as a migration tool must on the PostgreSQL port. Over HTTP, the agent does that itself.
    private func transact(postgres statements: [String], at node: Int) async throws {
        let (client, deadline) = (SQLClient(node: node, addresses: addresses, dialect: .postgres), Monotonic.now + Bounds.answer)
        while true {
            do {
                return try await client.migrate(statements, timeout: Bounds.answer)
            } catch {
                // 55000 is a refusal, such as that of `db.migrations`, which a simulated client does not retry either.
                guard case .rejected(let failure) = error, failure.kind == .temporary, failure.sqlState != "55000",
                    Monotonic.now < deadline,
                    (try? await Task.sleep(for: Bounds.retryPause)) != nil
                else { throw error }
            }
        }
    }

    // MARK: Clients

    /// - Parameter mark: a number that no other request has.
    private func migrate(_ action: MigrationAction, at node: Int, mark: Int) async throws {
        switch action.source {
        case .statements(let statements) where plan.scenario.dialect == .postgres: try await transact(postgres: statements, at: node)
        case .statements(let statements): try await transact(statements, at: node)
        case .random(let seed):
            let tables = try await admin(node).schema().tables.tables.filter { !MigrationRecipe.owns($0) }
            var migration = RandomMigration(
                schema: DeclaredSchema(tables: tables),
                protecting: plan.scenario.schema.flatMap(\.tableNames) + AgentTables.all.map(\.name),
                random: Random(seed: seed).fork("node", UInt64(node)))
            try await transact(migration.step(mark: mark).statements, at: node)
        case .recipe(let seed):
            var random = Random(seed: seed).fork("node", UInt64(node))
            let recipe = try MigrationRecipe(in: try await admin(node).schema().tables, wall: 0, random: &random) { [] }
            try await transact(recipe.statements(mark: mark), at: node)
        case .grammar: preconditionFailure("only the simulator accepts random-history")
        }
    }

    private func send(_ action: CommandAction, to node: Int, mark: Int) async throws {
        var random = Random(seed: action.seed).fork("node", UInt64(node))
        let consul = ConsulRequests(address: addresses.consul(node))
        switch action.command {
        case .keyPut(let key, let value): try await consul.write(Array(value.utf8), to: key)
        case .keyWrite:
            let key = "key-\(random.below(1 + random.below(CommandAction.keyCount)))"
            try await consul.write(random.below(2) == 0 ? Array("value-\(mark)".utf8) : nil, to: key)
        case .serialInsert(let width):
            let table = AgentTables.serial(width).name
            let columns = "id serial\(width.rawValue / 8) PRIMARY KEY, writer text"
            try await transact(postgres: ["CREATE TABLE IF NOT EXISTS \(table) (\(columns))"], at: node)
            try await transact(postgres: ["INSERT INTO \(table) (writer) VALUES ('\(mark)')"], at: node)
        case .tokenChange:
            let name = "token-\(random.below(CommandAction.tokenCount))"
            var request = ClusterTokenRequest(random.below(3) == 0 ? .revoke(name) : .rotate(name))
            request.wait = 0
            guard (try? await request.send(to: admin(node))) == nil else { return }
            request.action = .create(TokenGrant(name, read: ["*"], write: [], follow: [], administers: false))
            _ = try await request.send(to: admin(node))
        case .tableDrop:
            let tables = try await admin(node).schema().tables.tables.filter { $0.name.hasPrefix("dropped_") }
            try await transact(RandomMigration.Step(creatingOrDropping: tables, mark: mark, random: &random).statements, at: node)
        }
    }

    // MARK: Operators

    private func firstMember(of nodes: [Int]) async throws -> Int {
        let members = await fleet.members
        guard let node = nodes.first(where: members.contains) else { throw LiveError("none of the operator's nodes was running") }
        return node
    }

    private func remove(_ node: Int, _ action: RemovalAction) async throws {
        // A host removes itself only if the scenario leaves no other choice.
        let author = try await firstMember(of: action.authors.filter { action.authors == action.nodes || !action.nodes.contains($0) })
        let (name, sent) = (files.hostName(node), Monotonic.now)
        switch action.manner {
        case .forget: _ = try await admin(author).send(.host(.forget(name: name, prunes: false)))
        case .remove:
            _ = try await admin(author).send(.host(.remove(HostRemovalRequest(name: name, isForced: true, wait: 0))))
            await fleet.noteRemoval(node)
            record.withLock { $0.removals.append(LiveEvidence.Request(node: node, time: sent...Monotonic.now)) }
        }
    }

    private func pause(_ action: TablePauseAction) async throws {
        let node = try await firstMember(of: action.pausers)
        for table in action.tables {
            _ = try await admin(node).send(.table(.pause(table, wait: 0)))
            pauses.withLock { $0[table, default: 0] += 1 }
        }
    }

    /// A node can end only the pauses that it has received, so this retries until some node has ended one.
    private func resume(_ table: String, preferring nodes: [Int]) async throws {
        guard let active = pauses.withLock({ $0[table] }) else { throw LiveError("the table \(table) could not be paused") }
        pauses.withLock { $0[table] = active > 1 ? active - 1 : nil }
        var isResumed = active > 1
        while !isResumed {
            let members = await fleet.members
            for node in nodes.filter(members.contains) + members.filter({ !nodes.contains($0) }) {
                let documents = try? await admin(node).send(.table(.resume(table, wait: 0)))
                if documents?.first?["version"]?.integer != nil { isResumed = true }
            }
            if !isResumed { try await Task.sleep(for: Bounds.retryPause) }
        }
    }
}
