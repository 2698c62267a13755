// Goal: a transaction on keys stays within its limits.

import PatinaHost
import PatinaJSON
import PatinaStore
import Testing

@testable import PatinaServices

@Suite struct KeyValueTransactionTests {
    @Test("transactions: a key must fit into a URL", arguments: [("a", 60 << 10), ("é", 10 << 10)])
    func keyLength(character: String, most: Int) {
        let key = String(repeating: character, count: most)
        #expect(KeyValuePair.isValid(key: key) && !KeyValuePair.isValid(key: key + "a"))
    }

    @Test("transactions: one that writes is rolled back if it returns too many empty keys")
    func manyRows() throws {
        let tables = try RegisteredHost.Tables(isEmpty: true)
        _ = try tables.apply([BuiltInTable.keyValues.file])
        _ = try tables.transact((0..<400).flatMap { KeyValueTable.write(KeyValueCell([]), to: Array("t/\($0)".utf8), now: 1) })
        func run(setting key: String, trees: Int) throws {
            let set = KeyValueTransaction.Operation(.set, try KeyValuePair(json: .members(("Key", .string(key)))))
            let read = KeyValueTransaction.Operation(.getTree, try KeyValuePair(json: .members(("Key", .string("t/")))))
            _ = try tables.transact(KeyValueTransaction([set] + Array(repeating: read, count: trees)).statements(now: 1).flatMap(\.self))
        }
        try run(setting: "few", trees: 90)
        #expect(throws: StoreError.self) { try run(setting: "many", trees: 110) }
        #expect(try tables.texts("SELECT key FROM consul_kv WHERE key < 't'") == [["few"]])
    }
}
