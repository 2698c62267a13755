// Goal: a peer shows all of a transaction with DDL or none of it, and keeps every write that a drop or a conversion had not seen.
// Method: stores exchange chosen chunks, and are read without any background work in between.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct MigrationTests {
    private static let recipe = [
        "CREATE TABLE new (id INTEGER PRIMARY KEY, name TEXT, state TEXT)", "INSERT INTO new SELECT id, name, 'copied' FROM users",
        "DROP TABLE users", "ALTER TABLE new RENAME TO users",
    ]

    /// Stores that all have the table `users`, which is large if it has more than 20 rows.
    struct Cluster {
        let harness: StoreHarness
        let a: Store, b: Store, c: Store

        init(_ name: String, rows: Int = 3, _ adjust: (inout StoreOptions) -> Void = { _ in }) throws {
            harness = StoreHarness("migration-\(name)-\(rows)")
            func configure(_ options: inout StoreOptions) {
                options.limits.chunkBytes = 512
                adjust(&options)
            }
            (a, b, c) = try (
                harness.shared(1, at: nil, configure), harness.shared(2, at: nil, configure), harness.shared(3, at: nil, configure)
            )
            try a.run("CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT, cents INTEGER)")
            try a.fill("users", rows, with: "i, 'user ' || i, 100 * i")
            try converge()
        }

        func converge() throws { try harness.converge(a, b, c) }
    }

    @Test(
        "migrations: a peer has the old table until the last chunk, and then the new one with its rows", arguments: [3, 400], [false, true])
    func unit(rows: Int, isReversed: Bool) throws {
        // The migration exceeds the limit on deferred versions.
        let cluster = try Cluster("unit-\(isReversed)", rows: rows) { $0.limits.waitingBytes = isReversed ? 1 << 20 : 1_024 }
        let chunks = try cluster.a.migrate(Self.recipe).chunks
        #expect(chunks.count > 1 && Set(chunks.map(\.id.version)).count == 1)
        for chunk in isReversed ? chunks.reversed() : chunks {
            try cluster.b.finishUpkeep()
            #expect(try cluster.b.text("SELECT count(cents) FROM users") == ["\(rows)"])
            cluster.b.take([chunk])
        }
        #expect(try cluster.b.text("SELECT count(state) FROM users") == ["\(rows)"])
        try cluster.converge()
        #expect(try cluster.b.sharedSchemaStatus().unseen == [])
    }

    @Test(
        "migrations: DDL is in force with the commit that merges it, and a large table is rebuilt if the rows need it", arguments: [3, 60])
    func inForceAtOnce(rows: Int) throws {
        let cluster = try Cluster("at-once", rows: rows)
        cluster.b.take(try cluster.a.run("CREATE TABLE x (id INTEGER PRIMARY KEY)", "ALTER TABLE users ADD state TEXT").chunks)
        #expect(try cluster.b.text("SELECT count(state), (SELECT count(*) FROM x) FROM users") == ["0|0"])
        cluster.b.take(
            try cluster.a.run(
                "ALTER TABLE users ADD at TEXT DEFAULT CURRENT_TIMESTAMP", "ALTER TABLE users ALTER cents TYPE TEXT",
                "UPDATE users SET at = 'then'"
            ).chunks)
        #expect(try cluster.b.text("SELECT DISTINCT at, typeof(cents) FROM users") == ["then|text"])
        try cluster.converge()
    }

    @Test("migrations: one whose rows were all overwritten waits for the versions that overwrote them")
    func overwrittenRows() throws {
        let cluster = try Cluster("overwritten") { $0.limits.chunkBytes = 8_192 }
        let migration = try #require(cluster.a.run("ALTER TABLE users ADD state TEXT", "UPDATE users SET state = 'pending'").version)
        try cluster.a.run("UPDATE users SET state = 'active'")
        let served = try cluster.a.serve([.versions(cluster.a.actor, migration...(migration + 1))]).chunks
        let required = cluster.b.ledger.unapplied(among: cluster.a.ledger.completeVersions)
        let alone = VersionGroup(chunks: served.filter { $0.id.version == migration }, empties: [], required: required)
        _ = cluster.b.perform(alone.operation)
        #expect(try cluster.b.columnNames(of: "users") == ["id", "name", "cents"])
        _ = cluster.b.perform(VersionGroup(chunks: served, empties: [], required: required).operation)
        #expect(try cluster.b.text("SELECT DISTINCT state FROM users") == ["active"])
    }

    @Test("migrations: one in a catch-up group does not wait for later writes that exceeded the deferral limit", arguments: [3, 2_000])
    func fullBacklog(rows: Int) throws {
        let cluster = try Cluster("backlog", rows: rows) { $0.limits.waitingVersions = 2 }
        let (a, b) = (cluster.a, cluster.b)
        let migration = try #require(a.migrate(Self.recipe).version)
        try a.run("UPDATE users SET state = 'active' WHERE id = 1")
        let later = try (1...3).flatMap { try a.run("INSERT INTO users VALUES (-\($0), 'later', 'new')").chunks }
        let served = try a.serve([.versions(a.actor, migration...(migration + 1))]).chunks
        let required = b.ledger.unapplied(among: a.ledger.completeVersions)
        _ = b.perform(.apply(chunks: later + served.filter { $0.ties == .none }, empties: []))
        _ = b.perform(VersionGroup(chunks: served.filter { $0.ties != .none }, empties: [], required: required).operation)
        #expect(try b.text("SELECT count(state), min(state) FROM users") == ["\(rows + 2)|active"])
        b.take(later)
        #expect(try b.text("SELECT count(state) FROM users") == ["\(rows + 3)"])
    }

    @Test("migrations: a snapshot is refused if an empty table would replace one with rows during its transfer")
    func snapshotAfterReplacement() throws {
        let cluster = try Cluster("snapshot-replaced")
        try cluster.a.migrate(Self.recipe)
        #expect(cluster.b.refusal(of: try cluster.a.makeCopy())?.contains("was replaced") == true)
        #expect(try cluster.b.text("SELECT count(cents) FROM users") == ["3"])
        try cluster.converge()
    }

    @Test("migrations: a snapshot that does not fit leaves no empty table behind")
    func unfitSnapshot() throws {
        let cluster = try Cluster("snapshot-unfit")
        try cluster.a.run("ALTER TABLE users ADD state TEXT", "CREATE TABLE x (id PRIMARY KEY)", "INSERT INTO x VALUES (1)")
        #expect(cluster.b.refusal(of: try cluster.a.makeCopy())?.contains("different tables") == true)
        #expect(try cluster.b.schemaInForce().tables.map(\.name) == ["users"])
    }

    @Test("migrations: a table of an abandoned snapshot is not declared again by DDL")
    func abandonedSnapshot() throws {
        let cluster = try Cluster("snapshot-abandoned")
        try cluster.a.run("CREATE TABLE x (id PRIMARY KEY)", "INSERT INTO x VALUES (1)")
        _ = cluster.b.ask(.write(offset: 0, try cluster.a.makeCopy()))
        _ = cluster.b.ask(.dropTaken)
        for ddl in ["CREATE TABLE IF NOT EXISTS x (id PRIMARY KEY)", "ALTER TABLE x ADD v", "DROP TABLE x"] {
            #expect(cluster.b.failure(of: ddl) == .notPossibleNow)
        }
        try cluster.converge()
        try cluster.b.run("ALTER TABLE x ADD v")
        #expect(try cluster.b.text("SELECT id FROM x") == ["1"])
    }

    @Test("migrations: DDL without rows does not count as applied while a snapshot keeps it from the tables", arguments: [false, true])
    func ddlDuringSnapshot(isInstalled: Bool) throws {
        let cluster = try Cluster("snapshot-ddl-\(isInstalled)")
        let (a, b) = (cluster.a, cluster.b)
        _ = b.ask(.write(offset: 0, try a.makeCopy()))
        let created = try a.run("CREATE TABLE x (id PRIMARY KEY)")
        let version = try #require(created.version)
        b.take(created.chunks)
        try b.finishUpkeep()
        #expect(try b.schemaInForce().tables.map(\.name) == ["users"] && !b.ledger.isComplete(a.actor, version))
        _ = b.ask(isInstalled ? .install : .dropTaken)
        try b.finishUpkeep()
        #expect(try b.schemaInForce().tables.map(\.name) == ["users", "x"] && b.ledger.isComplete(a.actor, version))
    }

    @Test("migrations: DDL waits with its rows for a paused table, and for another migration")
    func deferred() throws {
        let cluster = try Cluster("deferred")
        let (a, b) = (cluster.a, cluster.b)
        b.take(try a.pause("users", host: "a").chunks)
        let first = try a.run("ALTER TABLE users ADD state TEXT", "UPDATE users SET state = 'pending'", "CREATE TABLE x (id PRIMARY KEY)")
        b.take(try a.run("CREATE TABLE y (id PRIMARY KEY)", "INSERT INTO x VALUES (1)").chunks + first.chunks)
        try b.finishUpkeep()
        #expect(try b.schemaInForce().tables.map(\.name) == ["users"] && b.columnNames(of: "users").count == 3 && b.waitingVersions == 2)
        b.take(try #require(try a.resume("users")).chunks)
        cluster.harness.clock.nanoseconds += 5_000_000_000
        try b.finishUpkeep()
        #expect(try b.text("SELECT count(state), (SELECT count(*) FROM x), (SELECT count(*) FROM y) FROM users") == ["3|1|0"])
    }

    @Test("migrations: deferred ones are merged with the catch-up group that they need, and that needs them")
    func cycle() throws {
        let cluster = try Cluster("cycle") { $0.limits.chunkBytes = 8_192 }
        let (a, b) = (cluster.a, cluster.b)
        try a.run("CREATE TABLE t (id INTEGER PRIMARY KEY, v)", "INSERT INTO t VALUES (1, 'first'), (2, 'kept')")
        try a.run("UPDATE t SET v = 'second' WHERE id = 1")
        b.take(try a.run("CREATE TABLE u (id INTEGER PRIMARY KEY)", "ALTER TABLE t ADD c", "INSERT INTO t VALUES (3, 'v', 'c')").chunks)
        b.take(try a.run("INSERT INTO u VALUES (1)").chunks)
        try b.finishUpkeep()
        #expect(b.waitingVersions == 2)
        let required = b.ledger.unapplied(among: a.ledger.completeVersions)
        let served = try a.serve(try #require(required[a.actor]).ranges.map { .versions(a.actor, $0) }).chunks
        _ = b.perform(VersionGroup(chunks: served, empties: [], required: required).operation)
        #expect(try b.text("SELECT group_concat(v), (SELECT count(*) FROM u) FROM t") == ["second,kept,v|1"])
    }

    @Test("migrations: a large table's dropped column takes no writes while the table is rebuilt")
    func droppedColumn() throws {
        let cluster = try Cluster("dropped", rows: 60)
        cluster.b.take(try cluster.a.run("ALTER TABLE users DROP name").chunks)
        for store in [cluster.a, cluster.b] {
            #expect(try store.sharedSchemaStatus().pending.count == 1)
            #expect(#expect(throws: StoreError.self) { try store.run("UPDATE users SET name = 'lost'") }?.code == .noSuchColumn)
        }
    }

    @Test("migrations: one that a peer cannot apply shows none of its rows there, and is retried")
    func failure() throws {
        let cluster = try Cluster("failure")
        let (a, b) = (cluster.a, cluster.b)
        try b.connection.execute("CREATE VIEW people AS SELECT 1")
        b.take(try a.run("UPDATE users SET cents = 0", "ALTER TABLE users RENAME TO people").chunks + a.run("CREATE TABLE x (v)").chunks)
        try b.finishUpkeep()
        #expect(try b.text("SELECT sum(cents), (SELECT count(*) FROM x) FROM users") == ["600|0"])
        #expect(b.waitingReason?.contains("a migration that failed") == true)
        try b.connection.execute("DROP VIEW people")
        while try b.maintain(.vacuum) {}
        try b.finishUpkeep()
        #expect(try b.text("SELECT sum(cents) FROM people") == ["0"])
    }

    @Test("migrations: they replicate as in release 0.5.0 until every host can follow")
    func olderHosts() throws {
        let cluster = try Cluster("older")
        cluster.a.migrations.broker = { _ throws(StoreError) in throw .closed }
        cluster.a.migrations.support = .lacking
        #expect(try cluster.a.migrate(Self.recipe).chunksByVersion.count == 2)
        try cluster.converge()
        // A host that is down could follow when the first table was created.
        cluster.b.migrations.support = .unknown
        #expect(try cluster.b.migrate(Self.recipe).chunksByVersion.count == 1)
    }

    // MARK: Unseen writes

    @Test("unseen writes: those to a replaced table are kept on every host, hold back the purge, and are dismissed everywhere")
    func replacedTable() throws {
        let cluster = try Cluster("replaced")
        let (a, b, c) = (cluster.a, cluster.b, cluster.c)
        c.take(try b.run("INSERT INTO users VALUES (7, 'new', 7)", "UPDATE users SET name = 'changed' WHERE id = 1").chunks)
        try b.run("DELETE FROM users WHERE id = 2")
        try a.migrate(Self.recipe)
        try cluster.converge()
        for store in [a, b, c] {
            #expect(try store.unseenTexts() == ["users (1) name='changed'", "users (2) deleted", "users (7) name='new' cents=7"])
            #expect(try store.sharedSchemaStatus().unseen.map(\.count) == [3])
        }
        try cluster.harness.expireDrops(in: a)
        #expect(try a.declaredSchema().tables.count == 2)
        let change = try #require(a.migrations.unseenWrites().first).summary.changeID
        #expect(try a.schemaHistory().entry(id: change)?.statement == "DROP TABLE users")
        #expect(try c.migrations.dismissUnseenWrites(of: change).results[0].rowsAffected == 3)
        try cluster.converge()
        for store in [a, b, c] { #expect(try store.text("SELECT count(*) FROM __patina_unseen") == ["0"]) }
        #expect(try a.declaredSchema().tables.count == 1)
    }

    @Test("unseen writes: if two hosts replace a table at once, those that either has missed are reported")
    func concurrentDrops() throws {
        let cluster = try Cluster("concurrent")
        try cluster.b.run("UPDATE users SET name = 'apart' WHERE id = 1")
        for store in [cluster.a, cluster.b] { try store.migrate(Self.recipe) }
        try cluster.converge()
        for store in [cluster.a, cluster.b, cluster.c] { #expect(try store.unseenTexts().contains("users (1) name='apart'")) }
    }

    @Test("unseen writes: those that arrive after the purge are kept too, and a revert of the drop settles them", arguments: [false, true])
    func lateWrites(isPurged: Bool) throws {
        let cluster = try Cluster("late-\(isPurged)")
        let write = try cluster.b.run("UPDATE users SET cents = 1 WHERE id = 3")
        try cluster.a.run("DROP TABLE users")
        if isPurged { try cluster.harness.expireDrops(in: cluster.a) }
        cluster.a.take(write.chunks)
        #expect(try cluster.a.unseenTexts() == ["users (3) cents=1"])
        guard !isPurged else { return }
        _ = try cluster.a.revertLastChange()
        try cluster.converge()
        try cluster.b.run("UPDATE users SET cents = 2")
        try cluster.converge()
        #expect(try cluster.a.unseenTexts() + cluster.b.unseenTexts() + cluster.c.unseenTexts() == [])
    }

    @Test("unseen writes: their host keeps them if the purge overtakes the drop")
    func purgeFirst() throws {
        let cluster = try Cluster("purge-first")
        let (a, b) = (cluster.a, cluster.b)
        try b.run("UPDATE users SET cents = 1 WHERE id = 3")
        let migration = try #require(a.migrate(Self.recipe).version)
        try cluster.harness.expireDrops(in: a)
        b.take(try a.serve([.versions(a.actor, (migration + 1)...a.ledger.head(of: a.actor))]).chunks)
        try b.finishUpkeep()
        try b.learn(from: a)
        #expect(try b.unseenTexts() == ["users (3) cents=1"])
    }

    @Test("unseen writes: those to a dropped or converted column are kept, and no others", arguments: [3, 60])
    func columns(rows: Int) throws {
        let cluster = try Cluster("columns", rows: rows)
        let (a, b) = (cluster.a, cluster.b)
        a.take(try b.run("UPDATE users SET name = 'seen' WHERE id = 2").chunks)
        let unseen = try b.run("UPDATE users SET name = 'missed' WHERE id = 1", "INSERT INTO users VALUES (99, NULL, 350)")
        try a.run(
            "ALTER TABLE users ADD title TEXT", "UPDATE users SET title = name", "ALTER TABLE users DROP name",
            "ALTER TABLE users ALTER cents TYPE REAL", "UPDATE users SET cents = cents / 100.0")
        a.take(unseen.chunks)
        try cluster.converge()
        try b.run("UPDATE users SET cents = 9.5, title = 'later'")
        try cluster.converge()
        #expect(try a.unseenTexts() == ["users.name (1) name='missed'"])
        #expect(try b.unseenTexts() == ["users (1) name='missed'", "users (99) name=NULL cents=350", "users.name (1) name='missed'"])
    }

    @Test("unseen writes: those that followed a conversion are not reported when a clone reissues its record")
    func reissuedRecords() throws {
        let cluster = try Cluster("reissued")
        try cluster.a.run("ALTER TABLE users ALTER cents TYPE REAL", "UPDATE users SET cents = cents / 100.0")
        try cluster.converge()
        try cluster.b.run("UPDATE users SET cents = 9.5 WHERE id = 1")
        try cluster.converge()
        #expect(try cluster.a.reissue(above: 0) != nil)
        try cluster.converge()
        #expect(try cluster.a.unseenTexts() + cluster.b.unseenTexts() + cluster.c.unseenTexts() == [])
    }

    @Test("unseen writes: the defaults that a host inserts while it still rebuilds the table are not reported")
    func defaults() throws {
        let cluster = try Cluster("defaults", rows: 60)
        try cluster.a.run("ALTER TABLE users ADD at TEXT DEFAULT CURRENT_TIMESTAMP", "ALTER TABLE users ADD n INTEGER NOT NULL")
        try cluster.converge()
        cluster.b.take(try cluster.a.run("ALTER TABLE users DROP at", "ALTER TABLE users DROP n").chunks)
        cluster.a.take(try cluster.b.run("INSERT INTO users (id, name) VALUES (99, 'x')").chunks)
        try cluster.converge()
        #expect(try cluster.a.unseenTexts() + cluster.b.unseenTexts() + cluster.c.unseenTexts() == [])
    }

    @Test("unseen writes: a record of any size is split, and read back whole")
    func largeRecords() {
        var (seen, actor) = (VersionSets(), ActorID(high: 0, low: 1))
        for number in 1...5_000 { seen.insert(IntervalSet(1...UInt64.max / 2), of: ActorID(high: UInt64(number), low: 0)) }
        let discards = (0..<600).map { Discard(Discard.Subject(table: "table \($0)", column: ""), changeID: "id", tableName: "t") }
        let records = DiscardRecord(milliseconds: 1, origin: ActorVersion(actor, 1), discards: discards, seen: seen).changes(number: 0)
            .compactMap { change in
                if case .put(let record) = change { record } else { nil }
            }
        #expect(records.allSatisfy { $0.value.count <= ClusterRecord.valueByteLimit })
        let read = Discards(records.compactMap(DiscardRecord.decode), SchemaDeclarations())
        #expect(read[discards[0].subject]?.seen == seen && read[discards[599].subject]?.seen == seen)
        #expect(DiscardRecord.pruning(records) == [])
        let many = (0...DiscardRecord.countLimit).flatMap {
            DiscardRecord(milliseconds: Int64($0), origin: ActorVersion(actor, 1), discards: [discards[0]], seen: VersionSets()).changes(
                number: $0)
        }
        #expect(
            DiscardRecord.pruning(many.compactMap { if case .put(let record) = $0 { record } else { nil } }) == [
                .delete(.schemaSeen, key: "\(actor.hexadecimal)-1-0-0")
            ])
    }

    // MARK: Reverts

    @Test("column reverts: a host that lacked writes at the time of the drop refuses, and names the one that dropped the column")
    func staleArchive() throws {
        let cluster = try Cluster("stale") { $0.sharedSchema.host = "the-dropper" }
        try cluster.a.run("UPDATE users SET name = 'newest' WHERE id = 1")
        try cluster.c.learn(from: cluster.a)
        let drop = try cluster.a.run("ALTER TABLE users DROP name")
        for store in [cluster.b, cluster.c] { store.take(drop.chunks) }
        try cluster.converge()
        #expect(#expect(throws: StoreError.self) { try cluster.b.revertLastChange() }?.description.contains("the-dropper") == true)
        let id = try #require(cluster.a.schemaHistory().entries.last).id
        _ = try cluster.b.revertSchemaChange(id, acceptsGaps: true)
        _ = try cluster.c.revertSchemaChange(id)
        #expect(try [cluster.b, cluster.c].flatMap { try $0.text("SELECT name FROM users WHERE id = 1") } == ["user 1", "newest"])
    }

    @Test("column reverts: each cell gets its latest value, never that of an earlier row, in one version", arguments: [3, 1_200])
    func latestValues(rows: Int) throws {
        let cluster = try Cluster("latest", rows: rows)
        let (a, b) = (cluster.a, cluster.b)
        let unseen = try b.run(
            "UPDATE users SET name = 'unseen' WHERE id = 1", "INSERT INTO users VALUES (0, 'inserted', 0)",
            "UPDATE users SET name = NULL WHERE id = 3")
        try a.run("ALTER TABLE users DROP name")
        a.take(unseen.chunks)
        try cluster.converge()
        try a.run("DELETE FROM users WHERE id = 2", "INSERT INTO users VALUES (2, 0)")
        let revert = try a.revertLastChange()
        #expect(revert.results[0].notices.contains { $0.contains("archived values") })
        try b.learn(from: a)
        #expect(try b.text("SELECT ifnull(name, '-') FROM users WHERE id < 4") == ["inserted", "unseen", "-", "-"])
        #expect(try b.text("SELECT count(name) FROM users") == ["\(rows - 1)"])
        #expect(try a.unseenTexts() + b.unseenTexts() == [])
    }

    // MARK: The lease

    @Test(
        "migration lease: a transaction that is more than additive DDL starts again with it, and commits with the tables it touched",
        arguments: [
            (["ALTER TABLE users DROP name"], ["users"]), (["ALTER TABLE users ALTER cents TYPE TEXT"], ["users"]),
            (["ALTER TABLE users RENAME name TO title"], ["users"]), (["ALTER TABLE users RENAME TO people"], ["users"]),
            (["CREATE TABLE x (v)", "DELETE FROM users WHERE id = 77"], ["users"]),
            (["ALTER TABLE users ADD x", "INSERT INTO migrations VALUES (1)"], ["migrations", "users"]),
            (["CREATE TABLE x (v REFERENCES users)", "INSERT INTO migrations VALUES (1)"], ["migrations", "users"]),
            (["ALTER TABLE users ALTER name SET NOT NULL", "INSERT INTO migrations VALUES (1)"], ["migrations", "users"]),
            (["INSERT INTO migrations SELECT id FROM users"], ["migrations", "users"]),
        ])
    func claims(statements: [String], used: [String]) throws {
        let a = try Cluster("claims-\(statements)").a
        try a.run("CREATE TABLE migrations (number INTEGER PRIMARY KEY)")
        var claims: [String] = []
        a.migrations.broker = { claim throws(StoreError) in
            claims.append("\(claim.stage) \(claim.tables.map { String($0.prefix { $0 != "@" }) })")
            return MigrationClaim.Grant(notices: [], peers: [], holding: [])
        }
        try a.run(
            "ALTER TABLE users ADD y", "CREATE INDEX i ON users (y)", "DROP INDEX i", "CREATE TABLE z (v)", "ALTER TABLE z RENAME v TO w")
        try a.run("CREATE TABLE IF NOT EXISTS z (w)", "UPDATE users SET y = 1")
        #expect(throws: StoreError.needsLease) { try a.migrate(statements) }
        #expect(claims == [])
        a.migrations.terms = .declared
        try a.migrate(statements)
        #expect(claims == ["first \(["migrations", "users", "z"])", "commit \(used)"])
    }

    @Test(
        "unseen writes: each one to a table that a migration has used is reported, whatever its column or value",
        arguments: [
            ["INSERT INTO migrations VALUES (1)", "UPDATE users SET name = upper(name)"],
            [
                "ALTER TABLE users RENAME TO old", "CREATE TABLE accounts (id INTEGER PRIMARY KEY)",
                "INSERT INTO accounts SELECT id FROM old",
            ],
            ["UPDATE users SET cents = cents * 100", "ALTER TABLE users RENAME cents TO mills"],
            ["INSERT INTO migrations SELECT id FROM users"],
        ])
    func usedTables(statements: [String]) throws {
        let cluster = try Cluster("used-\(statements)")
        let (a, b) = (cluster.a, cluster.b)
        try a.run("CREATE TABLE migrations (number INTEGER PRIMARY KEY)", "CREATE TABLE other (id INTEGER PRIMARY KEY)")
        try cluster.converge()
        try b.run("INSERT INTO users (id) VALUES (9)", "INSERT INTO other VALUES (1)")
        try a.migrate(statements)
        try cluster.converge()
        let table = statements[0].hasSuffix("old") ? "old" : "users"
        try b.run("UPDATE \(table) SET name = 'later'")
        try cluster.converge()
        let unseen = try b.unseenTexts()
        #expect(unseen == ["users (9) name=NULL \(statements.contains { $0.hasSuffix("mills") } ? "mills" : "cents")=NULL"])
    }

    @Test("migrations: one sees the previous one although that has left a large table to be rebuilt")
    func followsRebuild() throws {
        let cluster = try Cluster("follows", rows: 60)
        let (a, b) = (cluster.a, cluster.b)
        try a.run("ALTER TABLE users ALTER cents TYPE TEXT")
        try cluster.converge()
        b.take(try a.run("ALTER TABLE users ALTER cents TYPE INTEGER").chunks)
        b.migrations.terms = .declared
        #expect(try b.run("DELETE FROM users WHERE cents < 500").results[0].rowsAffected == 4)
        try cluster.converge()
    }

    @Test("migration lease: a member refuses writes to the held tables only, and tells what the migration has missed")
    func holds() throws {
        let cluster = try Cluster("holds")
        let b = cluster.b
        let created = try #require(b.run("CREATE TABLE other (id INTEGER PRIMARY KEY)").version)
        let written = try #require(b.run("UPDATE users SET cents = 0").version)
        b.migrations.hold(tables: [try #require(b.declaredSchema().table(named: "users")).id])
        try b.run("INSERT INTO other VALUES (1)", "SELECT * FROM users")
        #expect(throws: StoreError.heldByMigration) { try b.run("INSERT INTO other VALUES (2)", "DELETE FROM users") }
        #expect(throws: StoreError.heldByMigration) { try b.run("ALTER TABLE users ADD COLUMN phone TEXT") }
        #expect(
            try [IntervalSet(), IntervalSet(1...created), IntervalSet(1...written)].map { try b.migrations.missed(by: $0) } == [
                .migration, .writes, .nothing,
            ])
        b.migrations.hold(tables: [])
        try b.run("DELETE FROM users")
    }
}

extension Store {
    @discardableResult
    fileprivate func migrate(_ statements: [String]) throws -> TransactionOutcome { try transact(statements.map { Statement($0) }) }

    func unseenTexts() throws -> [String] {
        try migrations.unseenWrites().filter { $0.row != nil || !$0.isOfMigration }.map { write in
            let (name, row) = (
                [write.summary.table, write.summary.column].compactMap(\.self).joined(separator: "."), try #require(write.row)
            )
            let cells = row.isDeleted ? ["deleted"] : zip(row.columns, row.values).map { "\($0)=\($1.readableLiteral)" }
            return "\(name) (\(row.key.map(\.literal).joined(separator: ", "))) " + cells.joined(separator: " ")
        }.sorted()
    }
}
