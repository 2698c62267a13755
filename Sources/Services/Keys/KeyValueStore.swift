import PatinaAccess
import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaStore
import Synchronization

/// Why the key-value store cannot read or write.
package struct KeyValueError: Error, Hashable {
    package let reason: String
    init(_ reason: String) { self.reason = reason }
}

/// The key-value store behind Consul's API. Writes go to `KeyValueTable`, and reads come from a `KeyValueMirror` of it.
package final class KeyValueStore: Sendable {
    static let timeout = Duration.seconds(30)
    /// How long a request waits for the mirror.
    private static let mirrorTimeout = Duration.seconds(10)
    /// The pause before the table is loaded again after a failure.
    private static let retryPause = Duration.seconds(5)

    package let mirror: KeyValueMirror
    let node: any SQLProvider
    let wallClock: @Sendable () -> Int64
    /// False while reads must first wait for the mirror, because it may lack commits that clients expect to see.
    private let isPrompt = Atomic(false)

    /// - Parameters:
    ///   - valueBytes: the memory for values. Others are read from the table.
    ///   - wallClock: milliseconds since 1970.
    package init(_ node: any SQLProvider, valueBytes: Int, wallClock: @escaping @Sendable () -> Int64) {
        self.node = node
        self.wallClock = wallClock
        mirror = KeyValueMirror(KeyValueIndex.Limits(valueBytes: valueBytes), now: wallClock())
    }

    // MARK: Reading

    /// Nil if the caller has to wait for `listing(of:)`.
    package func promptListing(of topic: KeyValueTopic) -> KeyValueListing? {
        isPrompt.load(ordering: .relaxed) ? mirror.listing(of: topic) : nil
    }

    /// Makes the next read wait for all earlier commits. Call this when the node has synced, because the mirror may still lack those rows.
    package func catchUpBeforeNextRead() { isPrompt.store(false, ordering: .relaxed) }

    package func listing(of topic: KeyValueTopic) async throws(KeyValueError) -> KeyValueListing {
        if let listing = promptListing(of: topic) { return listing }
        guard await waitForMirror(), let listing = mirror.listing(of: topic) else {
            throw KeyValueError(mirror.failure ?? "the keys are still being loaded: retry later")
        }
        isPrompt.store(true, ordering: .relaxed)
        return listing
    }

    /// An entry's value, from the table if it is not in memory. Nil if the key has been deleted since.
    package func cell(of entry: KeyValueEntry) async throws(KeyValueError) -> KeyValueCell? {
        if let cell = entry.cell { return cell }
        var cell: KeyValueCell?
        do throws(StoreError) {
            try await node.sql(for: .anonymous).forEachBatch(ofBuiltIn: KeyValueTable.query(key: entry.key), timeout: Self.timeout) {
                cell = KeyValueCell(stored: $0[0][1])
            }
        } catch {
            throw KeyValueError("\(error)")
        }
        return cell
    }

    // MARK: Writing

    package enum Write {
        case put([UInt8], KeyValueCell)
        case delete(KeyValueTopic)
    }

    /// Submits a write straight from the event loop, which saves the thread switches of a task.
    ///
    /// - Parameters:
    ///   - writer: the name under which the write is logged. The caller is already authorized.
    ///   - answer: called once, on any thread: with nil when reads at this agent see the write.
    package func submit(_ write: Write, as writer: String?, on loop: EventLoop, answer: @escaping @Sendable (KeyValueError?) -> Void) {
        let statements: [Statement]
        switch write {
        case .put(let key, let cell):
            do throws(KeyValueError) { try checkRoom(for: key) } catch { return answer(error) }
            statements = KeyValueTable.write(cell, to: key, now: wallClock())
        case .delete(.key(let key)): statements = KeyValueTable.write(nil, to: key, now: wallClock())
        case .delete(.prefix(let prefix)): statements = [KeyValueTable.deletion(ofPrefix: prefix, now: wallClock())]
        }
        let pending = PendingKeyWrite(on: loop, timeout: Self.mirrorTimeout) { [self] outcome in
            if outcome == .committed(isMirrored: false) { catchUpBeforeNextRead() }
            if case .failed(let error) = outcome { answer(error) } else { answer(nil) }
        }
        let sql = node.sql(for: writer.map { .unrestricted(name: $0) } ?? .anonymous)
        // What a recursive delete removes depends on the rows that the host has, so it waits like any other transaction.
        let kind: WriteKind = if case .delete(.prefix) = write { .application } else { .keys }
        _ = sql.writing(kind).transact(statements, key: nil, timeout: Self.timeout) { result in
            if case .failure(let error) = result { return pending.finish(.failed(KeyValueError("\(error)"))) }
            pending.noteCommit()
            // If the mirror is loading the table, reads wait for that by themselves.
            sql.deliverCommits { pending.finish(.committed(isMirrored: $0)) }
        }
    }

    func checkRoom(for key: [UInt8]) throws(KeyValueError) {
        guard mirror.hasRoom(for: key) else { throw KeyValueError("the key-value store is full: delete some keys") }
    }

    /// Returns when reads at this agent see the transaction. The caller is already authorized, so only its name is passed on.
    func transact(_ statements: [Statement]) async throws(StoreError) -> TransactionOutcome {
        let sql = node.sql(for: ServiceCaller.writer.map { .unrestricted(name: $0) } ?? .anonymous)
        let outcome = try await sql.transact(statements, timeout: Self.timeout)
        // After a timeout the next read has to wait instead.
        if await !waitForMirror() { catchUpBeforeNextRead() }
        return outcome
    }

    // MARK: Following the table

    /// Waits until the mirror has all earlier commits, or has failed. Returns false on timeout.
    private func waitForMirror() async -> Bool {
        let isDelivered = OneShot<Bool>()
        node.sql(for: .anonymous).deliverCommits { isDelivered.complete($0) }
        guard await isDelivered.wait(atMost: Self.mirrorTimeout) == true else { return false }
        return await mirror.outcome.wait(atMost: Self.mirrorTimeout) != nil
    }

    /// Keeps the mirror up to date until the task is cancelled.
    package func run(logger: Logger) async {
        var logged: String?
        while !Task.isCancelled {
            let sink = KeyValueSink(mirror)
            let unsubscribe = node.sql(for: .anonymous).subscribe(toTable: KeyValueTable.name, into: sink)
            if await sink.hasTable.wait() == true { await load() }
            if mirror.failure == nil { _ = await sink.ended.wait() }
            unsubscribe()
            let failure = mirror.failure
            defer { logged = failure }
            guard let failure, !Task.isCancelled else { continue }
            if failure != logged { logger.warning("failed to load the key-value store; retrying", metadata: ["reason": "\(failure)"]) }
            try? await Task.sleep(for: Self.retryPause)
        }
    }

    private func load() async {
        do throws(StoreError) {
            try await node.sql(for: .anonymous).forEachBatch(ofBuiltIn: KeyValueTable.query(prefix: []), timeout: Self.timeout) { rows in
                mirror.load(rows.compactMap { KeyValueSink.change(key: $0[0], value: $0[1]) })
            }
            mirror.finishLoading()
        } catch {
            mirror.fail("\(error)")
        }
    }
}

