// Goal: a transaction that is sent again under its key is run once, whatever happened in between.
// Method: stores in memory and in files; the same transaction is repeated, alone and beside others, after a restart, and in a snapshot.

import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct RequestKeyTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)"
    private let insert = Statement("INSERT INTO t (v) VALUES (?) RETURNING id", .positional([.text([0x61])]))

    private func key(_ text: String) throws -> RequestKey { try #require(RequestKey(text)) }

    @Test("request key: the second time nothing happens, and the answer is the first one's")
    func again() throws {
        let store = try StoreHarness("request-again").store(schema: Self.schema)
        defer { store.close() }
        let first = try store.transact([insert], key: try key("one"))
        let second = try store.transact([insert], key: try key("one"))
        #expect(!first.isRepeated && second.isRepeated && second.chunks.isEmpty)
        #expect(second.version == first.version && second.timestamp == first.timestamp)
        #expect(second.results.map(\.rows) == first.results.map(\.rows))
        #expect(try store.transact([insert], key: try key("two")).version == 2)
        #expect(try store.text("SELECT count(*) FROM t") == ["2"])
        try store.expectSound()
    }

    @Test("request key: rows that were too many to keep are said to be lost; so many statements are answered again, too")
    func large() throws {
        let store = try StoreHarness("request-large").store(schema: Self.schema)
        defer { store.close() }
        let statements = [Statement("SELECT zeroblob(70000)")] + Array(repeating: Statement("DELETE FROM t WHERE 0"), count: 66_000)
        #expect(try !store.transact(statements, key: try key("k")).results[0].areRowsLost)
        let second = try store.transact(statements, key: try key("k")).results
        #expect(second.count == 66_001 && second[0].areRowsLost && second[0].rows == nil && !second[1].areRowsLost)
    }

    @Test("request key: of another transaction it is refused; one that failed may be sent again")
    func otherStatements() throws {
        let store = try StoreHarness("request-other").store(schema: Self.schema)
        defer { store.close() }
        #expect(throws: StoreError.self) { try store.transact([Statement("INSERT INTO none VALUES (1)")], key: try key("k")) }
        _ = try store.transact([insert], key: try key("k"))
        let others = [Statement("DELETE FROM t"), Statement(insert.sql, .positional([.text([0x62])])), Statement(insert.sql)]
        for other in others {
            #expect(throws: StoreError.keyOfAnotherTransaction) { try store.transact([other], key: try key("k")) }
        }
        #expect(RequestKey("") == nil && RequestKey(String(repeating: "k", count: 256)) == nil)
    }

    private func difference(_ parameters: (name: String, value: Int64)...) -> [Statement] {
        let named = parameters.map { Statement.NamedValue(name: $0.name, value: .integer($0.value)) }
        return [Statement("INSERT INTO t (v) VALUES (:a - :b)", .named(named))]
    }

    @Test("request key: the order of named parameters does not matter, but their values do")
    func parameterOrder() throws {
        let store = try StoreHarness("request-order").store(schema: Self.schema)
        defer { store.close() }
        _ = try store.transact(difference((":b", 4), (":a", 3)), key: try key("k"))
        #expect(try store.transact(difference((":a", 3), (":b", 4)), key: try key("k")).isRepeated)
        #expect(throws: StoreError.keyOfAnotherTransaction) { try store.transact(difference((":a", 4), (":b", 3)), key: try key("k")) }
        _ = try store.transact(difference((":a", 1), (":b", 4), (":a", 2)), key: try key("twice"))
        #expect(try store.transact(difference((":b", 4), (":a", 1), (":a", 2)), key: try key("twice")).isRepeated)
        #expect(throws: StoreError.keyOfAnotherTransaction) {
            try store.transact(difference((":a", 2), (":b", 4), (":a", 1)), key: try key("twice"))
        }
        #expect(try store.text("SELECT v FROM t ORDER BY v") == ["-1", "-2"])
    }

    @Test("request key: the stored digest of unsorted parameters is the one that earlier releases take")
    func earlierDigest() throws {
        let statements = difference((":b", 4), (":a", 3))
        let stored: [UInt8] = [0x45, 0x57, 0x2A, 0x30, 0x85, 0xBA, 0xBA, 0x1E, 0xB8, 0xE5, 0xD7, 0xDA, 0xF5, 0xC5, 0x47, 0x8B]
        #expect(RequestDigest(statements).matches(stored, sorted: nil) && RequestDigest(statements).bytes == stored)
        #expect(!RequestDigest(difference((":b", 3), (":a", 4))).matches(stored, sorted: nil))
    }

    @Test("request key: transactions that share a commit know each other's")
    func together() throws {
        let store = try StoreHarness("request-together").store(schema: Self.schema)
        defer { store.close() }
        var left = 4
        let results = store.transactTogether {
            guard left > 0 else { return nil }
            left -= 1
            return SharedTransaction([insert], key: RequestKey(left % 2 == 0 ? "even" : "odd"))
        }
        #expect(try results.map { try $0.get().isRepeated } == [false, false, true, true])
        #expect(try results.map { try $0.get().version } == [1, 2, 1, 2])
        #expect(try store.text("SELECT count(*) FROM t") == ["2"])
        try store.expectSound()
    }

    @Test("request key: it is known after a restart, not in the snapshot that another node gets, and not after a day")
    func kept() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "patina-requests-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let clock = ManualClock()
        var options = StoreOptions()
        options.wallClock = { clock.nanoseconds }
        func open(_ name: String) throws -> Store { try Store(.file(folder.appending(path: name).path), options: options) }
        let first = try open("db")
        _ = try first.applySchema([SchemaFile(path: "s", text: Self.schema)])
        _ = try first.transact([insert], key: try key("k"))
        first.close()
        let second = try open("db")
        #expect(try second.transact([insert], key: try key("k")).isRepeated)
        try second.expectSound()
        clock.nanoseconds += 86_401 * 1_000_000_000
        _ = try second.transact([insert], key: try key("later"))
        #expect(try !second.transact([insert], key: try key("k")).isRepeated)
        second.close()
        let backup = folder.appending(path: "backup").path
        _ = try Backup.write(.file(folder.appending(path: "db").path), to: backup)
        _ = try Backup.restore(backup, to: folder.appending(path: "copy").path, as: .fresh)
        let copy = try open("copy")
        defer { copy.close() }
        #expect(try !copy.transact([insert], key: try key("later")).isRepeated)
        try copy.expectSound()
    }

    @Test("request key: rows that are too many to be kept are not repeated, the rest of the answer is")
    func manyRows() throws {
        let store = try StoreHarness("request-rows").store(schema: Self.schema)
        defer { store.close() }
        let statements = [insert, Statement("SELECT hex(zeroblob(100000))")]
        let first = try store.transact(statements, key: try key("k"))
        let second = try store.transact(statements, key: try key("k"))
        #expect(first.results[1].rows?.rows.count == 1)
        #expect(second.isRepeated && second.version == first.version && second.results.map(\.rows) == [nil, nil])
        #expect(second.results.map(\.rowsAffected) == [1, 0])
    }
}
