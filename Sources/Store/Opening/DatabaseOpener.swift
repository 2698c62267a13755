import CSQLite
import Glibc
import PatinaCore

/// The steps of opening a database that come before a `Store` exists: it configures the connection, creates or migrates Patina's tables,
/// establishes the identity and loads the catalog.
struct DatabaseOpener {
    let connection: Connection
    let options: StoreOptions

    /// Sets up a fresh connection: journal, durability, caches.
    func configure(for location: StoreLocation) throws(StoreError) {
        // This only affects a new database.
        if options.template == nil { try connection.execute("PRAGMA page_size = \(options.scale.pageBytes)") }
        switch location {
        case .file, .virtual, .immutable:
            sqlite3_busy_timeout(connection.handle, 5_000)
            // Some of these statements write. An automatic checkpoint would then bypass the `LogMark`, and could use up the last space on a
            // full disk.
            sqlite3_wal_autocheckpoint(connection.handle, 0)
            // This only affects a new database.
            try connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
            try connection.execute("PRAGMA journal_mode = WAL")
            try connection.execute("PRAGMA journal_size_limit = \(options.logBytes)")
            if case .file = location, !options.simulated {
                try connection.execute("PRAGMA mmap_size = \(Connection.mappedBytes)")
                // The WAL files are kept after a clean shutdown. A user with read-only access could not create them, and so could not read
                // the database.
                var stays: CInt = 1
                sqlite3_file_control(connection.handle, "main", SQLITE_FCNTL_PERSIST_WAL, &stays)
            }
            try connection.execute("PRAGMA synchronous = \(options.synchronous.rawValue)")
        case .memory:
            try connection.execute("PRAGMA journal_mode = MEMORY")
            if !options.sharesMemory { try connection.execute("PRAGMA locking_mode = EXCLUSIVE") }
        }
        try connection.execute("PRAGMA cache_size = -\(options.scale.writerCacheKiB)")
        try connection.execute("PRAGMA temp_store = MEMORY")
        // Dirty pages spill to the WAL before the commit, so that even the largest merge stays within the cache size.
        try connection.execute("PRAGMA cache_spill = \(options.scale.spills ? "ON" : "OFF")")
        _ = patina_sqlite3_db_config_flag(connection.handle, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 1)
    }

    /// The identity and version numbers that opening has established.
    struct Identity {
        var sites: SiteTable
        /// The site number of the local actor.
        var site: Int
        /// The generation of this opening, and the starting point for version numbers.
        var plan: VersionPlan
        /// Versions up to this one are reserved.
        var reserved: UInt64
        /// The database is an untouched copy of a template.
        var isEmpty = false
        /// The database's earlier locations and its current one.
        var homes: [MemberLife.Home] = []
        /// The identity that the database gave up in a clone resolution.
        var former: FormerIdentity?
        /// The warning of `LostLog`, if any.
        var loss: String?
    }

    /// Gives the database a new identity if clone resolution has decided that its clone keeps the old one.
    private func leaveIdentityToClone() throws(StoreError) {
        guard let floor = try Bookkeeping.readMeta(connection, CloneRecord.floorKey),
            let former = try Bookkeeping.readMeta(connection, "site"),
            let generation = try Bookkeeping.readMeta(connection, "generation")
        else { return }
        try Bookkeeping.writeMeta(connection, CloneRecord.previousSiteKey, former)
        try Bookkeeping.writeMeta(connection, CloneRecord.previousFloorKey, floor)
        try Bookkeeping.writeMeta(connection, CloneRecord.leftSiteKey, former)
        try Bookkeeping.writeMeta(connection, CloneRecord.leftFloorKey, floor)
        try connection.execute("DELETE FROM __patina_meta WHERE key = '\(CloneRecord.floorKey)'")
        let sites = SiteTable()
        try sites.reload(connection)
        let drawn = if options.simulated, let given = options.identity { given } else { try Self.freshIdentity() }
        let identity = sites.actors.indices.contains(Int(former)) ? CloneRecord.identity(drawn, above: sites.actors[Int(former)]) : drawn
        try BackupIdentity.give(connection, identity, generation: UInt64(clamping: generation), isRestored: false)
    }