/// Passes the committed rows of the table to the mirror, on the subscription thread.
private final class KeyValueSink: RowTableSink, AwaitingTableSink {
    /// Completed when the subscription was accepted or refused.
    let hasTable = OneShot<Bool>()
    /// Completed when it is time to subscribe again.
    let ended = OneShot<Void>()
    private let mirror: KeyValueMirror

    init(_ mirror: KeyValueMirror) { self.mirror = mirror }

    /// Nil for a key that is not text, which only SQL can write.
    static func change(key: Value, value: Value) -> KeyValueMirror.Change? {
        guard case .text(let key) = key else { return nil }
        return (key, KeyValueCell(stored: value))
    }

    func open(_ id: SubscriptionID) {
        mirror.beginLoading()
        hasTable.complete(true)
    }

    func refuse(_ refusal: SubscriptionRefusal) {
        if refusal.code == .noSuchTable {
            mirror.beginLoading()
            mirror.finishLoading()
        } else {
            mirror.fail(refusal.description)
        }
        hasTable.complete(false)
    }

    func take(_ rows: [CommittedChanges.Row], columns: [String]) {
        // A table of this name with other columns fails to load.
        guard let key = columns.firstIndex(of: "key"), let value = columns.firstIndex(of: "value") else { return }
        mirror.apply(rows.compactMap { Self.change(key: ($0.after ?? $0.before)?[key] ?? .null, value: $0.after?[value] ?? .null) })
        if mirror.failure != nil { ended.complete(()) }
    }

    func tableWasCreated() { startOver() }

    func end(_ reason: SubscriptionEnd) {
        // Any other reason means that the node is shutting down.
        if case .failed = reason { startOver() }
    }

    private func startOver() {
        mirror.invalidate()
        ended.complete(())
    }
}
