import PatinaCore
import Synchronization

/// What the writing connection knows in memory about versions and members, shared with the reading connections.
final class LedgerNotes: Sendable {
    private struct State {
        /// Complete versions that are not written yet (`PostponedRanges`). They stay here afterwards, because a reader's snapshot may be
        /// older.
        var postponed: [(site: Int, versions: IntervalSet)] = []
        /// Nil until the node has reported them.
        var absent: AbsentVersions?
        var members: MemberDetails?
        var services: (any ServiceInstanceSource)?
    }

    private let state = Mutex(State())

    func note(_ postponed: PostponedRanges) {
        if !postponed.isEmpty { state.withLock { $0.postponed = postponed.sites } }
    }

    func note(_ absent: AbsentVersions) { state.withLock { $0.absent = absent } }

    /// Nil until the node has reported them.
    var members: MemberDetails? {
        get { state.withLock { $0.members } }
        set { state.withLock { $0.members = newValue } }
    }

    /// Nil outside an agent.
    var services: (any ServiceInstanceSource)? {
        get { state.withLock { $0.services } }
        set { state.withLock { $0.services = newValue } }
    }

    /// Called when the database's content has been replaced.
    func forget() { state.withLock { $0 = State(members: $0.members, services: $0.services) } }

    /// The complete versions that may not be in the database yet. Read this before starting a read transaction, which then has all earlier
    /// ones.
    var postponed: UnwrittenRanges.Versions { state.withLock { $0.postponed } }

    /// The complete versions of a site that may not be in the database.
    func unwritten(_ site: Int) -> IntervalSet {
        state.withLock { $0.postponed.first { $0.site == site }?.versions } ?? IntervalSet()
    }

    /// The versions of an actor that are missing here and may exist on other nodes.
    func missing(_ entry: LedgerEntry, of actor: ActorID, isOwn: Bool) -> IntervalSet {
        let absent = state.withLock { $0.absent }
        // Until the node reports otherwise, gaps in its own versions are numbers that it skipped.
        return absent?.missing(entry, of: actor) ?? (isOwn ? IntervalSet() : entry.gaps)
    }
}

extension AbsentVersions {
    /// The key in `__patina_meta`.
    private static let key = "absent"

    static func write(_ bytes: [UInt8], _ connection: Connection) throws(StoreError) {
        let statement = try connection.statement("INSERT OR REPLACE INTO __patina_meta VALUES (?1, ?2)")
        try statement.bind(1, text: key)
        try statement.bind(2, blob: bytes)
        try statement.run()
    }

    static func read(_ connection: Connection) throws(StoreError) -> [UInt8] {
        let statement = try connection.statement("SELECT value FROM __patina_meta WHERE key = ?1")
        try statement.bind(1, text: key)
        guard try statement.step() else { return [] }
        defer { statement.reset() }
        return statement.blob(0)
    }
}

extension VersionLedger {
    /// Reads the ledger of all actors from the database.
    init(_ connection: Connection, _ sites: SiteTable) throws(StoreError) {
        self.init()
        for (site, actor) in sites.actors.enumerated() { try read(actor, site: site, from: connection) }
    }

    /// Reads one actor's versions from the database.
    mutating func read(_ actor: ActorID, site: Int, from connection: Connection) throws(StoreError) {
        for range in try Bookkeeping.readComplete(connection, site: site).ranges { apply(.completed(actor, versions: range)) }
        let buffered = try Bookkeeping.readBuffered(connection, site: site, actor: actor, 1...Bookkeeping.lastVersion, withBodies: false)
        for change in buffered.flatMap(\.changes) { apply(change) }
    }
}
