import PatinaFeeds
import PatinaHost
import PatinaProtocol
import PatinaStore
import PatinaTasks

/// What a `DiscoveryController` needs of its driver besides timers and jobs. It is called on the driver's thread.
package protocol DiscoveryDriver: AnyObject {
    var now: Instant { get }
    /// Writes to built-in tables have to wait.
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
    /// Nil before the controller has started, and after its process has ended.
    private(set) var running: (context: any ControllerContext, driver: any DiscoveryDriver)?
    private let tasks = TaskScheduler()
    private let wallClock: @Sendable () -> Int64
    private var random: Random

    init(actor: ActorID, settings: HostSettings, availability: AvailabilityBoard, random: Random) {
        (self.actor, self.availability, self.random) = (actor, availability, random)
        (mutant, wallClock) = (settings.mutant, settings.store.wallClock)
    }

    // MARK: The controller's side

    func begin(_ controller: any Controller, in context: any ControllerContext, driver: any DiscoveryDriver) {
        running = (context, driver)
        tasks.begin(now: { driver.now }, wake: { context.wake(controller, at: $0) })
    }

    func wake() { tasks.wake() }

    /// Ends all tasks, as the end of the process would. None of them reaches the host again.
    func end(cancelling others: [Task<Void, Never>]) {
        running = nil
        tasks.end { for task in others { task.cancel() } }
    }

    private func perform(_ work: HostJob.Work) async -> Bool { await tasks.perform(work, in: running?.context) }

    private func write<Value>(_ body: @escaping @Sendable (Store, inout HostJob.Versions) throws(StoreError) -> Value)
        async throws(StoreError) -> Value
    {
        try await tasks.write(.ordinary, in: running?.context, body)
    }

    // MARK: Time and tasks

    var executor: (any SerialExecutor)? { tasks.executor }
    var now: Instant { tasks.now }
    var wall: Int64 { wallClock() / 1_000_000 }
    func seed() -> UInt64 { random.next() }

    @discardableResult
    func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> { tasks.start(body) }

    func sleep(for duration: Duration) async -> Bool { await tasks.sleep(for: duration) }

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
        let (result, rest) = (try driver.read(statement), TaskScheduler.Box<[[Value]]>())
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
        let unsubscribe = TaskScheduler.Box<() -> Void>()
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
