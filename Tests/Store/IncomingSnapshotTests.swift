// Goal: a snapshot brings what versions would, loses nothing of the receiver, and changes nothing if it is unfit or damaged.
// Method: the tasks that nodes give out, by hand; rows and clocks are compared with those of a store that merged versions.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct TakenCopyTests {
    private static let tables = [
        "CREATE TABLE a (id INTEGER PRIMARY KEY NOT NULL, n INTEGER CHECK (n <> 13), t TEXT DEFAULT 'x');",
        "CREATE TABLE b (name TEXT NOT NULL PRIMARY KEY, r REAL, d BLOB); CREATE INDEX b_r ON b (r);",
        "CREATE TABLE c (x REAL NOT NULL, y TEXT NOT NULL, v, w AS (y || '!'), PRIMARY KEY (x, y)) WITHOUT ROWID;",
    ]
    private static let schema = tables.joined()

    private static func numbers(_ last: Int) -> String {
        "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < \(last))"
    }

    /// With versions of two actors: one of many rows, folded and unfolded clocks, tombstones, and one of which nothing is left.
    private func sender(_ harness: StoreHarness, rows: Int = 1_500) throws -> Store {
        let (sender, other) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        try other.run("\(Self.numbers(rows)) INSERT INTO b SELECT 'k' || i, i / 4.0, x'00' FROM s")
        try other.run("INSERT INTO a VALUES (1, 1, 'one'), (2, -9223372036854775808, ''), (3, NULL, 'three')")
        try other.run("INSERT INTO c (x, y, v) VALUES (0.5, 'p', 1), (1.5, 'q', x'ff')")
        try sender.learn(from: other)
        try sender.run("UPDATE a SET t = 'gone' WHERE id = 1", "DELETE FROM b WHERE name = 'k1'")
        try sender.foldClocks()
        try sender.run("UPDATE a SET t = 'lost' WHERE id = 1")
        try sender.run("UPDATE a SET t = 'new' WHERE id = 1", "DELETE FROM c WHERE y = 'p'", "INSERT INTO b (name) VALUES ('k1')")
        return sender
    }

    private func expectSame(_ store: Store, _ model: Store, sourceLocation: SourceLocation = #_sourceLocation) throws {
        try store.expectSound(sourceLocation: sourceLocation)
        #expect(store.ledger.fingerprint == model.ledger.fingerprint, sourceLocation: sourceLocation)
        #expect(try store.clockedCells() == model.clockedCells(), sourceLocation: sourceLocation)
    }

    @Test("snapshot: a new node has the sender's rows and clocks, under its own numbers of tables and columns, and serves them on")
    func newNode() throws {
        let harness = StoreHarness("copy-new")
        let sender = try sender(harness)
        let receiver = try harness.store(3, schema: Self.tables[2])
        let first = "CREATE TABLE A (id INTEGER PRIMARY KEY NOT NULL, T TEXT DEFAULT 'x'"
        for rest in [");", ", n INTEGER CHECK (n > 5));"] {
            _ = try receiver.applySchema([SchemaFile(path: "s", text: Self.tables[2] + Self.tables[1] + (first + rest).lowercased())])
        }
        #expect(receiver.refusal(of: try sender.makeCopy()) == nil)
        try expectSame(receiver, sender)
        #expect(try receiver.text("SELECT w FROM c") == ["q!"])
        let third = try harness.store(4, schema: Self.schema)
        try third.learn(from: receiver)
        try expectSame(third, sender)
    }

    @Test(
        "snapshot: rows that are inserted many at once get their own clocks, however they are keyed (1,024 and 31 more)",
        arguments: [0, 31])
    func manyRows(more: Int) throws {
        let harness = StoreHarness("copy-many-\(more)")
        let (sender, receiver) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        let numbers = Self.numbers(1_024 + more)
        try sender.run(
            "\(numbers) INSERT INTO a SELECT (i - 500) << (i % 2 * 50), 20 + i, 'text number ' || i FROM s",
            "\(numbers) INSERT INTO b SELECT 'k' || i, i / 4.0, zeroblob(i % 9) FROM s",
            "\(numbers) INSERT INTO c (x, y, v) SELECT i + 0.5, 'y' || i, nullif(i % 3, 0) FROM s")
        #expect(receiver.refusal(of: try sender.makeCopy()) == nil)
        try expectSame(receiver, sender)
    }

    @Test("snapshot: one that outgrows the cache is whole after a crash, and nothing is left of one that was refused before it")
    func spilled() throws {
        let folder = try DatabaseFolder()
        let (sender, receiver) = (try folder.open("giver"), try folder.makeStore())
        _ = try sender.applySchema([SchemaFile(path: "s", text: "CREATE TABLE t (id INTEGER PRIMARY KEY, v)")])
        try sender.run("\(Self.numbers(900)) INSERT INTO t SELECT i, zeroblob(999) FROM s")
        try receiver.connection.execute("PRAGMA cache_size = -64")
        let copy = try sender.makeCopy()
        #expect(receiver.refusal(of: copy.dropLast())?.hasPrefix("the snapshot is damaged") == true)
        try receiver.run("INSERT INTO t VALUES (0, 'mine')")
        #expect(try receiver.text("SELECT count(*) FROM t") == ["1"])
        #expect(receiver.refusal(of: copy) == nil)
        let left = try folder.killed()
        try withExtendedLifetime(left) {
            let again = try left.open()
            #expect(try again.text("SELECT count(*), sum(length(v)) FROM t") == ["901|899104"])
            try again.expectSound()
        }
    }

    @Test("snapshot: what only the receiver has stays: its writes, versions of others, parts of versions, and local data")
    func farBehind() throws {
        let harness = StoreHarness("copy-behind")
        let sender = try sender(harness, rows: 20)
        let (receiver, lonely) = (try harness.store(3, schema: Self.schema), try harness.store(4, schema: Self.schema, chunkBytes: 64))
        try receiver.run("INSERT INTO a VALUES (7, 7, 'known'), (8, 8, 'known')")
        try receiver.run("INSERT INTO a VALUES (9, 9, 'overwritten')")
        try sender.learn(from: receiver)
        try sender.run("DELETE FROM a WHERE id = 9")
        _ = try sender.applySchema([SchemaFile(path: "s", text: Self.schema)])
        _ = sender.perform(.saveMembers([MemberRecord(actor: harness.actor(8), address: Address(ipv4: 1, port: 1), generation: 1)]))
        let copy = try sender.makeCopy()

        try receiver.run("UPDATE a SET n = 70 WHERE id = 7", "DELETE FROM a WHERE id = 8", "INSERT INTO b (name, r) VALUES ('k2', 1e9)")
        receiver.take(try lonely.run("INSERT INTO c (x, y) VALUES (9.5, 'only here')").chunks)
        let pieces = try lonely.run("INSERT INTO a VALUES (20, 1, hex(zeroblob(60))), (21, 1, hex(zeroblob(60)))").chunks
        receiver.take(Array(pieces.dropLast()))
        let members = [MemberRecord(actor: harness.actor(9), address: Address(ipv4: 2, port: 2), generation: 3)]
        _ = receiver.perform(.saveMembers(members))
        try receiver.connection.execute("CREATE TABLE local AS SELECT 'mine' AS note")
        let model = try harness.store(5, schema: Self.schema)
        for store in [sender, receiver, lonely] { try model.learn(from: store) }

        #expect(receiver.refusal(of: copy) == nil)
        receiver.take(Array(pieces.suffix(1)))
        try expectSame(receiver, model)
        #expect(try receiver.members() == members)
        #expect(try receiver.text("SELECT note FROM local") == ["mine"])
        #expect(try receiver.run("UPDATE a SET n = 71 WHERE id = 7").version == 4)
        try receiver.expectSound()
    }

    @Test("snapshot: a write of the receiver is not lost to a clone's version of the same number", arguments: [false, true])
    func twins(isOverwritten: Bool) throws {
        let harness = StoreHarness("copy-twins-\(isOverwritten)")
        let (sender, receiver) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        let twin = try harness.store(3, schema: Self.schema, identity: receiver.actor)
        try receiver.run("INSERT INTO a (id) VALUES (1)")
        harness.clock.nanoseconds += 1_000_000_000
        try twin.run("INSERT INTO a (id) VALUES (2)")
        if isOverwritten { try twin.run("DELETE FROM a") }
        try sender.learn(from: twin)
        #expect(
            receiver.refusal(of: try sender.makeCopy())
                == (isOverwritten ? nil : "version 1 of this node differs from the one in the snapshot")
        )
        #expect(try receiver.text("SELECT id FROM a") == ["1"])
        try receiver.expectSound()
    }

    @Test("snapshot: state that rows and clocks do not capture keeps a database from sending and receiving", arguments: 0..<3)
    func unfit(reason: Int) throws {
        let harness = StoreHarness("copy-unfit-\(reason)")
        let store = try sender(harness, rows: 5)
        let copy = try store.makeCopy()
        switch reason {
        case 0: _ = try store.pause("a", host: "here")
        case 1:
            _ = try store.applySchema([SchemaFile(path: "s", text: Self.schema.replacing(", d BLOB", with: ""))], allowDestructive: true)
        default:
            let other = try harness.store(3, schema: Self.schema.replacing("n INTEGER", with: "n BLOB"))
            store.take(try other.run("INSERT INTO a (id, n) VALUES (50, '50')").chunks)
        }
        let words = ["paused", "dropped", "held"][reason]
        for task in [SnapshotTask.assess, .estimate([]), .make(isFirst: true)] { #expect("\(store.ask(task) as Any)".contains(words)) }
        #expect(store.refusal(of: copy)?.contains(words) == true)
    }

    @Test("snapshot: a receiver with other columns, or with a column or trigger of another program, refuses it", arguments: 0..<3)
    func otherTaker(reason: Int) throws {
        let harness = StoreHarness("copy-other-\(reason)")
        let copy = try sender(harness, rows: 5).makeCopy()
        let receiver = try harness.store(3, schema: reason == 0 ? Self.schema.replacing("'x'", with: "'y'") : Self.schema)
        if reason == 1 { try receiver.connection.execute("ALTER TABLE b ADD COLUMN mine") }
        if reason == 2 { try receiver.connection.execute("CREATE TRIGGER mine AFTER DELETE ON a BEGIN SELECT 1; END") }
        #expect(receiver.refusal(of: copy)?.contains(reason == 0 ? "different tables or columns" : "another program") == true)
    }

    /// Has row 2, and has forgotten the deletion of row 1.
    private func forgetfulGiver(_ harness: StoreHarness) throws -> Store {
        let sender = try harness.store(1, schema: Self.schema, retention: .seconds(10))
        try sender.run("INSERT INTO a (id) VALUES (1), (2)")
        try sender.run("DELETE FROM a WHERE id = 1")
        try sender.foldClocks()
        harness.clock.nanoseconds += 60_000_000_000
        while try sender.maintain(.tombstones) {}
        return sender
    }

    @Test("snapshot: a pause that is over is included, and so is what the sender has forgotten")
    func history() throws {
        let harness = StoreHarness("copy-history")
        let sender = try forgetfulGiver(harness)
        _ = try sender.pause("b", host: "here")
        _ = try sender.resume("b")
        let receiver = try harness.store(2, schema: Self.schema, retention: .seconds(10))
        #expect(receiver.refusal(of: try sender.makeCopy()) == nil)
        try expectSame(receiver, sender)
        #expect(receiver.ask(.assess) == .refused("tombstones of table a were collected here"))
    }

    @Test("snapshot: a row that the receiver inserted and changed goes with a snapshot whose sender has collected tombstones")
    func changedBesideForgotten() throws {
        let harness = StoreHarness("copy-forgotten")
        let sender = try forgetfulGiver(harness)
        let receiver = try harness.store(2, schema: Self.schema, retention: .seconds(10))
        try receiver.run("INSERT INTO a VALUES (7, 7, 'mine')")
        try receiver.run("UPDATE a SET n = 70")
        #expect(receiver.refusal(of: try sender.makeCopy()) == nil)
        #expect(try receiver.text("SELECT id, n FROM a ORDER BY id") == ["2|NULL", "7|70"])
        try receiver.expectSound()
    }

    @Test("snapshot: a deletion that has only a hash is included, and holds against the receiver's rows and later ones")
    func hashedDeletions() throws {
        let harness = StoreHarness("copy-hashed")
        let (sender, receiver) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        let late = try harness.store(3, schema: Self.schema)
        var rows: [RowChange] = []
        for (sequence, name) in ["mine", "late"].enumerated() {
            let key = HashedKey.make(hash: HashedKey.hash(of: PackedKey.encode([.text(Array(name.utf8))])))
            let sentinel = RowChange.Sentinel(columnVersion: 2, sequence: UInt64(sequence))
            rows.append(RowChange(table: 0, key: key, causalLength: 2, sentinel: sentinel, cells: []))
        }
        let id = try #require(ChunkID(actor: harness.actor(4), version: 1, sequences: 0...1, lastSequence: 1))
        let body = ChangesetCodec.encode(Changeset(tables: [.init(name: "b", columns: [])], rows: rows))
        sender.take([Chunk(id: id, timestamp: .zero, body: body)])
        try sender.finishUpkeep()
        try receiver.run("INSERT INTO b (name) VALUES ('mine'), ('stays')")
        #expect(receiver.refusal(of: try sender.makeCopy()) == nil)
        try receiver.reloadMemory()
        receiver.take(try late.run("INSERT INTO b (name) VALUES ('late')").chunks)
        #expect(try receiver.text("SELECT name FROM b") == ["stays"])
        try receiver.expectSound()
    }

    @Test("snapshot: one that is cut or has another bit is refused, and nothing has changed")
    func damaged() throws {
        let harness = StoreHarness("copy-damaged")
        let copy = try sender(harness, rows: 5).makeCopy()
        let receiver = try harness.store(3, schema: Self.schema)
        try receiver.run("INSERT INTO a (id) VALUES (99)")
        let (cells, ledger) = (try receiver.clockedCells(), receiver.ledger)
        for place in stride(from: copy.count - 1, to: 0, by: -23) {
            var other = copy
            other[place] ^= 4
            for bad in [other, Array(copy[..<place])] { #expect(receiver.refusal(of: bad)?.hasPrefix("the snapshot is damaged") == true) }
        }
        #expect(try receiver.clockedCells() == cells)
        #expect(receiver.ledger.fingerprint == ledger.fingerprint)
        try receiver.expectSound()
    }

    @Test("snapshot: one with wrong records under right fingerprints is refused, or leaves a store that serves and writes on")
    func wrongRecords() throws {
        let harness = StoreHarness("copy-wrong")
        let whole = SnapshotSpool(beside: .memory(name: ""))
        try whole.bytes.append(try sender(harness, rows: 3).makeCopy())
        var (place, blocks) = (SnapshotSpool.Place(), [[UInt8]]())
        while blocks.last != [SnapshotSpool.Kind.end.rawValue] { blocks.append(try whole.block(at: &place).bytes) }
        var (random, refused) = (Random(seed: 1), 0)
        for round in 0..<150 {
            let (spool, chosen) = (SnapshotSpool(beside: .memory(name: "")), random.below(blocks.count))
            for (index, var block) in blocks.enumerated() {
                if index == chosen { block[random.below(block.count)] = UInt8(random.below(round % 2 == 0 ? 8 : 256)) }
                try spool.append(block: block)
            }
            let receiver = try harness.store(3, schema: Self.schema)
            defer { receiver.close() }
            if receiver.refusal(of: try spool.bytes.read(at: 0, count: Int(spool.bytes.count))) != nil {
                refused += 1
                #expect(receiver.ledger.actors == [])
            }
            _ = try receiver.serve(receiver.ledger.actors.map { .versions($0, 1...receiver.ledger.head(of: $0)) })
            try receiver.run("UPDATE b SET r = 0", "DELETE FROM c", "UPDATE a SET t = ''")
            while try receiver.maintain(.keyLists) {}
            #expect(receiver.failure == nil)
        }
        #expect((50..<150).contains(refused))
    }

    @Test("snapshot: production is urgent once its transaction has let the WAL grow to four times its threshold")
    func urgent() throws {
        let folder = try DatabaseFolder()
        let sender = try folder.makeStore()
        try sender.run("\(Self.numbers(900)) INSERT INTO t SELECT i, zeroblob(999) FROM s")
        var options = sender.options
        options.logBytes = 1 << 20
        let source = SnapshotExporter(sender.location, options)
        guard case .made(_, false, let before) = source.perform(.make(isFirst: true)) else { throw StoreError.closed }
        try sender.run("UPDATE t SET v = zeroblob(5000)")
        guard case .made(_, false, let after) = source.perform(.make(isFirst: false)) else { throw StoreError.closed }
        #expect(!before && after)
        // The file of a WAL that has restarted keeps its size.
        _ = source.perform(.dropMade)
        try sender.connection.execute("PRAGMA journal_size_limit = -1")
        try sender.connection.execute("PRAGMA wal_checkpoint(RESTART)")
        guard case .made(_, false, let quiet) = source.perform(.make(isFirst: true)) else { throw StoreError.closed }
        #expect(!quiet)
        try sender.run("DELETE FROM t WHERE id = 1")
        guard case .made(_, false, let later) = source.perform(.make(isFirst: true)) else { throw StoreError.closed }
        #expect(!later)
    }

    @Test("snapshot: made in steps beside a writer it is of one moment; readers see it whole or not, and no file is left")
    func files() throws {
        let folder = try DatabaseFolder()
        let (sender, receiver) = (try folder.makeStore(), try folder.open("taker"))
        _ = try receiver.applySchema([SchemaFile(path: "s", text: "CREATE TABLE t (id INTEGER PRIMARY KEY, v)")])
        try sender.run("\(Self.numbers(900)) INSERT INTO t SELECT i, zeroblob(999) FROM s")
        try receiver.run("INSERT INTO t VALUES (0, 'mine')")
        let (source, reader, names) = (SnapshotExporter(try sender.readers()), try receiver.makeReader(), try folder.names())
        let wants = [ReadRequest.Want.versions(sender.actor, 1...1)]
        guard case .facts(let facts) = source.perform(.estimate(wants)) else { throw StoreError.closed }
        #expect(facts.wantedCells == 900 && facts.allCells == 900 && facts.databaseBytes > 900_000)
        var (offset, steps, isWhole): (UInt64, Int, Bool) = (0, 0, false)
        while !isWhole {
            guard case .made(let count, let isLast, false) = source.perform(.make(isFirst: steps == 0)),
                case .piece(let bytes) = source.perform(.read(offset: offset, count: Int(count - offset)))
            else { throw StoreError.closed }
            #expect(receiver.ask(.write(offset: offset, bytes)) == .done)
            try sender.run("DELETE FROM t WHERE id = \(900 - steps)")
            (offset, steps, isWhole) = (count, steps + 1, isLast)
        }
        #expect(steps > 4)
        #expect(try folder.names() == names)
        _ = reader.read(ReadRequest(wants: [.versions(receiver.actor, 1...1)], byteLimit: .max))
        let before = try reader.prepare(Statement("SELECT id FROM t"))
        #expect(try before.next() == [.integer(0)])
        #expect(receiver.ask(.install) == .installed([.completed(sender.actor, versions: 1...1)]))
        #expect(try before.next() == nil)
        #expect(try receiver.text("SELECT count(*) FROM t") == ["901"])
        // With the clocks that it had read before, it would serve other rows.
        let all = ReadRequest(wants: wants + [.versions(receiver.actor, 1...1)], byteLimit: .max)
        #expect(reader.read(all) == receiver.perform(.read(all)))
        try receiver.expectSound()
    }
}
