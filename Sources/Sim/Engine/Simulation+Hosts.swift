import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Starts and crashes processes.
extension Simulation {
    // MARK: Start and crash

    /// Starts a process on a host, unless a fault keeps it down. It finds whatever the previous process committed.
    package func start(_ host: Host) { if open(host) { begin(host) } }

    /// Creates the process without starting its node. Returns false if no process was created.
    func open(_ host: Host) -> Bool {
        guard host.process == nil, clock.now >= host.startAt else { return false }
        guard host.heldDownBy == 0, host.pausedBy == 0 else {
            for firing in host.holders { faultEffects.mark(firing) }
            return false
        }
        if let light = host.light {
            light.generation = max(light.generation, light.members.first { $0.actor == host.identity }?.generation ?? 0) + 1
            let node = makeNode(at: host, store: nil, generation: light.generation, ledger: light.makeLedger(), members: light.members)
            host.process = Process(node: node, store: nil)
            host.upSince = clock.now
            host.diskFree = clock.now
            return true
        }
        let wall = host.wall
        var options = StoreOptions()
        options.limits = host.settings.limits
        options.wallClock = { wall.nanoseconds }
        options.identity = host.identity
        options.simulated = true
        options.reversesTies = mutant == .tieBreakReversed
        if sharedSchema != nil {
            options.sharedSchema = SharedSchemaOptions(isEnabled: true)
            options.sharedSchema.allowsLocalConstraints = true
            options.sharedSchema.host = host.name
            // Simulated tables are small, and the online rebuild must run too.
            options.sharedSchema.smallTableRows = 16
            if host.settings.machine.mutant == .conflictsSettledLocally { options.reversesTies = host.index % 2 == 1 }
        }
        options.synchronous = host.settings.machine.synchronous
        options.tombstoneRetention = mutant == .tombstonesHasty ? .seconds(1) : host.settings.machine.tombstoneRetention
        options.latestWriteWins = host.settings.latestWriteWins
        options.awaitsCatchUp = true
        options.skipsNumbersAtStart = host.settings.machine.mutant != .filesTrusted
        options.leavesCheckpoints = scenario.hasDisks
        options.home = scenario.hasDisks ? Int64(host.index) : nil
        options.feed = host.clients.isEmpty ? nil : CommitFeed()
        do throws(StoreError) {
            let location = try storeLocation(of: host)
            if !scenario.hasDisks {
                options.guardsTables = false
                options.sharesMemory = sharesMemory(of: host)
                options.template = try storeTemplate()
                options.pages = host.anchor?.pages
            }
            let store = try Store(location, options: options)
            try applySchema(to: store, of: host)
            try preload(store, of: host)
            let members = try store.members()
            adopt(store.actor, at: host)
            let node = makeNode(at: host, store: store, generation: store.generation, ledger: store.ledger, members: members)
            let queries = try options.feed.map { feed throws(StoreError) in try subscribers.openSubscriptions(at: host, store, feed) }
            if mutant == .formerRowsForgotten { queries?.subscriptions.mutant = .forgetsPreviousRows }
            host.process = Process(node: node, store: store, queries: queries)
            host.upSince = clock.now
            host.diskFree = clock.now
            beginMaintenance(at: host)
            oracle.noteSurvivors(of: host)
        } catch {
            if openingFailed(at: host, error) { return false }
            stores.failures.append("node:\(host.index) could not open its store at \(clock.now): \(error)")
            return false
        }
        return true
    }

