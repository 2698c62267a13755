import Glibc
import PatinaAgent
import PatinaClient
import PatinaIO
import PatinaProtocol

/// Starts, pauses, kills and stops the agent processes of a live run. Each agent watches its standard input, so that it exits even if this
/// process is killed.
actor AgentFleet {
    /// A change of a process's state, which its own event log cannot record.
    struct ProcessEvent: Sendable {
        enum Kind: Sendable { case started, ended, paused, resumed }

        let node: Int
        let at: Instant
        let kind: Kind
    }

    private enum Timeouts {
        /// How long an agent may take to respond over HTTP after its start.
        static let start: Duration = .seconds(60)
        /// For an agent to exit after SIGTERM. Agents promise five seconds.
        static let end: Duration = .seconds(8)
        static let poll: Duration = .milliseconds(20)
        /// How long a process may take to stop after SIGSTOP.
        static let stop: Duration = .seconds(2)
        /// How long a slowed process runs between two stops.
        static let slice: Duration = .milliseconds(1)
    }

    private let executable: String
    private let files: AgentFiles
    private let addresses: LoopbackPlan
    private let builtInTables: [String]
    /// The agents that have created them.
    private var provided: Set<Int> = []
    private var children: [Int: ChildProcess] = [:]
    /// The processes that were asked to exit.
    private var expected: Set<Int32> = []
    private var heldDownBy: [Int]
    private var pausedBy: [Int]
    /// As in a simulation, a paused machine starts its agent only when it resumes.
    private var startsOnResume: Set<Int> = []
    /// For each agent, the stop durations of its active slowdown faults, and the task that applies them.
    private var slowedBy: [[Duration]]
    private var slowing: [Int: Task<Void, any Error>] = [:]
    /// Agents whose files were corrupted, and which may therefore exit by themselves.
    private var damaged: Set<Int> = []
    private var removed: Set<Int> = []
    private(set) var processEvents: [ProcessEvent] = []
    /// Unexpected exits and other failures that no fault caused.
    private(set) var incidents: [String] = []
    private var isEnding = false
    private let runningChanged: @Sendable (Bool, Int) -> Void

    /// - Parameter runningChanged: receives whether a node has a process that can still run, whenever that changes.
    init(
        executable: String, files: AgentFiles, addresses: LoopbackPlan, builtInTables: [String],
        runningChanged: @escaping @Sendable (_ isRunning: Bool, _ node: Int) -> Void = { _, _ in }
    ) {
        self.runningChanged = runningChanged
        self.executable = executable
        self.files = files
        self.addresses = addresses
        self.builtInTables = builtInTables
        heldDownBy = Array(repeating: 0, count: files.nodes)
        pausedBy = Array(repeating: 0, count: files.nodes)
        slowedBy = Array(repeating: [], count: files.nodes)
    }

    /// The agents that are running and were not stopped.
    var responsive: [Int] {
        (0..<files.nodes).filter { children[$0]?.hasEnded == false && pausedBy[$0] == 0 && heldDownBy[$0] == 0 }
    }

    /// The responsive agents that no operator has removed from the cluster.
    var members: [Int] { responsive.filter { !removed.contains($0) } }

    func noteRemoval(_ node: Int) { removed.insert(node) }
    func noteReplacement(_ node: Int) { removed.remove(node) }

    /// Waits until all agents have synced, because they refuse DDL and key writes before that. The scenario's links may prevent it, so the
    /// run also begins after a timeout.
    ///
    /// - Parameter isSeeded: also waits until they have the shared schema.
    func waitUntilSynced(isSeeded: Bool) async throws {
        let deadline = Monotonic.now + Timeouts.start
        for node in 0..<files.nodes {
            let (client, admin) = (AgentClient(address: addresses.bound(node)), AdminClient(path: files.adminSocket(node)))
            while Monotonic.now < deadline {
                let hasSchema = isSeeded ? (try? await admin.schema().isShared) == true : true
                if hasSchema, provided.contains(node), (try? await client.ready()) == true { break }
                try await Task.sleep(for: Timeouts.poll * 5)
            }
        }
    }

    /// Starts all of them, two at a time, and waits until each answers.
    ///
    /// - Throws: `LiveError` when one does not, `CancellationError` when the task was cancelled.
    func startAll() async throws {
        var next = 0
        while next < files.nodes {
            let batch = next..<min(files.nodes, next + 2)
            for node in batch { try start(node) }
            for node in batch { try await waitUntilReady(node) }
            next = batch.upperBound
        }
    }

    /// Starts a process, unless one is running or a fault keeps the agent down.
    func start(_ node: Int) throws(LiveError) {
        guard !isEnding, heldDownBy[node] == 0, children[node]?.hasEnded ?? true else { return }
        guard pausedBy[node] == 0 else {
            startsOnResume.insert(node)
            return
        }
        let child: ChildProcess
        do {
            let arguments = arguments(node, process: processEvents.count { $0.node == node && $0.kind == .started } + 1)
            child = try LiveChild.agent.spawn(executable, arguments, output: files.log(node)) { [weak self] ending in
                let now = Monotonic.now
                Task { await self?.ended(node, "\(ending)", at: now) }
            }
        } catch {
            throw LiveError("cannot start agent \(node): \(error)")
        }
        children[node] = child
        processEvents.append(ProcessEvent(node: node, at: Monotonic.now, kind: .started))
        runningChanged(true, node)
        Task { try await provideTables(at: node, child) }
    }

    /// Creates the built-in tables with a write that changes nothing. Every process needs it, because its disk may be new.
    private func provideTables(at node: Int, _ child: ChildProcess) async throws {
        let client = SQLClient(node: node, addresses: addresses, dialect: .sqlite)
        let writes = builtInTables.map { Statement("DELETE FROM \($0) WHERE 0") }
        while !writes.isEmpty, !child.hasEnded, (try? await client.execute(writes, timeout: Timeouts.start)) == nil {
            try await Task.sleep(for: Timeouts.poll * 5)
        }
        provided.insert(node)
    }

    private func arguments(_ node: Int, process: Int) -> [String] {
        let settings = files.settings(node)
        return [
            "--config", files.configuration(node), "agent", "--until-input-ends", "--record", files.recording(node, process: process),
            "--record-digests", "--clock-offset-file", files.clock(node),
        ] + (Files.exists(settings) ? ["--protocol-settings-file", settings] : [])
    }

    private func waitUntilReady(_ node: Int) async throws {
        let client = AgentClient(address: addresses.bound(node))
        let deadline = Monotonic.now + Timeouts.start
        while (try? await client.health()) == nil {
            try Task.checkCancellation()
            if children[node]?.hasEnded ?? true { throw LiveError("agent \(node) exited during startup:\n\(files.endOfLog(node))") }
            guard Monotonic.now < deadline else {
                throw LiveError("agent \(node) did not respond within \(Timeouts.start.components.seconds) s:\n\(files.endOfLog(node))")
            }
            try await Task.sleep(for: Timeouts.poll)
        }
    }

    private func ended(_ node: Int, _ how: String, at now: Instant) {
        processEvents.append(ProcessEvent(node: node, at: now, kind: .ended))
        runningChanged(children[node]?.hasEnded == false, node)
        guard let child = children[node], child.hasEnded, expected.remove(child.identifier) == nil, !isEnding, !damaged.contains(node)
        else { return }
        incidents.append("node:\(node) \(how) unexpectedly; last lines of its log:\n\(files.endOfLog(node))")
    }

    /// Records a failure that no fault caused.
    func note(_ incident: String) { incidents.append(incident) }

    // MARK: Faults

    /// Kills a process and waits until it has exited. Returns false if there was none.
    @discardableResult
    func kill(_ node: Int) async -> Bool {
        heldDownBy[node] += 1
        guard let child = children[node], !child.hasEnded else { return false }
        expected.insert(child.identifier)
        child.signal(SIGKILL)
        _ = await child.waitUntilEnded()
        return true
    }

    /// Called when a fault that kept an agent down ends.
    func revive(_ node: Int) throws(LiveError) {
        heldDownBy[node] -= 1
        try start(node)
    }

    /// Asks an agent to leave gracefully.
    func leave(_ node: Int) {
        guard let child = children[node], !child.hasEnded else { return }
        expected.insert(child.identifier)
        child.signal(SIGTERM)
    }

    func pause(_ node: Int, isPermanent: Bool = false) {
        pausedBy[node] += 1
        if isPermanent { runningChanged(false, node) }
        guard pausedBy[node] == 1, let child = children[node], !child.hasEnded else { return }
        child.signal(SIGSTOP)
        processEvents.append(ProcessEvent(node: node, at: Monotonic.now, kind: .paused))
    }

    func resume(_ node: Int) throws(LiveError) {
        pausedBy[node] -= 1
        if startsOnResume.remove(node) != nil { return try start(node) }
        guard pausedBy[node] == 0, let child = children[node], !child.hasEnded else { return }
        child.signal(SIGCONT)
        processEvents.append(ProcessEvent(node: node, at: Monotonic.now, kind: .resumed))
    }

    /// Runs `body` while the agent's process, if any, is stopped.
    ///
    /// - Throws: what `body` throws, or `LiveError` if the process does not stop.
    func whileStopped(_ node: Int, _ body: @Sendable () throws(LiveError) -> Void) throws(LiveError) {
        guard let child = children[node], !child.hasEnded else { return try body() }
        child.signal(SIGSTOP)
        defer { if pausedBy[node] == 0 { child.signal(SIGCONT) } }
        let deadline = Monotonic.now + Timeouts.stop
        while !child.hasEnded, !Self.isStopped(child.identifier) {
            guard Monotonic.now < deadline else {
                throw LiveError("agent \(node) did not stop within \(Timeouts.stop.components.seconds) s of SIGSTOP")
            }
            usleep(200)
        }
        try body()
    }

    private static func isStopped(_ process: Int32) -> Bool {
        guard let text = try? Files.text("/proc/\(process)/stat"), let end = text.lastIndex(of: ")") else {
            return true
        }
        return text[end...].dropFirst(2).first == "T"
    }

    /// Records that an agent's files were corrupted, so that its exits are no longer incidents.
    func noteDamage(_ node: Int) { damaged.insert(node) }

    /// Agents whose files were corrupted and that are not running.
    var broken: Set<Int> { damaged.filter { children[$0]?.hasEnded ?? true } }

    /// Alternates between stopping a process for `time` and letting it run for `Timeouts.slice`.
    func slowDown(_ node: Int, by time: Duration) {
        slowedBy[node].append(time)
        slow(node)
    }

    /// Removes a slowdown of this duration.
    func speedUp(_ node: Int, by time: Duration) {
        if let index = slowedBy[node].firstIndex(of: time) { slowedBy[node].remove(at: index) }
        slow(node)
    }

    private func slow(_ node: Int) {
        slowing.removeValue(forKey: node)?.cancel()
        letRun(node)
        let time = slowedBy[node].reduce(Duration.zero, +)
        guard time > .zero, !isEnding else { return }
        slowing[node] = Task { [weak self] in
            while !Task.isCancelled {
                await self?.hold(node)
                try await Task.sleep(for: time, tolerance: .zero)
                await self?.letRun(node)
                try await Task.sleep(for: Timeouts.slice, tolerance: .zero)
            }
        }
    }

    private func hold(_ node: Int) {
        if !Task.isCancelled, !isEnding { children[node]?.signal(SIGSTOP) }
    }

    private func letRun(_ node: Int) {
        if pausedBy[node] == 0 { children[node]?.signal(SIGCONT) }
    }

    // MARK: The end

    /// Stops all agents. A graceful stop sends SIGTERM first, and SIGKILL after a timeout.
    func stop(gracefully: Bool) async {
        isEnding = true
        for task in slowing.values { task.cancel() }
        let running = children.values.filter { !$0.hasEnded }
        for child in running {
            if gracefully { child.signal(SIGTERM) }
            // A stopped process cannot handle SIGTERM.
            child.signal(gracefully ? SIGCONT : SIGKILL)
        }
        let deadline = Task {
            try await Task.sleep(for: Timeouts.end)
            for child in running { child.signal(SIGKILL) }
        }
        for child in running { _ = await child.waitUntilEnded() }
        deadline.cancel()
    }
}
