import PatinaProtocol
import Testing

@testable import PatinaStore

/// Goal: the cache of visible schemas stays within its memory, degrades gradually, and never gives a token another token's rights.
@Suite("VisibleSchemas")
final class VisibleSchemasTests {
    private let real: Connection

    init() throws {
        real = try Connection.scratch()
        for number in 0..<40 { try real.execute("CREATE TABLE t\(number) (id INTEGER PRIMARY KEY, v)") }
    }

    deinit { real.close() }

    private func rights(read: Rights.Tables, write: [String] = []) -> Rights {
        var rights = Rights(name: "token")
        (rights.read, rights.write) = (read, .named(write))
        return rights
    }

    /// The share of requests that build a schema when tokens ask in turn, after a first round.
    private func missRate(tokens: Int, byteLimit: Int) throws -> Double {
        var cache = VisibleSchemas(for: .query, byteLimit: byteLimit)
        var last: [Int: VisibleSchema] = [:]
        var misses = 0
        let rounds = 10
        for round in 0...rounds {
            for token in 0..<tokens {
                let schema = try cache.schema(for: rights(read: .named(["t\(token)"])), of: real, version: 1)
                if round > 0, last[token] !== schema { misses += 1 }
                last[token] = schema
                #expect(cache.bytes <= byteLimit)
            }
        }
        return Double(misses) / Double(rounds * tokens)
    }

    @Test("visible schemas: all that fit into the memory are kept, and one more costs few misses")
    func bounded() throws {
        let each = try VisibleSchema(rights(read: .named(["t39"])), for: .query, of: real).bytes
        #expect(try missRate(tokens: 30, byteLimit: 30 * each) == 0)
        let rate = try missRate(tokens: 31, byteLimit: 30 * each)
        #expect(rate > 0 && rate < 0.2)
    }

    @Test("visible schemas: tables and remembered statements count as memory, and the schema in use is kept whatever its size")
    func measured() throws {
        var cache = VisibleSchemas(for: .query, byteLimit: 1)
        let small = try cache.schema(for: rights(read: .named(["t0"])), of: real, version: 1).bytes
        let large = try cache.schema(for: rights(read: .all), of: real, version: 1)
        let before = cache.bytes
        #expect(before == large.bytes && before > small + 39 * 512)
        try large.admit("SELECT v FROM t0")
        #expect(cache.bytes > before)
        #expect(try cache.schema(for: rights(read: .all), of: real, version: 1) === large)
    }

    @Test("visible schemas: tokens that read all tables share one, and each keeps its own right to write")
    func shared() throws {
        var cache = VisibleSchemas(for: .transaction, byteLimit: 1)
        let first = try cache.schema(for: rights(read: .all, write: ["t0"]), of: real, version: 1)
        try first.admit("DELETE FROM t0")
        let second = try cache.schema(for: rights(read: .all, write: ["t1"]), of: real, version: 1)
        #expect(first === second)
        try second.admit("DELETE FROM t1")
        #expect(#expect(throws: StoreError.self) { try second.admit("DELETE FROM t0") }?.isForbidden == true)
        var blind = rights(read: .named(["t1"]))
        blind.write = .all
        let third = try cache.schema(for: blind, of: real, version: 1)
        #expect(#expect(throws: StoreError.self) { try third.admit("DELETE FROM t0") }?.isForbidden == true)
    }
}