    /// Records the database's location, and the version floor when it arrived there. Returns all recorded locations.
    private func noteHome(floor: UInt64) throws(StoreError) -> [MemberLife.Home] {
        guard let home = options.simulated ? options.home : CloneRecord.home(connection) else { return [] }
        var known: [(home: Int64, floor: Int64)] = []
        while known.count < MemberLife.homeLimit,
            let home = try Bookkeeping.readMeta(connection, CloneRecord.key(CloneRecord.homeKey, known.count))
        {
            known.append((home, try Bookkeeping.readMeta(connection, CloneRecord.key(CloneRecord.homeFloorKey, known.count)) ?? 0))
        }
        if known.first?.home != home {
            known = Array(([(home, Int64(clamping: floor))] + known).prefix(MemberLife.homeLimit))
            for (place, entry) in known.enumerated() {
                try Bookkeeping.writeMeta(connection, CloneRecord.key(CloneRecord.homeKey, place), entry.home)
                try Bookkeeping.writeMeta(connection, CloneRecord.key(CloneRecord.homeFloorKey, place), entry.floor)
            }
        }
        return known.reversed().map { MemberLife.Home(name: UInt64(bitPattern: $0.home), floor: UInt64(clamping: $0.floor)) }
    }

    /// Attaches `StoreOptions.pages` to the connection. Returns an identity only on their first use.
    func attachPages() throws(StoreError) -> Identity? {
        guard let pages = options.pages else { return nil }
        let actor = if let given = options.identity { given } else { try Self.freshIdentity() }
        let isFirst = pages.attach(to: connection, as: actor)
        if options.sharesMemory { try pages.handOver(connection) }
        return isFirst ? firstIdentity(actor) : nil
    }

    /// The identity of a template copy that has just been given its actor.
    private func firstIdentity(_ actor: ActorID) -> Identity {
        let facts = VersionPlan.Facts(actor: actor, generation: 0, head: 0, newest: nil, isRestored: false, wall: options.wallClock())
        let plan = VersionPlan(unreserved: facts)
        return Identity(sites: SiteTable(actor), site: 0, plan: plan, reserved: plan.floor + VersionReservation.block, isEmpty: true)
    }

    /// Creates Patina's tables in a new database, and raises the generation. The result is durable regardless of `synchronous`.
    ///
    /// - Parameter reservation: it is written before the database, so that it never lags behind. Nil for an in-memory database.
    func openIdentity(_ reservation: ReservationFile?) throws(StoreError) -> Identity {
        if options.template != nil {
            let actor = if let given = options.identity { given } else { try Self.freshIdentity() }
            if try StoreTemplate.begin(connection, as: actor) { return firstIdentity(actor) }
        }
        try connection.execute("PRAGMA synchronous = FULL")
        try connection.execute("BEGIN IMMEDIATE")
        do throws(StoreError) {
            let isOurs = try connection.integer("SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = '__patina_meta'") > 0
            if !isOurs { try create() }
            if options.remembersCluster { try SyncMark.open(connection, isNew: !isOurs) }
            // A backup has no actor of its own until it is opened.
            let isBackup = try Bookkeeping.readMeta(connection, BackupIdentity.copyKey) != nil
            if isBackup {
                let identity = if let given = options.identity { given } else { try Self.freshIdentity() }
                try BackupIdentity.give(connection, identity, generation: 0, isRestored: false)
            }
            try DatabaseFormat.migrate(connection)
            try leaveIdentityToClone()
            if options.remembersCluster {
                try MembersTable.reopen(connection, now: options.wallClock() / 1_000_000)
            } else {
                try MembersTable.empty(connection)
            }
            guard let site = try Bookkeeping.readMeta(connection, "site"),
                let generation = try Bookkeeping.readMeta(connection, "generation")
            else {
                throw .corrupt(message: "\(connection.name): the database has lost its identity (a row of __patina_meta is missing)")
            }
            let facts = try versionFacts(site: site, generation: generation)
            var plan = if let reservation { VersionPlan(facts, found: reservation.found) } else { VersionPlan(unreserved: facts) }
            plan.exceed(advertised: try Bookkeeping.readAdvertisedGeneration(connection, of: facts.actor))
            if reservation != nil {
                if options.skipsNumbersAtStart { plan.skip(facts, previous: try StartMark.read(connection)) }
                try StartMark(floor: plan.floor, wall: facts.wall).write(connection)
                if let file = options.simulated ? options.home : Lineage.inode(connection) {
                    try Lineage.update(connection, file: file, facts, plan, isBackup: isBackup)
                }
            }
            let loss = LostLog.find(
                connection, facts.actor, generation: isOurs ? generation : nil, isRestored: facts.isRestored, reservation?.found?.record)
            let reserved = plan.floor + VersionReservation.block
            try reservation?.write(VersionReservation(actor: facts.actor, generation: plan.generation, versions: reserved))
            try Bookkeeping.writeMeta(connection, "generation", Int64(plan.generation))
            if !options.simulated { try DerivedStamp.advance(connection, facts.actor, from: facts.generation, to: plan.generation) }
            try ChangeHistory.advance(on: connection, from: generation, to: plan.generation)
            if facts.isRestored { try Bookkeeping.writeMeta(connection, Bookkeeping.restoredKey, 0) }
            let homes = try noteHome(floor: plan.floor)
            try connection.execute("COMMIT")
            try connection.execute("PRAGMA synchronous = \(options.synchronous.rawValue)")
            let sites = SiteTable()
            try sites.reload(connection)
            guard site >= 0, site < Int64(sites.count) else {
                throw .corrupt(message: "\(connection.name): the database's own actor is not among its sites")
            }
            return Identity(
                sites: sites, site: Int(site), plan: plan, reserved: reserved, homes: homes,
                former: try CloneRecord.former(connection, sites), loss: loss)
        } catch {
            connection.rollBack()
            throw error
        }
    }

