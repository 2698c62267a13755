import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Numbers that only a peer's packet can push to their end: the store goes on, and so do those who write in it.
@Suite("Counter limits")
struct CounterLimitTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT)"
    private static let limit = CellRun.versionLimit

    private func chunk(
        _ actor: ActorID, version: UInt64 = 1, id: Int64 = 1, causalLength: UInt64 = 1, columnVersion: UInt64 = 1,
        timestamp: HybridTimestamp = .zero
    ) throws -> Chunk {
        let exists = causalLength & 1 == 1
        let cell = CellChange(column: 0, columnVersion: columnVersion, sequence: 1, value: .text(Array("peer".utf8)))
        let row = RowChange(
            table: 0, key: PackedKey.encode([.integer(id)]), causalLength: causalLength,
            sentinel: RowChange.Sentinel(columnVersion: causalLength, sequence: 0), cells: exists ? [cell] : [])
        let last: UInt64 = exists ? 1 : 0
        let name = try #require(ChunkID(actor: actor, version: version, sequences: 0...last, lastSequence: last))
        var changeset = Changeset()
        changeset.tables = [Changeset.Table(name: "t", columns: ["v"])]
        changeset.rows = [row]
        return Chunk(id: name, timestamp: timestamp, body: ChangesetCodec.encode(changeset))
    }

    private func refused(_ store: Store, _ chunk: Chunk) throws -> [RefusedChunk] {
        let result = store.perform(.apply(chunks: [chunk], empties: []))
        guard case .applied(_, let refused) = result else { throw MalformedInput("apply answered \(result)") }
        return refused
    }

    @Test("a column version or causal length near the end of the numbers is refused, and the row goes on")
    func refusedVersions() throws {
        let harness = StoreHarness("limit-refused")
        let store = try harness.store(1, schema: Self.schema)
        defer { store.close() }
        try store.run("INSERT INTO t VALUES (1, 'own')")
        let values: [UInt64] = [Self.limit + 1, 1 << 56 - 1, .max / 8]
        for (number, value) in values.enumerated() {
            let odd = value | 1
            #expect(try refused(store, try chunk(harness.actor(2 + number), columnVersion: value)).count == 1)
            #expect(try refused(store, try chunk(harness.actor(2 + number), causalLength: odd)).count == 1)
            #expect(try refused(store, try chunk(harness.actor(2 + number), causalLength: odd + 1)).count == 1)
        }
        try store.run("UPDATE t SET v = 'again' WHERE id = 1")
        try store.run("DELETE FROM t", "INSERT INTO t VALUES (1, 'new')")
        #expect(try store.text("SELECT * FROM t") == ["1|new"])
        try store.expectSound()
    }

    @Test("a row whose column version is the highest one refuses updates with the way out, and the store goes on")
    func highestColumnVersion() throws {
        let harness = StoreHarness("limit-column")
        let (store, other) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        defer { store.close() }
        defer { other.close() }
        let forged = try chunk(harness.actor(3), columnVersion: Self.limit)
        store.take([forged])
        other.take([forged])
        let error = #expect(throws: StoreError.self) { try store.run("UPDATE t SET v = 'own'") }
        #expect(error?.description.contains("delete the row and insert it again") == true)
        #expect(error?.isFatal == false)
        other.take(try store.run("DELETE FROM t", "INSERT INTO t VALUES (1, 'own')").chunks)
        other.take(try store.run("UPDATE t SET v = 'more'").chunks)
        #expect(try other.text("SELECT * FROM t") == ["1|more"])
        try store.expectSound()
        try other.expectSound()
    }

    @Test("a key whose causal length is the highest one refuses to come back, and the store goes on")
    func highestCausalLength() throws {
        let harness = StoreHarness("limit-causal")
        let (store, other) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        defer { store.close() }
        defer { other.close() }
        let forged = try chunk(harness.actor(3), causalLength: Self.limit - 1)
        store.take([forged])
        other.take([forged])
        other.take(try store.run("DELETE FROM t").chunks)
        #expect(try other.text("SELECT * FROM t") == [])
        let error = #expect(throws: StoreError.self) { try store.run("INSERT INTO t VALUES (1, 'own')") }
        #expect(error?.isFatal == false)
        other.take(try store.run("INSERT INTO t VALUES (2, 'own')").chunks)
        #expect(try other.text("SELECT * FROM t") == ["2|own"])
        try store.expectSound()
    }

    @Test("records of earlier builds with higher numbers are read as if they had the highest")
    func recordsOfEarlierBuilds() throws {
        let cell = CellClock(column: 0, columnVersion: 1 << 56, site: 0, version: 1, sequence: 1)
        let sentinel = SentinelClock(site: 0, version: 1, sequence: 0)
        var bytes: [UInt8] = []
        ClockRecord.encode(RowClock(causalLength: 1 << 56 | 1, sentinel: sentinel, cells: [cell]), hash: nil, into: &bytes)
        let read = try bytes.withUnsafeBytes { try ClockRecord.decode($0, keying: .rowidAlias, columns: 1, sites: 1) { $0 } }
        #expect(read.causalLength == Self.limit - 1)
        #expect(read.cells.map(\.columnVersion) == [CellRun.counterLimit - 1])
    }

    @Test("a peer that says we wrote the last version there is does not keep us from writing")
    func ownVersions() throws {
        let harness = StoreHarness("limit-own")
        let store = try harness.store(1, schema: Self.schema)
        defer { store.close() }
        #expect(try refused(store, try chunk(store.actor, version: Bookkeeping.lastVersion)).count == 1)
        store.take([], [EmptyVersions(actor: store.actor, versions: 1...UInt64.max)])
        store.take([try chunk(store.actor, version: Bookkeeping.lastVersion / 2)])
        let version = try #require(try store.run("INSERT INTO t VALUES (7, 'own')").version)
        #expect(version > Bookkeeping.lastVersion / 2)
        try store.expectSound()
    }

    @Test("a version of ours with the last timestamp there is does not keep the store from writing, nor from opening")
    func lastTimestamp() throws {
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent("patina-limit-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        var options = StoreOptions()
        options.identity = ActorID(high: 0x4000, low: 0x8000_0000_0000_0000)
        for round in 0..<2 {
            let store = try Store(.file(directory.appendingPathComponent("state.db").path), options: options)
            defer { store.close() }
            _ = try store.applySchema([SchemaFile(path: "schema.sql", text: Self.schema)])
            let forged = try chunk(store.actor, version: 1_000, timestamp: HybridTimestamp(ntp64: .max))
            if round == 0 { store.take([forged]) }
            try store.run("INSERT INTO t VALUES (\(10 + round), 'own')")
            try store.run("INSERT INTO t VALUES (\(20 + round), 'own')")
        }
    }
}
