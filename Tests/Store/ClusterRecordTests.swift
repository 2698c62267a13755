// Goal: cluster records reach every store ahead of other data, within their limits, and no client can change them.

import Testing

@testable import PatinaCore
@testable import PatinaStore

@Suite struct ClusterRecordTests {
    private static let schema = "CREATE TABLE items (id INTEGER PRIMARY KEY, name);"
    private static let kind = ClusterRecord.Kind("test")

    private static func record(_ key: String, _ value: [UInt8] = [1], kind: ClusterRecord.Kind = kind) -> ClusterRecord {
        ClusterRecord(kind: kind, key: key, value: value)
    }

    @Test("cluster records: they are merged beside deferred versions, and a cursor reports each change once")
    func replication() throws {
        let harness = StoreHarness("records-replication")
        let writer = try harness.store(1, schema: Self.schema)
        let reader = try harness.store(2, schema: "CREATE TABLE other (id INTEGER PRIMARY KEY, name);")
        var cursor = ClusterRecordCursor(kinds: [Self.kind])
        let initial = try cursor.next(in: reader)
        let row = try writer.run("INSERT INTO items VALUES (1, 'a')").chunks
        let records = [Self.record("a", []), Self.record("b")]
        reader.take(row + (try writer.changeClusterRecords(records.map { .put($0) }).chunks))
        let (first, again) = (try cursor.next(in: reader), try cursor.next(in: reader))
        #expect(initial == nil && first == records && again == nil && reader.waitingVersions == 1)
        #expect(try writer.changeClusterRecords([.put(records[1])]).version == nil)
        reader.take(try writer.changeClusterRecords([.delete(Self.kind, key: "a"), .put(Self.record("b", [2]))]).chunks)
        let changed = try cursor.next(in: reader)
        #expect(changed == [Self.record("b", [2])])
    }

    @Test("cluster records: a snapshot brings them, and keeps those that only the receiver has", arguments: [false, true])
    func snapshot(hasOwn: Bool) throws {
        let harness = StoreHarness("records-snapshot-\(hasOwn)")
        let (sender, receiver) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        _ = try sender.changeClusterRecords([.put(Self.record("a"))])
        if hasOwn { _ = try receiver.changeClusterRecords([.put(Self.record("b"))]) }
        var cursor = ClusterRecordCursor(kinds: [Self.kind])
        _ = try cursor.next(in: receiver)
        #expect(receiver.refusal(of: try sender.makeCopy()) == nil)
        let records = try cursor.next(in: receiver)
        #expect(records?.map(\.key) == (hasOwn ? ["a", "b"] : ["a"]))
    }

    @Test("cluster records: after a clone, they are reissued in a version of their own, which the node learns of")
    func clone() throws {
        let store = try StoreHarness("records-clone").store(1, schema: Self.schema)
        _ = try store.changeClusterRecords([.put(Self.record("a"))])
        _ = try store.run("INSERT INTO items VALUES (1, 'a')")
        var reported: [ClosedRange<UInt64>] = []
        if case .renumbered(let changes) = try store.resolveClone(CloneResolution(step: .renumber, floor: 0, copy: 1, address: nil)) {
            for case .completed(_, let versions) in changes { reported.append(versions) }
        }
        let head = store.ledger.head(of: store.actor)
        #expect(head > 3 && reported.contains { $0.contains(head - 1) && $0.contains(head) })
    }

    @Test("cluster records: a full kind can shrink, and does not stop another kind")
    func limits() throws {
        let store = try StoreHarness("records-limits").store(1, schema: Self.schema)
        let value = [UInt8](repeating: 7, count: ClusterRecord.valueByteLimit)
        let count = ClusterRecord.kindByteLimit / value.count
        _ = try store.changeClusterRecords((0..<count).map { .put(Self.record("\($0)", value)) })
        let other = ClusterRecord.Kind("other")
        for record in [Self.record("more"), Self.record("large", value + [0], kind: other)] {
            #expect(throws: StoreError.self) { try store.changeClusterRecords([.put(record)]) }
        }
        #expect(try store.clusterRecords(of: Self.kind).count == count)
        #expect(try store.changeClusterRecords([.put(Self.record("a", kind: other))]).version != nil)
        #expect(try store.changeClusterRecords([.delete(Self.kind, key: "0"), .put(Self.record("more"))]).version != nil)
    }

    @Test(
        "cluster records: no limit refuses or hides a revocation", arguments: ["revocation", "removal", "join-token-revocation", "token"])
    func revocationBeyondLimits(name: String) throws {
        let store = try StoreHarness("records-beyond-\(name)").store(1, schema: Self.schema)
        let (kind, value) = (ClusterRecord.Kind(name), [UInt8](repeating: 7, count: ClusterRecord.valueByteLimit))
        // The number of tokens is limited. The other kinds are filled beyond what a node reads of a limited one.
        for batch in 0..<(name == "token" ? 1 : 4) {
            _ = try store.changeClusterRecords(
                (0..<kind.byteLimit / value.count).map { .put(Self.record("\(batch)/\($0)", value, kind: kind)) })
        }
        let revocation = Self.record("revoked/a/1", kind: kind)
        _ = try store.changeClusterRecords([.put(revocation)])
        #expect(try store.clusterRecords(of: kind).last == revocation)
    }

    @Test("cluster records: their table cannot be written or paused, is not listed, and keeps its tombstones")
    func hidden() throws {
        let store = try StoreHarness("records-hidden").store(1, schema: Self.schema, retention: .seconds(60))
        _ = try store.changeClusterRecords([.put(Self.record("a"))])
        #expect(throws: StoreError.self) { try store.run("DELETE FROM \(ClusterRecord.table)") }
        #expect(throws: StoreError.self) { try store.pause(ClusterRecord.table, host: "h") }
        #expect(try store.tableReplication().tables.map(\.name) == ["items"] && store.tableAndColumnNames == ["items", "items.name"])
        #expect(store.catalog.tables.filter { $0.retention == nil }.map(\.name) == [ClusterRecord.table])
    }

    @Test("cluster records: the public event that carries them to a node loses nothing", arguments: [0, 1, 2, 17])
    func event(count: Int) {
        let records = (0..<count).map { Self.record("kéy \($0)", [UInt8](repeating: UInt8($0 % 2), count: $0 * $0)) }
        let change = LedgerChange.completed(ActorID(high: 1, low: 2), versions: 1...1)
        let update = StoreUpdate(changes: count == 0 ? [] : [change], mayAcceptRefused: count == 2, clusterRecords: records)
        #expect(StoreUpdate(encoded: update.encoded) == update && !update.encoded.isEmpty)
    }
}
