import PatinaFeeds
import PatinaHost
import PatinaProtocol
import PatinaStore

/// What a `DiscoveryController` needs of its driver besides timers and jobs. It is called on the driver's thread.
package protocol DiscoveryDriver: AnyObject {
    var now: Instant { get }
    /// See `HostOutput.delayWrites`.
    var delaysWrites: Bool { get }

    func read(_ query: Statement) throws(StoreError) -> (columns: [String], rows: [[Value]])
    func subscribe(toTable table: String, into sink: any RowTableSink) -> () -> Void
    /// The result of one run of a check, and how long that takes.
    func probe(_ check: CheckDefinition) -> (result: CheckResult, duration: Duration)
    /// Passes an input to all controllers.
    func announce(_ input: ControllerInput)
}

/// A `DiscoveryHost` whose tasks wait only for the timers and jobs of a controller.
///
/// `Sendable` is unchecked because the tasks run on the driver's thread.
final class ControlledHost: DiscoveryHost, @unchecked Sendable {
    private static let delayPoll = Duration.milliseconds(100)

    let actor: ActorID
    let availability: AvailabilityBoard
    let mutant: HostMutant?
    let queue = TaskQueue()
    /// Nil before the controller has started, and after its process has ended.
    private(set) var running: (controller: any Controller, context: any ControllerContext, driver: any DiscoveryDriver)?
    private(set) var now = Instant.zero
    private let wallClock: @Sendable () -> Int64
    private var random: Random
    /// The waiting tasks, by number. Each learns whether what it waited for has happened.
    private var waiters: [UInt64: CheckedContinuation<Bool, Never>] = [:]
    private var lastWaiter: UInt64 = 0
    private var alarms: [(at: Instant, waiter: UInt64)] = []

    init(actor: ActorID, settings: HostSettings, availability: AvailabilityBoard, random: Random) {
        (self.actor, self.availability, self.random) = (actor, availability, random)
        (mutant, wallClock) = (settings.mutant, settings.store.wallClock)
    }

    // MARK: The controller's side

    func begin(_ controller: any Controller, in context: any ControllerContext, driver: any DiscoveryDriver) {
        running = (controller, context, driver)
        queue.needsDraining = { [unowned self] in if let running { running.context.wake(running.controller, at: running.driver.now) } }
    }

    /// Resumes the tasks whose time has come.
    func wake() {
        run {
            let due = alarms.filter { $0.at <= now }
            alarms.removeAll { $0.at <= now }
            for alarm in due { resume(alarm.waiter, true) }
        }
        if let running, let next = alarms.map(\.at).min() { running.context.wake(running.controller, at: next) }
    }

    /// Ends all tasks, as the end of the process would. None of them reaches the host again.
    func end(cancelling tasks: [Task<Void, Never>]) {
        (running, alarms) = (nil, [])
        queue.drain {
            for task in tasks { task.cancel() }
            for number in waiters.keys.sorted() { resume(number, false) }
        }
    }

    private func run(_ resume: () -> Void) {
        guard let driver = running?.driver else { return }
        now = driver.now
        queue.drain(after: resume)
    }

    private func resume(_ waiter: UInt64, _ hasHappened: Bool) { waiters.removeValue(forKey: waiter)?.resume(returning: hasHappened) }

    private func nextWaiter() -> UInt64 {
        lastWaiter += 1
        return lastWaiter
    }

    /// Returns false if the process has ended, or if the request is not made.
    private func suspend(_ waiter: UInt64, _ request: (any ControllerContext) -> Bool) async -> Bool {
        await withCheckedContinuation { continuation in
            waiters[waiter] = continuation
            if running.map({ request($0.context) }) != true { resume(waiter, false) }
        }
    }

    private func perform(_ work: HostJob.Work) async -> Bool {
        let waiter = nextWaiter()
        return await suspend(waiter) { context in
            context.perform(work) { [self] in run { resume(waiter, true) } }
            return true
        }
    }

    private final class Box<Value>: @unchecked Sendable { var value: Value? }