    /// Creates the node for a host's next process.
    private func makeNode(at host: Host, store: Store?, generation: UInt64, ledger: VersionLedger, members: [MemberRecord]) -> Node {
        host.processID += 1
        var seeds = host.nodeRandom.fork("life", UInt64(host.processID))
        var configuration = NodeConfiguration(
            actor: host.identity, address: host.address, generation: generation, bootstrap: host.secondCluster?.bootstrap ?? host.bootstrap,
            membership: host.settings.membership, broadcast: host.settings.broadcast, sync: host.settings.sync,
            limits: host.settings.limits, seed: seeds.next())
        configuration.cluster = 1
        configuration.clusterIdentity = host.clusterIdentity
        let region = host.settings.machine.knowsRegion ? referee.region(of: host.index) : nil
        configuration.attributes = host.attributes(region: region, hasKey: removals != nil)
        if host.settings.machine.mutant == .clusterIdentityIgnored { configuration.membership.mutants = .identityIgnored }
        if let store, scenario.hasDisks { configuration.attributes = configuration.attributes.with(store.life, former: store.former) }
        // A light node has no database to snapshot, and the older release has no snapshot transfer.
        if store != nil, host.settings.machine.copies, host.nextWire != .earlier {
            configuration.attributes = configuration.attributes.with(features: .snapshots)
        }
        if host.nextWire != .earlier {
            configuration.attributes = configuration.attributes.with(features: [.clusterIdentity, .chunkParts, .offers])
        }
        if host.settings.machine.reportsHealth, host.nextWire != .earlier {
            configuration.attributes = configuration.attributes.with(features: .healthReports)
        }
        configuration.chaos = scenario.chaos.configuration
        store?.chaos = Chaos(configuration.chaos, random: host.nodeRandom.fork("store", UInt64(host.processID)))
        host.wire = host.nextWire
        host.startedSessions = []
        if host.wire == .laterMinor { configuration.limits.datagramBytes -= WireTranslator.laterFieldBytes }
        if let mutant { injector.mutate(&configuration, by: mutant) }
        var node = Node(configuration: configuration, ledger: ledger, members: members)
        // An event log must contain all effects that an agent's node would have.
        if !showsMembers || store == nil, nodeLogs == nil { node.hideMembers() }
        nodeLogs?.begin(
            host.index, wall: host.wall.nanoseconds, now: clock.now, configuration: configuration, ledger: ledger, members: members)
        return node
    }

    /// Starts the node of a newly created process.
    func begin(_ host: Host) {
        timeline.trace.record(.started, host: host.index, at: clock.now)
        for firing in host.slowdowns { faultEffects.mark(firing) }
        referee.started(host, in: self)
        removals?.publishRecords(at: host, isStarting: true, in: self)
        deliver(.started, to: host)
        if sharedSchema != nil { scheduleSchemaWork(of: host) }
        scheduleTurn(at: host)
        if host.settings.machine.reportsHealth { scheduleHealthReport(at: host) }
    }

    /// Kills a process, as SIGKILL does. Uncommitted work is lost.
    package func crash(_ host: Host) {
        guard let process = host.process else { return }
        referee.ends(host, isPaused: host.pausedBy > 0, at: clock.now)
        stores.origins.note(host.identity, host.ownHead)
        timeline.trace.record(.crashed, host: host.index, at: clock.now)
        count(process.node.auditStatus)
        host.process = nil
        process.queries?.abandon()
        for client in host.clients { client.disconnected() }
        endDisk(of: host)
        process.closeStorage()
        referee.metrics.transactionsRefused += UInt64(host.waiting.count)
        host.waiting = []
        host.isAwaited = false
        if mutant == .logThrownAway { host.disk?.replace([DiskFault.File.log.path: nil]) }
        host.inbox = Inbox()
        host.busyUntil = clock.now
        transport.processEnded(at: host)
    }

    // MARK: Faults

    /// Records that a firing keeps a host from running. It counts as effective if a process is running or would have started meanwhile.
    func hold(_ host: Host, by firing: Int) {
        if host.isUp, host.pausedBy == 0 { faultEffects.mark(firing) }
        host.holders.append(firing)
    }

    func release(_ host: Host, from firing: Int) {
        host.holders.removeAll { $0 == firing }
        // The remaining faults now keep the process from running.
        if host.isUp { for other in host.holders { faultEffects.mark(other) } }
    }

    package func faultStarts(_ index: Int) {
        timeline.trace.record(.faultStarted, host: index, at: clock.now)
        referee.faultStarted(index, at: clock.now)
        faults.occurrences[index].action.simulated.begin(in: self, firing: index)
    }

    package func faultEnds(_ index: Int) {
        timeline.trace.record(.faultEnded, host: index, at: clock.now)
        referee.faultEnded(index, at: clock.now)
        faults.occurrences[index].action.simulated.end(in: self, firing: index)
    }
}
