import PatinaProtocol
import PatinaStore
import Synchronization
import TestSupport
import Testing

@testable import PatinaHost
@testable import PatinaServices

@Suite("The table of the key-value store")
struct KeyValueTableTests {
    private static let day: Int64 = 86_400_000

    @Test("built-in tables: replication knows all their names")
    func names() { #expect(BuiltInTableNames.all == (ServiceTables.names + BuiltInTable.all.map(\.name)).sorted()) }

    /// Three stores with one clock, which exchange their writes only when told to.
    private final class Cluster {
        private final class Time: Sendable {
            let milliseconds = Atomic<Int64>(1_000)
        }

        private let time = Time()
        private var stores: [Store] = []
        private var chunks: [Chunk] = []

        init() throws {
            for number in 1...3 {
                var options = StoreOptions()
                (options.simulated, options.latestWriteWins) = (true, [KeyValueTable.name])
                options.identity = ActorID(high: UInt64(number) << 56 | 0x4000, low: 1 << 63)
                options.wallClock = { [time] in time.milliseconds.load(ordering: .relaxed) * 1_000_000 }
                stores.append(try Store(.memory(name: StoreLocation.uniqueName("keys")), options: options))
                _ = try stores[number - 1].applySchema([BuiltInTable.keyValues.file])
            }
        }

        @discardableResult
        func pass(_ milliseconds: Int64) -> Int64 { time.milliseconds.add(milliseconds, ordering: .relaxed).newValue }

        func run(_ statements: [Statement], at node: Int) throws { chunks += try stores[node].transact(statements).chunks }

        func write(_ value: String?, flags: UInt64 = 0, to key: String = "k", at node: Int, after pause: Int64 = 1) throws {
            let cell = value.map { KeyValueCell(Array($0.utf8), flags: flags) }
            try run(KeyValueTable.write(cell, to: Array(key.utf8), now: pass(pause)), at: node)
        }

        /// Delivers all writes, and returns the rows on which all nodes then agree.
        @discardableResult
        func heal() throws -> [String] {
            let all = try stores.map { store in
                _ = store.perform(.apply(chunks: chunks, empties: []))
                let rows = try store.transact([Statement("SELECT key, value FROM consul_kv ORDER BY key")]).results[0].rows?.rows ?? []
                return rows.map { row in
                    let cell = KeyValueCell(stored: row[1])
                    return "\(row[0].name)=" + (cell.map { "\($0.text ?? "?")/\($0.flags)" } ?? "mark")
                }
            }
            #expect(Set(all).count == 1, "\(all)")
            return all[0]
        }
    }

    @Test("keys: every value and every flag survives its cell, and plain text stays text")
    func cells() {
        let header: [UInt8] = [0xFF, 0x46, 0x4C, 0x47, 0, 0, 0, 0, 0, 0, 0, 9]
        for value in [[], Array("é".utf8), [0], [0xC3], header, Array(header.prefix(5))] {
            for flags in [0, 1, UInt64.max] {
                let cell = KeyValueCell(value, flags: flags)
                #expect(KeyValueCell(stored: cell.stored) == cell)
            }
        }
        #expect(KeyValueCell(Array("é".utf8)).stored == .text("é"))
        #expect(KeyValueCell([1], flags: 9).stored == .blob(header + [1]))
    }

    @Test("keys: the latest of puts and deletes wins, and a put keeps its flags even in a tie")
    func conflicts() throws {
        let cluster = try Cluster()
        try cluster.write("z", at: 0)
        try cluster.write(nil, at: 1)
        #expect(try cluster.heal() == ["k=mark"])
        try cluster.write(nil, at: 2)
        try cluster.write("a", at: 0)
        #expect(try cluster.heal() == ["k=a/0"])
        try cluster.write("z", at: 1)
        try cluster.write("a", at: 0)
        #expect(try cluster.heal() == ["k=a/0"])
        try cluster.write("z", flags: 1, at: 0)
        try cluster.write("a", flags: 2, at: 1, after: 0)
        #expect(try cluster.heal() == ["k=a/2"])
        for key in ["k/é", "k/", "k0"] { try cluster.write("1", to: key, at: 0) }
        try cluster.run([KeyValueTable.deletion(ofPrefix: Array("k/".utf8), now: cluster.pass(1))], at: 0)
        #expect(try cluster.heal() == ["k=a/2", "k/=mark", "k/é=mark", "k0=1/0"])
    }

    @Test("keys: a purge removes only old marks, and loses against puts that have not seen it")
    func purge() throws {
        let cluster = try Cluster()
        for key in ["k", "old", "raced"] { try cluster.write(nil, to: key, at: 0) }
        try cluster.run([Statement("INSERT INTO consul_kv VALUES ('undated', NULL, NULL), ('revived', '1', 5)")], at: 0)
        try cluster.heal()
        // Node 1 is cut off from here on.
        try cluster.write("away", at: 1, after: 16 * Self.day)
        try cluster.write(nil, to: "young", at: 0)
        try cluster.run(KeyValueTable.purge(now: cluster.pass(15 * Self.day)), at: 0)
        try cluster.write("after the purge", to: "raced", at: 0)
        try cluster.write("a later one", to: "raced", at: 1)
        #expect(try cluster.heal() == ["k=away/0", "raced=a later one/0", "revived=1/0", "undated=mark", "young=mark"])
        try cluster.run(KeyValueTable.purge(now: cluster.pass(31 * Self.day)), at: 2)
        #expect(try cluster.heal() == ["k=away/0", "raced=a later one/0", "revived=1/0"])
    }
}
