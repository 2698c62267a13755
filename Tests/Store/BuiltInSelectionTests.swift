// Goal: the versions of built-in tables can be served on their own.

import Testing

@testable import PatinaCore
@testable import PatinaStore

@Suite struct BuiltInSelectionTests {
    private static let schema =
        "CREATE TABLE log (id INTEGER PRIMARY KEY, n); CREATE TABLE consul_kv (key TEXT PRIMARY KEY NOT NULL, value, flags);"

    @Test("built-in tables: a selecting request gets their versions, and only the names of those that wrote other tables too")
    func selection() throws {
        let writer = try StoreHarness("built-in-selection").store(1, schema: Self.schema, chunkBytes: 256)
        let versions = try [
            ["INSERT INTO consul_kv VALUES ('a', 1, 0)"], ["INSERT INTO log VALUES (1, 1)"], ["UPDATE consul_kv SET value = 2"],
            ["UPDATE consul_kv SET value = 3"], ["INSERT INTO consul_kv VALUES ('b', 1, 0)", "INSERT INTO log VALUES (2, 2)"],
        ].map { try #require(try writer.transact($0.map { Statement($0) }).version) }
        var request = ReadRequest(wants: [.versions(writer.actor, 1...versions[4])], byteLimit: .max)
        request.selectsBuiltIns = true
        guard case .read(let chunks, let empties, []) = writer.perform(.read(request)) else { throw StoreError.closed }
        #expect(chunks.map(\.id.version) == [versions[4], versions[4], versions[3], versions[0]])
        #expect(chunks.map { BuiltInTableNames.areAll(in: $0.body) } == [false, false, true, true] && chunks[0].body.isEmpty)
        #expect(MixedVersionName(chunks[1].timestamp) == .write(table: 2))
        #expect(chunks[3].ties == .reduced && empties.map(\.versions) == [versions[2]...versions[2]])
    }

    @Test("built-in tables: a reduced version is named if a transaction on other tables has overwritten it, directly or not")
    func dependencies() throws {
        let writer = try StoreHarness("built-in-dependencies").store(1, schema: Self.schema)
        let versions = try [
            ["INSERT INTO consul_kv VALUES ('a', 1, 0)"], ["INSERT INTO consul_kv VALUES ('b', 1, 0)"],
            ["INSERT INTO consul_kv VALUES ('c', 1, 0)"], ["UPDATE consul_kv SET value = 2 WHERE key IN ('a', 'b')"],
            ["UPDATE consul_kv SET value = 2 WHERE key = 'c'"],
            ["UPDATE consul_kv SET value = 3 WHERE key = 'b'", "INSERT INTO log VALUES (1, 1)"],
        ].map { try #require(try writer.transact($0.map { Statement($0) }).version) }
        var request = ReadRequest(wants: [.versions(writer.actor, 1...versions[5])], byteLimit: .max)
        request.selectsBuiltIns = true
        guard case .read(let chunks, _, []) = writer.perform(.read(request)) else { throw StoreError.closed }
        #expect(chunks.filter { $0.body.isEmpty && $0.ties == .reduced }.map(\.id.version) == [versions[3], versions[1], versions[0]])
        #expect(chunks.filter { $0.body.isEmpty && $0.ties == .reduced }.allSatisfy { $0.timestamp == chunks[0].timestamp })
        #expect(chunks.filter { $0.id.version == versions[2] }.map(\.ties) == [.reduced])
    }

    @Test("built-in tables: a version that too many others have overwritten may need any mixed one of its table, and its neighbours do not")
    func dependencyLimits() throws {
        let writer = try StoreHarness("built-in-limits").store(1, schema: Self.schema)
        func write(_ sql: String) throws -> UInt64 { try writer.transact([Statement(sql)]).version ?? 0 }
        func needs(of version: UInt64) throws -> [MixedVersionName] {
            var request = ReadRequest(wants: [.versions(writer.actor, 1...writer.ledger.head(of: writer.actor))], byteLimit: .max)
            request.selectsBuiltIns = true
            guard case .read(let chunks, _, []) = writer.perform(.read(request)) else { throw StoreError.closed }
            return chunks.filter { $0.id.version == version && $0.body.isEmpty }.map { MixedVersionName($0.timestamp) }
        }
        let rows = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 299)"
        let (wide, narrow) = (
            try write("\(rows) INSERT INTO consul_kv SELECT i, 1, 0 FROM n"), try write("INSERT INTO consul_kv VALUES ('a', 1, 0)")
        )
        for key in 0..<300 { _ = try write("UPDATE consul_kv SET value = 2 WHERE key = '\(key)'") }
        _ = try write("UPDATE consul_kv SET value = 2 WHERE key = 'a'")
        let (ofWide, ofNarrow) = (try needs(of: wide), try needs(of: narrow))
        #expect(Set(ofWide) == [.write(table: 2)])
        #expect(ofNarrow == [])
    }
}
