import Foundation
import PatinaProtocol
import Testing

@testable import PatinaSQLite
@testable import PatinaStore

/// Goal: queries sort what does not fit into memory, and take neither the disk nor the memory of others for it.
@Suite(.serialized) struct TemporaryFilesTests {
    /// Some 40 MB of rows that have to be sorted.
    private static let sort = Statement(
        "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 40000) SELECT x, randomblob(1000) FROM n ORDER BY 2")

    private func withReader(_ body: (StoreReader) throws -> Void) throws {
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent("patina-sorts-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        var options = StoreOptions()
        options.cacheKiB = 2_048
        let store = try Store(.file(directory.appendingPathComponent("a.db").path), options: options)
        defer { store.close() }
        let reader = try store.makeReader()
        defer { reader.close() }
        try body(reader)
    }

    private func count(_ reader: StoreReader) throws(StoreError) -> Int {
        try QueryMemory.counted { () throws(StoreError) in
            let rows = try reader.prepare(Self.sort)
            var count = 0
            while try rows.nextCells() != nil { count += 1 }
            return count
        }
    }

    @Test("temporary files: a sort uses space for them while it lasts")
    func room() throws {
        try withReader { reader in
            try QueryMemory.counted { () throws in
                let rows = try reader.prepare(Self.sort)
                #expect(try rows.nextCells() != nil)
                #expect(TemporaryFiles.bytes > 30 << 20)
                rows.finish()
            }
            #expect(TemporaryFiles.bytes == 0)
            #expect(try count(reader) == 40_000)
        }
    }

    @Test("temporary files: a sort beyond the bound of all of them fails with the reason, and the next query runs")
    func bound() throws {
        TemporaryFiles.bound(to: 8 << 20)
        defer { TemporaryFiles.bound(to: 4 << 30) }
        try withReader { reader in
            let error = #expect(throws: StoreError.self) { try count(reader) }
            #expect(error?.description.contains("perf.temporary_mb") == true)
            #expect(error?.isFatal == false)
            #expect(TemporaryFiles.bytes == 0)
            let next = try reader.prepare(Statement("SELECT 1")).next()
            #expect(next == [.integer(1)])
        }
    }
}

/// Goal: what is kept for the next time is worth its memory.
@Suite struct StatementCacheTests {
    @Test("statements: long ones are not kept, and the texts of all have a bound")
    func texts() throws {
        let connection = try Connection.scratch()
        var cache = StatementCache(limit: 64)
        func put(_ sql: String) throws { cache.put(try connection.prepareUncached(sql), sql) }
        let long = "SELECT '\(String(repeating: "x", count: StatementCache.longestText))'"
        try put(long)
        #expect(cache.take(long) == nil)
        // A query of 200 columns takes some 100 kB.
        let names = (0..<200).map { "column_\($0)" }.joined(separator: ", ")
        try connection.execute("CREATE TABLE wide (\(names))")
        let statements = (0..<64).map { "SELECT \(names) FROM wide WHERE column_0 = \($0)" }
        for sql in statements { try put(sql) }
        #expect(cache.bytes <= StatementCache.allBytes && cache.bytes > StatementCache.allBytes / 2)
        #expect(cache.take(statements[0]) == nil)
        #expect(cache.take(statements[63]) != nil && cache.take(statements[50]) != nil)
        cache.removeAll()
        #expect(cache.bytes == 0)
    }

    @Test("statements: those that write a wide table stay compiled, 60 for each of two tables of 200 columns")
    func wide() throws {
        let connection = try Connection.scratch()
        var cache = StatementCache(limit: 128)
        let columns = (0..<200).map { "column_name_\($0)" }
        for table in 0..<2 { try connection.execute("CREATE TABLE t\(table) (\(columns.joined(separator: ", ")))") }
        let statements = (0..<120).map { number in
            let set = columns.filter { $0 != columns[number] }.map { "\($0) = ?" }.joined(separator: ", ")
            return "UPDATE t\(number % 2) SET \(set)"
        }
        for sql in statements { cache.put(try connection.prepareUncached(sql), sql) }
        #expect(statements.count { cache.take($0) != nil } >= 100)
        #expect(cache.bytes < StatementCache.allBytes)
    }
}
