import PatinaCore
import PatinaFeeds
import PatinaHost
import PatinaStore

/// All that the service registry and the catalog's feed need of their host: time, tasks, the database, the members and the probes.
///
/// They reach nothing else, so the same code runs on an agent's threads and, through `DiscoveryController`, in the simulator.
package protocol DiscoveryHost: Sendable {
    var actor: ActorID { get }
    var availability: AvailabilityBoard { get }
    var mutant: HostMutant? { get }

    // MARK: Time and tasks

    /// Where the registry's isolated code must run; nil for anywhere.
    var executor: (any SerialExecutor)? { get }
    var now: Instant { get }
    /// Milliseconds since 1970.
    var wall: Int64 { get }
    /// Seeds a new random stream.
    func seed() -> UInt64
    /// Starts a task that is independent of the current request.
    @discardableResult func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never>
    /// Returns false if the task was cancelled, or the host has stopped.
    func sleep(for duration: Duration) async -> Bool
    /// Runs work on files.
    func runBlocking<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value
    func log(_ level: HostOutput.Level, _ text: String, _ metadata: [String: String])

    // MARK: The database

    /// Returns the version, or nil if no row has changed.
    func transact(_ statements: [Statement]) async throws(StoreError) -> UInt64?
    func query(_ statement: Statement) async throws(StoreError) -> RowStream
    /// Creates built-in tables, and returns their names.
    func createTables(_ files: [SchemaFile]) async throws(StoreError) -> [String]
    /// Returns the function that ends the subscription.
    func subscribe(toTable table: String, into sink: any RowTableSink) -> @Sendable () -> Void

    // MARK: The cluster

    /// The protocol's view of the members, which has the names that `__patina_members` withholds. Nil if the node has stopped.
    func hosts() async -> [HostReport]?
    /// Whether the register of known hosts has this name.
    func hasKnownHost(named name: String) async -> Bool
    func removals() async throws(StoreError) -> [HostRemoval]
    func record(_ removals: [HostRemoval]) async throws(StoreError)

    // MARK: Health checks

    /// Rejects a check whose probe could not be sent.
    func validateTarget(of check: CheckDefinition, isStrict: Bool) throws(RegistryError)
    /// Runs a check once. Returns nil for a TTL check, or if the host has stopped.
    func probe(_ check: CheckDefinition) async -> CheckResult?
    func report(_ checks: OwnChecks)
}

/// The result of a query, in batches.
package struct RowStream: Sendable {
    package let columns: [String]
    /// Returns nil after the last batch.
    package let next: @Sendable () async throws(StoreError) -> [[Value]]?

    package init(columns: [String], next: @escaping @Sendable () async throws(StoreError) -> [[Value]]?) {
        (self.columns, self.next) = (columns, next)
    }
}

extension DiscoveryHost {
    func rows(of statement: Statement) async throws(StoreError) -> [[Value]] {
        let stream = try await query(statement)
        var rows: [[Value]] = []
        while let batch = try await stream.next() { rows += batch }
        return rows
    }

    /// Returns false after the timeout.
    func wait(for signal: Signal, atMost timeout: Duration) async -> Bool {
        if let outcome = signal.outcome { return outcome }
        let timer = start {
            _ = await sleep(for: timeout)
            signal.complete(false)
        }
        defer { timer.cancel() }
        return await signal.wait()
    }

    /// Waits until the existing subscriptions to tables have started, and have received all earlier commits.
    ///
    /// - Returns: false after the timeout, or if subscriptions are unavailable.
    func waitForSubscribers(atMost timeout: Duration) async -> Bool {
        let hasStarted = Signal()
        let unsubscribe = subscribe(toTable: SubscriptionBarrier.table, into: SubscriptionBarrier(hasStarted.complete))
        defer { unsubscribe() }
        return await wait(for: hasStarted, atMost: timeout)
    }
}

/// A subscriber that only waits for its subscription to start, which it does after the earlier commits were delivered to the existing ones.
package final class SubscriptionBarrier: RowTableSink {
    /// A table that always exists.
    package static let table = "__patina_members"
    private let started: @Sendable (Bool) -> Void

    /// - Parameter started: gets false if the subscription is refused.
    package init(_ started: @escaping @Sendable (Bool) -> Void) { self.started = started }

    package func open(_ id: SubscriptionID) { started(true) }
    package func refuse(_ refusal: SubscriptionRefusal) { started(false) }
    package func take(_ rows: [CommittedChanges.Row], columns: [String]) {}
    package func end(_ reason: SubscriptionEnd) {}
}