    private func write<Value>(_ body: @escaping @Sendable (Store, inout HostJob.Versions) throws(StoreError) -> Value)
        async throws(StoreError) -> Value
    {
        let result = Box<Result<Value, StoreError>>()
        let work = HostJob.Work.write(.ordinary) { store in
            var versions = HostJob.Versions()
            result.value = Result { () throws(StoreError) in try body(try store.get(), &versions) }
            return versions
        }
        guard await perform(work), let value = result.value else { throw .closed }
        return try value.get()
    }

    // MARK: Time and tasks

    var executor: (any SerialExecutor)? { queue }
    var wall: Int64 { wallClock() / 1_000_000 }
    func seed() -> UInt64 { random.next() }

    @discardableResult
    func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task(executorPreference: queue, priority: .medium, operation: body)
    }

    func sleep(for duration: Duration) async -> Bool {
        let waiter = nextWaiter()
        return await withTaskCancellationHandler {
            await suspend(waiter) { context in
                guard !Task.isCancelled, let controller = running?.controller else { return false }
                alarms.append((now + duration, waiter))
                context.wake(controller, at: now + duration)
                return true
            }
        } onCancel: {
            alarms.removeAll { $0.waiter == waiter }
            resume(waiter, false)
        }
    }

    /// After the process has ended, its files refuse all writes.
    func runBlocking<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        _ = await perform(.blocking {})
        return body()
    }

    func log(_ level: HostOutput.Level, _ text: String, _ metadata: [String: String]) {
        running?.context.emit(.log(level, text, metadata: metadata))
    }

    // MARK: The database

    func transact(_ statements: [Statement]) async throws(StoreError) -> UInt64? {
        while running?.driver.delaysWrites == true { guard await sleep(for: Self.delayPoll) else { throw .interrupted } }
        return try await write { store, versions throws(StoreError) in
            // Only a group commit creates a built-in table.
            var waiting: SharedTransaction? = SharedTransaction(statements)
            let outcome = try (store.transactTogether { waiting.take() }.first ?? .failure(.closed)).get()
            versions.chunks = outcome.chunks
            return outcome.version
        }
    }

    func query(_ statement: Statement) async throws(StoreError) -> RowStream {
        guard await perform(.blocking {}), let driver = running?.driver else { throw .closed }
        let (result, rest) = (try driver.read(statement), Box<[[Value]]>())
        rest.value = result.rows.isEmpty ? nil : result.rows
        return RowStream(columns: result.columns) { rest.value.take() }
    }

    func createTables(_ files: [SchemaFile]) async throws(StoreError) -> [String] {
        try await write { store, versions throws(StoreError) in
            let report = try store.applySchema(files)
            versions.adoption = report.adoption
            return report.createdTables
        }
    }

    func subscribe(toTable table: String, into sink: any RowTableSink) -> @Sendable () -> Void {
        let unsubscribe = Box<() -> Void>()
        unsubscribe.value = running?.driver.subscribe(toTable: table, into: sink)
        return { [self] in if running != nil { unsubscribe.value?() } }
    }

    // MARK: The cluster

    func hosts() async -> [HostReport]? { running?.context.hostStates() }

    func hasKnownHost(named name: String) async -> Bool { running?.context.knownHosts.hosts.values.contains { $0.name == name } == true }

    func removals() async throws(StoreError) -> [HostRemoval] {
        running?.context.records(of: .removal).compactMap { HostRemoval($0) } ?? []
    }

    func record(_ removals: [HostRemoval]) async throws(StoreError) {
        try await write { store, versions throws(StoreError) in
            let changes = HostRemoval.changes(recording: removals, besides: try store.clusterRecords(of: .removal))
            versions.chunks = try store.changeClusterRecords(changes).chunks
        }
    }

    // MARK: Health checks

    /// No request is sent, so any target will do.
    func validateTarget(of check: CheckDefinition, isStrict: Bool) throws(RegistryError) {}

    func probe(_ check: CheckDefinition) async -> CheckResult? {
        guard let (result, duration) = running?.driver.probe(check), await sleep(for: duration) else { return nil }
        return result
    }

    func report(_ checks: OwnChecks) { running?.driver.announce(.ownChecks(checks)) }
}
