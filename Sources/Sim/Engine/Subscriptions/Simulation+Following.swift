import PatinaFeeds
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Clients that follow queries, and the look at what they were told.
extension Simulation {
    /// How long after a commit the results are brought up to date.
    private static let turnDelay: Duration = .milliseconds(5)

    /// The feed that the store of a new process tells its commits to; nil where nobody follows a query.
    func commitFeed(of host: Host) -> CommitFeed? { host.clients.isEmpty ? nil : CommitFeed() }

    func beginFollowing(at host: Host, _ store: Store, _ feed: CommitFeed) throws(StoreError) -> FollowedQueries {
        // The log outlives a crash of the process, as a file does, and no power loss: its name says so to itself.
        let name = "\(host.storeName)-subscriptions"
        if host.logAnchor == nil { host.logAnchor = try MemoryAnchor(name: name) }
        let followed = try FollowedQueries(
            store, feed: feed, log: .memory(name: name), boot: "\(host.powerLosses)",
            random: host.nodeRandom.fork("subscriptions", UInt64(host.life)), clock: clock)
        if mutant == .formerRowsForgotten { followed.subscriptions.mutant = .forgetsFormerRows }
        return followed
    }

    /// Looks at the results soon, if somebody follows them.
    func scheduleTurn(at host: Host) {
        // Whatever may have changed rows comes by here.
        if ownSQL != nil { askRules(changed: host) }
        guard let followed = host.process?.followed, !followed.isScheduled else { return }
        followed.isScheduled = true
        heap.push(.subscriptionTurn(host: host.index, life: host.life), at: (clock.now + Self.turnDelay).nanoseconds)
    }

    func subscriptionTurn(at host: Host, life: Int) {
        guard host.life == life, let followed = host.process?.followed else { return }
        followed.isScheduled = false
        connectClients(of: host, followed)
        followed.subscriptions.turn()
        trace.record(.followed, host: host.index, at: clock.now)
        for client in host.clients {
            trace.record(number: client.result.lastChange)
            check(client, at: host, followed)
            if !followed.subscriptions.needsTurn { time(client) }
        }
        // Queries that rest, and clients that are to come.
        let isWaiting = host.clients.contains { $0.number == nil && isPresent($0) }
        if isWaiting || followed.subscriptions.needsTurn { scheduleTurn(at: host) }
    }

    /// A version has become visible at a node. As for propagation, what was written before its process started is no latency.
    func awaitEvents(_ actor: ActorID, _ version: UInt64, at host: Host) {
        guard !host.clients.isEmpty, let writer = hostOf[actor], let start = referee.metrics.acknowledgement(of: version, by: writer),
            host.upSince <= start
        else { return }
        for client in host.clients where client.id != nil && clock.now < client.subscriber.to { client.awaited.append(start) }
    }

    /// A client that is up to date has the events of all that its node has. Where there were none, nothing was waited for.
    private func time(_ client: FollowingClient) {
        guard client.number != nil, !client.isBehind else { return }
        if client.result.lastChange != client.lastTimedChange {
            for start in client.awaited { referee.metrics.subscription.record(clock.now - start) }
        }
        client.awaited.removeAll(keepingCapacity: true)
        client.lastTimedChange = client.result.lastChange
    }

    private func isPresent(_ client: FollowingClient) -> Bool {
        client.awayBy == 0 && client.refusal == nil && clock.now >= client.subscriber.from && clock.now < client.subscriber.to
    }

    private func connectClients(of host: Host, _ followed: FollowedQueries) {
        for client in host.clients {
            if client.number == nil, isPresent(client) {
                client.number = followed.subscriptions.subscribe(client.request, client)
            } else if let number = client.number, clock.now >= client.subscriber.to {
                followed.subscriptions.leave(number)
                client.disconnected()
            }
        }
    }

    private func check(_ client: FollowingClient, at host: Host, _ followed: FollowedQueries) {
        guard referee.checks.watches(.eventsMatchQuery) else { return }
        func violated(_ reason: String) {
            referee.checks.violated(.eventsMatchQuery, at: clock.now, "node:\(host.index), \(client.subscriber.query.sql): \(reason)")
        }
        if let fault = client.result.faults.first { return violated(fault) }
        if let refusal = client.refusal { return violated(refusal) }
        guard client.number != nil, !client.isBehind else { return }
        do throws(StoreError) {
            let expected = try ReplayedResult.bag(of: client.subscriber.query, followed.reader)
            let told = client.result.bag
            if told != expected { violated("a client was told of \(told.count) rows that are not the \(expected.count) of the result") }
        } catch {
            violated("the query fails: \(error)")
        }
    }

    // MARK: Faults

    fileprivate func markClients(of nodes: [Int], _ strike: Int) {
        if following.contains(where: { nodes.contains($0.subscriber.node) }) { strikes.mark(strike) }
    }

    package func clientsLeave(_ nodes: [Int]) {
        for client in following where nodes.contains(client.subscriber.node) {
            client.awayBy += 1
            if let number = client.number { hosts[client.subscriber.node].process?.followed?.subscriptions.leave(number) }
            client.disconnected()
        }
    }

    package func clientsReturn(_ nodes: [Int]) {
        for client in following where nodes.contains(client.subscriber.node) { client.awayBy -= 1 }
        for node in nodes { scheduleTurn(at: hosts[node]) }
    }

    package func clientsStall(_ nodes: [Int]) {
        for client in following where nodes.contains(client.subscriber.node) { client.slowBy += 1 }
    }

    package func clientsGoOn(_ nodes: [Int]) {
        for client in following where nodes.contains(client.subscriber.node) {
            client.slowBy -= 1
            guard client.slowBy == 0 else { continue }
            client.caughtUp()
            if let number = client.number { hosts[client.subscriber.node].process?.followed?.subscriptions.resume(number) }
            scheduleTurn(at: hosts[client.subscriber.node])
        }
    }
}

extension ClientAwayAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        simulation.markClients(of: nodes, strike)
        simulation.clientsLeave(nodes)
    }
    package func end(in simulation: Simulation, strike: Int) { simulation.clientsReturn(nodes) }
}

extension ClientSlowAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        simulation.markClients(of: nodes, strike)
        simulation.clientsStall(nodes)
    }
    package func end(in simulation: Simulation, strike: Int) { simulation.clientsGoOn(nodes) }
}
