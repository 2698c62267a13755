import PatinaAgent
import PatinaIO
import PatinaProtocol
import PatinaSim
import PatinaStore

/// Performs one live run: a scenario on real agent processes. It starts the agents behind a `Relay`, drives the workload and the faults,
/// and records what the checks need.
struct LiveRun: Sendable {
    /// The records of a run, from which its checks are evaluated.
    struct Evidence: Sendable {
        let plan: LivePlan
        let files: AgentFiles
        /// When the scenario began, by the clock of this machine.
        let zero: Instant
        let relay: RelayReport
        let processEvents: [AgentFleet.ProcessEvent]
        let incidents: [String]
        let workload: WorkloadDriver.Result
        let commands: LiveEvidence.Commands
        let trust: LiveEvidence.Trust
        let subscriptions: [LiveEvidence.Subscription]
        let rules: SQLCheckTracker
        /// Why the run has no verdict, apart from its timing.
        let doubts: [String]
        /// What the tables held at the end, by agent; nil for one that was not running.
        let tables: [TableDump?]
        /// What the verification of each database found after the agents had ended; nil where it was not made.
        let verification: [[String]?]
        let faults: FaultDriver.Result
        /// The utilisation of the run's CPUs by all processes, or nil if the system does not report it.
        let busyShare: Double?
    }

    let plan: LivePlan
    let executable: String
    /// Where the agents' files go; nil for a temporary folder.
    let directory: String?
    /// Keep the files that the agents wrote.
    let keepsFiles: Bool
    let progress: @Sendable (String) -> Void
    /// For tests: the relay sleeps this long in each iteration.
    var stall: Duration = .zero

    /// - Returns: the evidence, whose files the caller removes.
    /// - Throws: `LiveError`, or `CancellationError` when the task was cancelled. No process and no file is left then.
    func run() async throws -> Evidence {
        let files = try AgentFiles(nodes: plan.nodes, directory: directory, keeps: keepsFiles)
        do {
            let relay = try Relay(
                nodes: plan.nodes, network: plan.makeNetwork(), timeline: plan.network, random: Random(seed: plan.seed).fork("flips"),
                admitsGuests: plan.scenario.node.certificateSeconds != nil, stall: stall)
            let fleet = AgentFleet(
                executable: executable, files: files, addresses: relay.plan, builtInTables: plan.tablesCreatedByWrite
            ) { relay.setRunning($0, node: $1) }
            relay.start()
            do {
                return try await run(files, relay, fleet)
            } catch {
                await fleet.stop(gracefully: false)
                _ = relay.stop()
                throw error
            }
        } catch {
            files.remove(keeping: false)
            throw error
        }
    }

