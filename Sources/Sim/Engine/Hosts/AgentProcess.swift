import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// What a process with an agent's defaults has beside its node and its store.
final class AgentProcess {
    let identities: IdentityAllocator
    let tokens = SimulatedTokens()
    /// Those of the listeners.
    let controllers: [any Controller]
    /// Nil unless the scenario has services.
    var services: ServiceProcess?
    /// Nil unless the scenario has SQL of its own.
    var session: SQLSession?
    var schemaReader: SchemaSummaryReader
    /// The last summary, and the store's revision when it was read.
    var schema: (summary: SchemaSummary, revision: UInt64)?
    /// As in an agent, a reading is followed by a pause, because it takes time in proportion to the number of tables.
    var pausesReading = false
    /// The number of writes that an agent would run before any client's.
    var urgentWrites = 0
    /// As the host has last published it.
    var view = HostView()
    var status: SimulatedStatus
    let migration = PendingMigration()

    init(_ settings: HostSettings, _ database: OpenedDatabase, isFounder: Bool, file: IdentityFile, salt: UInt64, now: Instant) {
        status = SimulatedStatus(settings.health, now: now)
        schemaReader = SchemaSummaryReader(isEnabled: settings.store.sharedSchema.isEnabled)
        let past = database.past
        identities = IdentityAllocator(
            node: database.actor, isFounder: isFounder, lineage: past.lineage, isNewActor: past.isNewActor,
            salt: salt,
            saved: file.text, save: { file.text = $0 })
        identities.noteStart(past)
        controllers = [TokenController(tokens), IdentityController(identities, past: past)]
    }
}

/// The file of an `IdentityAllocator`. An agent replaces it atomically and durably, so the simulated disk's faults do not apply.
///
/// A simulation has one thread, which is why `Sendable` is unchecked here and below.
final class IdentityFile: @unchecked Sendable {
    var text: String?
}

/// A secret without rights or cryptography. Its record has only the time of its creation.
struct SimulatedSecret: TokenContent {
    let created: Int64
    var expires: Int64? { nil }

    init?(name: String, value: [UInt8]) {
        guard let created = Int64(String(decoding: value, as: UTF8.self)) else { return nil }
        self.created = created
    }
}

/// Stands for an agent's registry of tokens.
final class SimulatedTokens: TokenSink, @unchecked Sendable {
    /// The lineages of which the host accepts a secret.
    private(set) var lineages: [String] = []

    func take(_ records: [ClusterRecord]) -> String? {
        lineages = TokenLedger<SimulatedSecret>(records).secrets.map(\.lineage)
        return nil
    }

    func take(_ state: TokenState) {}
}

extension SimulatedHost {
    func openSession(on store: Store, dialect: ScenarioDialect) {
        guard let agent = process?.agent else { return }
        let random = nodeRandom.fork("sql", UInt64(processID))
        agent.session = SQLSession(store, dialect: dialect, identities: agent.identities, random: random) { [wall] in wall.nanoseconds }
    }
}

extension Process {
    /// Runs a scenario's SQL, and has the controllers publish the identity ranges that it has claimed.
    func withSession<Result>(at now: Instant, _ body: (SQLSession) throws(StoreError) -> Result) throws(StoreError) -> Result {
        guard let agent, let session = agent.session else { throw .closed }
        let ranges = agent.identities.ownRanges
        defer { if agent.identities.ownRanges != ranges { core.handle(.review, now: now) } }
        return try body(session)
    }

    /// Runs a query in the scenario's dialect.
    func answer(to query: Statement, from reader: StoreReader, at now: Instant, isFirstEnough: Bool = false) throws(StoreError)
        -> QueryAnswer
    {
        guard agent?.session != nil else { return try QueryAnswer(to: query, from: reader, isFirstEnough: isFirstEnough) }
        return try withSession(at: now) { session throws(StoreError) in
            try session.answer(to: query, from: reader, isFirstEnough: isFirstEnough)
        }
    }

    /// A client's transaction would have to wait.
    func delaysWrites(toBuiltInTables: Bool = false) -> Bool { agent?.view.delaysWrites(toBuiltInTables: toBuiltInTables) == true }

    /// Why a client's transaction is refused.
    var writeRefusal: StoreError? { core.controllers?.settings.mutant == .refusalIgnored ? nil : agent?.view.writeRefusal }

    var acceptsCommands: Bool { !isStopping && agent?.urgentWrites ?? 0 == 0 }

    /// Runs a query on committed data, through the read connection.
    func rows(of query: Statement) throws(StoreError) -> [[Value]] { try answer(to: query).rows }

    func answer(to query: Statement) throws(StoreError) -> (columns: [String], rows: [[Value]]) {
        guard let store else { return ([], []) }
        let reader = if let reader { reader } else { try store.makeReader() }
        self.reader = reader
        let cursor = try reader.prepare(query)
        defer { cursor.finish() }
        var rows: [[Value]] = []
        while let row = try cursor.next() { rows.append(row) }
        return (cursor.columns, rows)
    }
}
