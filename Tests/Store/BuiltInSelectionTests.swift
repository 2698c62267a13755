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
        #expect(chunks.map(\.id.version) == [versions[4], versions[3], versions[0]])
        #expect(chunks.map { BuiltInTableNames.areAll(in: $0.body) } == [false, true, true] && chunks[0].body.isEmpty)
        #expect(chunks[2].ties == .reduced && empties.map(\.versions) == [versions[2]...versions[2]])
    }
}
