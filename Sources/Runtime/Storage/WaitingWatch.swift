import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// On the writer's thread: lets the status know what of other nodes waits, and the log which tables are paused.
struct WaitingWatch {
    /// Between two counts of what waits for paused tables.
    private static let interval = Duration.milliseconds(250)

    /// What the status has been told of the versions that wait for a schema, and of held values.
    private var told: (versions: Int, reason: String?, held: Int) = (0, nil, 0)
    /// The tables that did not flow at the last count.
    private var stopped: [TableSpread] = []
    private var next = Instant.zero

    mutating func look(at store: Store, for writer: WriterThread) {
        var paused = 0
        if store.isPausing || !stopped.isEmpty {
            guard !store.isPausing || stopped.isEmpty || Instant.now >= next, let spreads = try? store.tableSpreads() else { return }
            next = .now + Self.interval
            paused = spreads.waitingVersions
            tell(spreads.tables.filter { $0.state != .flowing }, writer)
        }
        // After a start it is known how many wait before it is known for what.
        let now = (store.waitingVersions - paused, store.waitingReason, store.heldValues)
        guard now != told else { return }
        told = now
        let missingTables = store.missingTables
        writer.state.withLock { state in
            (state.waitingVersions, state.waitingReason, state.heldValues) = now
            state.missingTables = missingTables
        }
    }

    private mutating func tell(_ tables: [TableSpread], _ writer: WriterThread) {
        let logger = writer.state.withLock { state in
            state.pauseProblems = tables.compactMap(\.problem)
            return state.maintenance?.logger
        }
        for table in tables where !stopped.contains(where: { $0.name == table.name && $0.state == table.state }) {
            guard case .paused(let pause) = table.state else { continue }
            logger?.warning(
                "a table is paused", metadata: ["table": "\(table.name)", "since": "\(pause.sinceText)", "by": "\(pause.host)"])
        }
        for table in stopped where !tables.contains(where: { $0.name == table.name }) {
            logger?.notice("a table goes on after a pause", metadata: ["table": "\(table.name)"])
        }
        stopped = tables
    }
}
