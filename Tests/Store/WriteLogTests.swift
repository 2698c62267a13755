import PatinaProtocol
import Testing

@testable import PatinaStore

/// Goal: the log says who wrote what, exactly for what was committed, and stays within its bounds.
@Suite("Log of writes")
struct WriteLogTests {
    private let files: DatabaseFolder
    private let clock = ManualClock()
    private static let entries = "SELECT token, table_name, inserted, updated, deleted FROM __patina_writes ORDER BY id"

    init() throws { files = try DatabaseFolder() }

    private func open(_ name: String = "db", lifetime: Duration? = .seconds(60), entries: Int64 = StoreOptions().writeLogEntries) throws
        -> Store
    {
        var options = StoreOptions()
        (options.writeLog, options.writeLogEntries, options.cacheKiB) = (lifetime, entries, 2_048)
        options.wallClock = { [clock] in clock.nanoseconds }
        let store = try Store(.file("\(files.directory)/\(name)"), options: options)
        let schema = "CREATE TABLE a (id INTEGER PRIMARY KEY, v); CREATE TABLE b (id INTEGER PRIMARY KEY, v)"
        _ = try store.applySchema([SchemaFile(path: "s", text: schema)])
        return store
    }

    @Test("log of writes: each version with its writer, also in a shared commit, and nothing that was taken back, repeated or merged")
    func writers() throws {
        let (store, peer) = (try open(), try open("peer"))
        defer { for each in [store, peer] { each.close() } }
        var rights = Rights(name: "app")
        (rights.read, rights.write) = (.all, .all)
        let undone = ["UPDATE a SET v = 2", "SAVEPOINT s", "DELETE FROM a", "ROLLBACK TO s", "REPLACE INTO b VALUES (1, 1), (1, 2)"]
        var group = [
            SharedTransaction([Statement("INSERT INTO a VALUES (1, 1), (2, 1)")], key: RequestKey("k"), by: Bearer(rights)),
            SharedTransaction([Statement("DELETE FROM a"), Statement("wrong")], key: nil, by: Bearer(rights)),
            SharedTransaction(undone.map { Statement($0) }, key: nil, by: Bearer(.everything)),
            SharedTransaction([Statement("INSERT INTO a VALUES (1, 1), (2, 1)")], key: RequestKey("k"), by: Bearer(rights)),
            SharedTransaction([Statement("SELECT * FROM a")]), SharedTransaction([Statement("DELETE FROM a WHERE id = 1")]),
        ]
        let outcomes = store.transactTogether { group.isEmpty ? nil : group.removeFirst() }.compactMap { try? $0.get() }
        #expect(try store.text(Self.entries) == ["app|a|2|0|0", "(everything)|a|0|2|0", "(everything)|b|2|0|1", "(none)|a|0|0|1"])
        let versions = outcomes.filter { !$0.isRepeated }.compactMap(\.version).map { "\($0)|1000" }
        #expect(try store.text("SELECT DISTINCT version, at FROM __patina_writes ORDER BY id") == versions)
        peer.take(outcomes.flatMap(\.chunks))
        #expect(try peer.text(Self.entries) == [])
        try store.expectSound()
    }

    @Test("log of writes: administrators can read it, and no client can write it")
    func readers() throws {
        let store = try open()
        defer { store.close() }
        try store.run("INSERT INTO a VALUES (1, 1)")
        let reader = try store.makeReader()
        defer { reader.close() }
        var rights = Rights(name: "reader")
        rights.read = .all
        let refusal = #expect(throws: StoreError.self) { try reader.prepare(Statement(Self.entries), by: Bearer(rights)) }
        #expect(refusal?.isForbidden == true)
        (rights.read, rights.administers) = (.named([]), true)
        #expect(try reader.prepare(Statement(Self.entries), by: Bearer(rights)).next()?.first == .text("(none)"))
        #expect(throws: StoreError.self) { try store.run("DELETE FROM __patina_writes") }
        #expect(try store.text(Self.entries).count == 1)
    }

    @Test("log of writes: entries go in steps when they are too many or too old")
    func bounds() throws {
        let store = try open(entries: 300)
        defer { store.close() }
        func count() throws -> Int { try store.text(Self.entries).count }
        for number in 1...500 { try store.run("INSERT INTO a VALUES (\(number), 1)") }
        #expect((300..<300 + Int(WriteLog.pruningInterval)).contains(try count()))
        while try store.maintain(.vacuum) {}
        #expect(try count() == 300)
        clock.nanoseconds += 61_000_000_000
        try store.run("DELETE FROM a")
        #expect(try store.maintain(.vacuum))
        #expect(try count() == 301 - MaintenanceStep.rows)
        while try store.maintain(.vacuum) {}
        #expect(try store.text(Self.entries) == ["(none)|a|0|0|500"])
    }

    @Test("log of writes: off there is no table; switched off its entries stay; a backup has none, and both are sound")
    func switches() throws {
        for (number, lifetime) in [nil, Duration.seconds(60), nil].enumerated() {
            let store = try open(lifetime: lifetime)
            defer { store.close() }
            try store.run("INSERT INTO a VALUES (\(number), 1)")
            #expect((try? store.text(Self.entries).count) == (number == 0 ? nil : 1))
        }
        _ = try Backup.write(.file(files.path), to: files.directory + "/copy") { _ in }
        for name in ["db", "copy"] { #expect(try DatabaseCheck.run(path: "\(files.directory)/\(name)").violations == []) }
        let copy = try open("copy")
        defer { copy.close() }
        #expect(try copy.text(Self.entries) == [])
    }
}
