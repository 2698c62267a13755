import PatinaFeeds
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Runs the simulated subscription clients, and checks that the events they receive match the result of their query.
final class SubscriberPool {
    private(set) var clients: [SimulatedSubscriber] = []
    private let hosts: [SimulatedHost]
    private let timeline: Timeline
    private let clock: VirtualClock
    private let referee: Referee

    init(hosts: [SimulatedHost], timeline: Timeline, referee: Referee) {
        (self.hosts, self.timeline, self.referee) = (hosts, timeline, referee)
        clock = timeline.clock
    }

    /// Creates a client for each subscriber whose host has a real store.
    func add(_ subscribers: [Subscriber]) {
        clients = subscribers.filter { hosts[$0.node].light == nil }.map { SimulatedSubscriber($0) }
        for client in clients { hosts[client.subscriber.node].clients.append(client) }
    }

    func hasClients(at node: Int) -> Bool { clients.contains { $0.subscriber.node == node } }

    /// The delay between a commit and the update of the subscriptions.
    private static let turnDelay: Duration = .milliseconds(5)

    func openSubscriptions(at host: SimulatedHost, _ store: Store, _ feed: CommitFeed) throws(StoreError) -> HostSubscriptions {
        // Like a file, the subscription log survives a crash. It does not survive a power loss, which changes the boot ID.
        let name = host.logName
        if host.logAnchor == nil { host.logAnchor = try MemoryAnchor(name: name) }
        return try HostSubscriptions(
            store, feed: feed, log: .memory(name: name), boot: "\(host.powerLosses)",
            random: host.nodeRandom.fork("subscriptions", UInt64(host.processID)), clock: clock)
    }

    /// Schedules an update of the host's subscriptions, if it has any.
    func scheduleTurn(at host: SimulatedHost) {
        guard let queries = host.process?.queries, !queries.isScheduled else { return }
        queries.isScheduled = true
        timeline.heap.push(.subscriptionTurn(host: host.index, processID: host.processID), at: (clock.now + Self.turnDelay).nanoseconds)
    }

    /// Updates the subscriptions of a host. Returns true if they need another turn.
    func takeTurn(at host: SimulatedHost, processID: Int) -> Bool {
        guard host.processID == processID, let queries = host.process?.queries else { return false }
        queries.isScheduled = false
        // As in an agent, a client may subscribe to a table that was just created.
        if queries.feed.hasNewSchema, host.clients.contains(where: { $0.number == nil }) { queries.subscriptions.turn() }
        connectClients(of: host, queries)
        queries.subscriptions.turn()
        timeline.trace.record(.subscriptions, host: host.index, at: clock.now)
        for client in host.clients {
            timeline.trace.record(number: client.result.lastChange)
            if host.hasFailingDisk { client.retryAfterStorageFailure() }
            check(client, at: host, queries)
            if !queries.subscriptions.needsTurn { time(client) }
        }
        for query in queries.subscriptions.takeRepairs() where referee.checks.watches(.eventsMatchQuery) && !host.awaitsRepair {
            referee.checks.violated(.eventsMatchQuery, at: clock.now, "node:\(host.index), \(query): an audit had to repair the result")
        }
        // Continue while queries are deferred or clients still have to connect.
        let isWaiting = host.clients.contains { $0.number == nil && isPresent($0) } && host.acceptsSubscribers
        return isWaiting || queries.subscriptions.needsTurn
    }

    /// Starts the latency measurement for a version that became visible on a host. As for propagation, writes from before the process
    /// started do not count.
    func awaitEvents(_ name: ActorVersion, writtenBy writer: @autoclosure () -> Int?, at host: SimulatedHost) {
        guard !host.clients.isEmpty, let writer = writer(), let start = referee.metrics.acknowledgement(of: name, by: writer),
            host.upSince <= start
        else { return }
        for client in host.clients where client.id != nil && start < client.subscriber.to {
            let hasLeft = clock.now >= client.subscriber.to
            if !hasLeft { client.awaited.append(start) }
            if hasLeft || client.isBehind || client.awayBy > 0 { client.delayed.append(start) }
        }
    }

    /// Records the latencies of the awaited writes once the client is up to date. Writes that produced no event do not count.
    private func time(_ client: SimulatedSubscriber) {
        guard client.number != nil, !client.isBehind else { return }
        if client.result.lastChange != client.lastTimedChange {
            for start in client.awaited { referee.metrics.subscription.record(clock.now - start) }
        }
        client.awaited.removeAll(keepingCapacity: true)
        client.delayed.removeAll()
        client.lastTimedChange = client.result.lastChange
    }

    private func isPresent(_ client: SimulatedSubscriber) -> Bool {
        client.awayBy == 0 && client.refusal == nil && clock.now >= max(client.subscriber.from, client.returnsAt)
            && clock.now < client.subscriber.to
    }

    private func connectClients(of host: SimulatedHost, _ queries: HostSubscriptions) {
        for client in host.clients {
            if client.number == nil, isPresent(client), host.acceptsSubscribers {
                client.number = queries.subscriptions.subscribe(client.request, client)
            } else if let number = client.number, clock.now >= client.subscriber.to {
                queries.subscriptions.leave(number)
                client.disconnected()
            }
        }
    }

    private func check(_ client: SimulatedSubscriber, at host: SimulatedHost, _ queries: HostSubscriptions) {
        guard referee.checks.watches(.eventsMatchQuery), !host.awaitsRepair else { return }
        func violated(_ reason: String) {
            referee.checks.violated(.eventsMatchQuery, at: clock.now, "node:\(host.index), \(client.subscriber.query.sql): \(reason)")
        }
        if let fault = client.result.faults.first { return violated(fault) }
        if let refusal = client.refusal { return violated(refusal.description) }
        guard client.number != nil, !client.isBehind, !queries.subscriptions.isRetrying else { return }
        do throws(StoreError) {
            let expected = try ReplayedResult.bag(of: client.subscriber.query, queries.reader)
            let received = client.result.bag
            if received != expected {
                violated("a client's \(received.count) rows differ from the \(expected.count) rows of the query result")
            }
        } catch {
            if !host.hasFailingDisk || !error.isOfStorage { violated("the query failed: \(error)") }
        }
    }

    // MARK: Faults

    func clientsLeave(_ nodes: [Int]) {
        for client in clients where nodes.contains(client.subscriber.node) {
            client.awayBy += 1
            if let number = client.number { hosts[client.subscriber.node].process?.queries?.subscriptions.leave(number) }
            client.disconnected()
        }
    }

    func clientsReturn(_ nodes: [Int]) {
        for client in clients where nodes.contains(client.subscriber.node) { client.awayBy -= 1 }
    }

    func clientsStall(_ nodes: [Int]) {
        for client in clients where nodes.contains(client.subscriber.node) { client.slowBy += 1 }
    }

    func clientsGoOn(_ nodes: [Int], resumed: (SimulatedHost) -> Void) {
        for client in clients where nodes.contains(client.subscriber.node) {
            client.slowBy -= 1
            guard client.slowBy == 0 else { continue }
            client.caughtUp()
            if let number = client.number { hosts[client.subscriber.node].process?.queries?.subscriptions.resume(number) }
            resumed(hosts[client.subscriber.node])
        }
    }
}

extension SimulatedHost {
    var logName: String { "\(storeName)-subscriptions" }

    /// A new host gets a shared schema from its peers, so its clients wait until it is ready.
    fileprivate var acceptsSubscribers: Bool {
        guard let core = process?.core, core.settings.store.sharedSchema.isEnabled else { return true }
        return core.controllers?.view.isReady ?? true
    }
}
