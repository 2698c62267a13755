import PatinaAccess
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaRuntime
@testable import PatinaStore

/// Goal: table statistics match what SQLite finds, and are not recomputed needlessly. Method: stores on files, no node.
@Suite struct CensusTests {
    private static let schema = """
        CREATE TABLE a (id INTEGER PRIMARY KEY NOT NULL, x TEXT NOT NULL DEFAULT '', y TEXT NOT NULL DEFAULT '');
        CREATE INDEX a_x ON a (x);
        CREATE INDEX a_y ON a (y) WHERE id % 2 = 0;
        CREATE TABLE b (id TEXT PRIMARY KEY NOT NULL, x TEXT NOT NULL DEFAULT '', y TEXT NOT NULL DEFAULT '');
        CREATE TABLE c (id INTEGER NOT NULL, x TEXT NOT NULL, y TEXT NOT NULL DEFAULT '', PRIMARY KEY (x, id DESC)) WITHOUT ROWID;
        """
    private static let names = ["a", "b", "c"]

    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    private func open(_ name: String) throws -> Store {
        var options = StoreOptions()
        options.synchronous = .normal
        let store = try Store(.file(directory.file(name)), options: options)
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: Self.schema)])
        return store
    }

    @discardableResult
    private func run(_ store: Store, _ statements: String...) throws -> [Chunk] {
        try store.transact(statements.map { Statement($0) }).chunks
    }

    private func fill(_ table: String, _ ids: ClosedRange<Int>) -> String {
        """
        WITH RECURSIVE n(i) AS (SELECT \(ids.lowerBound) UNION ALL SELECT i + 1 FROM n WHERE i < \(ids.upperBound))
        INSERT OR IGNORE INTO \(table) (id, x, y) SELECT i, i % 7, printf('%0100d', i) FROM n
        """
    }

    private func entry(_ name: String, _ store: Store) throws -> TableActivity.Entry {
        try #require(try store.readers().activity?.tables(now: systemWallClock()).first { $0.name == name })
    }

    @Test("census: growth is the number of rows, whatever is written, merged or taken back (seed)", arguments: 1...3 as ClosedRange<UInt64>)
    func growth(seed: UInt64) throws {
        var random = Random(seed: seed)
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        let stores = [try open("0.db"), try open("1.db")]
        var mail: [[[Chunk]]] = [[], []]
        for _ in 0..<150 {
            let at = below(2)
            if below(3) == 0, !mail[at].isEmpty {
                _ = stores[at].perform(.apply(chunks: mail[at].remove(at: below(mail[at].count)), empties: []))
            } else {
                let statements = (0...below(3)).map { _ in
                    let (table, id) = (Self.names[below(3)], below(40))
                    let all = [
                        fill(table, id...id + below(30)), "DELETE FROM \(table) WHERE id % 40 BETWEEN \(id) AND \(id + 3)",
                        "UPDATE \(table) SET y = 'y\(below(3))' WHERE id % 5 = \(id % 5)",
                        "REPLACE INTO \(table) (id, x) VALUES (\(id), 0)",
                        "UPDATE OR REPLACE \(table) SET id = \(id) WHERE id = \(id + 1)",
                        "INSERT INTO \(table) (id, x) VALUES (\(id), NULL)",
                    ]
                    return Statement(all[below(all.count)])
                }
                if let chunks = try? stores[at].transact(statements).chunks, !chunks.isEmpty { mail[1 - at].append(chunks) }
            }
            for name in Self.names {
                try #require(try entry(name, stores[at]).sums.growth == stores[at].connection.integer("SELECT count(*) FROM \(name)"))
            }
        }
        #expect(try entry("a", stores[0]).sums.remoteCells > 0)
    }

    @Test("census: a merge that gives way is counted once")
    func givingWay() throws {
        let (writer, reader) = (try open("0.db"), try open("1.db"))
        let chunks = try (0..<6).flatMap { try run(writer, fill("a", $0 * 500...$0 * 500 + 499)) }
        reader.courtesy.isAwaited = { true }
        _ = reader.perform(.apply(chunks: chunks, empties: []))
        #expect(try reader.courtesy.hasGivenWay && entry("a", reader).sums == TableActivity.Sums())
        _ = reader.perform(.apply(chunks: chunks, empties: []))
        #expect(try entry("a", reader).sums == TableActivity.Sums(changes: 3_000, remoteCells: 6_000, growth: 3_000))
        #expect(try entry("a", writer).sums == TableActivity.Sums(changes: 3_000, localCells: 6_000, growth: 3_000))
        #expect(try entry("a", reader).lastWriter == writer.actor && entry("b", reader).lastWriter == nil)
    }

    @Test(
        "census: a conflict is two values for one state of a cell, at both nodes (what the second writes, conflicts)",
        arguments: [("x = 'two', y = 'two'", 1), ("x = 'one'", 0), ("y = 'two'", 0)])
    func conflicts(assignment: String, expected: UInt64) throws {
        let (first, second) = (try open("0.db"), try open("1.db"))
        _ = second.perform(.apply(chunks: try run(first, "INSERT INTO a (id) VALUES (1)"), empties: []))
        let (one, two) = (try run(first, "UPDATE a SET x = 'one'"), try run(second, "UPDATE a SET \(assignment)"))
        _ = first.perform(.apply(chunks: two, empties: []))
        _ = second.perform(.apply(chunks: one, empties: []))
        // Who knows of the other's write has no conflict with it, in whatever order it arrives.
        let later = try ["three", "four"].map { try run(first, "UPDATE a SET x = '\($0)'") }
        for chunks in later.reversed() { _ = second.perform(.apply(chunks: chunks, empties: [])) }
        #expect(try [first, second].map { try entry("a", $0).sums.conflicts } == [expected, expected])
    }

    @Test("census: steps count every row once, and sizes are exact or near (table)", arguments: names)
    func steps(name: String) throws {
        let store = try open("0.db")
        // So many that their clocks are in their table at once.
        try run(store, fill(name, 1...10_000))
        let (surveyor, table) = (try store.readers().makeSurveyor(), try entry(name, store))
        for stepRows in [999, 1_000, 20_000] {
            surveyor.stepRows = stepRows
            var (count, steps) = (TableSurveyor.Count(), 0)
            while !count.isComplete {
                try surveyor.advance(&count, of: table)
                steps += 1
            }
            #expect(count.rows == 10_000 && steps == 10_000 / stepRows + 1)
        }
        let other = try Connection(.file(directory.file("0.db")), readOnly: true, userStatementLimit: 0)
        let exact = try other.integer(
            "SELECT sum(pgsize) FROM dbstat JOIN sqlite_schema USING (name) WHERE tbl_name = '\(name)' OR tbl_name GLOB '\(name)__patina_*'"
        )
        func bytes() throws -> Int64 { try surveyor.trees(of: table).reduce(0) { $0 + Int64(try surveyor.bytes(of: $1, rows: 10_000)) } }
        #expect(try bytes() == exact)
        surveyor.stepPages = 30
        let estimate = try bytes()
        #expect(estimate != exact && abs(estimate - exact) < exact / 8, "\(estimate) for \(exact)")
    }

    @Test("census: what has not changed is not looked at again, and what has is right without a look")
    func idleness() async throws {
        let store = try open("0.db")
        try run(store, fill("a", 1...50))
        let eager = TableCensus(try store.readers(), rest: .zero, restFactor: 0, wallClock: systemWallClock)
        let resting = TableCensus(try store.readers(), rest: .seconds(3_600), wallClock: systemWallClock)
        for census in [eager, resting] {
            #expect(census.checks == 0)
            try await eventually("all is measured") { await census.tables().allSatisfy { $0.bytes != nil } && census.isIdle }
            #expect(await census.tables().map(\.rows) == [50, 0, 0] && census.isIdle && census.checks == 6)
        }
        let before = try #require(await eager.tables()[0].bytes)
        try run(store, fill("a", 51...1_000), "DELETE FROM a WHERE id <= 10")
        #expect(await resting.tables().map(\.rows) == [990, 0, 0] && resting.isIdle && resting.checks == 6)
        try await eventually("the table is measured again") { await eager.tables()[0].bytes ?? 0 > before && eager.isIdle }
        #expect(await eager.tables().map(\.rows) == [990, 0, 0] && eager.checks == 8)
    }

    @Test("census: a large table that changes is measured again, and not counted again")
    func largeTable() async throws {
        let store = try open("0.db")
        try run(store, fill("c", 1...21_000))
        let census = TableCensus(try store.readers(), rest: .zero, restFactor: 0, wallClock: systemWallClock)
        try await eventually("all is measured") { await census.tables().allSatisfy { $0.bytes != nil } && census.isIdle }
        try run(store, "DELETE FROM c WHERE id <= 10")
        try await eventually("the table is looked at") { await census.tables()[2].rows == 20_990 && census.checks > 6 && census.isIdle }
        #expect(census.checks == 7)
    }

    @Test("census: rates are those of the last minute")
    func rates() {
        var rates = ChangeRates(start: .zero)
        var found: [Double] = []
        for second in stride(from: 15, through: 150, by: 15) {
            found += rates.perSecond([("a", UInt64(10 * min(second, 60)))], now: .zero + .seconds(second))
        }
        #expect(found == [10, 10, 10, 10, 7.5, 5, 2.5, 0, 0, 0])
    }

    @Test("census: a transaction that fails while it becomes a version is not counted with those that share its commit")
    func sharedCommit() throws {
        let store = try open("0.db")
        let trigger = "CREATE TEMP TRIGGER refuse BEFORE INSERT ON main.__patina_versions WHEN (SELECT count(*) FROM b) > 0"
        try store.connection.execute(trigger + " BEGIN SELECT RAISE(ABORT, 'no room'); END")
        var transactions = ["a", "b"].map { SharedTransaction([Statement(fill($0, 1...5))]) }.makeIterator()
        let results = store.transactTogether { transactions.next() }
        #expect(results.map { (try? $0.get()) != nil } == [true, false])
        #expect(try ["a", "b"].map { try entry($0, store).sums.growth } == [5, 0])
    }

    @Test("census: a caller that returns after a long time gets the current rate on its second call")
    func ratesAfterPause() {
        var rates = ChangeRates(start: .zero)
        let checks: [(second: Int, sum: UInt64)] = [(3_600, 3_600), (3_602, 5_600)]
        #expect(checks.map { rates.perSecond([("a", $0.sum)], now: .zero + .seconds($0.second)) } == [[1], [1_000]])
    }
}
