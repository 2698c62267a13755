import CSQLite
import Glibc
import PatinaCore

/// Checks a closed database file without writing to it. It covers everything that `Store.verify` does, and the reservation file.
public enum DatabaseCheck {
    /// The result of a check.
    public struct Outcome: Hashable, Sendable {
        /// A sentence for each violation; none when the database is sound.
        public var violations: [String]
        public var actor: ActorID
        public var generation: UInt64
        /// The highest version of the database's own actor.
        public var head: UInt64
        public var tables: Int
        /// A backup has no identity: its actor is all zeros, and its generation and head are 0.
        public var isBackup = false
    }

    /// Checks the file.
    ///
    /// - Parameter progress: called periodically with the current object and the number of its rows that are done.
    /// - Throws: `StoreError.busy` when an agent has the file open; `StoreError.sqlite` when it cannot be read; `StoreError.corrupt` when
    ///   it is not a Patina database, or is too damaged to read its schema.
    public static func run(
        path: String, progress: @escaping (_ what: String, _ rows: Int64) -> Void = { _, _ in }
    ) throws(StoreError) -> Outcome {
        let path = DatabaseFiles.resolved(path)
        if let reason = DatabaseFiles.absence(of: path) { throw .sqlite(code: SQLITE_CANTOPEN, message: "\(path): \(reason)", sql: nil) }
        // The lock keeps an agent from starting during the check.
        let lock = try DatabaseLock(existing: path)
        defer { withExtendedLifetime(lock) {} }
        // Without a WAL the file is opened as immutable, so that reading creates no files beside it.
        let connection = try Connection(
            hasLog(path) ? .file(path) : .immutable(path), readOnly: true, userStatementLimit: 0, definesGuard: true)
        defer { connection.close() }
        // SQLite's check compiles the expressions of the schema while it runs.
        connection.addBackportedFunctions()
        try connection.execute("BEGIN")
        let isOurs: Bool
        do throws(StoreError) {
            try connection.checkLogPageSize()
            isOurs = try connection.integer("SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = '__patina_meta'") > 0
        } catch {
            // A WAL of another database may have made it unreadable.
            throw try logDamage(path, connection).map { .corrupt(message: "\(path): \($0.description)") } ?? error
        }
        guard isOurs else { throw .corrupt(message: "\(path): this is a SQLite database, but not a Patina database") }
        try DatabaseFormat.bridge(connection)
        try connection.execute("PRAGMA query_only = ON")
        let site = try Bookkeeping.readMeta(connection, "site")
        let isCopy = try Bookkeeping.readMeta(connection, BackupIdentity.copyKey) != nil
        guard site != nil || isCopy, let generation = try Bookkeeping.readMeta(connection, "generation") else {
            throw .corrupt(message: "\(path): the database has lost its identity (a row of __patina_meta is missing)")
        }
        let sites = SiteTable()
        try sites.reload(connection)
        if let site, site < 0 || site >= Int64(sites.count) {
            throw .corrupt(message: "\(path): the database's own actor is not among its sites")
        }
        let catalog = try Catalog.load(from: connection)
        let ledger = try VersionLedger(connection, sites)
        let actor = site.map { sites.actors[Int($0)] } ?? ActorID(high: 0, low: 0)
        let database = CheckedDatabase(
            connection: connection, catalog: catalog, sites: sites, overlay: ClockOverlay(), ledger: ledger,
            waiting: try SchemaBookkeeping.readDeferredTotals(connection))
        try database.clocks.refresh(fromStart: true)
        var verifier = Verifier(database, progress: progress)
        var outcome = Outcome(
            violations: [], actor: actor, generation: UInt64(clamping: generation), head: ledger.head(of: actor),
            tables: catalog.tables.count, isBackup: site == nil)
        do throws(StoreError) {
            try verifier.run()
            let suspended = try DerivedData.failures(of: try SuspendedIndexes(connection: connection).all(), connection)
            outcome.violations = verifier.violations + verifier.failingExpressions + suspended
            if !outcome.violations.isEmpty, try !DerivedStamp.isCurrent(connection, actor, generation: outcome.generation),
                try !DerivedData(connection).indexes.isEmpty
            {
                outcome.violations.append(
                    "another SQLite may have built the indexes on expressions and defaults: the next start rebuilds them")
            }
        } catch {
            guard case .corrupt(let message) = error else { throw error }
            // The earlier findings are reported too.
            outcome.violations = verifier.violations + ["\(message); the rest could not be checked"]
        }
        if let damage = try logDamage(path, connection) { outcome.violations.insert(damage.description, at: 0) }
        outcome.violations += try rangeViolations(connection, sites)
        if !outcome.isBackup { outcome.violations += try reservationViolations(path, outcome) }
        return outcome
    }

    private static func hasLog(_ path: String) -> Bool {
        var status = stat()
        return stat(path + "-wal", &status) == 0 && status.st_size > 0
    }

    private static func logDamage(_ path: String, _ connection: Connection) throws(StoreError) -> LogDamage? {
        guard access(ReservationFile.path(of: path), R_OK) == 0 else { return nil }
        let reservation = try ReservationFile(database: path, vfs: nil, readOnly: true)
        let mark = try reservation.readMark()
        return LogDamage.find(connection, mark) ?? LogDamage.findExchange(connection, mark, reservation.readWitness())
    }

    private static func rangeViolations(_ connection: Connection, _ sites: SiteTable) throws(StoreError) -> [String] {
        var violations: [String] = []
        let statement = try connection.prepareUncached("SELECT site, first, last FROM __patina_ledger ORDER BY site, first")
        var previous: (site: Int64, last: Int64)?
        while try statement.step() {
            let (site, first, last) = (statement.integer(0), statement.integer(1), statement.integer(2))
            if site < 0 || site >= Int64(sites.count) {
                violations.append("complete versions \(first)-\(last) name site \(site), which does not exist")
            }
            if let previous, previous.site == site, previous.last >= first {
                violations.append("complete versions \(first)-\(last) of site \(site) overlap with those up to \(previous.last)")
            }
            previous = (site, last)
        }
        return violations
    }

    /// A copied database needs no reservation. If there is one, it must cover the versions that the database has used.
    private static func reservationViolations(_ path: String, _ outcome: Outcome) throws(StoreError) -> [String] {
        guard access(ReservationFile.path(of: path), R_OK) == 0 else { return [] }
        let file = try ReservationFile(database: path, vfs: nil, readOnly: true)
        guard let found = file.found else { return [] }
        if found.isDamaged { return ["the reservation of version numbers is damaged"] }
        guard let record = found.record, record.actor == outcome.actor, record.generation >= outcome.generation,
            record.versions < outcome.head
        else { return [] }
        return ["local version \(outcome.head) is above the \(record.versions) that are reserved"]
    }
}