    /// Loads the catalog. A template copy with an unchanged schema uses the template's descriptions.
    func openCatalog(isEmpty: Bool) throws(StoreError) -> Catalog {
        guard let template = options.template else { return try Catalog.load(from: connection) }
        if !isEmpty, try connection.integer("PRAGMA schema_version") != template.schemaVersion { return try Catalog.load(from: connection) }
        return try Catalog(template.tables, keyings: template.keyings, schemaVersion: template.schemaVersion, connection, isEmpty: isEmpty)
    }

    private func versionFacts(site: Int64, generation: Int64) throws(StoreError) -> VersionPlan.Facts {
        let sites = SiteTable()
        try sites.reload(connection)
        guard site >= 0, site < Int64(sites.count), generation >= 0 else {
            throw .corrupt(message: "\(connection.name): the database's own actor is not among its sites")
        }
        let own = Int(site)
        let isRestored = try Bookkeeping.readMeta(connection, Bookkeeping.restoredKey) ?? 0
        return VersionPlan.Facts(
            actor: sites.actors[own], generation: UInt64(generation), head: try Bookkeeping.readHead(connection, site: own),
            newest: try Bookkeeping.readNewestTimestamp(connection, site: own)?.unixNanoseconds, isRestored: isRestored != 0,
            wall: options.wallClock())
    }

    private func create() throws(StoreError) {
        for table in Bookkeeping.tables + SchemaBookkeeping.tables + HeldTables.definitions() { try connection.execute(table) }
        let names = try connection.prepareUncached(
            "SELECT name FROM sqlite_schema WHERE type = 'table' AND name LIKE '~_~_patina~_%' ESCAPE '~'")
        var own: [String] = []
        while try names.step() { own.append(names.text(0)) }
        for name in own { try connection.makeGuards(name) }
        try Bookkeeping.writeMeta(connection, "format", DatabaseFormat.current)
        try Bookkeeping.writeMeta(connection, "generation", 0)
        let identity = if let given = options.identity { given } else { try Self.freshIdentity() }
        let sites = SiteTable()
        let site = try sites.makeOrdinal(of: identity, connection)
        try Bookkeeping.writeMeta(connection, "site", Int64(site))
        try Bookkeeping.writeMeta(connection, "folded", Bookkeeping.versionID(site, 0))
    }

    /// A random version 4 UUID.
    static func freshIdentity() throws(StoreError) -> ActorID {
        var words: (high: UInt64, low: UInt64) = (0, 0)
        let size = MemoryLayout.size(ofValue: words)
        guard withUnsafeMutableBytes(of: &words, { getentropy($0.baseAddress, size) }) == 0 else {
            throw .sqlite(code: SQLITE_IOERR, message: "cannot get random bytes from the system for the database's identity", sql: nil)
        }
        let high = (words.high & 0xFFFF_FFFF_FFFF_0FFF) | 0x0000_0000_0000_4000
        return ActorID(high: high, low: (words.low & 0x3FFF_FFFF_FFFF_FFFF) | 0x8000_0000_0000_0000)
    }
}
