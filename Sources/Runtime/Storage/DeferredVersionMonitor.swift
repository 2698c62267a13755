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
    private var published = StoreBacklog.empty
    /// The tables that were paused or resuming at the last count.
    private var stopped: [TableReplication] = []
    private var next = Instant.zero

    mutating func update(with store: Store, for writer: WriterThread) {
        var paused: (tables: [TableReplication], waitingVersions: Int)?
        if store.isPausing || !stopped.isEmpty {
            guard !store.isPausing || stopped.isEmpty || Instant.now >= next, let spreads = try? store.tableReplication() else { return }
            next = .now + Self.interval
            paused = spreads
            reportPauses(spreads.tables.filter { $0.state != .flowing }, writer)
        }
        let backlog = StoreBacklog(of: store, paused: paused)
        guard backlog != published else { return }
        published = backlog
        let missingTables = store.missingTables
        writer.state.withLock { ($0.backlog, $0.missingTables) = (backlog, missingTables) }
    }

    private mutating func reportPauses(_ tables: [TableReplication], _ writer: WriterThread) {
        let logger = writer.state.withLock { $0.maintenance?.logger }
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
