import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Starts and crashes processes.
extension Simulation {
    // MARK: Start and crash

    /// Records that a firing has changed a machine. That is an effect only if its agent runs, now or later.
    ///
    /// - Parameter isUndone: the change lasts only until the fault ends.
    func markEffect(of firing: Int, on host: SimulatedHost, isUndone: Bool = false) {
        guard !host.isUp || host.pausedBy > 0 else { return faultEffects.mark(firing) }
        faultEffects.markAtStart(of: host.index, by: firing, before: isUndone ? planned(firing)?.end : nil)
    }

    func markEffect(of firing: Int, on nodes: [Int], isUndone: Bool = false) {
        for node in nodes { markEffect(of: firing, on: hosts[node], isUndone: isUndone) }
    }

    /// Starts a process on a host, unless a fault keeps it down. It finds whatever the previous process committed.
    package func start(_ host: SimulatedHost) { if open(host) { begin(host) } }

    /// Creates the process without starting its node. Returns false if no process was created.
    func open(_ host: SimulatedHost) -> Bool {
        guard host.process == nil, clock.now >= host.startAt else { return false }
        guard host.heldDownBy == 0, host.pausedBy == 0 else {
            markHolders(of: host)
            return false
        }
        faultEffects.agentRuns(at: host.index, from: clock.now)
        var settings = host.nextSettings(in: scenario, region: referee.region(of: host.index), hasKey: removals != nil)
        if let light = host.light {
            light.generation = max(light.generation, light.members.first { $0.actor == host.identity }?.generation ?? 0) + 1
            let database = OpenedDatabase(
                actor: host.identity, generation: light.generation, ledger: light.makeLedger(), members: light.members)
            host.process = Process(core: makeHost(at: host, settings, database, store: nil, hasAppliedFiles: true), store: nil)
            host.upSince = clock.now
            host.diskFree = clock.now
            return true
        }
        settings.store.reversesTies = mutant == .tieBreakReversed
        if sharedSchema != nil, host.settings.machine.mutant == .conflictsSettledLocally {
            settings.store.reversesTies = host.index % 2 == 1
        }
        if mutant == .tombstonesHasty { settings.store.tombstoneRetention = .seconds(1) }
        var options = settings.storeOptions
        options.leavesCheckpoints = scenario.hasDisks
        options.home = scenario.hasDisks ? Int64(host.index) : nil
        options.feed = host.clients.isEmpty && !settings.runsServices ? nil : CommitFeed()
        (options.historySeconds, options.historyBytes) = FollowerChecker.history
        options.ignoresHistoryReaders = host.settings.machine.mutant == .historyReadersIgnored
        do throws(StoreError) {
            let location = try storeLocation(of: host)
            if !scenario.hasDisks {
                options.guardsTables = false
                options.sharesMemory = sharesMemory(of: host)
                options.template = try storeTemplate()
                options.pages = host.anchor?.pages
            }
            if host.isImageInstance { try HostCloning(simulation: self).instantiateImage(at: host, location, options) }
            let store = try Store(location, options: options)
            if host.isImageInstance { agents?.identities.instantiated(store.actor, at: host) }
            host.isImageInstance = false
            if agents != nil { try store.watchClock { [clock] in clock.now.nanoseconds } }
            let isPostponed = try HostSettings.postpones(
                scenario.agentFiles, in: store, sharesSchema: sharedSchema != nil, joinsCluster: agents != nil && !host.isFirst)
            if isPostponed { host.isSchemaWorkScheduled = false } else { try applySchema(to: store, of: host) }
            if settings.runsServices, sqlRunner != nil { _ = try store.applySchema(scenario.builtInTables(beside: scenario.schema)) }
            try preload(store, of: host)
            let database = try OpenedDatabase(store, in: scenario)
            HostCloning(simulation: self).adopt(store.actor, at: host)
            try trust?.open(host, store, database)
            let core = makeHost(at: host, settings, database, store: store, hasAppliedFiles: !isPostponed)
            let queries = try options.feed.map { feed throws(StoreError) in try subscribers.openSubscriptions(at: host, store, feed) }
            if mutant == .formerRowsForgotten { queries?.subscriptions.mutant = .forgetsPreviousRows }
            queries?.subscriptions.trustsPositions = host.settings.machine.mutant == .streamPositionsTrusted
            host.process = Process(core: core, store: store, queries: queries)
            followers?.started(host)
            if agents != nil {
                var salts = host.nodeRandom.fork("salt", UInt64(host.processID))
                host.process?.agent = AgentProcess(
                    settings, database, isFounder: host.isFirst, file: host.identityFile, salt: salts.next(), now: clock.now)
            }
            if agents != nil, scenario.testsApplication { host.openSession(on: store, dialect: scenario.dialect) }
            store.migrations.broker = host.process?.agent?.migration.take
            host.upSince = clock.now
            host.diskFree = clock.now
            agents?.services?.attach(to: host)
            beginMaintenance(at: host)
            oracle.noteSurvivors(of: host)
        } catch {
            host.trust.take()?.end()
            if openingFailed(at: host, error) { return false }
            stores.failures.append("node:\(host.index) could not open its store at \(clock.now): \(error)")
            return false
        }
        return true
    }

