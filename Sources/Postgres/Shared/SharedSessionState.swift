import PatinaAccess
import PatinaCore
import PatinaLogging
import PatinaPostgresCatalog
import PatinaStore
import Synchronization

/// What the sessions of one server have in common.
final class SharedSessionState: Sendable {
    private struct CachedCatalog {
        let revision: UInt64
        let rights: Rights?
        let catalog: SchemaCatalog
    }

    let node: any SessionSQLProvider & Telemetry
    /// For the server's own queries, which no token restricts.
    var unrestricted: any SessionSQLAccess { node.sessionSQL(for: .anonymous) }
    let statistics: PostgresStatistics
    let memory: SessionMemory
    let logger: Logger
    let identities: IdentityAllocator
    let locks = AdvisoryLocks()
    let sequenceLocks = SequenceLocks()
    let databaseNames = DatabaseNames()
    /// In microseconds since 1970.
    let startTime = wallClockMicroseconds()
    /// Statements that sleep or wait for an advisory lock.
    let waitingStatements = Atomic(0)
    /// The last result of `txid_current()`. It starts from the clock, so that it still increases after a restart.
    let transactionNumber = Atomic(wallClockMicroseconds())
    /// By process ID.
    let sessions = Mutex<[Int32: SessionControl]>([:])
    private let listeners = Mutex<BytewiseDictionary<[SessionControl]>>([:])
    private let catalogs = Mutex<[CachedCatalog]>([])

    init(
        node: any SessionSQLProvider & Telemetry, identities: IdentityAllocator, memoryBytes: Int, statistics: PostgresStatistics,
        logger: Logger
    ) {
        (self.node, self.statistics, self.logger) = (node, statistics, logger)
        self.identities = identities
        memory = SessionMemory(limit: memoryBytes)
    }

    /// In the order of the process IDs.
    var allSessions: [SessionControl] { sessions.withLock { Array($0.values) }.sorted { $0.key.process < $1.key.process } }

    func catalog(of schema: SessionSchema, for rights: Rights?) -> SchemaCatalog {
        if let known = catalogs.withLock({
            $0.last { $0.revision == schema.revision && $0.rights == rights && $0.rights?.read.listing === rights?.read.listing }?.catalog
        }) {
            return known
        }
        let catalog = SchemaCatalog(
            schema.declared, partOf: rights == nil ? nil : node.sessionSQL(for: .anonymous).schema().declared,
            reusing: catalogs.withLock { $0.last?.catalog })
        catalogs.withLock { catalogs in
            // Revisions grow, and a session keeps the catalog that it still uses.
            catalogs.removeAll { $0.revision + 1 < schema.revision }
            if catalogs.count >= PostgresLimits.cachedCatalogs { catalogs.removeFirst() }
            catalogs.append(CachedCatalog(revision: schema.revision, rights: rights, catalog: catalog))
        }
        return catalog
    }

    func setListening(_ isListening: Bool, on channel: String, _ session: SessionControl) {
        listeners.withLock { listeners in
            let sessions = (listeners[channel] ?? []).filter { $0 !== session } + (isListening ? [session] : [])
            listeners[channel] = sessions.isEmpty ? nil : sessions
        }
    }

    /// The lock is held throughout, so that all listeners see transactions in the same order.
    func notify(_ messages: [ChannelMessage]) {
        listeners.withLock { listeners in
            for message in messages {
                for session in listeners[message.channel] ?? [] { session.post([message]) }
            }
        }
    }
}
