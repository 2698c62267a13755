import PatinaProtocol
import Testing

@testable import PatinaStore

/// After a VACUUM or the restore of a dump, the rows of tables without INTEGER PRIMARY KEY have other rowids.
@Suite struct RenumberedRowsTests {
    private static let schema = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, w); CREATE TABLE i (id INTEGER PRIMARY KEY, v)"

    @Test("renumbered rows: their clocks are found again, and peers' changes, deletions and requests go on as before")
    func restoredDump() throws {
        let harness = StoreHarness("renumbered")
        let anchor = try MemoryAnchor(name: "renumbered-1")
        defer { anchor.close() }
        var store = try harness.store(1, schema: Self.schema)
        let (peer, fresh) = (try harness.store(2, schema: Self.schema), try harness.store(3, schema: Self.schema))
        defer { for store in [peer, fresh] { store.close() } }
        let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1100)"
        peer.take(
            try store.run("INSERT INTO t \(numbers) SELECT 'k' || i, i, 0 FROM n", "INSERT INTO i \(numbers) SELECT i * 2, i FROM n").chunks
        )
        store.take(try peer.run("UPDATE t SET w = 1 WHERE v > 700").chunks)
        peer.take(try store.run("DELETE FROM t WHERE v % 3 = 0", "UPDATE t SET v = -v WHERE v > 1000").chunks)
        let before = try store.clockedCells()
        store.context.setCapturing(false)
        for sql in ["CREATE TEMP TABLE copy AS SELECT * FROM t ORDER BY rowid", "DELETE FROM t", "INSERT INTO t SELECT * FROM copy"] {
            try store.connection.execute(sql)
        }
        store.close()
        store = try harness.store(1)
        defer { store.close() }
        #expect(store.renumberedTables == ["t"])
        #expect(try store.clockedCells() == before)
        #expect(try store.verify().prefix(3) == [])
        try store.expectSound()
        store.take(try peer.run("UPDATE t SET v = 'new' WHERE w = 1", "DELETE FROM t WHERE v = 10").chunks)
        try store.run("UPDATE t SET w = 'own' WHERE id < 'k3'")
        for actor in store.ledger.actors {
            let answer = try store.serve([.versions(actor, 1...100)])
            fresh.take(answer.chunks, answer.empties)
        }
        #expect(try fresh.contentFingerprint() == store.contentFingerprint())
        for store in [store, fresh] { try store.expectSound() }
    }
}
