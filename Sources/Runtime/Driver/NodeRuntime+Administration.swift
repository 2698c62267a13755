import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Implements the operator's commands. Their database work has the highest priority in the `WriterQueue`, so that it does not queue behind
/// client writes.
extension NodeRuntime: Administration {
    package var cluster: UInt16 { driver.cluster.withLock { $0 } }

    package func setCluster(_ cluster: UInt16) async throws(StoreError) {
        let configured = driver.configuration.cluster
        try await withStoreThenNode { (store: Store) throws(StoreError) in
            try store.choose(cluster: cluster, configured: configured)
            return store.ledger
        } _: {
            $0.join(cluster: cluster, stored: $1)
        }
    }

    package func memberReports() async -> [MemberReport] {
        await ask { driver in
            let unheard = driver.running?.node.unheardMembers ?? []
            return (driver.controllers?.register.history.reports(of: driver.members, now: .now) ?? [])
                + unheard.map { MemberReport(Member(record: $0, incarnation: 0, state: .down), standing: .unheard) }
        } ?? []
    }

    package func ledger() async throws(StoreError) -> VersionLedger { try await whileRunning { $0.running?.node.ledger } }

    package func ledgers() async throws(StoreError) -> (node: VersionLedger, stored: VersionLedger) {
        let both = try await withStoreThenNode { (store: Store) throws(StoreError) in
            try store.storedLedger()
        } _: { driver, stored in
            (driver.running?.node.ledger, stored)
        }
        guard let node = both.0 else { throw .closed }
        return (node, both.1)
    }

    package func reconcileLedger() async throws(StoreError) {
        try await withStoreThenNode { (store: Store) throws(StoreError) in
            try store.reconcileLedger()
            return store.ledger
        } _: {
            $0.reconcile(stored: $1)
        }
    }

    package func mergeBuffered(_ actor: ActorID, version: UInt64) async throws(StoreError) -> BufferedOutcome {
        try await withStoreThenNode { (store: Store) throws(StoreError) in
            try store.mergeBuffered(actor, version: version)
        } _: { driver, result in
            if !result.1.isEmpty { driver.storeUpdated(StoreUpdate(changes: result.1)) }
            return result.0
        }
    }

    package func subscriptionSummaries() async throws(StoreError) -> (summaries: [SubscriptionSummary], file: String?) {
        guard let summaries = await subscriptions.summaries() else { throw .closed }
        return (summaries, driver.configuration.subscriptionsFile)
    }

    package func treePlace() async throws(StoreError) -> TreePlace { try await whileRunning { $0.running?.node.treePlace(now: .now) } }

    package func reloadDictionaries() async throws(DictionaryError) -> Int {
        let read = OneShot<(files: DictionaryFiles, faults: [DictionaryError])>()
        startThread(named: "patina-dicts") { [settings = driver.configuration.compression] in read.complete(DictionaryFiles.read(settings))
        }
        // Wait in a separate task, which is never cancelled.
        guard let (files, faults) = await Task(operation: { await read.wait() }).value else {
            preconditionFailure("the dictionary thread must deliver a result")
        }
        if let fault = faults.first { throw fault }
        await ask { $0.compression?.replace(files) }
        return files.count
    }

    private func whileRunning<Answer: Sendable>(_ question: @escaping @Sendable (NodeDriver) -> Answer?) async throws(StoreError) -> Answer
    {
        guard let answer = await ask(question) ?? nil else { throw .closed }
        return answer
    }

    /// Runs `first` on the writer's thread and `then` on the node's loop, after every earlier store reply and before every later one.
    private func withStoreThenNode<Found: Sendable, Answer: Sendable>(
        _ first: @escaping @Sendable (Store) throws(StoreError) -> Found, _ then: @escaping @Sendable (NodeDriver, Found) -> Answer
    ) async throws(StoreError) -> Answer {
        let answer = OneShot<Answer>()
        try await writer.request(lane: .control, timeout: nil) { [driver] (store: Store) throws(StoreError) in
            let found = try first(store)
            driver.loop.execute { answer.complete(then(driver, found)) }
        }
        // The loop runs work in order, so the result is ready by then, unless the loop has stopped.
        return try await whileRunning { _ in answer.current }
    }
}

extension WriterThread {
    /// The cluster ID to start with. A difference from the configured one is logged.
    func cluster(configured: UInt16, logger: Logger) async throws(StoreError) -> UInt16 {
        let cluster = try await request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
            try store.cluster(configured: configured) { chosen in
                logger.warning("moving this database from cluster \(chosen) to cluster \(configured), because gossip.cluster_id changed")
            }
        }
        if cluster != configured {
            let words = "using the cluster ID that was set for this database"
            let metadata: Logger.Metadata = ["cluster_id": "\(cluster)"]
            if configured == 0 {
                logger.info("\(words)", metadata: metadata)
            } else {
                logger.warning("\(words), not \(configured); change or remove gossip.cluster_id", metadata: metadata)
            }
        }
        return cluster
    }
}