    /// Creates the node and the controllers of a host's next process.
    private func makeHost(
        at host: SimulatedHost, _ settings: HostSettings, _ database: OpenedDatabase, store: Store?, hasAppliedFiles: Bool
    ) -> Host {
        host.processID += 1
        var seeds = host.nodeRandom.fork("life", UInt64(host.processID))
        var configuration = settings.node(
            for: database, network: 1, address: host.address, bootstrap: host.secondCluster?.bootstrap ?? host.bootstrap, seed: seeds.next()
        )
        if !settings.runsControllers { configuration.clusterIdentity = host.clusterIdentity }
        if let denials = host.trust?.denials { configuration.clusterIdentity = denials.identity }
        if host.settings.machine.mutant == .clusterIdentityIgnored { configuration.membership.mutants = .identityIgnored }
        configuration.chaos = scenario.chaos.configuration
        store?.chaos = Chaos(configuration.chaos, random: host.nodeRandom.fork("store", UInt64(host.processID)))
        host.wire = host.nextWire
        host.startedSessions = []
        if host.wire == .laterMinor { configuration.limits.datagramBytes -= WireTranslator.laterFieldBytes }
        if let mutant { injector.mutate(&configuration, by: mutant) }
        let core = Host(
            settings, configuration, database, host.environment(store, hasAppliedFiles: hasAppliedFiles), now: clock.now)
        if host.settings.machine.mutant == .handoverSampled { core.node.mutateHandover(.sampled) }
        if host.settings.machine.mutant == .handoverOfOwnVersions { core.node.mutateHandover(.ownVersionsOnly) }
        if host.settings.machine.mutant == .relayedEvidenceIgnored { core.node.ignoreRelayedEvidence() }
        if host.settings.machine.mutant == .positionsEmpty { core.node.ignorePositions() }
        // An event log must contain all effects that an agent's node would have.
        if !showsMembers || store == nil, nodeLogs == nil { core.node.hideMembers() }
        nodeLogs?.begin(host.index, wall: host.wall.nanoseconds, now: clock.now, configuration: configuration, database: database)
        return core
    }

    /// Starts the node of a newly created process.
    func begin(_ host: SimulatedHost) {
        timeline.trace.record(.started, host: host.index, at: clock.now)
        referee.started(host, in: self)
        confirmations?.checkStart(of: host)
        agents?.started(host)
        mirror(at: host, isStarting: true)
        deliver(.started, to: host)
        if agents != nil { scheduleListeners(at: host) }
        if scenario.seedsSchema, agents == nil { host.seedSchema(in: self) }
        if sharedSchema != nil { scheduleSchemaWork(of: host) }
        scheduleTurn(at: host)
        if host.settings.machine.reportsHealth { scheduleHealthReport(at: host) }
    }

    /// Kills a process, as SIGKILL does. Uncommitted work is lost.
    package func crash(_ host: SimulatedHost) {
        guard let process = host.process else { return }
        referee.ends(host, isPaused: host.pausedBy > 0, at: clock.now)
        stores.origins.note(host.identity, host.ownHead)
        confirmations?.processEnds(at: host)
        agents?.processEnds(at: host)
        timeline.trace.record(.crashed, host: host.index, at: clock.now)
        count(process.node.auditStatus)
        host.trust.take()?.end()
        host.process = nil
        process.queries?.abandon()
        for client in host.clients {
            client.disconnected()
            client.mirror?.number = nil
        }
        endDisk(of: host)
        process.closeStorage()
        referee.metrics.transactionsRefused += UInt64(host.waiting.count)
        host.waiting = []
        host.isAwaited = false
        process.leases.processEnded()
        if mutant == .logThrownAway { host.disk?.replace([DiskFault.File.log.path: nil]) }
        host.inbox = Inbox()
        host.busyUntil = clock.now
        transport.processEnded(at: host)
    }

    // MARK: Faults

    /// Nil for a fault that a test injects through `World`.
    func planned(_ firing: Int) -> FaultPlan.Occurrence? { firing < faults.occurrences.count ? faults.occurrences[firing] : nil }

    func neverEnds(_ firing: Int) -> Bool { planned(firing).map { $0.end == nil } ?? false }

    /// Records that a firing keeps a host from running. It counts as effective if a process is running or would have started meanwhile.
    func hold(_ host: SimulatedHost, by firing: Int) {
        if host.isUp, host.pausedBy == 0 { faultEffects.mark(firing) }
        host.holders.append(firing)
    }

    func release(_ host: SimulatedHost, from firing: Int) {
        host.holders.removeAll { $0 == firing }
        // The remaining faults now keep the process from running.
        if host.isUp { markHolders(of: host) }
    }

    /// Credits the faults that keep a process from running. Once one of them does so for good, the others add nothing.
    private func markHolders(of host: SimulatedHost) {
        let permanent = host.holders.first(where: neverEnds)
        for firing in permanent.map({ [$0] }) ?? host.holders { faultEffects.mark(firing) }
    }

    package func faultStarts(_ index: Int) {
        timeline.trace.record(.faultStarted, host: index, at: clock.now)
        referee.faultStarted(index, in: self)
        agents?.history.begins(faults.occurrences[index].action, firing: index)
        faults.occurrences[index].action.simulated.begin(in: self, firing: index)
    }

    package func faultEnds(_ index: Int) {
        timeline.trace.record(.faultEnded, host: index, at: clock.now)
        referee.faultEnded(index, at: clock.now)
        func end() { faults.occurrences[index].action.simulated.end(in: self, firing: index) }
        if let agents { agents.history.ends(firing: index, end) } else { end() }
    }
}