    private func run(_ files: AgentFiles, _ relay: Relay, _ fleet: AgentFleet) async throws -> Evidence {
        try files.write(plan, relay.plan)
        let clocks = AgentClocks(files, skews: plan.skews)
        progress("starting \(plan.nodes) agents in \(files.root)")
        try await fleet.startAll()
        if plan.sharesSchema || plan.scenario.node.machine.isAgent {
            try await fleet.waitUntilSynced(isSeeded: plan.sharesSchema && !plan.scenario.schema.flatMap(\.tableNames).isEmpty)
        }
        try await LiveSetup(plan: plan, addresses: relay.plan, progress: progress).run()
        for node in 0..<plan.nodes where plan.drifts[node] != 0 { clocks.drift(node, by: plan.drifts[node]) }
        for node in 0..<plan.nodes where plan.settings[node].machine.eventTime > .zero {
            await fleet.slowDown(node, by: plan.settings[node].machine.eventTime)
        }
        let zero = Monotonic.now + .milliseconds(100)
        relay.begin(at: zero)
        try await Monotonic.sleep(until: zero)
        let before = ProcessorTime.now
        progress("all agents are ready; running the scenario for \(plan.scenario.duration.components.seconds) s")
        let end = zero + plan.scenario.duration
        let services = (0..<plan.nodes).map { node in
            LiveServiceHost(node: node, addresses: relay.plan) { await fleet.responsive.contains(node) }
        }
        // The instances must stay healthy until the last rule has run and the tables have been read.
        let applications = plan.scenario.runsServices ? services.map { host in Task { try await host.run() } } : []
        defer { for application in applications { application.cancel() } }
        let subscribers = plan.subscribers.map { LiveSubscriber($0, addresses: relay.plan) }
        let readers = subscribers.map { client in Task { try await client.run(zero: zero, end: end) } }
        defer { for reader in readers { reader.cancel() } }
        let trust = TrustOperator(plan: plan, executable: executable, fleet: fleet, files: files, relay: relay)
        let commands = CommandDriver(
            plan: plan, fleet: fleet, files: files, addresses: relay.plan, services: services, subscribers: subscribers, trust: trust)
        let clients = (0..<plan.nodes).map { SQLClient(node: $0, addresses: relay.plan, dialect: plan.scenario.dialect) }
        let workload = WorkloadDriver(scenario: plan.scenario, clients: clients, services: services, clocks: clocks)
        let rules = SQLCheckDriver(plan: plan, fleet: fleet, clients: clients)
        let driver = FaultDriver(plan: plan, fleet: fleet, files: files, addresses: relay.plan, clocks: clocks)
        let faults = try await withThrowingTaskGroup(of: FaultDriver.Result?.self) { group in
            group.addTask { try await driver.run(zero: zero) }
            group.addTask {
                await workload.run(plan.workload, zero: zero)
                return nil
            }
            group.addTask {
                await commands.run(zero: zero, warn: progress)
                return nil
            }
            group.addTask {
                try await rules.run(zero: zero)
                return nil
            }
            group.addTask {
                try await clocks.run()
                return nil
            }
            group.addTask {
                try await report(until: end, zero: zero, fleet, workload)
                return nil
            }
            var faults = FaultDriver.Result()
            try await Monotonic.sleep(until: end)
            group.cancelAll()
            while let result = await group.nextResult() {
                switch result {
                case .success(let injected): faults = injected ?? faults
                case .failure(let error) where error is CancellationError: break
                case .failure(let error): throw error
                }
            }
            try Task.checkCancellation()
            return faults
        }
        let busy = before.flatMap { start in ProcessorTime.now.flatMap { $0.busyShare(since: start) } }
        let relayed = relay.snapshot()
        await commands.noteUnusedBackends()
        progress("reading the tables")
        await rules.finish()
        let tables = await TableDump.all(plan, files, relay.plan, running: await fleet.members)
        for reader in readers { try await reader.value }
        let subscriptions = try await finish(subscribers, running: await fleet.members)
        let broken = await fleet.broken
        await fleet.stop(gracefully: true)
        _ = relay.stop()
        return Evidence(
            plan: plan, files: files, zero: zero, relay: relayed, processEvents: await fleet.processEvents,
            incidents: await fleet.incidents, workload: workload.results, commands: commands.results, trust: await trust.results,
            subscriptions: subscriptions, rules: rules.board, doubts: await trust.doubts, tables: tables,
            verification: verified(files, except: broken), faults: faults, busyShare: busy)
    }

    private func finish(_ subscribers: [LiveSubscriber], running: [Int]) async throws -> [LiveEvidence.Subscription] {
        try await withThrowingTaskGroup(of: LiveEvidence.Subscription.self) { group in
            for client in subscribers { group.addTask { try await client.finish(compares: running.contains(client.subscriber.node)) } }
            return try await group.reduce(into: []) { $0.append($1) }
        }
    }

    /// Verifies each database as `patina db verify` would.
    ///
    /// - Parameter broken: agents that exited because a fault corrupted their files.
    private func verified(_ files: AgentFiles, except broken: Set<Int>) -> [[String]?] {
        (0..<plan.nodes).map { node in
            guard !broken.contains(node), Files.exists(files.database(node)) else { return nil }
            do throws(StoreError) {
                var options = StoreOptions()
                options.sharedSchema.isEnabled = plan.sharesSchema
                let store = try Store(.file(files.database(node)), options: options)
                defer { store.close() }
                return try store.verify().map { "\($0)" }
            } catch {
                return ["cannot verify the database: \(error)"]
            }
        }
    }

    private func report(until end: Instant, zero: Instant, _ fleet: AgentFleet, _ workload: WorkloadDriver) async throws {
        let interval: Duration = .seconds(10)
        var next = zero + interval
        while next < end {
            try await Monotonic.sleep(until: next)
            let up = await fleet.responsive.count
            progress(
                "\((next - zero).components.seconds) s: \(up) agents running, \(workload.results.entries.count) transactions completed")
            next = next + interval
        }
    }
}
