import PatinaProtocol
import PatinaSimDisk
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// Evaluates a live run from the agents' event logs. It replays all logs in time order through `Node`, and feeds the nodes' notifications
/// and measurements to the same metrics and checks that a simulated run uses.
///
/// Times are relative to the start of the scenario.
package final class LiveEvaluator: ClusterView {
    enum Item {
        case step(process: Int)
        case processEnds(process: Int)
        case pauseBegins(node: Int)
        case pauseEnds(node: Int)
        case removed(node: Int)
        case replaced(node: Int)
        case migrationEnds(Int)
        case faultStarts(Int)
        case faultEnds(Int)
        case network(change: Int)
        case checkBegins(Int)
        case poll
        case invariantCheck
        case sample
    }

    let evidence: LiveEvidence
    var scenario: Scenario { evidence.scenario }
    package var now = Instant.zero
    var heap = EventHeap<Item>()
    var processes: [RecordedProcess] = []
    var agents: [RecordedAgent]
    var agentOf: [ActorID: Int] = [:]
    /// The actors that both an agent and its clone have used.
    private var sharedActors: Set<ActorID> = []
    /// The first member that each actor met.
    private var firstPeers: [ActorID: ActorID] = [:]
    /// A result for each firing of `reused-address` that has ended.
    private(set) var separations: [SimulationReport.CheckResult] = []
    private(set) var nodeOf: [Address: Int] = [:]
    let referee: Referee
    let timeline: NetworkTimeline
    var network: Network
    let recorder: RunRecorder
    /// Logs that could not be opened.
    var unreadable: [String] = []
    /// A digest of each agent's final rows, or nil if they are unavailable.
    let contentDigests: [Fingerprint?]
    var timings: LiveTimings
    let errorAnalysis: RelayErrorAnalysis
    /// The recorder's latencies without the relay's error.
    var correctedByInterval: [Histogram]
    /// An agent may answer a client this long before its node records the commit.
    private static let recordingDelay = Duration.milliseconds(500)
    /// The version of each request in `evidence.commands.migrations`, by its index. Never iterated.
    private var migrationVersions: [Int: (name: ActorVersion, changesSchema: Bool)] = [:]
    private var activeFaults = 0
    private var lastFaultEnd = Instant.zero

    package init(_ evidence: LiveEvidence) {
        self.evidence = evidence
        let scenario = evidence.scenario
        let end = Instant.zero + scenario.duration
        agents = (0..<scenario.topology.nodes).map(RecordedAgent.init)
        timings = LiveTimings(passes: evidence.passes)
        errorAnalysis = RelayErrorAnalysis(scenario: scenario, faults: evidence.faults, error: evidence.delayError)
        var extended = scenario
        extended.checks += errorAnalysis.relaxedChecks.map(\.check)
        referee = Referee(scenario: extended, faults: evidence.faults)
        timeline = NetworkTimeline(evidence.faults)
        network = Network(scenario: scenario, random: Random(seed: evidence.seed).fork("link"))
        recorder = RunRecorder(nodes: scenario.topology.nodes, duration: scenario.duration)
        correctedByInterval = recorder.latency
        contentDigests = evidence.tables.map { $0?.digest }
        referee.recorder = recorder
        if let tally = evidence.tally { referee.workloads = tally }
        openLogs()
        schedule(end)
    }

    /// Converts an instant to the time since the start of the run.
    func time(_ instant: Instant) -> Instant { .zero + (instant - evidence.zero) }

    private func openLogs() {
        for process in evidence.processes.sorted(by: { ($0.node, $0.number) < ($1.node, $1.number) }) {
            do throws(NodeReplayError) {
                processes.append(try RecordedProcess(process))
            } catch {
                // A process that was killed while it started may have written nothing.
                if case .noHeader = error, process.ended != nil { continue }
                unreadable.append("node:\(process.node), process \(process.number): \(error)")
                continue
            }
            let opened = processes[processes.count - 1]
            nodeOf[opened.address] = opened.node
            if agents[opened.node].actors.last != opened.actor { agents[opened.node].actors.append(opened.actor) }
        }
        // An actor belongs to the agent that used it first.
        for process in processes.sorted(by: { ($0.start, $0.node) < ($1.start, $1.node) }) {
            let owner = agentOf[process.actor] ?? process.node
            if owner == process.node { agentOf[process.actor] = owner } else { sharedActors.insert(process.actor) }
        }
    }

    private func schedule(_ end: Instant) {
        for (index, process) in processes.enumerated() {
            if let step = process.next { heap.push(.step(process: index), at: time(step.now).nanoseconds) }
            if let ended = process.ended { heap.push(.processEnds(process: index), at: time(ended).nanoseconds) }
        }
        for pause in evidence.pauses {
            heap.push(.pauseBegins(node: pause.node), at: time(pause.from).nanoseconds)
            if let to = pause.to { heap.push(.pauseEnds(node: pause.node), at: time(to).nanoseconds) }
        }
        for removal in evidence.commands.removals { heap.push(.removed(node: removal.node), at: time(removal.time.lowerBound).nanoseconds) }
        for join in evidence.trust.joins { heap.push(.replaced(node: join.node), at: time(join.time.upperBound).nanoseconds) }
        for write in evidence.commands.writes {
            let (sent, answered) = (time(write.time.lowerBound).nanoseconds, time(write.time.upperBound).nanoseconds)
            agents[write.node].writing.insert(UInt64(clamping: sent)...UInt64(clamping: answered))
        }
        for (index, (_, request, failure)) in evidence.commands.migrations.enumerated() {
            let recorded = request.time.upperBound + (failure == nil ? Self.recordingDelay : .zero)
            heap.push(.migrationEnds(index), at: min(end, time(recorded)).nanoseconds)
        }
        for (index, occurrence) in evidence.faults.occurrences.enumerated() {
            heap.push(.faultStarts(index), at: occurrence.start.nanoseconds)
            if let end = occurrence.end { heap.push(.faultEnds(index), at: end.nanoseconds) }
        }
        for change in 0..<timeline.count { heap.push(.network(change: change), at: timeline.time(of: change).nanoseconds) }
        for (index, time) in referee.checks.beginnings { heap.push(.checkBegins(index), at: time.nanoseconds) }
        heap.push(.invariantCheck, at: (Instant.zero + scenario.warmup).nanoseconds)
        heap.push(.sample, at: recorder.interval)
        for entry in evidence.acknowledged.sorted(by: { ($0.node, $0.actor, $0.version) < ($1.node, $1.actor, $1.version) }) {
            referee.acknowledged.record(
                host: writer(entry.actor, at: entry.node), actor: entry.actor, version: entry.version, rows: entry.rows)
        }
        referee.acknowledged.exempt(evidence.uncertain)
    }

    /// The writer index of a transaction. An agent counts as a new writer after its disk was wiped, because it no longer knows its earlier
    /// writes. The agent's index is this value modulo the number of agents.
    func writer(_ actor: ActorID, at node: Int) -> Int {
        node + agents.count * (agents[node].actors.firstIndex(of: actor) ?? 0)
    }

    /// Processes all recorded events and evaluates every check.
    package func evaluate() -> LiveVerdict {
        let end = Instant.zero + scenario.duration
        while let time = heap.firstTime, time <= end.nanoseconds, let (_, item) = heap.pop() {
            now = Instant(nanoseconds: time)
            handle(item)
        }
        now = end
        return finish()
    }

    private func handle(_ item: Item) {
        switch item {
        case .step(let index): step(processes[index], index)
        case .processEnds(let index): processEnds(processes[index])
        case .pauseBegins(let node):
            agents[node].pausedBy += 1
            recorder.changed(node, to: .paused, at: now)
        case .pauseEnds(let node):
            agents[node].pausedBy -= 1
            agents[node].lastStalled = now
            recorder.changed(node, to: .up, at: now)
            referee.catchUpBegins(in: self)
        case .removed(let node):
            agents[node].isRemoved = true
            referee.renumbered(agents[node].identity, above: 0, in: self)
        case .replaced(let node):
            let agent = agents[node]
            if agent.isRemoved, let last = agent.actors.lastIndex(of: agent.identity) {
                agent.replacedActors = Array(agent.actors[...last])
            }
            agent.isRemoved = false
        case .migrationEnds(let index):
            let (firing, request, failure) = evidence.commands.migrations[index]
            let outcome: MigrationLog.Outcome =
                failure.map { .refused($0, agents[request.node].ledger) } ?? .committed(migrationVersions[index]?.name)
            referee.migrations.record(outcome, of: firing, at: request.node, now: now)
        case .faultStarts(let index):
            activeFaults += 1
            referee.faultStarted(index, in: self)
        case .faultEnds(let index):
            (activeFaults, lastFaultEnd) = (activeFaults - 1, now)
            referee.faultEnded(index, at: now)
            if let action = evidence.faults.occurrences[index].action as? SecondClusterAction { checkSeparation(action) }
            startsAgain(after: evidence.faults.occurrences[index])
        case .network(let change):
            network.apply(change, of: timeline)
            if timeline.ends(change) { referee.catchUpBegins(in: self) }
        case .checkBegins(let check): referee.checkBegins(check, in: self)
        case .poll: referee.pollIsDue(in: self)
        case .invariantCheck:
            _ = referee.checkNextNode(at: self)
            heap.push(.invariantCheck, at: (now + Referee.checkInterval).nanoseconds)
        case .sample: if let next = referee.sample(self) { heap.push(.sample, at: next.nanoseconds) }
        }
    }

    /// Processes one recorded event.
    private func step(_ process: RecordedProcess, _ index: Int) {
        guard let step = process.next else { return }
        let agent = agents[process.node]
        if agent.process !== process { processStarts(process, agent) }
        if case .transactionCommitted(let chunks) = step.event, let version = chunks.first?.id.version, now >= .zero {
            referee.committed(ActorVersion(chunks[0].id.actor, version), by: process.node, at: now)
            noteMigration(chunks[0], at: process.node, step.now)
            if agent.writing.contains(UInt64(now.nanoseconds)) {
                referee.acknowledged.record(host: writer(process.actor, at: agent.index), actor: process.actor, version: version, rows: [])
            }
        }
        if case .commanded(.confirm(let request)) = step.event, case .atLeast(let count) = request.wanted {
            referee.metrics.wants(count, of: ActorVersion(process.actor, request.version), by: process.node)
        }
        var delay = Duration.zero
        if now >= .zero {
            let quietSince = activeFaults == 0 ? lastFaultEnd : nil
            delay = timings.note(step, at: process.node, process: index, quietSince: quietSince, time: time) { self.nodeOf[$0] }
        }
        // Advance first, so that the effects are checked against the ledger after this event.
        process.advance()
        for effect in step.replayed {
            switch effect {
            case .notify(let notice): noticed(notice, at: agent, delayedBy: delay)
            case .measure(let measurement) where now >= .zero: referee.measured(measurement, at: agent, in: self)
            case .store(let operation, _): referee.progress?.submitted(StoreTask(operation), at: agent.index, now: now)
            default: break
            }
        }
        if let next = process.next { heap.push(.step(process: index), at: max(now, time(next.now)).nanoseconds) }
    }

    /// The PostgreSQL port names no version. That of a migration is the one that changed the schema during its request, or else the last.
    private func noteMigration(_ chunk: Chunk, at node: Int, _ instant: Instant) {
        for (index, migration) in evidence.commands.migrations.enumerated() where migrationVersions[index]?.changesSchema != true {
            let (sent, answered) = (migration.request.time.lowerBound, migration.request.time.upperBound)
            let latest = answered + (chunk.changesSchema || migrationVersions[index] == nil ? Self.recordingDelay : .zero)
            guard migration.request.node == node, (sent...latest).contains(instant) else { continue }
            migrationVersions[index] = (ActorVersion(chunk.id.actor, chunk.id.version), chunk.changesSchema)
        }
    }

    /// Passes a notice to the referee. If the referee records a latency, it is also recorded here without the relay's delay error.
    private func noticed(_ notice: Notice, at agent: RecordedAgent, delayedBy delay: Duration) {
        let (all, undisturbed) = (referee.metrics.propagation.count, referee.metrics.undisturbed.count)
        referee.noticed(notice, at: agent, in: self)
        if case .memberUp(let peer) = notice, firstPeers[agent.identity] == nil { firstPeers[agent.identity] = peer.actor }
        guard referee.metrics.propagation.count > all, case .versionApplied(let actor, let version) = notice, let origin = agentOf[actor],
            let start = referee.metrics.acknowledgement(of: ActorVersion(actor, version), by: origin)
        else { return }
        let latency = max(.zero, now - start - delay)
        correctedByInterval[min(correctedByInterval.count - 1, Int(start.nanoseconds / recorder.interval))].record(latency)
        if referee.metrics.undisturbed.count > undisturbed { timings.corrected.record(latency) }
    }

    private func processStarts(_ process: RecordedProcess, _ agent: RecordedAgent) {
        if let former = agent.lastActor, former != process.actor, isShared(former), !isShared(process.actor) {
            // A clone has given up its actor ID. Its writes are still required, but under new version numbers.
            referee.acknowledged.renumbered(host: writer(former, at: agent.index), above: 0)
            referee.renumbered(former, above: 0, in: self)
        }
        agent.process = process
        agent.isStarting = false
        agent.upSince = now
        referee.started(agent, in: self)
    }

    private func processEnds(_ process: RecordedProcess) {
        let agent = agents[process.node]
        guard agent.process === process else { return }
        referee.ends(agent, isPaused: agent.pausedBy > 0, at: now)
        agent.process = nil
        agent.downSince = now
        agent.pausedBy = 0
    }

    /// Marks the agents that restart at the end of a fault as starting, because they need a moment before they record anything.
    private func startsAgain(after strike: FaultPlan.Occurrence) {
        for node in strike.whole.nodes ?? [] where !agents[node].isUp && agents[node].downSince >= strike.start {
            agents[node].isStarting = processes.contains { $0.node == node && $0.number > agents[node].lastProcess }
        }
    }

    /// Two clusters may join through a bootstrap list, or through a new node that the first calls before it has met a peer.
    private func checkSeparation(_ action: SecondClusterAction) {
        let actors = action.nodes.map { agents[$0].identity }
        let isListed = evidence.contacts.enumerated().contains { !action.nodes.contains($0) && $1.contains(where: action.nodes.contains) }
        var result = SimulationReport.CheckResult(
            name: SimulationReport.separationCheck, valid: true, detail: "nothing had crossed at \(now)")
        if isListed || !actors.allSatisfy({ firstPeers[$0].map(actors.contains) == true }) {
            let reason = isListed ? "a bootstrap list joins the clusters" : "the new nodes did not form a cluster before they were called"
            (result.isJudged, result.detail) = (false, "not evaluated: \(reason)")
        } else if let crossing = action.crossing(among: agents) {
            (result.valid, result.detail) = (false, crossing)
        }
        separations.append(result)
    }

    // MARK: What the referee sees

    package var observed: [RecordedAgent] { agents }
    package func node(of actor: ActorID) -> Int? { agentOf[actor] }
    package func isShared(_ actor: ActorID) -> Bool { sharedActors.contains(actor) }
    package func schedulePoll(at time: Instant) { heap.push(.poll, at: time.nanoseconds) }

    package func wasWhole(between left: Int, and right: Int, since start: Instant) -> Bool {
        network.wasWhole(between: left, and: right, since: start)
    }

    /// Always returns the digest of the final rows.
    package func contentDigest(at agent: RecordedAgent) throws(UnreadableContent) -> Fingerprint? {
        guard agent.index < contentDigests.count else { return nil }
        if case .unreadable(let reason)? = evidence.tables[agent.index] { throw UnreadableContent(reason) }
        return contentDigests[agent.index]
    }

    package func visitRows(ofTable table: Int, at agent: RecordedAgent, _ visit: ([Value]) -> Void) throws(UnreadableContent) -> Bool {
        guard case .rows(let tables)? = evidence.tables[agent.index] else { return false }
        for row in tables[table] { visit(row) }
        return true
    }
}

extension Chunk {
    fileprivate var changesSchema: Bool {
        guard let changeset = try? ChangesetCodec.decode(body), changeset.tables.first?.name == ClusterRecord.table else { return false }
        return changeset.rows.contains { $0.table == 0 && (try? PackedKey.decode($0.key))?.first == .text(ClusterRecord.Kind.schema.name) }
    }
}
