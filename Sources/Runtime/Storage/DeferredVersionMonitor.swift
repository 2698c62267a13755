import PatinaHost
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Publishes to the status what was replicated but is not applied (deferred versions, held values and paused tables), and logs pauses. It
/// runs on the writer's thread.
struct DeferredVersionMonitor {
    /// The minimum interval between counts of the versions that wait for paused tables.
    private static let interval = Duration.milliseconds(250)

    /// The values that were last published.
    private var logged: (versions: Int, reason: String?, held: Int) = (0, nil, 0)
    /// The tables that were paused or resuming at the last count.
    private var stopped: [TableReplication] = []
    private var next = Instant.zero

    mutating func update(with store: Store, for writer: WriterThread) {
        var paused = 0
        if store.isPausing || !stopped.isEmpty {
            guard !store.isPausing || stopped.isEmpty || Instant.now >= next, let spreads = try? store.tableReplication() else { return }
            next = .now + Self.interval
            paused = spreads.waitingVersions
            reportPauses(spreads.tables.filter { $0.state != .flowing }, writer)
        }
        // After startup, the number of deferred versions is known before their reason.
        let now = (store.waitingVersions - paused, store.waitingReason, store.heldValues)
        guard now != logged else { return }
        logged = now
        let missingTables = store.missingTables
        writer.state.withLock { state in
            (state.waitingVersions, state.waitingReason, state.heldValues) = now
            state.missingTables = missingTables
        }
    }

    private mutating func reportPauses(_ tables: [TableReplication], _ writer: WriterThread) {
        let logger = writer.state.withLock { state in
            state.pauseProblems = tables.compactMap { table in table.problem.map { Symptom(.other, $0, about: "table \(table.name)") } }
            return state.maintenance?.logger
        }
        for table in tables where !stopped.contains(where: { $0.name === table.name && $0.state == table.state }) {
            guard case .paused(let pause) = table.state else { continue }
            logger?.warning(
                "a table is paused", metadata: ["table": "\(table.name)", "since": "\(pause.sinceText)", "by": "\(pause.host)"])
        }
        for table in stopped where !tables.contains(where: { $0.name === table.name }) {
            logger?.notice("a table has resumed after a pause", metadata: ["table": "\(table.name)"])
        }
        stopped = tables
    }
}
